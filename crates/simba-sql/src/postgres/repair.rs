//! `simba schema check` and `apply`: compares each object of the schema, which a node's login does not.

use simba_backend::{Failure, Finding, MissingObjects, SchemaState};
use simba_store::Deadline;

use super::{
    additions,
    calls::MarkedClient,
    catalog::inventory,
    connection::{ConnectionPool, call, call_server},
    definers,
    error::Error,
    key_functions, neighbours,
    publications::change_and_warn,
    schema, sequence,
    tables::{MOVE_AWAY, is_bound, version},
};
use crate::{
    inventory::{Inventory, Object, describe},
    server::{needs_owner, not_made},
};

/// What the database has of the schema, and what it has lost.
pub(crate) struct Survey {
    pub(crate) found: Inventory,
    lost: Vec<Object>,
    version: Option<u32>,
    is_bound: bool,
}

impl Survey {
    pub(crate) async fn of(pool: &ConnectionPool, deadline: Deadline) -> Result<Self, Failure> {
        call_server(pool, deadline.left(), |client| async move { Self::read(&client).await }).await
    }

    async fn read(client: &MarkedClient) -> Result<Self, Error> {
        let version = version(client).await?;
        let found = inventory(client).await?;
        let has_part = found.has_part_of(schema::BASE, schema::VERSION);
        if !has_part || version.is_some_and(|version| version != schema::VERSION) {
            return Ok(Self { found, lost: Vec::new(), version, is_bound: true });
        }

        let mut lost = found.lacks(schema::BASE);
        lost.extend(additions::ALL.iter().flat_map(|addition| addition.lost(&found)));
        Ok(Self { found, lost, version, is_bound: is_bound(client).await? })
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
        if !self.is_bound {
            missing.push("the search_path of its functions".to_owned());
        }
        missing
    }

    fn repair(&self) -> String {
        let mut statements = self.found.forget_owners("key");

        // Another client may have repaired it since the survey.
        statements.extend(self.found.lacks(schema::BASE).iter().map(|object| {
            format!(
                "do $one$ begin execute $create${}$create$; \
                 exception when duplicate_table or duplicate_function or duplicate_object then null; end $one$",
                object.sql
            )
        }));
        statements.push(format!(
            "insert into simba_meta values ('schema', '{}') on conflict do nothing",
            schema::VERSION
        ));

        let damaged = additions::ALL.iter().filter(|addition| !addition.lost(&self.found).is_empty());
        statements.extend(damaged.map(|addition| additions::statements(addition)));
        statements.join(";\n")
    }
}

/// Creates the schema, even beside another store, or whatever it lacks.
pub(crate) async fn apply(pool: &ConnectionPool, deadline: Deadline) -> Result<(), Failure> {
    let change = |condition: &str, statements: &str| {
        let sql = schema::change(pool.connector().config().schema(), condition, statements);
        call_server(pool, deadline.left(), |client| async move { change_and_warn(&client, &sql).await })
    };

    let survey = Survey::of(pool, deadline).await?;
    if survey.version.is_none() && survey.lost.is_empty() {
        change(&schema::lacks_table("simba_meta"), schema::BASE).await.map_err(not_made)?;
        survey.found.warn_after_creating(&[], MOVE_AWAY);
    } else if !survey.missing().is_empty() {
        change("true", &survey.repair()).await.map_err(needs_owner)?;
        survey.found.warn_after_creating(&survey.lost, MOVE_AWAY);
    }

    // The first call on a connection refuses another version, and upgrades the queues.
    call(pool, true, deadline.left(), |_| async { Ok(()) }).await?;

    let went_back = sequence::went_back(pool, deadline).await.is_some();
    if went_back {
        change("true", &sequence::advance()).await.map_err(needs_owner)?;
    }
    if went_back || survey.lost.iter().any(|object| object.kind == "sequence") {
        tracing::warn!(
            "the sequence simba_keyed_token had lost its value, and continues above the last recorded one; if a resource rejects \
             keyed tokens, run `simba tokens raise FAMILY --family --above TOKEN`"
        );
    }

    if let Some(Finding { text, advice, .. }) = neighbours::second_store(pool, deadline).await {
        tracing::warn!("{text}; {advice}");
    }

    definers::upgrade(pool, deadline).await?;
    key_functions::upgrade(pool, deadline).await?;
    crate::additions::apply(pool, additions::ALL, deadline).await
}
