//! The file to which `letters` appends each message before it deletes it.
//!
//! A body can hold personal data, and operators often work in a project's repository. So the file
//! has a directory of its own, which other users can't read and Git ignores.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;

/// The directory of [`FILE`], relative to the working directory.
const DIRECTORY: &str = "deleted-letters";
/// The file with one line of JSON for each message.
pub(super) const FILE: &str = "deleted-letters/letters.json";

/// Appends a line, and returns when it is on the disk.
pub(super) fn append(line: &str) -> io::Result<()> {
    prepare(Path::new(DIRECTORY))?;
    let mut options = OpenOptions::new();
    options.create(true).read(true).append(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.open(FILE)?;
    if ends_within_a_line(&mut file)? {
        file.write_all(b"\n")?;
    }
    file.write_all(line.as_bytes())?;
    file.sync_all()
}

/// Creates the directory and protects it, also if the user has created it.
fn prepare(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt as _;
        fs::set_permissions(directory, fs::Permissions::from_mode(0o700))?;
    }
    fs::write(directory.join(".gitignore"), "*\n")
}

/// Returns whether an earlier write has failed halfway, for example on a full disk.
fn ends_within_a_line(file: &mut File) -> io::Result<bool> {
    if file.metadata()?.len() == 0 {
        return Ok(false);
    }
    let mut last = [0];
    file.seek(SeekFrom::End(-1))?;
    file.read_exact(&mut last)?;
    Ok(last != *b"\n")
}
