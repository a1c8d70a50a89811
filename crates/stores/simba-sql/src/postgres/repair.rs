//! `simba schema check` and `apply`: compares each object and the text of each function with the script.

use std::sync::Arc;

use simba_backend::{Failure, FailureKind, Finding, Level, MissingObjects, SchemaState};
use simba_connect::Deadline;

use super::{
    calls::MarkedClient,
    catalog::{KEYS, WEAKNESSES, facts, first_column, inventory},
    connection::{ConnectionPool, call, call_server},
    error::Error,
    install::{LACKS_TABLES, install},
    neighbours, publications, schema, sequence, sequence_sql,
    tables::{is_bound, version},
};
use crate::{
    inventory::{
        Inventory, Object, describe, describe_outdated,
        requirements::{Flaw, flaws, require, unmet},
    },
    server::{needs_owner, not_made},
};

/// The functions that a complete store of 0.1.10 has in another form, which only costs time.
const CHANGED_SINCE_0_1_10: [&str; 2] = ["simba_queue_release_one", "simba_leave_queues"];

/// What the database has of the schema, and what it lacks.
pub(crate) struct Survey {
    pub(crate) found: Inventory,
    lost: Vec<Object>,
    flaws: Vec<Flaw>,
    version: Option<u32>,
    is_bound: bool,
}

impl Survey {
    pub(crate) async fn of(pool: &ConnectionPool, deadline: Deadline) -> Result<Self, Failure> {
        call_server(pool, deadline.left(), |client| async move { Self::read(&client).await }).await
    }

    async fn read(client: &MarkedClient) -> Result<Self, Error> {
        let version = version(client).await?;
        let found = inventory(client, true).await?;
        let has_part = found.has_part_of(schema::sql(), schema::VERSION);
        if !has_part || version.is_some_and(|version| version != schema::VERSION) {
            return Ok(Self { found, lost: Vec::new(), flaws: Vec::new(), version, is_bound: true });
        }

        let lost = found.needs(schema::sql());
        let flaws = flaws(&facts(client, KEYS).await?.unwrap_or_default(), "key");
        Ok(Self { found, lost, flaws, version, is_bound: is_bound(client).await? })
    }

    pub(crate) fn state(&self) -> SchemaState {
        match self.version {
            Some(schema::VERSION) if self.missing().is_empty() => SchemaState::Present,
            Some(schema::VERSION) | None => SchemaState::Missing,
            Some(other) => SchemaState::Other(other.to_string()),
        }
    }

    pub(crate) fn missing(&self) -> MissingObjects {
        let mut missing = describe(&self.lost);

        let mut outdated = self.found.wrong(schema::sql());
        outdated
            .retain(|function| self.found.revision() > 0 || !CHANGED_SINCE_0_1_10.contains(&function.name));
        if !self.is_other_version() {
            missing.extend(describe_outdated(&outdated));
        }

        missing.extend(unmet(&self.flaws));
        if !self.is_bound {
            missing.push("the search_path of its functions".to_owned());
        }
        missing
    }

    fn is_other_version(&self) -> bool {
        self.version.is_some_and(|version| version != schema::VERSION)
    }
}

/// A finding for each requirement that a table does not meet.
pub(crate) async fn check_tables(pool: &ConnectionPool, deadline: Deadline) -> Result<Vec<Finding>, Failure> {
    let check = |client| async move {
        let Some(facts) = facts(&client, &format!("{KEYS} union all {WEAKNESSES}")).await? else {
            let text = "this user cannot check the keys of Simba's tables, and would not notice an unfinished restore";
            return Ok(vec![Finding::new(Level::Note, text, "let it read pg_index and pg_attribute")]);
        };

        let mut findings = Vec::new();
        for flaw in flaws(&facts, "key") {
            let duplicates = match flaw.select_duplicates(|column| format!("{column}::text")) {
                // The finding also stands for a user who may not read the table.
                Some(sql) => first_column(&client, &sql).await.unwrap_or_default(),
                None => Vec::new(),
            };
            findings.push(flaw.finding(&duplicates));
        }
        Ok(findings)
    };
    call_server(pool, deadline.left(), check).await
}

/// Creates the schema, even beside another store or in a publication, or whatever it lacks.
pub(crate) async fn apply(pool: &ConnectionPool, deadline: Deadline) -> Result<(), Failure> {
    // A restore in progress would fail at each row and object that a repair has added.
    let survey = Survey::of(pool, deadline).await?;
    require(&survey.flaws, &pool.connector().config().display_name())?;

    // A server may hide these catalogs.
    let found = &survey.found;
    let ask = |client| async move { publications::obstacle(&client, found).await };
    if let Ok(Some(why)) = call_server(pool, deadline.left(), ask).await {
        tracing::warn!(
            "{why}; unless you have done so, run the `create table` statements of `simba schema print` on each subscriber; then \
             refresh the subscriptions"
        );
    }

    let install =
        |condition| {
            call_server(pool, deadline.left(), move |client| async move {
                install(&client, found, condition).await
            })
        };
    if survey.version.is_none() && survey.lost.is_empty() {
        install(LACKS_TABLES).await.map_err(not_made)?;
    } else if !survey.missing().is_empty() {
        install("true").await.map_err(needs_owner)?;
    } else if found.is_behind(schema::sql()) && !survey.is_other_version() {
        // A complete store works without its upgrade.
        install("true").await.or_else(|failure| (failure.kind == FailureKind::Denied).ok_or(failure))?;
    }

    // The first call on a connection refuses another version.
    call(pool, false, deadline.left(), |_| async { Ok(()) }).await?;

    let went_back = sequence::went_back(pool, deadline).await.is_some();
    if went_back {
        let advance =
            |client: Arc<MarkedClient>| async move { client.batch_execute(&sequence_sql::advance()).await };
        call(pool, false, deadline.left(), advance).await.map_err(needs_owner)?;
    }
    let had_sequence = found.revision() > 0 || found.meta.contains_key("keyed_locks");
    if went_back || had_sequence && survey.lost.iter().any(|object| object.kind == "sequence") {
        tracing::warn!(
            "the sequence simba_keyed_token had lost its value, and continues above the last recorded one; if a resource rejects \
             keyed tokens, run `simba tokens raise FAMILY --family --above TOKEN`"
        );
    }

    if let Some(Finding { text, advice, .. }) = neighbours::second_store(pool, deadline).await {
        tracing::warn!("{text}; {advice}");
    }
    Ok(())
}
