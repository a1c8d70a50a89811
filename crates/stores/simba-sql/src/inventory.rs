//! What a database has of Simba's schema, and how to restore the rest.
//!
//! An application's tools know only some kinds of objects. They drop tables and leave functions, or copy
//! tables without their triggers. So no single object proves that the schema is whole. The list of objects
//! comes from the SQL files themselves, so it cannot fall behind them.

pub(crate) mod requirements;

use std::collections::{BTreeMap, BTreeSet};

use simba_backend::{Finding, Level, MissingObjects};

/// The routines that the token floors have added, and those that they have changed. A store of 0.2.0 works
/// without the floors.
const ADDED_FOR_FLOORS: [&str; 4] =
    ["simba_server", "simba_floors", "simba_next_token", "simba_check_sequence"];
#[cfg(any(feature = "postgres", feature = "mysql"))]
pub(crate) const CHANGED_FOR_FLOORS: [&str; 8] = [
    "simba_acquire",
    "simba_acquire_one",
    "simba_take_released",
    "simba_queue_acquire_one",
    "simba_key_create",
    "simba_key_acquire",
    "simba_take",
    "simba_keyed_acquire",
];

/// The tables that a store of an earlier release may never have had.
const LATER_TABLES: [&str; 3] = ["simba_queue", "simba_record", "simba_key_count"];

/// A table, index, sequence, routine or trigger.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Object {
    pub(crate) kind: &'static str,
    pub(crate) name: &'static str,
    /// The statement that creates it.
    pub(crate) sql: &'static str,
}

impl Object {
    /// Whether it is a table, a sequence or a routine, which calls cannot do without.
    pub(crate) fn is_required(&self) -> bool {
        !matches!(self.kind, "index" | "trigger")
    }
}

/// The objects of an SQL file. Each `create` begins a line, and reaches to the next paragraph that is not
/// indented.
pub(crate) fn objects(file: &'static str) -> impl Iterator<Item = Object> {
    file.match_indices("\ncreate ").filter_map(|(start, _)| {
        let rest = &file[start + 1..];
        let end = rest.match_indices("\n\n").find(|(at, _)| !rest[at + 2..].starts_with(' '));
        let sql = &rest[..end.map_or(rest.len(), |(at, _)| at)];

        let mut words = sql.split([' ', '(']);
        let kind = words.find(|word| !["create", "or", "replace"].contains(word))?;
        let name = words.find(|word| word.starts_with("simba_"))?;
        Some(Object { kind, name, sql })
    })
}

/// The row `revision` of `simba_meta` that a script writes. Raise it with each change of the script, so that
/// nodes install the change. Unlike another schema version, a higher revision is accepted.
fn revision_of(script: &str) -> u32 {
    let number = script.rsplit_once("('revision', '").and_then(|(_, rest)| rest.split('\'').next());
    number.and_then(|number| number.parse().ok()).unwrap_or(0)
}

pub(crate) fn describe(missing: &[Object]) -> MissingObjects {
    missing.iter().map(|object| format!("{} {}", object.kind, object.name)).collect()
}

#[cfg(any(feature = "postgres", feature = "mysql"))]
pub(crate) fn describe_outdated(outdated: &[Object]) -> impl Iterator<Item = String> {
    describe(outdated).into_iter().map(|object| format!("the current text of {object}"))
}

/// The doctor's finding about an incomplete schema.
pub(crate) fn incomplete(missing: &MissingObjects) -> Option<Finding> {
    let text = format!("Simba's schema is incomplete: it lacks {}", missing.join(", "));
    let mut advice = "run `simba schema apply` as the owner of the tables".to_owned();
    if missing.iter().any(|object| object.starts_with("procedure")) {
        advice += "; if they exist, grant this user the privileges that `simba schema grants` lists";
    }
    (!missing.is_empty()).then(|| Finding::fail(text, advice))
}

/// A tool that damages tables which the application has not declared.
struct MigrationTool {
    /// Its bookkeeping table.
    table: &'static str,
    damage: &'static str,
    filter: &'static str,
}

const MIGRATION_TOOLS: [MigrationTool; 3] = [
    MigrationTool {
        table: "alembic_version",
        damage: "Alembic's autogenerate drops them",
        filter: ", or pass include_name=simba_lease.alembic.include_name to context.configure in env.py",
    },
    // Tools that drop nothing also have a table `schema_migrations`.
    MigrationTool {
        table: "ar_internal_metadata",
        damage: "loading Rails' schema.rb recreates them empty",
        filter: ", or set ActiveRecord::SchemaDumper.ignore_tables += [/^simba_/]",
    },
    MigrationTool {
        table: "_prisma_migrations",
        damage: "Prisma's migrate dev and db push drop them",
        filter: "",
    },
];

/// An SQL condition on the column `name`, for the objects that an inventory needs.
pub(crate) fn is_relevant() -> String {
    let tables = MIGRATION_TOOLS.map(|tool| format!("'{}'", tool.table));
    format!("(name like 'simba%' or name in ({}))", tables.join(", "))
}

/// For each table, the data that is lost with it and that no repair restores.
const LOSSES: [(&str, &str); 4] = [
    (
        "simba_lease",
        "all tokens are gone, and the store gets a new ID; if a resource checks tokens, run `simba tokens raise NAME --above TOKEN` \
         for each of its leases",
    ),
    ("simba_session", "all leases are free, and the store gets a new ID"),
    ("simba_fire", "schedules may repeat their last runs"),
    (
        "simba_record",
        "the run history is gone, and paused jobs run again, as do the keys of `simba run --once`",
    ),
];

/// The objects that exist in the schema or database of Simba's tables.
#[derive(Debug, Default)]
pub(crate) struct Inventory {
    pub(crate) names: BTreeSet<String>,
    /// The rows of `simba_meta`.
    pub(crate) meta: BTreeMap<String, String>,
    /// The text of each routine, if it was asked for and the server shows it.
    #[cfg(any(feature = "postgres", feature = "mysql"))]
    pub(crate) bodies: BTreeMap<String, String>,
}

impl Inventory {
    pub(crate) fn has(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// Whether there is anything of this script. Another version has other objects.
    pub(crate) fn has_part_of(&self, script: &'static str, version: u32) -> bool {
        self.meta.get("schema").is_none_or(|found| *found == version.to_string())
            && objects(script).any(|object| self.has(object.name))
    }

    pub(crate) fn lacks(&self, script: &'static str) -> Vec<Object> {
        objects(script).filter(|object| !self.has(object.name)).collect()
    }

    /// What it lacks and cannot work without.
    pub(crate) fn needs(&self, script: &'static str) -> Vec<Object> {
        let mut lacking = self.lacks(script);
        lacking.retain(|object| self.has_floors() || !ADDED_FOR_FLOORS.contains(&object.name));
        lacking
    }

    /// Whether the routines with the token floors were installed.
    pub(crate) fn has_floors(&self) -> bool {
        self.meta.keys().any(|key| key.starts_with("floor_"))
    }

    /// The doctor's finding about a complete store without them.
    #[cfg(any(feature = "postgres", feature = "mysql"))]
    pub(crate) fn without_floors(&self, script: &'static str, advice: &str) -> Option<Finding> {
        let text = "Simba's routines are those of an earlier release, so tokens can repeat after a failover that loses writes";
        let is_complete = self.meta.contains_key("schema") && self.needs(script).is_empty();
        (is_complete && !self.has_floors()).then(|| Finding::new(Level::Warn, text, advice))
    }

    /// It is 0 up to 0.1.10.
    pub(crate) fn revision(&self) -> u32 {
        self.meta.get("revision").and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    pub(crate) fn is_behind(&self, script: &str) -> bool {
        self.revision() < revision_of(script)
    }

    /// Whether a node may upgrade the store. One that lacks what its release has created is damaged, or is
    /// being restored, and needs an operator.
    pub(crate) fn is_upgradable(&self, script: &'static str) -> bool {
        let came_later = |object: &Object| {
            self.revision() == 0
                && object.is_required()
                && (object.kind != "table" || LATER_TABLES.contains(&object.name))
        };
        self.is_behind(script) && self.needs(script).iter().all(came_later)
    }

    /// The [outdated](Self::outdated) routines that fail a check.
    #[cfg(any(feature = "postgres", feature = "mysql"))]
    pub(crate) fn wrong(&self, script: &'static str) -> Vec<Object> {
        let mut outdated = self.outdated(script);
        outdated.retain(|object| self.has_floors() || !CHANGED_FOR_FLOORS.contains(&object.name));
        outdated
    }

    /// The routines that differ from the script's in more than comments and whitespace, unless they belong to
    /// a later release.
    #[cfg(any(feature = "postgres", feature = "mysql"))]
    pub(crate) fn outdated(&self, script: &'static str) -> Vec<Object> {
        let code = |sql: &str| -> String {
            sql.lines().filter_map(|line| line.split("--").next()).flat_map(str::split_whitespace).collect()
        };
        let differs = |object: &Object| {
            self.bodies.get(object.name).is_some_and(|body| !code(object.sql).contains(&code(body)))
        };
        let is_later = self.revision() > revision_of(script);
        objects(script).filter(|object| !is_later && differs(object)).collect()
    }

    /// The statements that precede a repair if the store has forgotten who owns what. Running nodes notice
    /// that by the ID, and wait for the former owners. And a session that has outlived the table of leases
    /// would renew its terms for ever.
    pub(crate) fn forget_owners(&self, meta_key_column: &str) -> Vec<String> {
        let mut statements = Vec::new();
        if self.has("simba_lease") && self.has("simba_session") {
            return statements;
        }

        if self.has("simba_meta") {
            statements.push(format!("delete from simba_meta where {meta_key_column} = 'store'"));
        }
        if self.has("simba_session") {
            // This holds for each session, and fails on an application's table of the same name.
            let is_ours =
                "node is not null and pid is not null and client is not null and version is not null";
            statements.push(format!("delete from simba_session where {is_ours}"));
        }
        statements
    }

    /// `move_away` says how Simba gets a place of its own on this store.
    pub(crate) fn migration_tools(&self, move_away: &str) -> Vec<Finding> {
        let finding = |MigrationTool { table, damage, filter }: &MigrationTool| {
            let text = format!(
                "Simba's tables stand beside {table}: {damage}, which stops all work and resets the tokens"
            );
            Finding::new(Level::Warn, text, format!("{move_away}{filter}"))
        };
        MIGRATION_TOOLS.iter().filter(|tool| self.has(tool.table)).map(finding).collect()
    }

    /// Logs what the operator must know after a creation, or after the repair of these objects.
    pub(crate) fn warn_after_creating(&self, repaired: &[Object], move_away: &str) {
        let had_records = self.revision() > 0 || self.meta.contains_key("records");
        for (table, loss) in LOSSES {
            if repaired.iter().any(|object| object.name == table) && (had_records || table != "simba_record")
            {
                tracing::warn!("the table {table} was missing, so {loss}");
            }
        }

        for Finding { text, advice, .. } in self.migration_tools(move_away) {
            tracing::warn!("{text}; {advice}");
        }
    }
}

#[cfg(all(test, feature = "sqlite", feature = "postgres", feature = "mysql"))]
mod tests;
