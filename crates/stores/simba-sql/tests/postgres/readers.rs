//! A role that may only read changes nothing, whichever function it calls.

use simba_sql::postgres::schema;
use simba_tck::rig::{PLENTY, wait};

use crate::{Database, as_user, connect, node, store};

/// Selects a call of each function, with the session, the name and the token of each lease.
const CALLS: &str = "\
select format('select %s(%s)', proname, (
    select string_agg(format('%L::%s', case kind::regtype::text
        when 'uuid' then l.session::text when 'uuid[]' then array[l.session]::text
        when 'text' then l.name when 'text[]' then array[l.name]::text
        when 'bigint' then l.token::text when 'bigint[]' then array[l.token]::text
        when 'integer' then '1000' when 'boolean' then 'true' else 'an unknown type' end, kind::regtype), ', ' order by place)
    from unnest(proargtypes::oid[]) with ordinality as argument (kind, place)
)) from pg_proc, simba_lease l
where pronamespace = 'public'::regnamespace and prorettype <> 'trigger'::regtype and l.session is not null";

const CONTENTS: &str = "\
select string_agg(query_to_xml(format('table %I', relname), true, false, '')::text, '' order by relname)
from pg_class where relnamespace = 'public'::regnamespace and relkind in ('r', 'S')";

/// Returns the functions through which a reader has changed something.
fn leaks(database: &Database, reader: &str) -> Vec<String> {
    database.sql(&format!(
        "create role {reader} login in role pg_read_all_data; grant execute on all functions in schema public to {reader};
         insert into simba_lease values ('~dead=1', 5, gen_random_uuid(), 1) on conflict do nothing"
    ));
    let reader = connect(&as_user(database, reader));
    let contents = || wait(reader.query_one(CONTENTS, &[])).unwrap().get::<_, String>(0);

    let mut leaks = Vec::new();
    for call in database.sql(CALLS).lines() {
        let before = contents();
        if let Err(error) = wait(reader.batch_execute(call)) {
            assert_eq!(error.code().unwrap().code(), "42501", "{call}: {error:?}");
        }
        if contents() != before {
            leaks.push(call.split([' ', '(']).nth(1).unwrap().to_owned());
        }
    }
    leaks
}

/// Creates a live session with a key and a named lease, without a node that could change them meanwhile.
fn hold_leases(database: &Database) {
    database.sql(
        "select simba_open(gen_random_uuid(), 3600000000, 'a', 'a', 1, 'a', 1000);
         select simba_key_acquire(id, '{~account=7}', '{}', null, true, true, 1000), simba_acquire_one(id, 'job', true, 1000)
         from simba_session",
    );
}

#[test]
fn no_function_lets_a_reader_write() {
    let database = Database::made_of(schema::sql());
    hold_leases(&database);

    assert_eq!(leaks(&database, "analyst"), [""; 0]);
}

#[test]
fn functions_without_the_check_are_found_and_replaced_under_a_running_node() {
    let check = schema::sql().lines().find(|line| line.contains("session_user")).unwrap();
    let database = Database::made_of(&schema::sql().replace(check, "if false then"));
    hold_leases(&database);
    assert!(leaks(&database, "early_analyst").contains(&"simba_key_delete".to_owned()));

    // This role has no grant on any function.
    database.sql("create role writer login in role pg_read_all_data, pg_write_all_data; grant usage on simba_keyed_token to writer");
    let writer = node(&as_user(&database, "writer"));
    let token = writer.take("~order=1", PLENTY).unwrap();
    let is_outdated = || {
        format!("{:?}", wait(writer.store.examine(PLENTY)))
            .contains("the current text of function simba_key_delete")
    };

    wait(writer.store.apply_schema(PLENTY)).unwrap_err();
    assert!(is_outdated(), "only the owner can replace them");

    wait(store(&database.url()).apply_schema(PLENTY)).unwrap();
    assert!(!is_outdated());
    let paths = "select distinct unnest(proconfig) from pg_proc where prosecdef";
    assert_eq!(database.sql(paths), "search_path=public, pg_temp");

    writer.release("~order=1", token, PLENTY).unwrap();
    assert!(writer.take("~order=1", PLENTY).unwrap() > token);
    drop(writer);
    assert_eq!(leaks(&database, "late_analyst"), [""; 0]);
}
