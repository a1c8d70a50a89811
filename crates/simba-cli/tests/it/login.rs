//! A store that refuses a login which it accepted before.

use std::fs;

use simba_services::{Postgres, Redis};

use crate::sandbox::{CliSandbox, LONG_LEASE, Running, until};

/// Gives the user `ada` another password, and cuts the connections that have the one before.
fn change(server: &Redis, password: &str) {
    let user = ["acl", "setuser", "ada", "reset", "on", &format!(">{password}"), "~*", "&*", "+@all"];
    assert_eq!(server.cli(&user), "OK");
    for kind in ["normal", "pubsub"] {
        assert!(server.cli(&["client", "kill", "type", kind, "skipme", "yes"]).parse::<u32>().is_ok());
    }
}

fn url(server: &Redis, password: &str) -> String {
    server.url().replace("//", &format!("//ada:{password}@"))
}

mod on_redis {
    use super::*;

    /// Its service manager starts it again, with the new password. Ten seconds are the least time that
    /// counts.
    #[test]
    fn a_process_whose_login_stays_refused_ends_with_77() {
        let server = Redis::start();
        let sandbox = CliSandbox::new();
        change(&server, "canary-1");
        let start = |args: &[&str]| {
            let args = [args, &["--lease", "4s", "--", "sleep", "600"]].concat();
            Running::of(sandbox.simba(&args).env("SIMBA_URL", url(&server, "canary-1")))
        };

        let leader = start(&["lead", "job"]);
        leader.until_it_says("leading");

        // The waiter must not get its lease, even if a stall expires the short sessions.
        let holder = ["run", "held", LONG_LEASE, "-c", "touch held; exec sleep 600"];
        let _holder = Running::of(sandbox.simba(&holder).env("SIMBA_URL", server.url()));
        sandbox.until_there("held");
        let waiting = start(&["run", "held", "--wait"]);
        waiting.until_it_says("waiting");
        let schedule = start(&["every", "nightly", "--every", "1d", "--missed", "skip"]);
        schedule.until_it_says("leading");
        let member = start(&["join", "group", "--partitions", "1"]);
        member.until_it_says("running partition");

        change(&server, "canary-2");
        for process in [leader, waiting, schedule, member] {
            let ended = process.wait();
            assert_eq!(ended.code, Some(77), "{ended:?}");
            assert!(ended.err.contains("fix the credentials or privileges, and restart it"), "{ended:?}");
            assert!(!ended.err.contains("canary"), "{ended:?}");
        }
    }

    /// The command of its next term finds the new URL too.
    #[test]
    fn a_process_reads_its_file_again_after_a_refusal() {
        let server = Redis::start();
        let sandbox = CliSandbox::new();
        change(&server, "canary-1");
        fs::write(sandbox.path("url"), url(&server, "canary-1")).expect("a file");
        let command = "echo \"$SIMBA_URL\" >>seen; sleep 0.1";
        let args = ["lead", "job", "--url-file", "url", "--keep-url", "--on-exit", "restart", "-c", command];
        let leader = Running::of(&mut sandbox.simba_without_url(&args));
        let leader = leader.until("its first command", || sandbox.read("seen").contains("canary-1"));
        fs::write(sandbox.path("url"), url(&server, "canary-2")).expect("a file");
        change(&server, "canary-2");
        let leader = leader.until("a new login", || server.cli(&["client", "list"]).contains("user=ada"));
        let new = format!("{}\n", url(&server, "canary-2"));
        until("a command with the new URL", || sandbox.read("seen").ends_with(&new).then_some(()));
        let ended = leader.end();
        assert!(!ended.err.contains("canary") && !ended.err.contains("no longer leading"), "{ended:?}");
    }
}

mod on_postgres {
    use super::*;

    /// The store renews its lease, and refuses it another one.
    #[test]
    fn a_process_whose_command_runs_outlasts_refusals() {
        let server = Postgres::start();
        let sandbox = CliSandbox::new();
        let owner = server.url("postgres");
        let simba = |url: &str, args: &[&str]| Running::of(sandbox.simba(args).env("SIMBA_URL", url));
        assert_eq!(simba(&owner, &["schema", "apply", "--yes"]).wait().code, Some(0));
        let grants = simba(&owner, &["schema", "grants"]).wait().out;
        assert_eq!(server.sql("postgres", &grants), "");
        let other = simba(&owner, &["run", "g.1", "--", "sleep", "600"]);
        until("its lease", || (simba(&owner, &["who", "g.1"]).wait().code == Some(0)).then_some(()));

        // The longest lease with which a lockout takes no more than its minimum of 10 s.
        let timing = ["--lease=5s", "--renew=700ms", "--kill-after=300ms"];
        let args = [&["join", "g", "--partitions", "2", "-v"][..], &timing, &["--", "sleep", "600"]].concat();
        let mut member = simba(&owner.replace("postgres@", "simba@"), &args);
        member.until_it_says("running partition 0");
        let revoke = "do $$ declare f regprocedure; begin
            for f in select oid from pg_proc where proname like 'simba%acquire%' loop
                execute format('revoke execute on function %s from public, simba', f);
            end loop;
        end $$";
        assert_eq!(server.sql("postgres", revoke), "");
        member.until_it_says("LockedOut");
        let refusals = || member.err().matches("AttemptFailed").count();
        let before = refusals();
        until("two more refusals", || (refusals() > before + 1).then_some(()));
        assert!(!member.has_ended() && !member.err().contains("no longer"), "{}", member.err());
        drop((member, other));
    }
}
