//! Today's command says about each stored job what the release said when its store was dumped.
//!
//! `reports.json` has the output of `jobs`, `history` and `history --owed` for each store, and the time of
//! these calls. Only what does not depend on the time is compared.

use serde_json::Value;

use super::Done;
use crate::{
    old::data,
    shell::{Shell, today},
};

/// The other fields of `simba jobs` change with the time.
const LASTING: [&str; 5] = ["pattern", "last", "last_success_ms", "failures", "pause"];

fn entries(list: &Value) -> &[Value] {
    list.as_array().expect("a list")
}

/// Leaves out the fields that the release did not have.
fn like(found: &Value, recorded: &Value) -> Value {
    match (found, recorded) {
        (Value::Object(_), Value::Object(fields)) => {
            fields.iter().map(|(name, field)| (name.as_str(), like(&found[name], field))).collect()
        }
        _ => found.clone(),
    }
}

fn assert_begins_with(found: &[Value], recorded: &[Value], what: &str) {
    let found: Vec<_> = found.iter().zip(recorded).map(|(found, recorded)| like(found, recorded)).collect();
    assert_eq!(found, recorded, "{what}");
}

pub(super) fn are_the_same(commit: &str, kind: &str, url: &str) -> Done {
    let recorded = &serde_json::from_str::<Value>(&data(commit, "reports.json"))?[kind];
    let shell = Shell::on(today(), url);
    let ask = |line: &str| serde_json::from_str::<Value>(&shell.succeed(&format!("simba {line} --json")));

    let jobs = ask("jobs")?["jobs"].take();
    assert_eq!(entries(&jobs).len(), entries(&recorded["jobs"]).len(), "{jobs}");

    for (job, was) in entries(&jobs).iter().zip(entries(&recorded["jobs"])) {
        let name = was["name"].as_str().ok_or("a name")?;
        for field in LASTING {
            assert_eq!(like(&job[field], &was[field]), was[field], "{field} of {name}");
        }

        let (history, was) = (ask(&format!("history {name}"))?, entries(&recorded["history"][name]));
        assert_eq!(entries(&history["runs"]).len(), was.len(), "{history}");
        assert_begins_with(entries(&history["runs"]), was, &format!("the history of {name}"));

        // Later runs have become due since, and have replaced those that could still start.
        let (lists, was) = (ask(&format!("history {name} --owed"))?, &recorded["owed"][name]);
        for list in ["owed", "cleared"] {
            let settled = entries(&was[list]).iter().take_while(|run| run["final"] == true);
            let mut settled: Vec<_> = settled.cloned().collect();

            // A record keeps the start of an attempt only in its entry of the history.
            let has_entry = |run: &Value| {
                entries(&history["runs"]).iter().any(|entry| entry["started_ms"] == run["started_ms"])
            };
            for run in settled.iter_mut().filter(|run| !has_entry(run)) {
                (run["started"], run["started_ms"]) = (Value::Null, Value::Null);
            }
            assert_begins_with(entries(&lists[list]), &settled, &format!("the {list} runs of {name}"));
        }
    }
    Ok(())
}
