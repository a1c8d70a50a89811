//! Hides passwords in URLs, wherever a user has written them.

use std::borrow::Cow;

/// Stands for a password.
const HIDDEN: &str = "***";

/// Hides the password in a URL, even if the URL is malformed.
///
/// A password may hold a slash, a space or an @, so this hides everything from the first colon behind the
/// scheme to the last @. It also hides parameters whose name suggests a password.
#[must_use]
pub(crate) fn hide_in_url(url: &str) -> Cow<'_, str> {
    // A path may hold an @, and a file has no password.
    if url.starts_with("sqlite:") && !url.starts_with("sqlite://") {
        return hide_parameters(url.into());
    }
    hide_parameters(hide_user(url))
}

fn hide_user(url: &str) -> Cow<'_, str> {
    let start = url.find("://").map_or(0, |at| at + 3);
    let Some((before, behind)) = url.rsplit_once('@') else {
        // The user left out the host. A host with a port looks the same except for the digits.
        let part = &url[start..];
        let colon = if start > 0 { part.find(':') } else { part.match_indices(':').nth(1).map(|(at, _)| at) };
        return match colon {
            Some(at) if !part.starts_with('[') && !is_port(&part[at + 1..]) => {
                format!("{}:{HIDDEN}", &url[..start + at]).into()
            }
            _ => url.into(),
        };
    };
    match before.get(start..).and_then(|before| before.find(':')) {
        Some(colon) => format!("{}:{HIDDEN}@{behind}", &before[..start + colon]).into(),
        // Some clients of Redis read this as a password.
        None if url.starts_with("redis") || url.starts_with("valkey") => {
            format!("{}{HIDDEN}@{behind}", &url[..start]).into()
        }
        None => url.into(),
    }
}

fn is_port(text: &str) -> bool {
    // A sentence may go on behind it.
    let text = text.trim_end_matches([':', '.', ';', ')']);
    text.chars().take_while(|c| !matches!(c, '/' | '?' | ',')).all(|c| c.is_ascii_digit())
}

/// Hides the values of parameters with a suspicious name, in a query or in a list with blanks.
fn hide_parameters(url: Cow<'_, str>) -> Cow<'_, str> {
    let ends = |c: char| matches!(c, '&' | '?' | ';') || c.is_whitespace();
    let secret = |part: &str| {
        let name = part.split_once('=').map_or("", |(name, _)| name).to_ascii_lowercase();
        ["pass", "pwd", "secret", "auth"].iter().any(|word| name.contains(word))
    };
    if !url.split(ends).any(secret) {
        return url;
    }
    let hide = |part: &str| match part.split_once('=') {
        Some((name, value)) if secret(part) => {
            let end = if value.ends_with(ends) { &value[value.len() - 1..] } else { "" };
            format!("{name}={HIDDEN}{end}")
        }
        _ => part.to_owned(),
    };
    url.split_inclusive(ends).map(hide).collect::<String>().into()
}

/// Hides the passwords of all URLs in a text. A URL in quotes ends at the next quote, any other one at a
/// blank.
#[must_use]
pub(crate) fn hide_in_text(text: &str) -> Cow<'_, str> {
    if !text.contains("://") {
        return text.into();
    }
    let quotes = ['\'', '"', '`'];
    let of_scheme = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.');
    let (mut shown, mut rest) = (String::new(), text);
    while let Some(at) = rest.find("://") {
        let begin = rest[..at].trim_end_matches(of_scheme).len();
        let quote = rest[..begin].chars().next_back().filter(|c| quotes.contains(c));
        let behind = &rest[at + 3..];
        let end = match quote {
            Some(quote) => behind.find(quote),
            None => behind.find(|c: char| c.is_whitespace() || quotes.contains(&c)),
        };
        let end = at + 3 + end.unwrap_or(behind.len());
        shown.push_str(&rest[..begin]);
        shown.push_str(&hide_in_url(&rest[begin..end]));
        rest = &rest[end..];
    }
    shown.push_str(rest);
    shown.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_never_shown() {
        for (url, shown) in [
            ("postgres://app:s3cret@db/app", "postgres://app:***@db/app"),
            ("postgres://app:s3:cr@et@db/app", "postgres://app:***@db/app"),
            ("postgres://app:s3/cr et?@db/app", "postgres://app:***@db/app"),
            ("postgres://app@db/app", "postgres://app@db/app"),
            (
                "postgres://app@db/app?password=s3cret&sslmode=require",
                "postgres://app@db/app?password=***&sslmode=require",
            ),
            ("sqlite:/a:b@c.db", "sqlite:/a:b@c.db"),
            ("sqlite:/x?password=s3cret", "sqlite:/x?password=***"),
            ("sqlite://app:s3cret@db/app", "sqlite://app:***@db/app"),
            ("redis://:s3cret@host", "redis://:***@host"),
            ("rediss://s3cret@host", "rediss://***@host"),
            ("redis:/app:s3cret@host", "redis:***@host"),
            ("app:s3cret@host", "app:***@host"),
            ("host=db user=app password=s3cret port=1", "host=db user=app password=*** port=1"),
            ("redis://h?pwd=s3cret&x=1", "redis://h?pwd=***&x=1"),
            ("mysql://h/x?auth=s3cret", "mysql://h/x?auth=***"),
            ("mysql:app:s3cret", "mysql:app:***"),
            ("postgres://app:s3cret", "postgres://app:***"),
            ("redis://h:6379/1", "redis://h:6379/1"),
            ("redis://h:6379:", "redis://h:6379:"),
            ("redis+cluster://a:1,b:2", "redis+cluster://a:1,b:2"),
            ("memory:", "memory:"),
        ] {
            assert_eq!(hide_in_url(url), shown);
        }
        let text = "invalid value 'redis://:s3cret@host/x' for '<NAME>': \"a/b\" at me@home: 'no'";
        assert_eq!(hide_in_text(text), text.replace("s3cret", "***"));
        let text = "unexpected argument 'postgres://app:s3 cr@et@db/app' found, and redis://:s3cret@h too";
        assert_eq!(
            hide_in_text(text),
            "unexpected argument 'postgres://app:***@db/app' found, and redis://:***@h too"
        );
    }
}
