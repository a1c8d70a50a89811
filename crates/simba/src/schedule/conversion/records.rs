//! The records that releases up to 0.2.0 keep about a job: JSON in which readers ignore unknown fields.

use std::collections::BTreeMap;

use futures_util::future::try_join5;
use simba_backend::{
    Claim, FencingToken, LeaseName, LeaseRecord, PlannedInstant, Record, RecordKind, RecordVersion,
};
use simba_core::schedule::{History, Pause};
use simba_parse::When;

use super::seals;
use crate::{client::Inspector, driver::Shared, error::Error, schedule::stored::patterns};

pub(in crate::schedule) const HISTORY: RecordKind = RecordKind::new("history");
pub(in crate::schedule) const ALERT: RecordKind = RecordKind::new("alert");
const CANCEL: RecordKind = RecordKind::new("cancel");

/// Everything that such a release has stored about one job.
#[derive(Debug, Default)]
pub(in crate::schedule) struct OldRecords {
    /// Empty if it is missing.
    pub(super) history: History,
    pub(super) history_version: RecordVersion,
    /// The history, if it cannot be read.
    pub(in crate::schedule) unreadable: Option<Record>,
    pub(super) pause: Option<Record>,
    pub(super) alert: Option<Record>,
    pub(super) cancel: Option<Record>,
    pub(super) claim: Option<Claim>,
    /// The expression of a job that has only run under version 0.1.0.
    pub(super) announced: Option<When>,
}

impl OldRecords {
    /// The reads of a client's jobs share their calls.
    pub(in crate::schedule) async fn read(shared: &Shared, name: &LeaseName) -> Result<Self, Error> {
        let (history, pause, alert, cancel, claim) = try_join5(
            shared.record(HISTORY, name),
            shared.record(RecordKind::PAUSE, name),
            shared.record(ALERT, name),
            shared.record(CANCEL, name),
            async { Ok(shared.last_claim(name.clone()).await?) },
        )
        .await?;
        Ok(Self { pause, alert, cancel, claim, ..Self::of_history(history.as_ref()) })
    }

    /// Leaves out the names that have neither a history nor the lease of a pattern among `leases`.
    pub(super) async fn read_many(
        store: &Inspector,
        names: &[LeaseName],
        leases: &[LeaseRecord],
    ) -> Result<BTreeMap<LeaseName, Self>, Error> {
        let mut patterns = BTreeMap::<&str, Vec<(LeaseName, String)>>::new();
        for lease in leases {
            if let Some((job, pattern)) = patterns::read(&lease.name) {
                patterns.entry(job).or_default().push((lease.name.clone(), pattern));
            }
        }

        let histories = store.records_of(HISTORY, names).await?;
        let is_known =
            |name: &&LeaseName| histories.contains_key(*name) || patterns.contains_key(name.as_str());
        let names = Vec::from_iter(names.iter().filter(is_known).cloned());
        let mut pauses = store.records_of(RecordKind::PAUSE, &names).await?;
        let mut alerts = store.records_of(ALERT, &names).await?;
        let mut cancels = store.records_of(CANCEL, &names).await?;
        let claims = store.readable_claims_of(&names).await?;

        let mut all = BTreeMap::new();
        for name in names {
            let mut old = Self {
                pause: pauses.remove(&name),
                alert: alerts.remove(&name),
                cancel: cancels.remove(&name),
                claim: claims.get(&name).copied(),
                ..Self::of_history(histories.get(&name))
            };
            if let Some(patterns) = patterns.get(name.as_str()).filter(|_| old.history.plan.is_none()) {
                old.announced = last_announced(store, patterns).await?;
            }
            all.insert(name, old);
        }
        Ok(all)
    }

    fn of_history(record: Option<&Record>) -> Self {
        let history = parse_history(record);
        let unreadable = record.filter(|_| history.replaced == Some(PlannedInstant::MAX)).cloned();
        Self { history, history_version: RecordVersion::of(record), unreadable, ..Self::default() }
    }

    /// The highest token under which an old node has led the job. `None` if none has, or the job is retired.
    pub(in crate::schedule) fn last_leader(&self) -> Option<FencingToken> {
        if seals::is_history_sealed(&self.history) {
            return None;
        }

        // A leader that cannot write records leaves the mark of a retirement.
        let claimed = self.claim.map(|claim| claim.token).filter(|token| Some(*token) > self.history.retired);
        let planned = self.history.plan.as_ref().map(|plan| plan.token);
        claimed.max(planned).max(self.unreadable.as_ref().map(|_| FencingToken::FIRST))
    }

    /// A pause that cannot be read holds, because somebody wanted the job stopped.
    pub(super) fn stored_pause(&self) -> Option<Pause> {
        let text = &self.pause.as_ref().filter(|record| !record.text.is_empty())?.text;
        Some(serde_json::from_str(text).unwrap_or_else(|_| {
            let mut pause = Pause::new(PlannedInstant::default());
            pause.reason = Some("the pause record is unreadable".into());
            pause
        }))
    }

    pub(super) fn alert_text(&self) -> Option<&str> {
        self.alert.as_ref().map(|record| record.text.as_str()).filter(|text| !text.contains(seals::REASON))
    }

    pub(super) fn cancel_text(&self) -> Option<&str> {
        self.cancel.as_ref().map(|record| record.text.as_str())
    }
}

/// A history that cannot be read is empty, and lacks owed runs up to the present.
pub(super) fn parse_history(record: Option<&Record>) -> History {
    let Some(record) = record else { return History::default() };
    let Ok(mut history) = serde_json::from_str::<History>(&record.text) else {
        let mut history = History::default();
        history.replaced = Some(PlannedInstant::MAX);
        return history;
    };

    history.upgrade(|pattern| pattern.parse::<When>().ok());
    history
}

/// Leaders up to 0.1.10 wrote the start of each term to the register of their pattern's lease.
async fn last_announced(store: &Inspector, patterns: &[(LeaseName, String)]) -> Result<Option<When>, Error> {
    let claims = store.claims_of(&Vec::from_iter(patterns.iter().map(|(lease, _)| lease.clone()))).await?;
    let announced =
        patterns.iter().filter_map(|(lease, pattern)| Some((claims.get(lease)?.planned, pattern)));
    Ok(announced.max().and_then(|(_, pattern)| pattern.parse().ok()))
}
