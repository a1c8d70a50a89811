//! `docs/reference/limits.md`: each number equals the constant that the comment after it names.
//!
//! A row ends like `| 16 KiB <!-- settings/sources.rs MAX_VALUE --> |`, with the end of the file's path.

use super::Source;

const PAGE: &str = "docs/reference/limits.md";

pub(crate) fn check(sources: &[Source]) -> Vec<String> {
    let Some(page) = sources.iter().find(|source| source.path == PAGE) else {
        return vec![format!("{PAGE} is missing")];
    };

    let is_limit = |line: &str| line.starts_with("| ") && !line.ends_with("| limit |");
    let rows = page.text.lines().zip(1..).filter(|(line, _)| is_limit(line));
    rows.filter_map(|(row, number)| Some(format!("{PAGE}:{number}: {}", check_row(row, sources).err()?)))
        .collect()
}

fn check_row(row: &str, sources: &[Source]) -> Result<(), String> {
    let form = "end the row with: NUMBER UNIT <!-- FILE CONSTANT --> |";
    let (_, cell) = row.trim_end_matches(" --> |").rsplit_once(" | ").ok_or(form)?;
    let (shown, comment) = cell.split_once(" <!-- ").ok_or(form)?;
    let (file, constant) = comment.split_once(' ').ok_or(form)?;

    let mut files = sources.iter().filter(|source| source.path.ends_with(file));
    let expression = files.find_map(|source| definition(&source.text, constant));
    let expression =
        expression.ok_or_else(|| format!("{file} has no constant {constant}; name its new place"))?;

    if evaluate(expression) == Some(quantity(shown).ok_or(form)?) {
        Ok(())
    } else {
        Err(format!("the page says {shown}, but {constant} is {expression}"))
    }
}

fn definition<'a>(text: &'a str, constant: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("const {constant}:"))?;
    let (_, rest) = rest.split_once('=')?;
    rest.split(';').next().map(str::trim)
}

/// The value of a product, a shift, or a duration in milliseconds.
fn evaluate(expression: &str) -> Option<u64> {
    match expression.trim_end_matches(')').split_once('(') {
        Some(("Duration::from_secs", seconds)) => Some(evaluate(seconds)? * 1_000),
        Some(("Duration::from_millis", millis)) => evaluate(millis),
        _ => match expression.split_once(" << ") {
            Some((number, bits)) => Some(evaluate(number)? << evaluate(bits)?),
            None => {
                expression.split(" * ").map(|factor| factor.replace('_', "").parse::<u64>().ok()).product()
            }
        },
    }
}

/// A number with its unit, in bytes or milliseconds.
fn quantity(shown: &str) -> Option<u64> {
    let (number, unit) = shown.split_once(' ').unwrap_or((shown, ""));
    let factor = match unit {
        "" | "bytes" | "characters" | "ms" => 1,
        "KiB" => 1 << 10,
        "MiB" => 1 << 20,
        "s" => 1_000,
        "days" => 86_400_000,
        _ => return None,
    };
    Some(number.replace(',', "").parse::<u64>().ok()? * factor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_check_can_fail() {
        let code = "const SIZE: u64 = 1 << 20;\nconst TIME: Duration = Duration::from_secs(48 * 3_600);";
        let faults = |cell: &str| {
            let page =
                Source { path: PAGE.into(), text: format!("| what | limit |\n|---|---|\n| a | {cell} |") };
            check(&[page, Source { path: "src/a.rs".into(), text: code.into() }]).concat()
        };

        assert_eq!(faults("1,024 KiB <!-- a.rs SIZE -->"), "");
        assert_eq!(faults("2 days <!-- a.rs TIME -->"), "");
        assert!(faults("2 s <!-- a.rs TIME -->").contains("the page says"));
        assert!(faults("2 days <!-- b.rs TIME -->").contains("no constant"));
        assert!(faults("2 days").contains("end the row"));
    }
}
