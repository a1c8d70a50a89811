//! Small files that a URL names: certificates, keys and passwords.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

/// The most bytes of such a file. The CAs of a whole system take 0.3 MiB.
const MAX_FILE_BYTES: u64 = 8 * 1_024 * 1_024;

/// Reads a file of at most 8 MiB. Another one that was named by mistake, such as a log or `/dev/zero`, could
/// fill the memory.
///
/// ```
/// let refused = simba_connect::read_file("/dev/zero".as_ref()).unwrap_err();
/// assert_eq!(refused.to_string(), "it is larger than 8 MiB; is it the right file?");
/// ```
pub fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(io::Error::new(
            io::ErrorKind::FileTooLarge,
            "it is larger than 8 MiB; is it the right file?",
        ));
    }
    Ok(bytes)
}
