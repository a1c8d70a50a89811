//! Mail through `sendmail`, as cron sends it.
//!
//! Recipients are arguments, and the headers come from the job's definition. A command's output is only ever
//! the body, so it cannot redirect or cut a message.

use std::{collections::BTreeSet, env, ffi::OsString, fmt, path::PathBuf, str::FromStr};

use encodify::{base64, qp};
use mail_builder::{
    headers::{date::Date, raw::Raw, text::Text},
    mime::MimePart,
};
use rustix::fs::{Access, access};
use simba::clock::{BootClock, Clock};

use crate::guard::Launch;

/// Where mail servers install `sendmail`. A user's PATH usually has neither directory.
const USUAL_DIRECTORIES: &str = "/usr/sbin:/usr/lib";

/// Below the 998 bytes of RFC 5322, because dma refuses a line that reaches them.
const MAX_LINE: usize = 990;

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
        let mut head = MimePart::raw("");
        if let Some(Address(from)) = self.from {
            head = head.header("From", Raw::new(from));
        }

        let mut mail = head
            .header("To", Raw::new(self.to.to_string()))
            .header("Subject", Text::new(self.subject.replace(char::is_control, " ")))
            .header("Date", Date::new((BootClock.unix_millis() / 1_000).cast_signed()))
            .header("MIME-Version", Raw::new("1.0"))
            .header("Auto-Submitted", Raw::new("auto-generated"));

        let content = self.content();
        mail.headers.extend(content.headers);
        mail.contents = content.contents;

        let mut message = Vec::new();
        mail.write_part(&mut message);
        // `sendmail` expects the line endings of this host.
        message.retain(|byte| *byte != b'\r');
        message
    }

    /// The library chooses an encoding that any mail server accepts.
    fn content(&self) -> MimePart<'_> {
        let content_type = self.content_type.unwrap_or("text/plain; charset=UTF-8").trim();

        // These types allow no encoding (RFC 2045, 6.4).
        if ["multipart/", "message/"].iter().any(|kind| content_type.to_ascii_lowercase().starts_with(kind)) {
            let lines = self.body.split_inclusive(|byte| *byte == b'\n');
            let broken = lines.map(|line| Vec::from_iter(line.chunks(MAX_LINE)).join(&b'\n'));
            let body: Vec<u8> = broken.flatten().filter(|byte| *byte != 0).collect();
            return MimePart::new(content_type, body).transfer_encoding("8bit");
        }

        // A job may print an error message instead of the encoding that it has declared.
        let decoded = match self.transfer_encoding.map(|name| name.trim().to_ascii_lowercase()).as_deref() {
            Some("base64") => base64::MIME.decode(&self.body).ok(),
            Some("quoted-printable") => qp::BODY.decode(&self.body).ok().map(Vec::from),
            _ => None,
        };
        MimePart::new(content_type, decoded.unwrap_or_else(|| self.body.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(subject: &str, content_type: &str, transfer_encoding: Option<&str>, body: &[u8]) -> Vec<u8> {
        let (to, content_type) = (&"ops".parse().unwrap(), Some(content_type));
        let (subject, body) = (subject.to_owned(), body.to_vec());
        let message = Mail { to, from: None, subject, content_type, transfer_encoding, body }.message();

        // Exim accepts other mail with exit code 0, and then bounces it.
        assert!(!message.contains(&0) && !message.contains(&b'\r'), "{}", message.escape_ascii());
        assert!(
            message.split(|byte| *byte == b'\n').all(|line| line.len() < 998),
            "{}",
            message.escape_ascii()
        );
        message
    }

    /// The body as a mail program shows it, with the line endings of this host.
    fn shown(message: Vec<u8>) -> Vec<u8> {
        let message = String::from_utf8(message).unwrap();
        assert!(message.is_ascii(), "{message}");

        let (head, body) = message.split_once("\n\n").unwrap();
        assert_eq!(head.lines().filter(|line| !line.starts_with([' ', '\t'])).count(), 7, "{head}");
        match head.rsplit_once("Content-Transfer-Encoding: ").unwrap().1 {
            "7bit" => body.into(),
            "base64" => base64::MIME.decode(body).unwrap(),
            _ => qp::BODY.decode(&body.replace("=\n", "").replace('\n', "=0A")).unwrap().into(),
        }
    }

    fn without_returns_at_line_ends(text: &[u8]) -> String {
        let lines = text.split(|byte| *byte == b'\n').map(|line| line.escape_ascii().to_string());
        lines.map(|line| line.trim_end_matches("\\r").to_owned() + "\n").collect()
    }

    #[test]
    fn any_output_is_valid_mail_and_decodes_to_itself() {
        let parts: [&[u8]; 10] =
            [b"", b"\n", b"\r", b"\0", b" ", b"=41", b"\xff", "é".as_bytes(), &[b'a'; 74], &[b'b'; 998]];

        for number in 0..1_000 {
            let output = [1, 10, 100].map(|digit| parts[number / digit % 10]).concat();
            let subject = String::from_utf8_lossy(&output);
            assert_eq!(shown(message(&subject, "application/pdf", None, &output)), output, "{number}");

            let text = shown(message("", "text/plain; charset=UTF-8", None, &output));
            assert_eq!(
                without_returns_at_line_ends(&text),
                without_returns_at_line_ends(&output),
                "{number}"
            );

            message("", "multipart/mixed; boundary=b", None, &output);
            for declared in ["7bit", "binary", "base64", "quoted-printable"] {
                message("", "text/html", Some(declared), &output);
            }
        }
    }

    #[test]
    fn output_is_not_encoded_twice() {
        for (declared, unit) in [("Base64", "YWJj"), ("quoted-printable", "=61bc")] {
            for count in [1, 500] {
                let sent = message("", "text/plain", Some(declared), unit.repeat(count).as_bytes());
                assert_eq!(shown(sent), b"abc".repeat(count));
            }
        }
        assert_eq!(shown(message("", "text/plain", Some("base64"), b"sh: not found")), b"sh: not found");

        let parts = "--b\n\ngrüß\n--b--\n".as_bytes();
        assert!(
            message("", "Multipart/mixed; boundary=b", None, parts)
                .ends_with(&[b": 8bit\n\n", parts].concat())
        );
    }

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
    }
}
