//! What safety needs from Simba's tables beyond their names.
//!
//! | requirement | without it | Simba |
//! |---|---|---|
//! | a unique key | two nodes each insert a row for one name, and both own it | refuses the store |
//! | a transactional engine | no row lock orders two acquires | refuses the store |
//! | a bytewise collation | names can coincide or sort wrongly | warns |
//! | a logged table | a crash of the server empties it | warns |
//!
//! `pg_restore` adds the keys last, and the functions of every release run without them. So each new
//! connection reads the catalog before it writes. One that is already open notices no change.

use simba_backend::{Effect, Failure, FailureKind, Finding, Level};

/// A table on which safety depends. The others only order waiters and save work.
struct Table {
    name: &'static str,
    /// The columns that must be unique together, in alphabetical order.
    key: &'static str,
    /// Which of several rows with one key is the right one.
    survivor: &'static str,
}

const TABLES: [Table; 5] = [
    Table { name: "simba_lease", key: "name", survivor: "the highest token" },
    Table { name: "simba_session", key: "id", survivor: "the latest expiry" },
    Table { name: "simba_fire", key: "name", survivor: "the highest planned_ms" },
    Table { name: "simba_record", key: "kind, name", survivor: "the highest version" },
    Table { name: "simba_meta", key: "key", survivor: "the backup's value" },
];

/// The names of those tables, as SQL literals.
pub(crate) fn table_literals() -> [String; 5] {
    TABLES.map(|table| format!("'{}'", table.name))
}

/// What a catalog says about a table: its name, an aspect, a detail, and a statement.
///
/// | aspect | detail | statement |
/// |---|---|---|
/// | `table` | | adds a unique key, if its columns follow |
/// | `key` | the sorted columns of an enforced unique key over all rows | |
/// | `engine` | an engine without transactions | fixes it |
/// | `collation` | a column of names that has another collation than Simba's | fixes it |
/// | `unlogged` | | fixes it |
pub(crate) type Fact = [String; 4];

/// A requirement that a table does not meet.
pub(crate) struct Flaw {
    table: &'static Table,
    level: Level,
    lacks: String,
    harm: &'static str,
    statement: String,
    /// The columns, if a key is missing.
    key: Option<&'static str>,
}

/// Compares the tables that exist with the requirements.
pub(crate) fn flaws(facts: &[Fact], meta_key_column: &'static str) -> Vec<Flaw> {
    let mut flaws = Vec::new();
    for table in &TABLES {
        let is_meta = table.name == "simba_meta";
        let key = if is_meta { meta_key_column } else { table.key };

        let own = || facts.iter().filter(|[name, ..]| name == table.name);
        let has_key =
            own().any(|[_, aspect, columns, _]| aspect == "key" && columns.eq_ignore_ascii_case(key));

        for [_, aspect, detail, statement] in own() {
            let flaw = |level, lacks, harm| Flaw {
                table,
                level,
                lacks,
                harm,
                statement: statement.clone(),
                key: None,
            };
            flaws.push(match aspect.as_str() {
                "table" if !has_key => Flaw {
                    statement: format!("{statement} ({key})"),
                    key: Some(key),
                    ..flaw(Level::Fail, format!("a unique key on ({key})"), REFUSED)
                },
                "unlogged" => {
                    flaw(Level::Warn, "write-ahead logging".to_owned(), "a crash or a failover empties it")
                }
                // No transaction locks its rows, and it holds no names of users.
                _ if is_meta => continue,
                "engine" => {
                    flaw(Level::Fail, format!("a transactional engine in place of {detail}"), REFUSED)
                }
                "collation" => {
                    flaw(Level::Warn, format!("its bytewise collation of `{detail}`"), MISCOMPARED)
                }
                _ => continue,
            });
        }
    }
    flaws
}

const REFUSED: &str = "Simba cannot rule out two owners, and grants no lease";
const MISCOMPARED: &str = "keyed locks and listings can fail, and different names can count as one";

impl Flaw {
    /// Selects some of the values that keep a missing key from being added. `as_text` converts a column.
    pub(crate) fn select_duplicates(&self, as_text: fn(&str) -> String) -> Option<String> {
        let key = self.key?;
        let shown = as_text(key.rsplit(' ').next()?);
        let table = self.table.name;
        Some(format!("select {shown} from {table} group by {key} having count(*) > 1 order by 1 limit 10"))
    }

    pub(crate) fn finding(&self, duplicates: &[String]) -> Finding {
        let Self { table: Table { name, survivor, .. }, lacks, harm, statement, .. } = self;
        let before = if !duplicates.is_empty() {
            format!(
                "duplicate rows block the key, such as those of {duplicates:?}; stop all nodes, keep only the row with \
                 {survivor} of each, and "
            )
        } else if self.key.is_some() {
            "if a restore is in progress, let it finish; otherwise ".to_owned()
        } else {
            String::new()
        };

        let text = format!("the table {name} lacks {lacks}, so {harm}");
        Finding::new(self.level, text, format!("{before}run: {statement}"))
    }
}

/// What keeps Simba from using the store, in the form of missing objects.
pub(crate) fn unmet(flaws: &[Flaw]) -> impl Iterator<Item = String> {
    let refused = flaws.iter().filter(|flaw| flaw.level == Level::Fail);
    refused.map(|flaw| format!("{} for {}", flaw.lacks, flaw.table.name))
}

pub(crate) fn is_refused(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.level == Level::Fail)
}

/// Fails if the store is unsafe. It counts as busy, so that a service waits for the end of a restore.
pub(crate) fn require(flaws: &[Flaw], store: &str) -> Result<(), Failure> {
    let Some(first) = unmet(flaws).next() else { return Ok(()) };
    let text = format!(
        "{store}: the schema lacks {first}, so {REFUSED}; if a restore is in progress, let it finish, and otherwise run the \
         statements that `simba schema check` prints"
    );
    Err(Failure::new(FailureKind::Busy, Effect::None, text))
}
