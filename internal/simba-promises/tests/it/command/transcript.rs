//! Lines for the shell, with their exit codes and what they must print.

use std::{sync::Mutex, thread};

use serde_json::Value;

use crate::shell::Shell;

/// Lines at a time: most of them wait.
const AT_ONCE: usize = 4;

struct Line<'a> {
    run: &'a str,
    code: i32,
    out: Vec<&'a str>,
}

fn parse(text: &str) -> Vec<Line<'_>> {
    let mut lines: Vec<Line<'_>> = Vec::new();
    for text in text.lines().filter(|text| !text.is_empty() && !text.starts_with('#')) {
        match (text.strip_prefix("$ "), text.strip_prefix("? "), lines.last_mut()) {
            (Some(run), ..) => lines.push(Line { run, code: 0, out: Vec::new() }),
            (_, Some(code), Some(line)) => line.code = code.parse().expect("an exit code"),
            (_, _, Some(line)) => line.out.push(text),
            (_, _, None) => panic!("{text:?} belongs to no line"),
        }
    }
    lines
}

/// What the command does otherwise than the transcript says.
pub(super) fn broken(transcript: &str, shell: impl Fn() -> Shell + Sync) -> String {
    let lines = Mutex::new(parse(transcript).into_iter());
    let faults = Mutex::new(String::new());
    let next = || lines.lock().expect("no line panics").next();
    let work = || {
        while let Some(line) = next() {
            let printed = shell().run(line.run);
            let missing =
                line.out.iter().filter(|wanted| !printed.out.lines().any(|had| is_covered(wanted, had)));
            let missing: Vec<_> = missing.collect();
            if printed.code != Some(line.code) || !missing.is_empty() {
                let text =
                    format!("$ {}\nexpected code {} and {missing:#?}\n{printed:#?}\n\n", line.run, line.code);
                faults.lock().expect("no line panics").push_str(&text);
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(work);
        }
    });
    faults.into_inner().expect("no line panics")
}

/// Whether a line that was printed has all that is wanted: of a document every field.
fn is_covered(wanted: &str, had: &str) -> bool {
    match (serde_json::from_str(wanted), serde_json::from_str(had)) {
        (Ok(wanted @ Value::Object(_)), Ok(had)) => has(&wanted, &had),
        _ => fits(wanted, had),
    }
}

fn has(wanted: &Value, had: &Value) -> bool {
    match (wanted, had) {
        (Value::Object(wanted), Value::Object(had)) => {
            wanted.iter().all(|(name, wanted)| had.get(name).is_some_and(|had| has(wanted, had)))
        }
        (Value::Array(wanted), Value::Array(had)) => {
            wanted.iter().all(|wanted| had.iter().any(|had| has(wanted, had)))
        }
        (Value::String(wanted), Value::String(had)) => fits(wanted, had),
        (Value::Number(wanted), Value::Number(had)) => wanted.as_u64() == Some(0) || wanted == had,
        _ => wanted == had,
    }
}

/// `*` stands for any text.
fn fits(wanted: &str, had: &str) -> bool {
    wanted.split_once('*').map_or(wanted == had, |(begin, end)| {
        had.len() >= begin.len() + end.len() && had.starts_with(begin) && had.ends_with(end)
    })
}

#[test]
fn a_field_that_is_missing_or_has_another_type_is_seen() {
    let had = r#"{"v":1,"name":"job","owner":{"pid":7},"new":true}"#;
    assert!(is_covered(r#"{"name":"*","owner":{"pid":0}}"#, had));
    for wrong in [r#"{"token":"*"}"#, r#"{"owner":{"pid":"*"}}"#, r#"{"owner":null}"#, r#"{"v":2}"#] {
        assert!(!is_covered(wrong, had), "{wrong}");
    }
}
