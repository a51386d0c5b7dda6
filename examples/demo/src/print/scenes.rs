//! A scene for a person: a line per step, with the balance before and after it.

use std::io::{self, Write as _, stdout};

use super::text::{count, dollars, named, tally};
use crate::scenes::{Design, Scene, Step};

pub(super) fn title(number: usize, title: &str) -> io::Result<()> {
    if number > 1 {
        return writeln!(stdout(), "{number} {title}");
    }
    let all = "Six scenes with payments of $40, each on an embedded DynamoDB (in memory)";
    writeln!(stdout(), "{all}\n\n1 {title:42}  BALANCE      OUTCOME")
}

pub(super) fn steps(scene: &Scene) -> io::Result<()> {
    // The one scene that both designs play.
    if scene.name == "crash" {
        let design = match scene.design {
            Design::MarkerApart => "marker written after the effect",
            Design::OneTransaction => "record and effect in one transaction",
        };
        writeln!(stdout(), "  {design}:")?;
    }
    for (number, step) in (1..).zip(&scene.steps) {
        let mut parts = vec![outcome(step)];
        parts.extend(step.calls.map(|calls| count(calls, "call")));
        parts.extend((number == scene.steps.len()).then(|| verdict(scene)));
        let text = step.text;
        let end = parts.join(", ");
        let [before, after] = [step.before, step.after].map(dollars);
        writeln!(stdout(), "    {text:40}  {before:>3} -> {after:4}  {end}")?;
    }
    Ok(())
}

/// Tells how often the customer has paid, from the balance at the end.
fn verdict(scene: &Scene) -> String {
    match scene.charges() - scene.payments {
        0 if scene.payments == 1 => "paid once".to_owned(),
        0 => "each paid once".to_owned(),
        1 if scene.payments == 1 => "PAID TWICE".to_owned(),
        off => format!("off by {off} payments"),
    }
}

fn outcome(step: &Step) -> String {
    match (step.outcomes.as_slice(), step.comes_back) {
        _ if step.is_crash => "crash".to_owned(),
        (_, None) => "in progress".to_owned(),
        ([only], _) => named(*only),
        (all, Some(back)) => {
            let outcomes = tally(all.iter().copied());
            format!("{outcomes}; {back} of {} back", all.len())
        }
    }
}
