//! The conformance suite against MariaDB. The thorough run repeats it in a namespace and on MySQL, and with
//! mistakes in the procedures, each of which a case must catch.

mod conformance;
#[path = "mysql/fixture.rs"]
mod fixture;

use std::process::ExitCode;

use conformance::{Mistake, catches_all, passes, passes_over_restarts};
use fixture::Ground;
use simba_services::{Brand, brand};
use simba_sql::mysql::schema;
use simba_tck::skips;

const MISTAKES: &[Mistake] = &[
    (
        "an expired session is renewed",
        &[(
            "    if p_expires_us <= cast(unix_timestamp(sysdate(6)) * 1000000 as signed) then",
            "    if false then",
        )],
        "C2_an_expired_session_is_never_revived",
    ),
    (
        "the dead row is kept",
        &[("                delete from simba_session where id = v_holder;\n", "")],
        "C2_a_clock_that_steps_back_revives_nothing",
    ),
    (
        "the dead outlive a step back",
        &[("update simba_session set expires_us = v_now + lease_us where id = v_late;", "do 1;")],
        "C2_after_a_step_back_a_dead_owner_is_over_within_a_lease",
    ),
    (
        "an expired session acquires",
        &[(
            "    if v_version is null then\n        select v_version, v_version;\n    else",
            "    set v_version = coalesce(v_version, 0), v_expires_us = 9223372036854775807;\n    if false then\n        \
             select 1;\n    else",
        )],
        "C3_an_expired_session_gets_nothing",
    ),
    (
        "released without the token",
        &[("where l.token = g.token and l.session", "where l.session")],
        "C4_a_release_with_another_token_frees_nothing",
    ),
    (
        "released without the session",
        &[
            ("where l.token = g.token and l.session = p_session", "where l.token = g.token"),
            ("elseif v_present = p_session then", "else"),
        ],
        "C4_a_release_by_another_session_frees_nothing",
    ),
    (
        "the token is not raised",
        &[(
            "update simba_lease set token = greatest(token + 1,",
            "update simba_lease set token = greatest(token,",
        )],
        "C6_tokens_rise_over_release_expiry_and_close",
    ),
    (
        "a close deletes the leases",
        &[(
            "    delete from simba_session where id = p_session;\n    select v_version is not null;",
            "    delete from simba_lease where session = p_session;\n    select v_version is not null;",
        )],
        "C6_tokens_rise_over_release_expiry_and_close",
    ),
    (
        "the token is raised for its own owner",
        &[
            (
                "        where not (l.session <=> p_session) and (s.id is null or",
                "        where (s.id = p_session or",
            ),
            ("and not (v_holder <=> p_session) then", "then set v_holder = nullif(v_holder, p_session);"),
        ],
        "C7_acquiring_again_answers_the_same_token",
    ),
    (
        "the call does not count",
        &[("update simba_session set version = v_version + v_won where id = p_session;", "do 1;")],
        "C8_each_lease_is_one_step",
    ),
    (
        "an expired session acquires one lease",
        &[("    if v_expires_us > v_now then", "    if true then")],
        "C2_a_session_that_had_released_stays_dead",
    ),
    (
        "one lease is released without the token",
        &[(
            "where name = p_name and session = p_session and token = p_token for",
            "where name = p_name and session = p_session for",
        )],
        "C4_a_release_with_another_token_frees_nothing",
    ),
    (
        "one lease is released without the session",
        &[(
            "where name = p_name and session = p_session and token = p_token for",
            "where name = p_name and token = p_token for",
        )],
        "C4_a_release_by_another_session_frees_nothing",
    ),
    (
        "one lease is taken with the token it had",
        &[("select greatest(token + 1,", "select greatest(token,")],
        "C6_tokens_rise_over_release_expiry_and_close",
    ),
    (
        "a call for one lease does not count",
        &[
            ("update simba_session set version = v_version + 1 where id = p_session;", "do 1;"),
            ("update simba_session set version = v_version + 1 where id = p_session;", "do 1;"),
        ],
        "C8_each_lease_is_one_step",
    ),
    (
        "names are folded",
        &[(
            "    name        varchar(257) character set ascii collate ascii_bin primary key",
            "    name        varchar(257) character set ascii collate ascii_general_ci primary key",
        )],
        "C9_names_are_compared_byte_for_byte",
    ),
    (
        "a forced release hits any term",
        &[("elseif v_token = p_token then", "elseif true then")],
        "C13_a_forced_release_hits_no_other_term",
    ),
    (
        "an instant is claimed without the lease",
        &[("where name = p_name and session = p_session and token = p_token;", "where p_token > 0 limit 1;")],
        "C14_a_claim_needs_the_lease",
    ),
    (
        "an instant is claimed twice",
        &[("elseif p_token >= v_token and (", "elseif true or (")],
        "C14_an_instant_is_claimed_once",
    ),
    (
        "a run is finished by anyone",
        &[(
            "where name = p_name and planned_ms = p_planned_ms and token = p_token for update;",
            "where name = p_name for update;",
        )],
        "C14_a_run_is_finished_by_its_own_term",
    ),
];

fn passes_all<B: Brand>() -> bool {
    eprintln!("\non {}", B::NAME);
    let ground = Ground::<B>::new();
    let mut passed = passes(&ground, None) && passes_over_restarts(&ground);
    if !skips("thorough") {
        passed &= passes(&ground, Some("staging".parse().expect("a namespace")));
        passed &= catches_all(&ground, schema::sql(), MISTAKES);
    }
    passed
}

fn main() -> ExitCode {
    let mut passed = skips("on_mariadb") || passes_all::<brand::MariaDb>();
    if !skips("thorough") && !skips("on_mysql") {
        passed &= passes_all::<brand::MySql>();
    }
    if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
