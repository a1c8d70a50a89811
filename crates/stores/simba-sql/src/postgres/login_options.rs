//! Reads the parameter `options`, with which a login changes the server's settings.

/// The last value that `options` gives a setting. As for the server, whitespace separates words unless a
/// backslash precedes it.
pub(super) fn setting(options: &str, name: &str) -> Option<String> {
    let mut words = vec![String::new()];
    let mut chars = options.chars();
    while let Some(char) = chars.next() {
        match char {
            '\\' => words.last_mut()?.extend(chars.next()),
            _ if char.is_ascii_whitespace() => words.push(String::new()),
            _ => words.last_mut()?.push(char),
        }
    }
    words.iter().rev().find_map(|word| {
        let pair = word.strip_prefix("--").or_else(|| word.strip_prefix("-c")).unwrap_or(word);
        let (key, value) = pair.split_once('=')?;
        key.replace('-', "_").eq_ignore_ascii_case(name).then(|| value.to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_found_in_every_spelling_of_options() {
        for (options, found) in [
            ("-csearch_path=ops", Some("ops")),
            ("-c work_mem=1MB  -c Search_Path=ops,\\ public", Some("ops, public")),
            ("--search-path=a -c search_path=b", Some("b")),
            ("-c application_name=x\\ search_path=a", None),
            ("", None),
        ] {
            assert_eq!(setting(options, "search_path").as_deref(), found, "{options}");
        }
    }
}
