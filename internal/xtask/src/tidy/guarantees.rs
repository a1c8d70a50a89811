//! `docs/contributing/guarantees.md`: each guarantee names the tests that show it, and they must exist.

use std::collections::HashSet;

use super::Source;

const PAGE: &str = "docs/contributing/guarantees.md";
const HEADING: &str = "| guarantee | tests |";

pub(crate) fn check(sources: &[Source], words: &HashSet<&str>) -> Vec<String> {
    let Some(page) = sources.iter().find(|source| source.path == PAGE) else {
        return vec![format!("{PAGE} is missing")];
    };

    let mut faults = Vec::new();
    let mut rows = 0;
    let mut inside = false;

    for (n, line) in page.text.lines().enumerate() {
        inside = line == HEADING || inside && line.starts_with('|');
        let row = line.trim_end_matches([' ', '|']).rsplit_once(" | ");
        let Some((_, tests)) = row.filter(|_| inside && line != HEADING) else { continue };
        rows += 1;

        let names: Vec<&str> = tests.split('`').skip(1).step_by(2).collect();
        if names.is_empty() {
            faults.push(format!("{PAGE}:{}: the guarantee names no test", n + 1));
        }
        let missing =
            names.into_iter().filter(|name| !words.contains(name.rsplit("::").next().unwrap_or_default()));
        faults.extend(missing.map(|name| format!("{PAGE}:{}: there is no test {name}", n + 1)));
    }

    if rows == 0 {
        faults.push(format!("{PAGE} has no table that begins with {HEADING}"));
    }
    faults
}

/// Every word of the sources that may name a test. A series of numbers before it, as in `c1_`, is left out
/// too.
pub(super) fn words(sources: &[Source]) -> HashSet<&str> {
    let texts = sources.iter().filter(|source| source.is_rust()).map(|source| source.text.as_str());
    let words = texts.flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && c != '_'));
    words.flat_map(|word| std::iter::successors(Some(word), |word| without_number(word))).collect()
}

fn without_number(word: &str) -> Option<&str> {
    let (number, rest) = word.split_once('_')?;
    let digits = number.strip_prefix(|c: char| c.is_alphabetic())?;
    (!digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit())).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(row: &str) -> String {
        let rust = Source { path: "a/src/x.rs".into(), text: "fn shown() {}\ncase(\"C1_named\")\n".into() };
        let text = format!("{HEADING}\n|---|---|\n{row}\n\n| a | b |\n|---|---|\n| c | d |\n");
        let sources = [Source { path: PAGE.into(), text }, rust];
        check(&sources, &words(&sources)).join("; ")
    }

    #[test]
    fn each_check_can_fail() {
        assert_eq!(faults("| one owner | `shown` `named` |"), "");
        assert!(faults("| one owner | `hidden` |").contains("no test hidden"));
        assert!(faults("| one owner | `name` |").contains("no test name"));
        assert!(faults("| one owner | missing |").contains("names no test"));
        assert!(
            check(&[Source { path: PAGE.into(), text: "nothing\n".into() }], &words(&[]))
                .join("")
                .contains("no table")
        );
        assert!(check(&[], &words(&[])).join("").contains("missing"));
    }
}
