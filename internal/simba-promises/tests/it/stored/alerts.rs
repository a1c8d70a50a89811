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
remind_after = "{remind_after}"
on_alert = 'echo $SIMBA_ALERT $SIMBA_JOB >> alerts'

[jobs.audit]

[jobs.export]
mail_to = "ops@example.com"

[jobs.salaries]
offset = "{salaries_offset}s"

[jobs.payroll]
"#;

/// An hour after the dump was taken, in seconds.
const UPGRADED_AT: u64 = 1_798_756_700;

const YEAR: u64 = 31_536_000;

/// The offset of `salaries` in the dump. The other jobs have none.
const SALARIES_OFFSET: u64 = 1_201_100;

/// Moves all times and yearly schedules of the dump, so that no run has become due since. Also returns the
/// jobs file with those schedules.
fn an_hour_old(dump: &str) -> (String, String) {
    let seconds = (BootClock.unix_millis() / 1_000).saturating_sub(UPGRADED_AT);
    let offset = (seconds % YEAR).max(1);
    let salaries_offset = ((seconds + SALARIES_OFFSET) % YEAR).max(1);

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

    let moved = moved
        .replace(&format!("at {SALARIES_OFFSET}s"), &format!("at {salaries_offset}s"))
        .replace("\"every 31536000s\"", &format!("\"every 31536000s at {offset}s\""));
    let jobs = JOBS
        .replace("{offset}", &offset.to_string())
        .replace("{salaries_offset}", &salaries_offset.to_string());
    (moved, jobs)
}

/// Runs until the hook has got `count` alerts, and returns all that it has got. The failures of `payroll` and
/// `salaries` have reached it before, that of `export` only the mailbox, and that of `audit` nobody.
fn upgrade(remind_after: &str, count: usize) -> Result<String, Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("simba.db");
    let (dump, jobs) = an_hour_old(&(data("655664d8", "sqlite.sql") + &data("58b42fd0", "failed-run.sql")));
    restore_sqlite(&path, &dump)?;

    let shell = Shell::on(today(), &format!("sqlite:{}", path.display()));
    fs::write(shell.path("jobs.toml"), jobs.replace("{remind_after}", remind_after))?;

    // All jobs are checked together. The sleep lets a needless alert arrive, after its second look.
    shell.succeed(&format!(
        "chmod 600 jobs.toml; touch alerts; simba cron jobs.toml --lease 8s --renew 1s & \
         await sh -c 'test $(wc -l < alerts) -ge {count}' && sleep 6 && kill $! && wait"
    ));
    assert!(!shell.path("mail").exists());
    Ok(shell.succeed("sort alerts"))
}

#[test]
fn an_upgrade_on_sqlite_sends_only_the_undelivered_alerts() -> Done {
    assert_eq!(upgrade("24h", 2)?, "failing audit\nfailing export\n");
    Ok(())
}

/// Only `salaries` owes a scheduled run. The failed run of `payroll` was a manual one, and has no reminder.
#[test]
fn an_upgrade_on_sqlite_sends_a_reminder_that_is_due() -> Done {
    assert_eq!(upgrade("30m", 3)?, "failing audit\nfailing export\nfailing salaries\n");
    Ok(())
}
