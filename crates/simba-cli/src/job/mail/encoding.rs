//! Makes any text fit for transport by mail.
//!
//! A line may have at most 998 bytes (RFC 5322, 2.1.1), and no NUL or lone carriage return (RFC 2045, 2.8).
//! Exim accepts other mail with exit code 0, and then bounces it. Text within these limits stays as it is, so
//! that a mailbox can be read without a mail program. Lines end in a line feed, as `sendmail` expects.

use base64::{Engine, prelude::BASE64_STANDARD};
use quoted_printable::ParseMode;

/// Below the legal limit, because dma refuses a line that reaches it.
const MAX_LINE: usize = 990;

/// With the header's name and its delimiters, an encoded word then fits the 76 columns of RFC 2047.
const BYTES_PER_WORD: usize = 39;

const QUOTED_PRINTABLE: &str = "quoted-printable";

/// A header with its line feed, folded if it is too long.
pub(super) fn header(name: &str, value: &str) -> String {
    let line = format!("{name}: {}", value.replace(char::is_control, " ").trim());
    let folded = pieces(line.as_bytes(), MAX_LINE - 1).join(b"\n ".as_slice());
    String::from_utf8_lossy(&folded).into_owned() + "\n"
}

/// The subject header, in encoded words unless it is ASCII.
pub(super) fn subject(text: &str) -> String {
    if text.is_ascii() {
        return header("Subject", text);
    }

    let text = text.replace(char::is_control, " ");
    let encode = |piece| format!("=?UTF-8?B?{}?=", BASE64_STANDARD.encode(piece));
    let words: Vec<String> = pieces(text.as_bytes(), BYTES_PER_WORD).into_iter().map(encode).collect();
    format!("Subject: {}\n", words.join("\n "))
}

/// Returns the transfer encoding and the body. `declared` is the encoding that the job claims for its output.
/// An error message may contradict that.
pub(super) fn body(output: &[u8], content_type: &str, declared: Option<&str>) -> (&'static str, Vec<u8>) {
    let is_declared = |encoding| declared.is_some_and(|name| name.trim().eq_ignore_ascii_case(encoding));
    let content_type = content_type.trim().to_ascii_lowercase();

    // These types allow no encoding (RFC 2045, 6.4).
    if content_type.starts_with("multipart/") || content_type.starts_with("message/") {
        return ("8bit", wrapped(output, MAX_LINE));
    }

    let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/=\r\n".contains(byte);
    if is_declared("base64") && output.iter().all(is_base64) {
        return ("base64", wrapped(output, 76));
    }

    if is_declared(QUOTED_PRINTABLE) && output.is_ascii() {
        if is_transportable(output) {
            return (QUOTED_PRINTABLE, output.to_vec());
        }
        if let Ok(decoded) = quoted_printable::decode(output, ParseMode::Robust) {
            return (QUOTED_PRINTABLE, quoted(&decoded));
        }
    }

    if is_transportable(output) {
        ("8bit", output.to_vec())
    } else if content_type.starts_with("text/") {
        (QUOTED_PRINTABLE, lines(output).map(quoted).collect::<Vec<_>>().join(&b'\n'))
    } else {
        ("base64", wrapped(BASE64_STANDARD.encode(output).as_bytes(), 76))
    }
}

fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split(|byte| *byte == b'\n')
}

const fn is_forbidden(byte: u8) -> bool {
    matches!(byte, b'\0' | b'\r')
}

fn is_transportable(text: &[u8]) -> bool {
    !text.iter().copied().any(is_forbidden) && lines(text).all(|line| line.len() <= MAX_LINE)
}

fn quoted(text: &[u8]) -> Vec<u8> {
    quoted_printable::encode_to_str(text).replace("\r\n", "\n").into_bytes()
}

/// Breaks long lines, and drops the forbidden bytes.
fn wrapped(text: &[u8], width: usize) -> Vec<u8> {
    let allowed: Vec<u8> = text.iter().copied().filter(|byte| !is_forbidden(*byte)).collect();
    lines(&allowed).flat_map(|line| pieces(line, width)).collect::<Vec<_>>().join(&b'\n')
}

/// Cuts a line into pieces of at most `width` bytes: after a space, or else between two characters.
fn pieces(mut line: &[u8], width: usize) -> Vec<&[u8]> {
    let mut pieces = Vec::new();
    while line.len() > width {
        let after_space = (1..=width).rfind(|at| line[at - 1] == b' ');
        let before_character = (1..=width).rfind(|at| line[*at] & 0xc0 != 0x80);

        let (piece, rest) = line.split_at(after_space.or(before_character).unwrap_or(width));
        pieces.push(piece);
        line = rest;
    }

    pieces.push(line);
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_valid(text: &[u8]) {
        assert!(!text.contains(&0) && !text.contains(&b'\r'), "{}", text.escape_ascii());
        assert!(lines(text).all(|line| line.len() < 998), "{}", text.escape_ascii());
    }

    fn decoded((encoding, body): (&str, Vec<u8>)) -> Vec<u8> {
        assert_valid(&body);
        match encoding {
            "8bit" => body,
            "base64" => BASE64_STANDARD.decode(lines(&body).collect::<Vec<_>>().concat()).unwrap(),
            _ => {
                // Keeps the line feeds apart from an encoded carriage return before them.
                let text = String::from_utf8(body).unwrap();
                assert!(text.lines().all(|line| line.len() <= 76 && !line.ends_with(' ')), "{text}");
                quoted_printable::decode(text.replace("=\n", "").replace('\n', "=0A"), ParseMode::Robust)
                    .unwrap()
            }
        }
    }

    #[test]
    fn any_output_is_valid_mail_and_decodes_to_itself() {
        let parts: [&[u8]; 10] =
            [b"", b"\n", b"\r", b"\0", b" ", b"=41", b"\xff", "é".as_bytes(), &[b'a'; 74], &[b'b'; 998]];

        for number in 0..1_000 {
            let output = [1, 10, 100].map(|digit| parts[number / digit % 10]).concat();
            for content_type in ["text/plain", "application/pdf"] {
                assert_eq!(decoded(body(&output, content_type, None)), output, "{number}");
            }

            assert_valid(&body(&output, "multipart/mixed; boundary=b", None).1);
            for declared in ["7bit", "binary", "base64", "quoted-printable"] {
                assert_valid(&body(&output, "text/html", Some(declared)).1);
            }

            let text = String::from_utf8_lossy(&output);
            for header in [subject(&text), header("To", &text)] {
                assert_valid(header.as_bytes());
                assert!(header.lines().skip(1).all(|line| line.starts_with(' ')), "{header}");
            }
        }
    }

    #[test]
    fn output_is_not_encoded_twice_or_without_need() {
        let plain = "grüß = 1\n".as_bytes();
        assert_eq!(body(plain, "text/plain", None), ("8bit", plain.to_vec()));

        for (declared, unit) in [("Base64", "YWJj"), ("quoted-printable", "=61bc")] {
            for count in [1, 500] {
                let sent = body(unit.repeat(count).as_bytes(), "text/plain", Some(declared));
                assert_eq!(decoded(sent), b"abc".repeat(count));
            }
        }
        assert_eq!(decoded(body(b"sh: not found", "text/plain", Some("base64"))), b"sh: not found");
    }

    #[test]
    fn a_subject_is_ascii() {
        assert_eq!(subject("grüß"), "Subject: =?UTF-8?B?Z3LDvMOf?=\n");
    }
}
