//! The work of a call grows with its names, not with their square, whatever the server's statistics say.

use std::sync::{Arc, Mutex, PoisonError};

use simba_backend::{InspectQuery, RecordKind, RecordQuery};
use simba_services::Postgres;
use simba_sql::postgres::{
    PostgresBackend, schema,
    tokio_postgres::{AsyncMessage, Client, Config, NoTls},
};
use simba_tck::{
    Shortcuts,
    rig::{PLENTY, name, owner, wait},
};

use crate::{Database, config, store};

/// As many names as make a square stand out.
const NAMES: usize = 1_000;

/// A connection that reports the plan of each statement, also of those inside functions.
struct Explained {
    client: Client,
    plans: Arc<Mutex<Vec<String>>>,
}

impl Explained {
    fn new(database: &Database) -> Self {
        let plans = Arc::new(Mutex::new(Vec::new()));
        let told = Arc::clone(&plans);
        let client = wait(async {
            let (client, mut wire) =
                database.url().parse::<Config>().expect("a URL").connect(NoTls).await.expect("the server");
            tokio::spawn(async move {
                while let Some(Ok(message)) = std::future::poll_fn(|context| wire.poll_message(context)).await
                {
                    if let AsyncMessage::Notice(notice) = message {
                        told.lock().unwrap_or_else(PoisonError::into_inner).push(notice.message().to_owned());
                    }
                }
            });
            let reports = "load 'auto_explain'; set auto_explain.log_min_duration = 0; set auto_explain.log_analyze = on; \
                           set auto_explain.log_nested_statements = on; \
                           set auto_explain.log_level = notice";
            client
                .batch_execute(reports)
                .await
                .expect("the module auto_explain, which comes with the server");
            client
        });
        Self { client, plans }
    }

    /// Runs statements. No part of their plans may read or drop many more rows than there are names.
    fn stays_in_line(&self, what: &str, sql: &str) {
        wait(self.client.batch_execute(sql)).unwrap_or_else(|error| panic!("{what}: {error}: {sql}"));
        let plans = std::mem::take(&mut *self.plans.lock().unwrap_or_else(PoisonError::into_inner));
        assert!(!plans.is_empty(), "{what}: no plan was reported");
        for plan in plans {
            let worst = rows(&plan);
            assert!(worst <= 20 * NAMES, "{what}: {worst} rows for {NAMES} names:\n{plan}");
            for table in ["lease", "queue"] {
                let scan = format!("Seq Scan on simba_{table}");
                assert!(!plan.contains(&scan), "{what}: the whole table is read:\n{plan}");
            }
        }
    }
}

/// The most rows that a part of the plan returns or drops, over all its loops.
fn rows(plan: &str) -> usize {
    let number = |text: &str| {
        text.split(|c: char| !c.is_ascii_digit()).next().and_then(|digits| digits.parse().ok()).unwrap_or(0)
    };
    let mut loops = 1;
    let mut worst = 0;
    for line in plan.lines() {
        let counted = if let Some((_, actual)) = line.split_once("(actual ") {
            loops = actual.split_once("loops=").map_or(1, |(_, text)| number(text));
            actual.split_once("rows=").map_or(0, |(_, text)| number(text))
        } else if let Some((_, dropped)) = line.split_once("Rows Removed by ") {
            dropped.split_once(": ").map_or(0, |(_, text)| number(text))
        } else {
            continue;
        };
        worst = worst.max(counted * loops);
    }
    worst
}

/// Acquires names, finds them held by another session, which then waits for them, and releases them: some,
/// then all, of which some are free already. The functions with queues run those without.
fn whole_life(explained: &Explained, state: &str, first_token: u32) {
    let [own, other] = ["00000000-0000-0000-0000-00000000000a", "00000000-0000-0000-0000-00000000000b"];
    let names = |count| format!("(select array_agg('a-' || n) from generate_series(1, {count}) n)");
    let tokens =
        |count| format!("(select array_agg({first_token}::bigint) from generate_series(1, {count}))");
    let acquire = |session| {
        format!("select after from simba_queue_acquire('{session}', {}, '{{}}', 7, 20000)", names(NAMES))
    };
    let release = |count| {
        format!("select busy from simba_queue_release('{own}', {}, {}, 20000)", names(count), tokens(count))
    };

    for session in [own, other] {
        wait(
            explained.client.batch_execute(&format!(
                "select simba_open('{session}', 600000000, 'n', 'h', 1, 'c', 20000)"
            )),
        )
        .expect("a session");
    }

    explained.stays_in_line(&format!("{state}: names are acquired"), &acquire(own));
    explained.stays_in_line(&format!("{state}: its own are acquired again"), &acquire(own));
    explained.stays_in_line(&format!("{state}: held names are acquired"), &acquire(other));
    explained.stays_in_line(&format!("{state}: half are released"), &release(NAMES / 2));
    explained.stays_in_line(&format!("{state}: all are released"), &release(NAMES));
    for session in [own, other] {
        explained.stays_in_line(
            &format!("{state}: a close"),
            &format!("select simba_queue_close('{session}', 20000)"),
        );
    }
}

#[test]
fn the_work_for_many_names_grows_with_their_number_whatever_the_statistics_say() {
    let fill = |session: &str| {
        format!(
            "insert into simba_lease select 'a-' || n, 1, {session}, 1 from generate_series(1, {NAMES}) n; vacuum analyze"
        )
    };
    let nobody = "'00000000-0000-0000-0000-000000000000'";
    for (state, before, first_token) in [
        ("without statistics", "select 1".to_owned(), 1),
        ("all were free", fill("null"), 2),
        ("all had one owner", fill(nobody), 2),
        ("each had its own", fill("gen_random_uuid()"), 2),
    ] {
        let database = Database::made_of(schema::sql());
        let explained = Explained::new(&database);
        for statement in before.split("; ") {
            wait(explained.client.batch_execute(statement)).expect("statistics");
        }
        whole_life(&explained, state, first_token);
    }
}

/// A connection keeps its plans until the server takes new statistics.
fn serves_a_table_that_has_grown(schema: &str) {
    let database = Database::made_of(schema);
    assert_eq!(database.sql("alter table simba_lease set (autovacuum_enabled = off)"), "");
    assert_eq!(database.sql("vacuum analyze"), "");
    let explained = Explained::new(&database);
    let session = "00000000-0000-0000-0000-00000000000c";
    let life_of_two = format!(
        "select simba_open('{session}', 600000000, 'n', 'h', 1, 'c', 20000); \
         select simba_acquire('{session}', '{{x,y}}', true, 20000); select simba_acquire('{session}', '{{x,y}}', true, 20000); \
         select simba_release('{session}', '{{x,y}}', '{{1,1}}', true, 20000); select simba_close('{session}', true, 20000)"
    );
    wait(explained.client.batch_execute(&life_of_two)).expect("plans");
    whole_life(&explained, "after two names", 1);
}

#[test]
fn a_plan_that_was_made_for_an_empty_table_serves_a_large_one() {
    serves_a_table_that_has_grown(schema::sql());
}

/// The functions of 0.1.0 need new plans, and only a store without a revision can have them.
#[test]
fn plans_are_discarded_only_on_a_store_that_was_not_upgraded() {
    let server = Postgres::start_with(&["fsync=off", "log_statement=all"]);
    assert_eq!(server.sql("postgres", schema::sql()), "");

    let discards = |prefix: &str| {
        let config = config(&server.url("postgres")).create(false);
        let first = PostgresBackend::new(config.clone()).expect("a store");
        let session =
            wait(simba_backend::Backend::open(&first, PLENTY, &owner(), PLENTY)).expect("a session").session;

        for store in [first.renewed(config).expect("a store"), first] {
            let names = [name(&format!("{prefix}-1")), name(&format!("{prefix}-2"))];
            wait(simba_backend::Backend::acquire(&store, session, &names, &names, &[], PLENTY))
                .expect("a reply");
        }
        server.process().log().matches("discard plans").count()
    };
    assert_eq!(discards("new"), 0);

    assert_eq!(server.sql("postgres", "delete from simba_meta where key = 'revision'"), "");
    assert_eq!(discards("old"), 2);
}

/// `simba status` reads page after page.
#[test]
fn a_page_of_leases_does_not_read_the_others() {
    let server = Postgres::start_with(&[
        "fsync=off",
        "session_preload_libraries=auto_explain",
        "auto_explain.log_min_duration=0",
        "auto_explain.log_analyze=on",
    ]);
    let sql = |sql: &str| server.sql("postgres", sql);
    assert_eq!(sql(schema::sql()), "");

    for table in ["simba_lease", "simba_record"] {
        assert_eq!(sql(&format!("alter table {table} set (autovacuum_enabled = off)")), "");
    }

    let store = store(&server.url("postgres"));
    let reads_at_most = |max: usize, statement: &str| {
        let log = server.process().log();
        let (_, plan) = log.rsplit_once(statement).expect("a plan");
        assert!((1..=max).contains(&rows(plan)), "{} rows, not {max}:\n{plan}", rows(plan));
    };

    // First without statistics, then with old ones.
    for stem in ["a", "b"] {
        let fill = format!(
            "insert into simba_lease select '{stem}-' || n, 1, null, 1 from generate_series(1, 50000) n; \
             insert into simba_record select 'pause', '{stem}-' || n, 1, '0 ' from generate_series(1, 50000) n"
        );
        assert_eq!(sql(&fill), "");

        // One in the middle, and one behind which there are other names.
        for (prefix, after, max) in
            [(String::new(), Some(format!("{stem}-5")), 1_001), (format!("{stem}-4321"), None, 11)]
        {
            let query = InspectQuery { prefix, after: after.map(|after| name(&after)), limit: 1_000 };
            wait(store.inspect(&query, PLENTY)).expect("a page");
            reads_at_most(max, "select l.name, l.token");

            wait(store.read_records(&RecordQuery::page(RecordKind::PAUSE, query), PLENTY)).unwrap();
            reads_at_most(max, "select name, version");
        }

        let names: Vec<_> = (1..=100).map(|number| name(&format!("{stem}-{number}"))).collect();
        wait(store.records_of(RecordKind::PAUSE, &names, PLENTY)).unwrap();
        reads_at_most(names.len(), "select r.* from");
        assert_eq!(sql("analyze"), "");
    }
}

mod thorough {
    use super::*;

    #[test]
    fn a_scan_of_the_whole_table_for_each_name_is_caught() {
        let right = " || set_config('enable_seqscan', 'off', true)";
        assert!(schema::sql().contains(right));
        let bent = schema::sql().replace(right, "");
        assert!(std::panic::catch_unwind(|| serves_a_table_that_has_grown(&bent)).is_err());
    }
}
