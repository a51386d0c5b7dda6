//! `generate`: shell completions and the manual page, both derived from the definitions of the
//! arguments.

use clap::CommandFactory as _;

use crate::args::{Arguments, Generate};
use crate::failure::Failure;
use crate::output::{Exit, print};

/// Prints completions or the manual.
pub(crate) fn generate(target: Generate) -> Result<Exit, Failure> {
    let mut command = Arguments::command();
    let name = command.get_name().to_owned();
    let mut text = Vec::new();
    match target {
        Generate::Completions { shell } => {
            clap_complete::generate(shell, &mut command, name, &mut text);
        }
        Generate::Man => {
            command.build();
            let mut pages = vec![command.clone()];
            pages.extend(
                command
                    .get_subcommands()
                    .filter(|subcommand| subcommand.get_name() != "help")
                    .cloned(),
            );
            for page in pages {
                let page = clap_mangen::Man::new(page).render(&mut text);
                page.map_err(|error| Failure::new(format!("can't write the manual: {error}")))?;
            }
        }
    }
    print(&String::from_utf8_lossy(&text))?;
    Ok(Exit::Clean)
}
