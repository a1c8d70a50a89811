//! Writes mistakes behind a switch: `original` becomes
//! `if simba_mutant::is(7) { mistake } else { original }`.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    ops::Range,
    path::{Path, PathBuf},
};

use super::list::Change;

/// The crate that the copy gets for the switch, and the variable that sets it.
pub(super) const SWITCH_CRATE: &str = "internal/simba-mutant";
pub(super) const SWITCH_VARIABLE: &str = "MUTANT";
pub(super) const SWITCH_MANIFEST: &str =
    "[package]\nname = \"simba-mutant\"\nversion = \"0.1.0\"\nedition = \"2024\"\npublish = false\n[lints]\n";
pub(super) const SWITCH_SOURCE: &str = r#"//! Tells whether a mutant is switched on in this process.
use std::sync::LazyLock;

static CHOSEN: LazyLock<u32> =
    LazyLock::new(|| std::env::var("MUTANT").ok().and_then(|text| text.parse().ok()).unwrap_or(0));

pub fn is(number: u32) -> bool {
    *CHOSEN == number
}

/// The text with the chosen mistake, if it is one of this text's.
pub fn text(text: &'static str, edits: &[(u32, usize, usize, &str)]) -> &'static str {
    let mut changed = text.to_owned();
    let mut chosen: Vec<_> = edits.iter().filter(|edit| is(edit.0)).collect();
    chosen.sort_by_key(|edit| std::cmp::Reverse(edit.1));
    for (_, from, to, mistake) in chosen {
        changed.replace_range(*from..*to, mistake);
    }
    if changed == text { text } else { Box::leak(changed.into_boxed_str()) }
}
"#;

/// A place in a file, and what mutant `number` makes of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Edit {
    number: u32,
    place: Range<usize>,
    mistake: String,
}

/// Finds the place of a change; fails unless there is exactly one.
pub(super) fn locate(text: &str, change: &Change, number: u32) -> Result<Edit, String> {
    let file = change.file.display();
    let once = |text: &str, part: &str| match text.match_indices(part).map(|(at, _)| at).collect::<Vec<_>>()[..]
    {
        [at] if !part.is_empty() => Ok(at),
        ref found => {
            Err(format!("{file} holds this text {} times, and it must be once: {part}", found.len()))
        }
    };
    let (from, part) = match &change.within {
        Some(within) => (once(text, within)?, within.as_str()),
        None => (0, text),
    };
    let from = from + once(part, &change.original)?;
    Ok(Edit { number, place: from..from + change.original.len(), mistake: change.mistake.clone() })
}

/// The source with every mistake behind its switch.
pub(super) fn apply(text: &str, edits: &[Edit]) -> Result<String, String> {
    let mut sorted: Vec<&Edit> = edits.iter().collect();
    sorted.sort_by_key(|edit| (edit.place.start, std::cmp::Reverse(edit.place.end), edit.number));
    let text = edits.iter().fold(text.to_owned(), |text, edit| without_const(text, edit.place.start));
    render(&text, 0..text.len(), &sorted)
}

/// Makes the function around a place an ordinary one, since a constant one cannot ask for the switch. Every
/// place stays where it is.
fn without_const(mut text: String, place: usize) -> String {
    const WORD: &str = "const ";
    let function = text[..place].rfind("fn ").filter(|&at| text[..at].ends_with(WORD));
    if let Some(at) = function {
        text.replace_range(at - WORD.len()..at, &" ".repeat(WORD.len()));
    }
    text
}

/// Writes a part of the text with the edits inside it. An edit may lie within another; it then stands in its
/// original.
fn render(text: &str, part: Range<usize>, mut edits: &[&Edit]) -> Result<String, String> {
    let mut done = String::new();
    let mut at = part.start;
    while let Some(place) = edits.first().map(|edit| edit.place.clone()) {
        let within = edits.iter().take_while(|edit| edit.place.start < place.end).count();
        let (here, rest) = edits.split_at(within);
        if let Some(across) = here.iter().find(|edit| edit.place.end > place.end) {
            return Err(format!("two mutants overlap at: {}", &text[across.place.clone()]));
        }
        let same = here.iter().take_while(|edit| edit.place == place).count();
        done.push_str(&text[at..place.start]);
        let original = render(text, place.clone(), &here[same..])?;
        done.push_str(&switched(&here[..same], &original, text[place.clone()].trim_end()));
        at = place.end;
        edits = rest;
    }
    done.push_str(&text[at..part.end]);
    Ok(done)
}

/// A statement stays one; an expression is put between brackets, so that what stands around it still applies
/// to it.
fn switched(edits: &[&Edit], original: &str, plain: &str) -> String {
    let mut text = String::new();
    for Edit { number, mistake, .. } in edits {
        write!(text, "if ::simba_mutant::is({number}) {{ {mistake} }} else ").expect("a string takes it");
    }
    if plain.ends_with([';', '}']) {
        format!("{text}{{ {original} }}")
    } else {
        format!("({text}{{ {original} }})")
    }
}

/// Texts that are compiled in, as SQL and Lua are, cannot hold a switch: the place that includes them gets
/// it.
pub(super) fn switch_texts(source: &Path, mut text: String, edits: &BTreeMap<PathBuf, Vec<Edit>>) -> String {
    let Some(directory) = source.parent() else { return text };
    for (file, edits) in edits.iter().filter(|(file, _)| file.extension().is_none_or(|kind| kind != "rs")) {
        let Ok(relative) = file.strip_prefix(directory) else { continue };
        let include = format!("include_str!(\"{}\")", relative.display());
        let edits: Vec<_> =
            edits.iter().map(|edit| (edit.number, edit.place.start, edit.place.end, &edit.mistake)).collect();
        text = text.replace(&include, &format!("::simba_mutant::text({include}, &{edits:?})"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(within: Option<&str>, original: &str, mistake: &str) -> Change {
        let own = |text: &str| text.to_owned();
        Change {
            file: "a/src/x.rs".into(),
            within: within.map(own),
            original: own(original),
            mistake: own(mistake),
        }
    }

    #[test]
    fn a_place_is_found_only_where_it_is_the_only_one() {
        let text = "let a = b + c; let d = b + c;";
        assert!(locate(text, &change(None, "b + c", ""), 1).expect_err("twice").contains("2 times"));
        assert!(locate(text, &change(None, "b - c", ""), 1).expect_err("never").contains("0 times"));
        let found = locate(text, &change(Some("let d = b + c"), "b + c", ""), 1).expect("once");
        assert_eq!(&text[found.place.clone()], "b + c");
        assert_eq!(found.place.start, 23);
    }

    #[test]
    fn mistakes_stand_behind_switches() {
        let apply_all = |text: &str, changes: &[Change]| {
            let edits: Vec<_> = changes
                .iter()
                .zip(1..)
                .map(|(change, n)| locate(text, change, n).expect("a place"))
                .collect();
            apply(text, &edits)
        };

        let text = "x(a + b); y();";
        let changed = apply_all(text, &[change(None, "a + b", "a"), change(None, "y();", "")]);
        assert_eq!(
            changed.as_deref(),
            Ok(
                "x((if ::simba_mutant::is(1) { a } else { a + b })); if ::simba_mutant::is(2) {  } else { y(); }"
            )
        );

        let nested = apply_all(
            text,
            &[change(None, "b", "c"), change(None, "a + b", "0"), change(None, "a + b", "1")],
        );
        let inner = "a + (if ::simba_mutant::is(1) { c } else { b })";
        let outer = format!(
            "if ::simba_mutant::is(2) {{ 0 }} else if ::simba_mutant::is(3) {{ 1 }} else {{ {inner} }}"
        );
        assert_eq!(nested, Ok(format!("x(({outer})); y();")));
        assert!(apply_all(text, &[change(None, "a + b", ""), change(None, "b); y", "")]).is_err());

        let constant = apply_all("pub const fn x() -> u8 { 1 }", &[change(None, "1", "2")]);
        assert_eq!(
            constant,
            Ok("pub       fn x() -> u8 { (if ::simba_mutant::is(1) { 2 } else { 1 }) }".into())
        );
    }

    #[test]
    fn a_text_that_is_compiled_in_is_switched_where_it_is_included() {
        let edits = BTreeMap::from([(
            PathBuf::from("a/src/sql/x.sql"),
            vec![Edit { number: 4, place: 0..2, mistake: "q".into() }],
        )]);
        let source = "fn sql() -> &'static str { include_str!(\"sql/x.sql\") }".to_owned();
        let switched = switch_texts(Path::new("a/src/y.rs"), source.clone(), &edits);
        assert!(
            switched.contains("::simba_mutant::text(include_str!(\"sql/x.sql\"), &[(4, 0, 2, \"q\")])"),
            "{switched}"
        );
        assert_eq!(switch_texts(Path::new("b/src/y.rs"), source.clone(), &edits), source);
    }
}
