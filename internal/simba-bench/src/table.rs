//! The table of results.

use std::{error::Error, fmt, ops::Range};

pub type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The cells of one line. The first one names it.
pub(crate) struct Row(Vec<String>);

impl Row {
    pub(crate) fn new(what: &str, cells: impl IntoIterator<Item = String>) -> Self {
        Self([what.to_owned()].into_iter().chain(cells).collect())
    }

    pub(crate) fn ratio(what: &str, ratio: f64, note: &str) -> Self {
        Self::new(what, [format!("{ratio:.3}"), note.into()])
    }

    pub(crate) fn count(what: &str, count: u64) -> Self {
        Self::value(what, count.to_string())
    }

    pub(crate) fn value(what: &str, measured: String) -> Self {
        Self::new(what, [measured, String::new()])
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "| {} |", self.0.join(" | "))
    }
}

/// The lines of the page of results. People write its text and the heads of its tables, and this program
/// writes their rows.
pub(crate) struct Page(Vec<String>);

impl Page {
    pub(crate) fn read(text: &str) -> Self {
        Self(text.lines().map(str::to_owned).collect())
    }

    /// The lines with the rows of the first table under a title.
    fn rows(&self, title: &str) -> Result<Range<usize>> {
        let section = self.0.iter().position(|line| line.strip_prefix("## ") == Some(title));
        let rule = section.and_then(|from| (from..self.0.len()).find(|&at| self.0[at].starts_with("|---")));
        let first: usize = rule.ok_or(format!("the page has no table under {title:?}; add its head"))? + 1;
        Ok(first..first + self.0[first..].iter().take_while(|line| line.starts_with('|')).count())
    }

    /// Puts a row in the place of the former one of the same name. A new one follows those of its store,
    /// which is named before a colon, or comes last.
    pub(crate) fn put(&mut self, title: &str, row: &Row) -> Result<()> {
        let rows = self.rows(title)?;
        let name = format!("| {} |", row.0[0]);
        let store = name.split_inclusive(": ").next().unwrap_or(&name);
        let last_of_store = rows.clone().rfind(|&at| self.0[at].starts_with(store));

        match rows.clone().find(|&at| self.0[at].starts_with(&name)) {
            Some(at) => self.0[at] = row.to_string(),
            None => self.0.insert(last_of_store.map_or(rows.end, |at| at + 1), row.to_string()),
        }
        Ok(())
    }

    /// A table with its head.
    pub(crate) fn table(&self, title: &str) -> Result<String> {
        let rows = self.rows(title)?;
        Ok(self.0[rows.start - 2..rows.end].join("\n"))
    }

    /// Removes all rows of a table.
    pub(crate) fn clear(&mut self, title: &str) -> Result<()> {
        self.0.drain(self.rows(title)?);
        Ok(())
    }
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_that_were_measured_again_take_the_place_of_the_former_ones() {
        let text = |rows: &str| format!("## Letters\n\nHow.\n\n| what | n |\n|---|---|\n{rows}\nWhy.\n");
        let row = |what: &str, measured: &str| Row::new(what, [measured.into()]);
        let mut page = Page::read(&text("| a | 1 |\n| b | 2 |\n"));
        page.put("Letters", &row("c", "3")).unwrap();
        page.put("Letters", &row("a", "4")).unwrap();
        assert_eq!(page.to_string(), text("| a | 4 |\n| b | 2 |\n| c | 3 |\n"));
        assert!(page.put("Digits", &row("1", "5")).is_err());
        page.clear("Letters").unwrap();
        assert_eq!(page.to_string(), text(""));

        ["x: 1", "y: 1", "x: 2"].into_iter().for_each(|what| page.put("Letters", &row(what, "0")).unwrap());
        assert_eq!(page.to_string(), text("| x: 1 | 0 |\n| x: 2 | 0 |\n| y: 1 | 0 |\n"));
    }
}
