//! Removes secrets from the errors of a user's work, which the store and the web UI show to others.
//!
//! HTTP and database libraries quote the URL in their errors, with its password and API key. A secret in a
//! URL's path, or outside a URL, cannot be recognized.

/// Replaces the login and the query of each URL with `***`. Call it before shortening a text, because a cut
/// can make a password look like a host.
pub(crate) fn redact(text: &str) -> String {
    let words = text.split_inclusive(|c: char| c.is_whitespace() || c == '"');
    words.map(|word| without_query(&without_logins(word))).collect()
}

fn without_logins(word: &str) -> String {
    let mut shown = String::new();
    let mut rest = word;
    while let Some((scheme, url)) = rest.split_once("://") {
        let login_end = login_end(url);
        shown.extend([scheme, "://", login_end.map_or("", |_| "***")]);
        rest = &url[login_end.unwrap_or(0)..];
    }
    shown + rest
}

/// Finds the `@` before the host. `url` has no scheme.
fn login_end(url: &str) -> Option<usize> {
    let authority = |from: usize| &url[..url[from..].find(['/', '?', '#']).map_or(url.len(), |at| from + at)];

    // What follows a colon and is not a port is a password, which may have an unescaped slash.
    let is_password = |(_, port): (_, &str)| port.parse::<u16>().is_err() && !port.ends_with(']');
    let has_password = authority(0).rsplit_once(':').is_some_and(is_password);
    authority(url.find('@').filter(|_| has_password).unwrap_or(0)).rfind('@')
}

/// Some libraries quote only a URL's path and query.
fn without_query(word: &str) -> String {
    let url = word.trim_end_matches(|c: char| c.is_whitespace() || "\"'`)]}>,.;:".contains(c));
    let start = url.find('/').and_then(|path| Some(path + url[path..].find(['?', '#'])? + 1));

    match start.map(|start| url.split_at(start)) {
        Some((before, query)) if query.contains('=') || before.contains("://") && before.ends_with('?') => {
            [before, if query.is_empty() { "" } else { "***" }, &word[url.len()..]].concat()
        }
        _ => word.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::redact;

    #[test]
    fn a_url_loses_its_login_and_its_query() {
        for (error, recorded) in [
            ("503 for url 'https://app:pw@h/v1?key=k'\nmore", "503 for url 'https://***@h/v1?***'\nmore"),
            ("(https://token@h:8443?k)", "(https://***@h:8443?***)"),
            ("postgres://app:p/w?x@db/app, redis://:p@ss@c:1", "postgres://***@db/app, redis://***@c:1"),
            ("https://u:p@h/?to=a@b.example&key=k", "https://***@h/?***"),
            ("https://h:1/x?to=a@b.example&key=it's", "https://h:1/x?***"),
            (
                r#"{"a":"http://h/#token=k","b":"amqp://u:ü@q"}"#,
                r#"{"a":"http://h/#***","b":"amqp://***@q"}"#,
            ),
            ("[amqp://a:b@one,amqp://c:d@two]", "[amqp://***@one,amqp://***@two]"),
            (
                "Max retries exceeded with url: /v1?key=k (refused)",
                "Max retries exceeded with url: /v1?*** (refused)",
            ),
        ] {
            assert_eq!(redact(error), recorded);
            assert_eq!(redact(recorded), recorded);
        }
    }

    #[test]
    fn other_text_stays() {
        for text in [
            "why? x=1",
            "rm /tmp/a?.txt",
            "ada@h: see https://h/@ada#top",
            "http://[::1]/@a",
            "is it http://h?",
        ] {
            assert_eq!(redact(text), text);
        }
    }
}
