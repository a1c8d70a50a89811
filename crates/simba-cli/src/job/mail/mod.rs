//! Mail through `sendmail`, as cron sends it.
//!
//! Recipients are arguments, and the headers come from the job's definition. A command's output is only ever
//! the body, so it cannot redirect or cut a message.

mod encoding;

use std::{collections::BTreeSet, env, ffi::OsString, fmt, path::PathBuf, str::FromStr};

use jiff::Timestamp;
use rustix::fs::{Access, access};
use simba::clock::{BootClock, Clock};

use crate::guard::Launch;

/// Where mail servers install `sendmail`. A user's PATH usually has neither directory.
const USUAL_DIRECTORIES: &str = "/usr/sbin:/usr/lib";

/// A mail address or a local user. It cannot be mistaken for an option, a file or a second header.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Address(String);

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let begins_well = text.starts_with(|c: char| c.is_alphanumeric() || "_+".contains(c));
        if begins_well && text.chars().all(|c| c.is_alphanumeric() || "@.-_+=%!:/'&#".contains(c)) {
            Ok(Self(text.to_owned()))
        } else {
            Err(format!(
                "{text:?} is not a mail address; write it like ops@example.com, without a display name"
            ))
        }
    }
}

/// Addresses, separated by commas. There may be none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Recipients(Vec<Address>);

impl Recipients {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn as_set(&self) -> BTreeSet<&Address> {
        self.0.iter().collect()
    }
}

impl FromStr for Recipients {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let addresses = text.split([',', ' ']).filter(|address| !address.is_empty());
        addresses.map(str::parse).collect::<Result<_, _>>().map(Self)
    }
}

impl fmt::Display for Recipients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let addresses: Vec<&str> = self.0.iter().map(|address| address.0.as_str()).collect();
        f.write_str(&addresses.join(", "))
    }
}

/// Looks in the job's PATH, in that of this process, and in the usual directories.
pub(crate) fn find_sendmail(launch: Option<&Launch>) -> Result<PathBuf, String> {
    let job_path = launch.and_then(|launch| launch.env.get("PATH")).map(OsString::from);
    let paths = [job_path, env::var_os("PATH"), Some(USUAL_DIRECTORIES.into())];

    let mut files =
        paths.iter().flatten().flat_map(env::split_paths).map(|directory| directory.join("sendmail"));
    let found =
        files.find(|file| file.is_absolute() && file.is_file() && access(file, Access::EXEC_OK).is_ok());
    found.ok_or_else(|| {
        "there is no sendmail in PATH, /usr/sbin or /usr/lib; install a mail server".to_owned()
    })
}

pub(crate) struct Mail<'a> {
    pub(crate) to: &'a Recipients,
    /// Without one, the mailer adds the header. Only it knows the domain, and some mailers pass a bare user
    /// name on to a relay that refuses it.
    pub(crate) from: Option<&'a Address>,
    pub(crate) subject: String,
    pub(crate) content_type: Option<&'a str>,
    pub(crate) transfer_encoding: Option<&'a str>,
    pub(crate) body: Vec<u8>,
}

impl Mail<'_> {
    pub(crate) fn command(&self, sendmail: PathBuf) -> Vec<OsString> {
        // Without -i, a line with a single dot would end the message.
        let mut command = vec![sendmail.into(), "-i".into()];
        if let Some(Address(from)) = self.from {
            command.extend(["-f".into(), from.into()]);
        }

        command.extend(self.to.0.iter().map(|Address(to)| to.into()));
        command
    }

    /// The input for `sendmail`, which adds the message ID.
    pub(crate) fn message(&self) -> Vec<u8> {
        let from = self.from.map(|Address(from)| encoding::header("From", from));
        let content_type = self.content_type.unwrap_or("text/plain; charset=UTF-8");
        let (transfer_encoding, body) = encoding::body(&self.body, content_type, self.transfer_encoding);

        let head = [
            from.unwrap_or_default(),
            encoding::header("To", &self.to.to_string()),
            encoding::subject(&self.subject),
            encoding::header("Date", &date(BootClock.unix_millis())),
            encoding::header("MIME-Version", "1.0"),
            encoding::header("Content-Type", content_type),
            encoding::header("Content-Transfer-Encoding", transfer_encoding),
            encoding::header("Auto-Submitted", "auto-generated"),
        ];
        [head.concat().as_bytes(), b"\n", &body].concat()
    }
}

fn date(unix_millis: u64) -> String {
    let time = Timestamp::from_millisecond(unix_millis.cast_signed()).unwrap_or(Timestamp::UNIX_EPOCH);
    time.strftime("%a, %d %b %Y %H:%M:%S +0000").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mail_has_a_date_and_leaves_its_default_sender_to_the_mailer() {
        let mut mail = Mail {
            to: &"ops".parse().unwrap(),
            from: None,
            subject: "backup".to_owned(),
            content_type: None,
            transfer_encoding: None,
            body: Vec::new(),
        };
        assert!(mail.message().starts_with(b"To: ops\nSubject: backup\nDate: "));

        let sender = "cron@example.com".parse().unwrap();
        mail.from = Some(&sender);
        assert!(mail.message().starts_with(b"From: cron@example.com\nTo: ops\n"));
        assert_eq!(date(1_798_761_661_000), "Fri, 01 Jan 2027 00:01:01 +0000");
    }
}
