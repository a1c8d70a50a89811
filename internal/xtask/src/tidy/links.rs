//! Links between the pages: the file and the heading that each names must exist.

use std::path::{Component, Path, PathBuf};

use super::Source;
use crate::version::Release;

pub(crate) fn check(sources: &[Source]) -> Vec<String> {
    let pages = sources.iter().filter(|source| source.path.ends_with(".md"));
    pages.flat_map(|page| targets(&page.text).filter_map(|link| fault(sources, page, link))).collect()
}

/// The targets of a page's links.
pub(super) fn targets(text: &str) -> impl Iterator<Item = &str> {
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    targets.filter(|target| !target.contains(char::is_whitespace))
}

fn fault(sources: &[Source], page: &Source, link: &str) -> Option<String> {
    let (file, heading) = link.split_once('#').unwrap_or((link, ""));
    let path = match file.strip_prefix(&Release::current().files_url()) {
        Some(ours) => PathBuf::from(ours),
        None if file.contains("://") => return None,
        None if file.is_empty() => PathBuf::from(&page.path),
        None => resolve(&page.path, file),
    };

    let is_there = |source: &&Source| Path::new(&source.path) == path;
    let Some(target) = sources.iter().find(is_there) else {
        let is_directory = sources.iter().any(|source| Path::new(&source.path).starts_with(&path));
        return (!is_directory).then(|| format!("{}: the link {link} leads nowhere", page.path));
    };
    let has_heading = heading.is_empty()
        || target.text.lines().any(|line| line.starts_with('#') && anchor(line) == heading);
    (!has_heading).then(|| format!("{}: the link {link} names a heading that is not there", page.path))
}

/// A link's file, from the repository's root.
fn resolve(page: &str, file: &str) -> PathBuf {
    let mut path = PathBuf::new();
    for part in Path::new(page).parent().unwrap_or(Path::new("")).join(file).components() {
        match part {
            Component::ParentDir => drop(path.pop()),
            Component::Normal(name) => path.push(name),
            _ => {}
        }
    }
    path
}

/// How a heading is named in links: small letters, digits, `-` and `_`.
fn anchor(heading: &str) -> String {
    let text = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    text.chars().filter(|c| c.is_alphanumeric() || matches!(c, '-' | '_')).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_check_can_fail() {
        let page = |path: &str, text: &str| Source { path: path.into(), text: text.into() };
        let faults = |link: &str| {
            let other = page("docs/a/b.md", "# One `word`, two\n");
            check(&[page("docs/x.md", &format!("# Here\n[x]({link})\n")), other]).join("; ")
        };
        for sound in
            ["a/b.md", "a", "a/b.md#one-word-two", "#here", "https://example.org/x", "../docs/a/b.md"]
        {
            assert_eq!(faults(sound), "");
        }
        assert!(faults("b.md").contains("leads nowhere"));
        assert!(faults(&(Release::current().files_url() + "b.md")).contains("leads nowhere"));
        assert!(faults("a/b.md#three").contains("heading"));
    }
}
