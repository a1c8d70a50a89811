//! Version 0.2.0, as far as an upgrade depends on it: a plain election that keeps the old records of the
//! minutely job "job", and its commands. `simba-promises` tests the real one.

use serde_json::{Value, json};
use simba::{
    FencingToken, Term,
    backend::{Claimed, Grant, Record, RecordKind, RecordWrite, Repeat},
};

use super::*;

pub(super) fn read(lab: &Lab, kind: &'static str, job: &str) -> Option<Value> {
    let text = lab.store.inner.with_store(|store, _| {
        store.records().get(RecordKind::new(kind), &name(job)).map(|record| record.text.clone())
    });
    serde_json::from_str(&text?).ok()
}

/// Returns whether the changed record still fits into the store.
pub(super) fn change(lab: &Lab, kind: &'static str, change: impl FnOnce(&mut Value)) -> bool {
    let mut value = read(lab, kind, "job").unwrap_or_else(|| json!({}));
    change(&mut value);

    let text = if value.is_null() { String::new() } else { value.to_string() };
    let fits = text.len() <= Record::MAX_SIZE;
    if fits {
        lab.store.inner.with_store(|store, _| {
            let kind = RecordKind::new(kind);
            let write =
                RecordWrite::new(kind, name("job"), store.records().get(kind, &name("job")), None, text);
            store.records().write(&write.unwrap()).unwrap();
        });
    }
    fits
}

pub(super) fn add_entry(lab: &Lab, entry: Value) -> bool {
    change(lab, "history", |history| {
        let earlier = history["runs"].as_array().cloned().unwrap_or_default();
        history["runs"] = [entry].into_iter().chain(earlier).collect();
    })
}

pub(super) fn entry(second: u64, token: FencingToken, outcome: &str) -> Value {
    let mut run =
        simba::schedule::Run::new(at(second), token, serde_json::from_value(outcome.into()).unwrap());
    run.started = Some(at(second));
    run.duration = Some(Duration::ZERO).filter(|_| outcome != "running");
    serde_json::to_value(run).unwrap()
}

pub(super) fn is_paused(lab: &Lab) -> bool {
    read(lab, "pause", "job").is_some_and(|pause| pause["resumed_ms"].is_null())
}

/// Whether a command finds the job.
pub(super) fn finds_job(lab: &Lab) -> bool {
    read(lab, "history", "job").is_some_and(|history| history["retired"].is_null())
}

pub(super) fn pause(lab: &Lab, reason: &str) {
    let is_paused = is_paused(lab);
    change(lab, "pause", |pause| {
        *pause = match pause["reason"].as_str().filter(|_| is_paused) {
            Some(earlier) => {
                json!({ "since_ms": pause["since_ms"], "reason": format!("{earlier}; {reason}") })
            }
            None => json!({ "since_ms": now(lab), "reason": reason }),
        };
    });
}

pub(super) fn resume(lab: &Lab) {
    change(lab, "pause", |pause| pause["resumed_ms"] = json!(now(lab)));
}

/// Returns whether the mark was recorded.
pub(super) fn mark(lab: &Lab, second: u64) -> bool {
    let mut mark = entry(second, FencingToken::FIRST, "succeeded");
    (mark["manual"], mark["backfill"], mark["started_ms"]) = (true.into(), true.into(), json!(now(lab)));

    let is_recorded = add_entry(lab, mark);
    if is_recorded && read(lab, "pause", "job").is_some() {
        change(lab, "pause", |_| {});
    }
    is_recorded
}

pub(super) fn retire(lab: &Lab) {
    let (_, token) = lab.store.inner.with_store(|store, _| store.recorded(&name("job"))).unwrap();
    change(lab, "history", |history| *history = json!({ "retired": token }));
    change(lab, "alert", |alert| *alert = json!({ "routes": {} }));
}

/// A node whose run at the second 120 fails.
pub(super) fn node(lab: &Lab, simba: &Simba, log: &Log, priority: Option<u32>) -> Election {
    let election = priority.into_iter().fold(simba.election("job").unwrap(), |builder, priority| {
        builder.priority(priority).preempt_delay(secs(1))
    });
    let state = (lab.clone(), simba.clone(), log.clone());
    election
        .run_while_leader(state, async |term, (lab, simba, log)| lead(&lab, &simba, &term, &log).await)
        .unwrap()
}

async fn lead(lab: &Lab, simba: &Simba, term: &Term, log: &Log) {
    let token = term.token();
    change(lab, "history", |history| {
        let since = history["plan"]["since_ms"].as_u64().unwrap_or(now(lab).as_millis());
        let installed =
            history["plan"]["installed_ms"].as_u64().or(history["retired"].is_null().then_some(0));
        if let Some(former) = history["plan"]["pattern"].as_str().filter(|former| *former != MINUTELY) {
            history["other_pattern"] = json!([former, null]);
        }

        history["retired"] = Value::Null;
        history["plan"] = json!({
            "pattern": "every 60s", "since_ms": since, "installed_ms": installed.unwrap_or(since), "token": token,
            "missed": "skip", "restarts": false, "node": "old",
        });
    });

    loop {
        let second = (second_of(now(lab)) / 60 + 1) * 60;
        tokio::time::sleep(at(second).saturating_since(now(lab))).await;
        if is_paused(lab) {
            continue;
        }

        let grant = Grant { name: name("job"), token };
        let session = simba.session().id.unwrap();
        let claimed = lab
            .store
            .inner
            .with_store(|store, now| store.claim(now, session, &grant, at(second), Repeat::Never));
        if claimed == Claimed::Granted {
            log.0.lock().unwrap().push(Some(second));
            lab.store.inner.with_store(|store, _| store.finish(&grant, at(second)));
            add_entry(lab, entry(second, token, if second == 120 { "failed" } else { "succeeded" }));
        }
    }
}
