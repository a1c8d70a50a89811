//! Hides passwords in URLs, wherever a user has written them.

use std::{borrow::Cow, cmp::Reverse, env, ops::Range, sync::LazyLock};

/// Stands for a password.
const HIDDEN: &str = "***";

const QUOTES: [char; 3] = ['\'', '"', '`'];

/// Hides the password in a URL, even if the URL is malformed.
///
/// A password may hold a slash, a space or an @, so this hides everything from the first colon behind the
/// scheme to the last @. It also hides parameters whose name suggests a password.
#[must_use]
pub(crate) fn hide_in_url(url: &str) -> Cow<'_, str> {
    // Both searches read the original, because either can take a part of the other's password for syntax.
    let mut secrets: Vec<_> = in_login(url).into_iter().chain(in_parameters(url)).collect();
    secrets.sort_by_key(|secret| secret.start);

    let mut shown = String::new();
    let mut done = 0;
    for secret in secrets {
        if secret.start > done || shown.is_empty() {
            shown += &url[done..secret.start];
            shown += HIDDEN;
        }
        done = done.max(secret.end);
    }
    (shown + &url[done..]).into()
}

/// Finds the password before the host.
fn in_login(url: &str) -> Option<Range<usize>> {
    // A path may hold an @, and a file has no password.
    if url.starts_with("sqlite:") && !url.starts_with("sqlite://") {
        return None;
    }

    let start = url.find("://").map_or(0, |at| at + "://".len());
    let rest = &url[start..];
    let Some((login, _)) = rest.rsplit_once('@') else {
        // The user left out the host. A host with a port looks the same except for the digits.
        let (colon, _) = rest.match_indices(':').nth(usize::from(start == 0))?;
        let is_host = rest.starts_with('[') || is_port(&rest[colon + 1..]);
        return (!is_host).then_some(start + colon + 1..url.len());
    };

    let end = start + login.len();
    match login.find(':') {
        Some(colon) => Some(start + colon + 1..end),
        // Some clients of Redis read this as a password.
        None => (url.starts_with("redis") || url.starts_with("valkey")).then_some(start..end),
    }
}

fn is_port(text: &str) -> bool {
    // Trailing punctuation belongs to the surrounding sentence.
    let text = text.trim_end_matches([':', '.', ';', ')']);
    text.chars().take_while(|c| !matches!(c, '/' | '?' | ',')).all(|c| c.is_ascii_digit())
}

/// Finds the values of parameters with a suspicious name, in a query or in a list such as `host=db user=app`.
fn in_parameters(url: &str) -> impl Iterator<Item = Range<usize>> {
    url.match_indices('=').filter_map(|(at, _)| {
        let before = url[..at].trim_end();
        let name = before.rsplit(['&', '?', ';', ' ', '=']).next()?;
        let letters = name.replace(['-', '_'], "").to_ascii_lowercase();

        // A store decodes the name, so it may have a letter as %XX.
        let signs = ["pass", "pwd", "secret", "auth", "%4", "%5", "%6", "%7"];
        let is_secret = signs.iter().any(|sign| letters.contains(sign));

        let start = at + 1;
        is_secret.then(|| start..value_end(url, start))
    })
}

/// A value may hold an unescaped `&`. Only a store that accepts the URL shows that a parameter follows.
fn value_end(url: &str, start: usize) -> usize {
    let has_value = |at: &usize| {
        let parameter = url[at + 1..].split('&').next().unwrap_or_default();
        parameter.split_once('=').is_some_and(|(_, value)| !value.is_empty())
    };
    let next = url[start..].match_indices('&').map(|(at, _)| start + at).find(has_value);

    next.filter(|_| simba::destination(url, None).is_some()).unwrap_or(url.len())
}

/// Hides the passwords of all URLs in a text.
#[must_use]
pub(crate) fn hide_in_text(text: &str) -> Cow<'_, str> {
    static GIVEN: LazyLock<GivenUrls> = LazyLock::new(|| {
        let values = env::args_os().chain(env::vars_os().map(|(_, value)| value));
        GivenUrls::among(values.map(|value| value.to_string_lossy().into_owned()))
    });

    if text.contains("://") { GIVEN.hide_in(text).into() } else { text.into() }
}

/// The URLs among the arguments and the environment variables, longest first. A message may quote one, and
/// only the original shows where it ends.
pub(crate) struct GivenUrls(Vec<String>);

impl GivenUrls {
    pub(crate) fn among(values: impl IntoIterator<Item = String>) -> Self {
        let url_in = |value: String| {
            let (before, _) = value.split_once("://")?;
            let prefix = before.trim_end_matches(is_in_scheme);

            let url = &value[prefix.len()..];
            let is_shell_command = prefix.trim_start().contains(' ');
            if !is_shell_command {
                return Some(url.to_owned());
            }

            // More words may follow the URL, so only its login is known. A quote may be part of that.
            let login = &url[..=url.rfind('@')?];
            login.contains(QUOTES).then(|| login.to_owned())
        };

        let mut urls: Vec<String> = values.into_iter().filter_map(url_in).collect();
        urls.sort_by_key(|url| Reverse(url.len()));
        Self(urls)
    }

    /// Hides the passwords of these URLs, and then those of any other.
    pub(crate) fn hide_in(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for url in &self.0 {
            let quoted = format!("{url:?}");
            let escaped = &quoted[1..quoted.len() - 1];

            for spelling in [escaped, url] {
                if text.contains(spelling) {
                    text = text.replace(spelling, &hide_in_url(spelling));
                }
            }
        }
        hide_in_found_urls(&text)
    }
}

const fn is_in_scheme(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.')
}

fn hide_in_found_urls(text: &str) -> String {
    let mut shown = String::new();
    let mut rest = text;
    while let Some((before, _)) = rest.split_once("://") {
        let (before, from_url) = rest.split_at(before.trim_end_matches(is_in_scheme).len());
        let quote = before.chars().next_back().filter(|c| QUOTES.contains(c));
        let (url, after) = from_url.split_at(url_length(from_url, quote));

        shown += before;
        shown += &hide_in_url(url);
        rest = after;
    }
    shown + rest
}

/// A URL in quotes ends at the closing quote, and any other at a space. A password may hold both, so a URL
/// that would end inside a password continues to the last @ or the last such quote of its line.
fn url_length(text: &str, quote: Option<char>) -> usize {
    let is_end = |c: char| quote.map_or(c == ' ' || c == '\n' || QUOTES.contains(&c), |quote| c == quote);
    let end_from = |at: usize| text[at..].find(is_end).map_or(text.len(), |length| at + length);

    // A quote is part of the login if an @ follows in the same word.
    let first_word = text.split([' ', '\n']).next().unwrap_or_default();
    let at = quote.and_then(|quote| last_at_in_quotes(text, quote)).or(first_word.rfind('@'));
    let end = end_from(at.unwrap_or(0));
    if !hide_in_url(&text[..end]).ends_with(HIDDEN) {
        return end;
    }

    let rest_of_line = text[end..].split('\n').next().unwrap_or_default();
    let last = rest_of_line.rfind(|c| c == '@' || Some(c) == quote);
    end_from(end + last.unwrap_or(0))
}

/// Finds the @ that ends the login of a quoted URL. A password may look like a port or a host, followed by
/// the closing quote. So this is the last @ before the next URL whose own word has that quote.
fn last_at_in_quotes(text: &str, quote: char) -> Option<usize> {
    let starts_url = |at: &usize| text[..*at].trim_end_matches(is_in_scheme).ends_with([' ', '\n', quote]);
    let next_url = text.match_indices("://").map(|(at, _)| at).find(starts_url);
    let text = &text[..next_url.unwrap_or(text.len())];

    let has_quote =
        |at: &usize| text[*at..].split([' ', '\n']).next().is_some_and(|word| word.contains(quote));
    text.rmatch_indices('@').map(|(at, _)| at).find(has_quote)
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
            #[cfg(feature = "postgres")]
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
            ("host=db user=app password=s3cret port=1", "host=db user=app password=***"),
            ("redis://h?pwd=s3cret&x=1", "redis://h?pwd=***"),
            ("mysql://h/x?auth=s3cret", "mysql://h/x?auth=***"),
            ("mysql:app:s3cret", "mysql:app:***"),
            ("postgres://app:s3cret", "postgres://app:***"),
            ("redis://h:6379/1", "redis://h:6379/1"),
            ("redis://h:6379:", "redis://h:6379:"),
            ("redis+cluster://a:1,b:2", "redis+cluster://a:1,b:2"),
            ("postgres://db/app?password=s3\u{a0}&sslmode=require", "postgres://db/app?password=***"),
            ("postgres://db/app?password=s3 c;r?e&t", "postgres://db/app?password=***"),
            ("postgres://db/app?p%61ssword=s3cret", "postgres://db/app?p%61ssword=***"),
            ("postgres://db:1/app?password=s3@cret", "postgres://db:***"),
            ("host=db password = 's3 cr=et'", "host=db password =***"),
            ("memory:", "memory:"),
        ] {
            assert_eq!(hide_in_url(url), shown);
        }

        let text = "invalid value 'redis://:s3cret@host/x' for '<NAME>': \"a/b\" at me@home: 'no'";
        assert_eq!(hide_in_text(text), text.replace("s3cret", "***"));
        let command = "psql postgres://app:12' s3cret@db/app -c vacuum";
        let shown = GivenUrls::among([command.to_owned()]).hide_in(&format!("cannot find {command:?}"));
        assert_eq!(shown, "cannot find \"psql postgres://app:***@db/app -c vacuum\"");

        let text = "unexpected argument 'postgres://app:s3 cr@et@db/app' found, and redis://:s3cret@h too";
        assert_eq!(
            hide_in_text(text),
            "unexpected argument 'postgres://app:***@db/app' found, and redis://:***@h too"
        );
    }
}
