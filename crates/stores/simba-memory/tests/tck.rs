//! The conformance suite against the reference store.

mod fixture;

use std::process::ExitCode;

fn main() -> ExitCode {
    let make = || -> Box<dyn simba_tck::backend::Store> { Box::new(fixture::Memory::default()) };
    // What a store in memory cannot do: be started again, be held up, and be mistaken for another one.
    let left_out = simba_tck::backend::left_out(make);
    assert_eq!(
        left_out,
        [
            "C6_a_held_lease_keeps_its_token_over_a_restart",
            "C6_tokens_survive_a_restart",
            "C11_a_held_up_call_ends_at_its_limit",
            "C14_a_claim_survives_a_restart",
            "C16_of_many_at_once_one_gives_the_identity",
            "C16_only_a_store_without_leases_is_new",
            "C19_a_record_survives_a_restart",
        ],
        "the suite leaves out more or less than it should"
    );
    simba_tck::backend::run(make)
}
