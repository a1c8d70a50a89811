//! Shell blocks can be pasted into zsh, whose prompt takes a comment for arguments. A block that begins with
//! `#!` is a file, and may have comments.

use super::Source;

pub(crate) fn check(Source { path, text }: &Source) -> Vec<String> {
    if !path.ends_with(".md") {
        return Vec::new();
    }

    let mut faults = Vec::new();
    for block in text.split("```").skip(1).step_by(2) {
        let prompt = match block.split_once('\n') {
            Some(("sh" | "bash", script)) if !script.starts_with("#!") => "",
            Some(("console", _)) => "$ ",
            _ => continue,
        };

        let commands = block.lines().filter_map(|line| line.trim().strip_prefix(prompt));
        for command in commands.filter(|command| command.split(' ').any(|word| word.starts_with('#'))) {
            faults.push(format!("{path}: zsh would run the comment in `{command}`; move it into the text"));
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_comment_at_a_prompt_is_a_fault() {
        let faults =
            |block: &str| check(&Source { path: "a.md".into(), text: format!("# A\n```{block}\n```\n") });

        for block in ["sh\nls # all", "sh\n# all\nls", "console\n$ ls # all"] {
            assert_eq!(faults(block).len(), 1, "{block}");
        }
        for block in ["sh\n#!/bin/sh\nls # all", "sh\nls a#b", "console\n$ cat a\n# a", "toml\n# a"] {
            assert!(faults(block).is_empty(), "{block}");
        }
    }
}
