//! `simba schema check` and `apply`: compares each object of the schema, which a node's login does not.

use simba_backend::{Failure, Finding, Level, MissingObjects, SchemaState};
use simba_connect::Deadline;

use super::{
    additions,
    calls::MarkedClient,
    catalog::{KEYS, WEAKNESSES, facts, first_column, inventory},
    connection::{ConnectionPool, call, call_server},
    definers,
    error::Error,
    key_functions, neighbours, publications, schema, sequence,
    tables::{MOVE_AWAY, is_bound, version},
};
use crate::{
    inventory::{
        Inventory, Object, describe,
        requirements::{Flaw, flaws, require, unmet},
    },
    server::{needs_owner, not_made},
};

/// What the database has of the schema, and what it has lost.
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
        let found = inventory(client).await?;
        let has_part = found.has_part_of(schema::BASE, schema::VERSION);
        if !has_part || version.is_some_and(|version| version != schema::VERSION) {
            return Ok(Self { found, lost: Vec::new(), flaws: Vec::new(), version, is_bound: true });
        }

        let mut lost = found.lacks(schema::BASE);
        lost.extend(additions::ALL.iter().flat_map(|addition| addition.lost(&found)));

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
        missing.extend(unmet(&self.flaws));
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
    let change = |condition: &str, statements: &str| {
        let sql = schema::change(pool.connector().config().schema(), condition, statements);
        call_server(pool, deadline.left(), |client| async move { client.batch_execute(&sql).await })
    };

    // A restore in progress would fail at each row and object that a repair has added.
    let survey = Survey::of(pool, deadline).await?;
    require(&survey.flaws, &pool.connector().config().display_name())?;

    // A server may hide these catalogs.
    let ask = |client| async move { publications::obstacle(&client, schema::sql()).await };
    if let Ok(Some(why)) = call_server(pool, deadline.left(), ask).await {
        tracing::warn!(
            "{why}; unless you have done so, run the `create table` statements of `simba schema print` on each subscriber; then \
             refresh the subscriptions"
        );
    }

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
