//! The conformance suite against PostgreSQL. The thorough run repeats it in a namespace and through
//! PgBouncer, and with mistakes in the functions, each of which a case must catch.

mod conformance;
#[path = "postgres/fixture.rs"]
mod fixture;

use std::process::ExitCode;

use conformance::{Databases as _, Mistake, catches_all, passes, passes_over_restarts};
use fixture::Ground;
use simba_sql::postgres::schema;
use simba_tck::{backend::judge_only, failed, skips};

/// In the functions that nodes with `broadcast=off` call directly.
const MISTAKES: &[Mistake] = &[
    (
        "an expired session is renewed",
        &[("if own.expires_us <= simba_now() then", "if false then")],
        "C2_an_expired_session_is_never_revived",
    ),
    (
        "the dead row is kept",
        &[
            (
                "        perform simba_end(ended, p_tell);\n        end loop",
                "        perform 1;\n        end loop",
            ),
            (
                "from simba_session s where s.id = l.session) is null",
                "from simba_session s where s.id = l.session and s.expires_us > instant) is null",
            ),
        ],
        "C2_a_clock_that_steps_back_revives_nothing",
    ),
    (
        "the dead outlive a step back",
        &[("and f.id <> p_session and f.expires_us > instant + f.lease_us", "and false")],
        "C2_after_a_step_back_a_dead_owner_is_over_within_a_lease",
    ),
    (
        "an expired session acquires",
        &[(
            "    if own.id is null then\n        return;\n    end if;\n    before := own.version;\n\n",
            "    own.id := p_session;\n    own.expires_us := 9223372036854775807;\n    before := coalesce(own.version, 0);\n\n",
        )],
        "C3_an_expired_session_gets_nothing",
    ),
    (
        "released without the token",
        &[(
            "where l.name = g.name and l.token = g.token and l.session",
            "where l.name = g.name and l.session",
        )],
        "C4_a_release_with_another_token_frees_nothing",
    ),
    (
        "released without the session",
        &[(
            "where l.name = g.name and l.token = g.token and l.session is not distinct from p_session",
            "where l.name = g.name and l.token = g.token",
        )],
        "C4_a_release_by_another_session_frees_nothing",
    ),
    (
        "the token is not raised",
        &[
            ("set token = simba_next_token(token), session = p_session", "set session = p_session"),
            ("set token = simba_next_token(l.token), session = p_session", "set session = p_session"),
        ],
        "C6_tokens_rise_over_release_expiry_and_close",
    ),
    (
        "a close deletes the leases",
        &[(
            "    perform simba_end(p_session, p_tell);\n    return true;",
            "    delete from simba_lease where session = p_session;\n    perform simba_end(p_session, p_tell);\n    return true;",
        )],
        "C6_tokens_rise_over_release_expiry_and_close",
    ),
    (
        "the token is raised for its own owner",
        &[
            (
                "and l.session is distinct from p_session\n            and (select s.expires_us from simba_session s where",
                "and (select s.expires_us from simba_session s where s.id <> p_session and",
            ),
            (
                "from simba_session s where s.id = l.session) is null",
                "from simba_session s where s.id = l.session and s.id <> p_session) is null",
            ),
        ],
        "C7_acquiring_again_answers_the_same_token",
    ),
    (
        "the call does not count",
        &[
            ("update simba_session set version = after where id = p_session;", "null;"),
            ("update simba_session set version = after where id = p_session;", "null;"),
        ],
        "C8_each_lease_is_one_step",
    ),
    (
        "the triggers do not count",
        &[(
            "insert into simba_meta as m",
            "alter table simba_lease disable trigger all;\ninsert into simba_meta as m",
        )],
        "C8_a_change_by_hand_raises_the_version",
    ),
    (
        "a forced release hits any term",
        &[("freed := lease.token = p_token;", "freed := true;")],
        "C13_a_forced_release_hits_no_other_term",
    ),
    (
        "an instant is claimed without the lease",
        &[("where l.name = p_name and l.session = p_session and l.token = p_token\n", "where p_token > 0\n")],
        "C14_a_claim_needs_the_lease",
    ),
    (
        "an instant is claimed twice",
        &[("where f.token <= p_token and (", "where true or (")],
        "C14_an_instant_is_claimed_once",
    ),
    (
        "a run is finished by anyone",
        &[(
            "where f.name = p_name and f.planned_ms = p_planned_ms and f.token = p_token;",
            "where f.name = p_name;",
        )],
        "C14_a_run_is_finished_by_its_own_term",
    ),
    (
        "an expired session acquires one lease",
        &[(
            "    if ends_us > instant then\n        update simba_lease set token",
            "    if true then\n        update simba_lease set token",
        )],
        "C2_a_session_that_had_released_stays_dead",
    ),
    (
        "one lease is released without the token",
        &[(
            "where l.name = p_name and l.token = p_token and l.session is not",
            "where l.name = p_name and l.session is not",
        )],
        "C4_a_release_with_another_token_frees_nothing",
    ),
    (
        "one lease is released without the session",
        &[("and l.token = p_token and l.session is not distinct from p_session", "and l.token = p_token")],
        "C4_a_release_by_another_session_frees_nothing",
    ),
    (
        "a call for one lease does not count",
        &[
            ("update simba_session set version = counted + 1 where id = p_session;", "null;"),
            ("update simba_session set version = counted + 1 where id = p_session;", "null;"),
        ],
        "C8_each_lease_is_one_step",
    ),
];

const QUEUE_MISTAKES: &[Mistake] = &[
    (
        "nobody is told",
        &[(
            "pg_notify('simba_freed', name) from unnest(free)",
            "pg_notify('nowhere', name) from unnest(free)",
        )],
        "C12_a_watch_tells_of_releases_and_closes",
    ),
    (
        "one lease is released without the token",
        &[("and own.token = p_token", "")],
        "C4_a_release_with_another_token_frees_nothing",
    ),
    (
        "one lease is released without the session",
        &[("and own.session is not distinct from p_session", "")],
        "C4_a_release_by_another_session_frees_nothing",
    ),
    (
        "a lease is kept for ever",
        &[("select p_kept_us - simba_now() between 1 and 100000", "select p_kept_us > 0")],
        "C17_a_lease_is_kept_for_a_moment_only",
    ),
    (
        "who has left keeps the place",
        &[(
            "and q.session = p_session for update skip locked",
            "and q.session is null for update skip locked",
        )],
        "C17_who_has_left_or_tries_once_is_not_called",
    ),
    (
        "nobody is called instead of who declines",
        &[("array_agg(distinct name) into called from gone where kept_us is not null", "null into called")],
        "C17_who_declines_lets_the_next_one_in",
    ),
    (
        "the dead are called",
        &[("where s.id = place.session and s.expires_us > simba_now())", ")")],
        "C17_the_dead_are_passed_over",
    ),
    (
        "an expired session acquires one lease",
        &[("    if ends_us > instant and coalesce(first", "    if coalesce(first")],
        "C2_a_session_that_had_released_stays_dead",
    ),
    (
        "an expired session acquires released leases",
        &[(
            "    if ends_us > simba_now() then\n        select t.tokens",
            "    if true then\n        select t.tokens",
        )],
        "C2_a_session_that_had_released_stays_dead",
    ),
    (
        "a refusal joins no queue",
        &[("perform simba_join(p_session, array[p_name], p_listener);", "null;")],
        "C17_the_first_in_the_queue_is_called_and_gets_the_lease",
    ),
    (
        "a refusal overlooks a step back",
        &[("s.expires_us - instant between 1 and s.lease_us", "s.expires_us > instant")],
        "C2_after_a_step_back_a_dead_owner_is_over_within_a_lease",
    ),
    (
        "a refusal names a dead owner",
        &[("s.expires_us - instant between 1 and s.lease_us", "s.expires_us - instant <= s.lease_us")],
        "C2_after_a_step_back_a_dead_owner_is_over_within_a_lease",
    ),
    (
        "the owner is refused its own lease",
        &[("where l.name = p_name and s.id <> p_session and", "where l.name = p_name and")],
        "C7_acquiring_again_answers_the_same_token",
    ),
    (
        "a batch ignores the queues",
        &[("and (select q.session from simba_queue q where q.name = l.name limit 1) is null", "")],
        "C17_the_first_in_the_queue_is_called_and_gets_the_lease",
    ),
    (
        "a batch is released without the tokens",
        &[("l.token = p_tokens[array_position(p_names, l.name)]", "true")],
        "C10_a_batch_of_released_names_changes_hands",
    ),
    (
        "a batch is released without the session",
        &[(
            "[array_position(p_names, l.name)] and l.session is not distinct from p_session",
            "[array_position(p_names, l.name)]",
        )],
        "C10_a_batch_of_released_names_changes_hands",
    ),
];

const KEY_MISTAKES: &[Mistake] = &[
    (
        "one key is released without the token",
        &[("and l.token = p_tokens[1]", "")],
        "C18_a_key_has_one_owner_and_rising_tokens",
    ),
    (
        "one key ignores the raise of its family",
        &[("token = (select f.token from", "token = (select 1 from")],
        "C18_a_raise_covers_all_keys_of_a_family",
    ),
    (
        "a key is released without the token",
        &[
            ("if cardinality(p_names) = 1", "if false"),
            (
                "l.token = g.token and l.session is not distinct from p_session and strpos",
                "l.session is not distinct from p_session and strpos",
            ),
        ],
        "C18_a_key_has_one_owner_and_rising_tokens",
    ),
    (
        "a key ignores the raise of its family",
        &[
            (":= cardinality(p_names) = 1", ":= false"),
            ("nextval('simba_keyed_token') + base", "nextval('simba_keyed_token') + 1"),
        ],
        "C18_a_raise_covers_all_keys_of_a_family",
    ),
    (
        "a keep-alive ignores the key count",
        &[("key_count := simba_key_add(p_session, 0)", "key_count := 0")],
        "C18_a_batch_mixes_keys_families_and_names",
    ),
    (
        "the key of a dead owner stays",
        &[("perform simba_keyed_expire(taken, p_tell)", "perform 1")],
        "C18_an_expired_session_leaves_no_key",
    ),
];

fn passes_without_broadcast(ground: &Ground, is_wanted: fn(&str) -> bool) -> bool {
    let ground = ground.without_broadcast();
    let judged = judge_only(|| ground.store(None, false), is_wanted);
    eprintln!("with broadcast=off: {} cases, failed: {:?}", judged.len(), failed(&judged));
    !judged.is_empty() && failed(&judged).is_empty()
}

fn main() -> ExitCode {
    let ground = Ground::new();
    let mut passed = passes(&ground, None) && passes_over_restarts(&ground);
    passed &= passes_without_broadcast(&ground, |name| name.starts_with("C18"));
    if !skips("thorough") {
        passed &= catches_all(&ground, schema::sql(), KEY_MISTAKES);
        passed &= passes(&ground, Some("staging".parse().expect("a namespace")));
        passed &= skips("pgbouncer") || passes(&ground.pooled(), None);
        passed &= passes(&ground.in_named_schema(), None);
        passed &= skips("pgbouncer") || passes(&ground.in_named_schema().pooled(), None);
        passed &= passes_without_broadcast(&ground, |name| !name.starts_with("C18"));
        passed &= catches_all(&ground.without_broadcast(), schema::sql(), MISTAKES);
        passed &= catches_all(&ground, schema::sql(), QUEUE_MISTAKES);
    }
    if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
