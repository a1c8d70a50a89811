//! Objects in memory, with numbered revisions and their history.

use std::{collections::BTreeMap, sync::Mutex};

use simba_backend::{Examination, Finding, Survives, TokenPromise};
use simba_observed::{Listed, Object, Revision};

#[derive(Debug, Default)]
pub(crate) struct Objects(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    writes: u64,
    /// Every state of each key, the current one last.
    history: BTreeMap<String, Vec<Option<Object>>>,
}

impl Objects {
    /// The object as it was `back` writes ago.
    pub(crate) fn get(&self, key: &str, back: usize) -> Option<Object> {
        self.0.lock().unwrap().history.get(key)?.iter().rev().nth(back)?.clone()
    }

    /// Writes, or deletes with `None`, if `allows` accepts the current revision.
    pub(crate) fn write(
        &self,
        key: &str,
        body: Option<&str>,
        allows: impl FnOnce(Option<&Revision>) -> bool,
    ) -> Option<Revision> {
        let inner = &mut *self.0.lock().unwrap();
        let history = inner.history.entry(key.to_owned()).or_default();
        if !allows(history.last().and_then(Option::as_ref).map(|object| &object.revision)) {
            return None;
        }
        inner.writes += 1;
        let mut revision = Revision::new(inner.writes.to_string());
        revision.number = Some(inner.writes);
        history.push(body.map(|body| Object::new(body, revision.clone())));
        Some(revision)
    }

    pub(crate) fn list(&self, directory: &str) -> Vec<Listed> {
        let inner = self.0.lock().unwrap();
        let start = format!("{directory}/");
        let exists = |history: &[Option<Object>]| history.last().is_some_and(Option::is_some);
        let found = inner.history.iter().filter(|(key, history)| key.starts_with(&start) && exists(history));
        found.map(|(key, _)| Listed::new(key)).collect()
    }
}

pub(crate) fn examination() -> Examination {
    let tokens =
        TokenPromise { survives: Survives::WhileItRuns, reason: "memory".into(), advice: String::new() };
    Examination { findings: vec![Finding::ok("in memory")], tokens: Some(tokens) }
}
