//! Reads the code blocks of the README and the user pages, and the command lines in them.

use std::{fmt, fs, mem, path::Path};

pub(super) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// A file of the repository.
pub(super) fn read(path: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

pub(super) fn pages() -> Vec<String> {
    let mut pages = ["README.md", "examples/README.md", "python/README.md"].map(String::from).to_vec();
    for directory in
        ["docs", "docs/edge-cases", "docs/explanation", "docs/guides", "docs/reference", "docs/stores"]
    {
        let names =
            fs::read_dir(Path::new(ROOT).join(directory)).unwrap().map(|file| file.unwrap().file_name());
        pages.extend(
            names.map(|name| format!("{directory}/{}", name.display())).filter(|p| p.ends_with(".md")),
        );
    }
    pages
}

pub(super) struct Block {
    pub(super) page: String,
    pub(super) line: usize,
    /// The last heading above it.
    pub(super) section: String,
    pub(super) language: String,
    pub(super) text: String,
}

impl fmt::Display for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.page, self.line)
    }
}

pub(super) fn blocks_of(page: &str) -> Vec<Block> {
    let source = read(page);
    let mut blocks = Vec::new();
    let mut lines = source.lines().zip(1..);
    let mut section = "";
    while let Some((first, line)) = lines.next() {
        if first.starts_with('#') {
            section = first.trim_start_matches(['#', ' ']);
        }
        let Some((indent, language)) = first.split_once("```") else { continue };
        let body = lines.by_ref().map(|(text, _)| text.trim_prefix(indent));
        let text = body.take_while(|text| *text != "```").flat_map(|text| [text, "\n"]).collect();
        blocks.push(Block {
            page: page.into(),
            line,
            section: section.into(),
            language: language.into(),
            text,
        });
    }
    blocks
}

/// The blocks of all pages in one language. There is at least one.
pub(super) fn blocks_in(language: &str) -> Vec<Block> {
    let all = pages().into_iter().flat_map(|page| blocks_of(&page));
    let blocks: Vec<Block> = all.filter(|block| block.language == language).collect();
    assert!(!blocks.is_empty(), "the manual has no {language} block");
    blocks
}

impl Block {
    /// The commands in this block, as a shell script.
    pub(super) fn script(&self) -> String {
        let command = |line: &str| match self.language.as_str() {
            "sh" => Some(line.to_owned()),
            "console" => line.strip_prefix("$ ").map(str::to_owned),
            "ini" => line.strip_prefix("ExecStart=").map(str::to_owned),
            "crontab" => {
                let fields: Vec<&str> = line.splitn(7, ' ').collect();
                Some(format!(
                    "simba every crontab --cron '{}' --next 1\n{}",
                    fields[..5].join(" "),
                    fields[6]
                ))
            }
            "yaml" | "dockerfile" => {
                let line = line.trim().replace("ENTRYPOINT", "command:");
                Some(line.strip_circumfix("command: [", ']')?.replace(", ", " "))
            }
            _ => None,
        };

        self.text.lines().filter_map(command).map(|line| line + "\n").collect()
    }

    /// The words of each simple command. No shell reads the block, so nothing in it runs.
    pub(super) fn commands(&self) -> Vec<Vec<String>> {
        let script = self.script();
        let mut commands = Vec::new();
        let mut words = Vec::new();
        let mut word = None::<String>;
        let mut rest = script.chars();

        while let Some(next) = rest.next() {
            match next {
                '\'' | '"' => word.get_or_insert_default().extend(rest.by_ref().take_while(|c| *c != next)),
                '\\' => rest
                    .next()
                    .filter(|c| *c != '\n')
                    .into_iter()
                    .for_each(|c| word.get_or_insert_default().push(c)),
                ' ' => words.extend(word.take()),
                '#' if word.is_some() => word.get_or_insert_default().push(next),
                '#' | '\n' | ';' | '|' | '&' | '(' | ')' | '<' | '>' => {
                    if next == '#' {
                        rest.find(|c| *c == '\n');
                    }
                    words.extend(word.take());
                    commands.push(mem::take(&mut words));
                }
                _ => word.get_or_insert_default().push(next),
            }
        }
        commands
    }
}

/// On the page, `...` stands for any text.
pub(super) fn matches(line: &str, shown: &str) -> bool {
    let Some((start, shown_rest)) = shown.split_once("...") else { return line == shown };
    let Some(rest) = line.strip_prefix(start) else { return false };
    (0..=rest.len()).filter_map(|at| rest.get(at..)).any(|rest| matches(rest, shown_rest))
}

/// The arguments of a command that calls `simba`.
pub(super) fn simba_arguments(command: &[String]) -> Option<Vec<&str>> {
    let is_prefix = |word: &&str| word.contains('=') || ["while", "if", "exec", "sudo"].contains(word);
    let mut words = command.iter().map(String::as_str).skip_while(is_prefix);
    words.next().filter(|program| *program == "simba" || program.ends_with("bin/simba"))?;
    Some(words.collect())
}
