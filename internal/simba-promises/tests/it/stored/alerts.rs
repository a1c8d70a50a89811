//! What an upgrade sends by itself, before any job has run.

use std::fs;

use simba::clock::{BootClock, Clock};

use super::{Done, restore_sqlite};
use crate::{
    old::data,
    shell::{Shell, today},
};

const JOBS: &str = r#"
[defaults]
every = "365d"
offset = "{offset}s"
command = "true"
remind_after = "24h"
on_alert = 'echo $SIMBA_ALERT $SIMBA_JOB >> alerts'

[jobs.audit]

[jobs.export]
mail_to = "ops@example.com"

[jobs.payroll]
"#;

/// An hour after the dump was taken, in seconds.
const UPGRADED_AT: u64 = 1_798_756_700;

/// Moves all times and yearly schedules of the dump, so that no run has become due since. Also returns the
/// offset of those schedules.
fn an_hour_old(dump: &str) -> (String, u64) {
    let seconds = (BootClock.unix_millis() / 1_000).saturating_sub(UPGRADED_AT);
    let offset = (seconds % 31_536_000).max(1);

    let mut moved = String::new();
    for part in dump.split_inclusive(|c: char| !c.is_ascii_digit()) {
        let digits = part.trim_end_matches(|c: char| !c.is_ascii_digit());
        match digits.parse::<u64>() {
            Ok(time) if (time / 1_000).abs_diff(UPGRADED_AT) < 7_200 => {
                moved += &part.replace(digits, &(time + seconds * 1_000).to_string());
            }
            _ => moved += part,
        }
    }
    (moved.replace("\"every 31536000s\"", &format!("\"every 31536000s at {offset}s\"")), offset)
}

/// The failure of `payroll` has reached the hook, that of `export` only the mailbox, and that of `audit`
/// nobody. No reminder is due.
#[test]
fn an_upgrade_on_sqlite_sends_only_the_undelivered_alerts() -> Done {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("simba.db");
    let (dump, offset) = an_hour_old(&data("655664d8", "sqlite.sql"));
    restore_sqlite(&path, &dump)?;

    let shell = Shell::on(today(), &format!("sqlite:{}", path.display()));
    let jobs = JOBS.replace("{offset}", &offset.to_string());
    fs::write(shell.path("jobs.toml"), jobs)?;

    // All jobs are checked together. The sleep lets a needless alert arrive, after its second look.
    shell.succeed(
        "chmod 600 jobs.toml; touch alerts; simba cron jobs.toml --lease 5m --renew 1s & \
         await sh -c 'test $(wc -l < alerts) -ge 2' && sleep 6 && kill $! && wait",
    );
    assert!(!shell.path("mail").exists());
    assert_eq!(shell.succeed("sort alerts"), "failing audit\nfailing export\n");
    Ok(())
}
