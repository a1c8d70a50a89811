//! No case of the suite is there for nothing: for each there is a flaw that it catches.
//!
//! Flaws of the store itself stand in `mutants.toml`. A layer around the store has those that no store in
//! memory can have, or that would take many lines there.

mod bent;

use std::thread;

use bent::{BentStoreUnderTest, Fault};
use simba_tck::backend::{judge, judge_only, left_out, names};

const MUTANTS: &str = include_str!("../mutants.toml");

/// Cases, each with a fault of the layer that is the case's own concern.
const FAULTS: &[(&str, Fault)] = &[
    ("C1_a_session_lives_at_least_as_long_as_was_promised", Fault::ShortLease),
    ("C1_a_renewal_counts_from_the_renewal", Fault::RenewsNothing),
    ("C1_a_session_lives_for_all_of_what_remains", Fault::ShortByAMoment),
    ("C2_an_expired_session_stays_dead_after_its_lease_was_taken_and_freed", Fault::RenewsNothing),
    ("C2_a_clock_that_steps_back_revives_nothing", Fault::RevivedByTheClock),
    ("C2_no_judgement_is_taken_back_by_the_clock", Fault::RevivedByTheClock),
    ("C2_a_renewal_and_a_takeover_across_the_instant_of_expiry", Fault::RenewsInTwoSteps),
    ("C2_a_renewal_and_a_takeover_at_the_same_instant_have_one_outcome", Fault::RenewsNothing),
    ("C3_an_unknown_session_gets_nothing", Fault::GrantsToTheDead),
    ("C3_a_closed_session_gets_nothing", Fault::GrantsToTheDead),
    ("C3_nothing_is_written_for_the_dead", Fault::WritesForTheDead),
    ("C4_one_owner_at_a_time", Fault::StealsLeases),
    ("C4_a_release_frees", Fault::ReleasesNothing),
    ("C4_a_release_of_what_never_was_is_no_fault", Fault::MissedReleaseFails),
    ("C4_of_eight_that_race_one_wins", Fault::AcquiresInTwoSteps),
    ("C5_close_frees_nothing_of_others", Fault::CloseFreesAll),
    ("C5_a_late_close_frees_nothing_of_the_next_owner", Fault::CloseFreesAll),
    ("C6_tokens_rise_by_one", Fault::SkipsTokens),
    ("C6_tokens_are_constant_in_a_term", Fault::NewTokenOnRenewal),
    ("C6_tokens_survive_a_restart", Fault::ForgetsOverARestart),
    ("C6_a_held_lease_keeps_its_token_over_a_restart", Fault::ForgetsOverARestart),
    ("C7_closing_again_is_harmless", Fault::SecondCloseFails),
    ("C7_releasing_again_is_harmless", Fault::ReleasesByName),
    ("C7_acquiring_again_renews_nothing", Fault::AcquireRenews),
    ("C8_a_session_begins_at_version_zero", Fault::BeginsAtOne),
    ("C8_each_lease_is_one_step", Fault::StepsUntold),
    ("C8_the_present_version_is_answered_without_a_list", Fault::AlwaysLists),
    ("C8_another_version_is_answered_with_the_list", Fault::NeverLists),
    ("C8_the_list_is_complete", Fault::CutsTheList),
    ("C8_every_list_fits_its_version", Fault::ListsLater),
    ("C10_a_batch_is_judged_name_by_name", Fault::AllOrNothing),
    ("C10_an_empty_batch_changes_nothing", Fault::EmptyBatchSteps),
    ("C10_a_thousand_names_of_every_kind", Fault::AllOrNothing),
    ("C10_a_thousand_releases_of_every_kind", Fault::ReleasesByName),
    ("C10_a_batch_of_released_names_changes_hands", Fault::ReleasesByName),
    ("C10_an_empty_batch_of_a_dead_session_is_answered_so", Fault::EmptyBatchLives),
    ("C10_batches_in_opposite_orders_do_not_block_each_other", Fault::AcquiresInTwoSteps),
    ("C11_a_dropped_call_leaves_the_next_one_clean", Fault::SpoiledByADrop),
    ("C11_a_call_may_be_dropped_at_any_poll", Fault::SpoiledByADrop),
    ("C11_a_call_without_time_left_ends_at_once", Fault::HangsWithoutTime),
    ("C11_a_held_up_call_ends_at_its_limit", Fault::IgnoresTheLimit),
    ("C12_inspect_shows_holders_and_free_leases", Fault::HidesFreeLeases),
    ("C12_inspect_gives_pages", Fault::NeverMore),
    ("C12_inspect_needs_no_session_and_changes_nothing", Fault::LookingRenews),
    ("C12_a_watch_tells_of_releases_and_closes", Fault::WatchIsSilent),
    ("C12_a_prefix_is_plain_text", Fault::PrefixIsAPattern),
    ("C12_pages_of_every_size_are_whole_and_in_order", Fault::NeverMore),
    ("C12_an_owner_comes_back_as_it_was_given", Fault::CutsTheOwner),
    ("C12_a_watch_tells_of_every_lease_of_a_close", Fault::WatchMissesClose),
    ("C12_a_watch_ends_with_its_future", Fault::WatchNeverEnds),
    ("C13_an_examination_names_no_failure_and_leaves_no_trace", Fault::ExaminationTakesALease),
    ("C14_a_claim_may_be_repeated_by_its_term", Fault::ClaimsOnceOnly),
    ("C14_what_was_not_finished_is_offered_again", Fault::ClaimsOnceOnly),
    ("C14_schedules_are_apart", Fault::OneLedgerForAll),
    ("C14_a_claim_outlives_its_term", Fault::ForgetsClaims),
    ("C14_a_claim_survives_a_restart", Fault::ForgetsOverARestart),
    ("C14_of_two_owners_that_race_one_claims", Fault::ClaimsInTwoSteps),
    ("C16_of_many_at_once_one_gives_the_identity", Fault::GivesEachAnIdentity),
    ("C16_only_a_store_without_leases_is_new", Fault::CallsOldStoresNew),
    ("C19_a_write_replaces_only_its_version", Fault::OverwritesRecords),
    ("C19_a_record_comes_back_as_it_was_written", Fault::CutsRecords),
    ("C19_records_are_listed_by_kind_and_name", Fault::CutsRecords),
    ("C19_of_writers_that_race_one_wins", Fault::OverwritesRecords),
    ("C19_a_guarded_claim_needs_the_version_and_the_lease", Fault::IgnoresTheGuard),
    ("C19_no_claim_follows_a_write_that_has_returned", Fault::IgnoresTheGuard),
    ("C19_a_record_survives_a_restart", Fault::ForgetsOverARestart),
    ("C20_a_batch_has_the_claims_of_its_names", Fault::ForgetsClaims),
    ("C20_a_batch_has_the_records_of_its_kind_and_names", Fault::CutsRecords),
];

fn store(fault: Fault) -> Box<dyn simba_tck::backend::Store> {
    Box::new(BentStoreUnderTest::new(fault))
}

/// Without a fault the layer changes nothing: every case runs, and none fails.
#[test]
fn the_layer_itself_passes_every_case() {
    let whole = || store(Fault::None);
    assert_eq!(left_out(whole), [] as [&str; 0]);
    let failed: Vec<_> = judge(whole).into_iter().filter(|case| case.verdict.is_err()).collect();
    assert!(failed.is_empty(), "{failed:#?}");
}

/// How often a case may meet its fault: some are races, which a busy machine does not show each time.
const ATTEMPTS: u32 = 20;

/// Lets a case meet its fault; returns what is wrong if the case is blind to it.
fn meet((case, fault): &(&str, Fault)) -> Option<String> {
    let is_caught = |_| {
        let judged = judge_only(|| store(*fault), |name| name == *case);
        judged.first().is_some_and(|judged| judged.verdict.is_err())
    };
    (!(0..ATTEMPTS).any(is_caught)).then(|| format!("{case} did not catch {fault:?}"))
}

// Guarantee: Every store passes the same conformance suite, and each case of it can fail.
#[test]
fn every_case_can_fail() {
    let is_listed =
        |name: &&str| FAULTS.iter().any(|(case, _)| case == name) || MUTANTS.contains(&format!("\"{name}\""));
    let without: Vec<_> = names().into_iter().filter(|name| !is_listed(name)).collect();
    assert!(without.is_empty(), "neither the table nor mutants.toml has a flaw for {without:#?}");
    // Some wait for what does not come, so that they run at once.
    let blind: Vec<String> = thread::scope(|scope| {
        let running: Vec<_> = FAULTS.iter().map(|flaw| scope.spawn(|| meet(flaw))).collect();
        running.into_iter().filter_map(|met| met.join().expect("no case panics")).collect()
    });
    assert!(blind.is_empty(), "{blind:#?}");
}
