use std::{fs, process::Command};

use simba::{
    PlannedInstant,
    schedule::{Calendar, When},
};
use toml::{Table, Value};

use super::*;

fn host() -> Host {
    Host {
        zone: Some("Europe/Berlin".to_owned()),
        owner: Some("app".to_owned()),
        is_debian: false,
        has_sendmail: true,
        has_user: |name| ["app", "mail"].contains(&name),
        has_program: |name| ["mail", "echo", "find"].contains(&name),
    }
}

/// The jobs file, and the warnings as one text.
fn imported(crontab: &str) -> (Table, String) {
    let Imported { text, warnings } = translate(crontab.as_bytes(), false, &host()).unwrap();
    (text.parse().unwrap_or_else(|error| panic!("{crontab:?}: {error}")), warnings.join("\n"))
}

fn first_job(crontab: &str) -> Option<Value> {
    imported(crontab).0["jobs"].as_table().unwrap().values().next().cloned()
}

const CRONTAB: &str = r#"# Billing
SHELL=/bin/bash
MAILTO = "ops@example.com"
# Before the upload
0 3 * * * /srv/backup.sh $(date +\%F)

MAILTO=""
CRON_TZ=Asia/Tokyo
HOME=/srv
RANDOM_DELAY=5
PADDED=' a=b '
@daily -n /srv/backup.sh
# The end
"#;

#[test]
fn variables_apply_to_the_lines_below_them_and_comments_stay() {
    let expected = r#"# Billing

# Running jobs survive a store outage of 90 s. In return, after a crash
# it takes up to 2 minutes until the jobs of that host run again.
lease = "2m"
renew = "5s"

[defaults]
# As in cron, background processes may finish, and daemons keep running.
# Unlike in cron, the next run waits for all of them except the daemons.
wait_for_children = "except_daemons"
# A missed run starts at most 5 minutes late. Cron would drop it.
missed = "younger=5m"
# A job that keeps failing alerts once a day.
remind_after = "24h"
env.MAILTO = "ops@example.com"
env.SHELL = "/bin/bash"
# Gets each run's output, up to 1 MiB, with the job's name in the subject.
# Unlike in cron, it also gets an alert when a job starts to fail or recovers.
mail_to = "ops@example.com"
shell = "/bin/bash"
tz = "Europe/Berlin"
user = "app"

# Before the upload
[jobs.backup]
cron = "0 3 * * *"
command = "/srv/backup.sh $(date +%F)"

[jobs.backup-2]
cron = "@daily"
command = "/srv/backup.sh"
directory = "/srv"
env.HOME = "/srv"
env.MAILTO = ""
env.PADDED = " a=b "
jitter = "5m"
mail_to = ""
tz = "Asia/Tokyo"

# The end
"#;
    assert_eq!(translate(CRONTAB.as_bytes(), false, &host()).unwrap().text, expected);
    assert!(imported(CRONTAB).1.contains("one host only"));
}

#[test]
fn it_does_not_matter_how_an_editor_saved_the_crontab() {
    let read = |text: &str| translate(text.as_bytes(), false, &host());
    for saved in [
        CRONTAB.replace('\n', "\r\n"),
        CRONTAB.replace('\n', "\r"),
        format!("\u{feff}{}", CRONTAB.trim_end()),
        CRONTAB.replace("0 3 * * * ", " \t0\t3 \t*  *\t*\t\t"),
    ] {
        assert_eq!(read(&saved), read(CRONTAB), "{saved:?}");
    }
    assert!(read("#\0\n\0").unwrap_err().contains("UTF-16"));
    assert!(read("[jobs.backup]").unwrap_err().contains("line 1"));
    let latin = translate(b"# caf\xe9\n@daily /a\n@daily /caf\xe9", false, &host()).unwrap();
    assert!(latin.warnings[0].starts_with("line 3: not imported: it is not UTF-8"), "{latin:?}");
}

#[test]
fn a_line_that_is_not_imported_leaves_a_comment_and_a_warning() {
    for line in [
        "@reboot /marker",
        "0 3 * * /marker",
        "0 0 3 * * * /marker",
        "0 5 9 * * 1-5 /marker",
        "0 3 31 2 * /marker",
        "0 22-2 * * * /marker",
        "export A=/marker",
        "LOGNAME=/marker",
        "@daily test -x /usr/sbin/anacron || { cd / && run-parts /marker; }",
        "@daily find /tmp/marker -delete",
        "@daily [ \"$(hostname)\" = web-1 ] && /marker",
        "@daily test `/bin/uname -n` != web-1 || /marker",
        r"@daily if [[ ${HOSTNAME\%.*} == web-1 ]]; then /marker; fi",
        "@daily case $(hostname -s) in web-1) /marker;; esac",
        "@daily sh -c 'grep -q web-1 /etc/hostname || exit 0; /marker'",
        "@daily /sbin/ip -4 addr 2>&1 | grep -q 192.0.2.1 && /marker",
    ] {
        let Imported { text, warnings } =
            translate(format!("@daily /a\n{line}").as_bytes(), false, &host()).unwrap();
        assert!(text.lines().any(|line| line.starts_with('#') && line.contains("/marker")), "{text}");
        assert_eq!(text.parse::<Table>().unwrap(), imported("@daily /a").0);
        assert!(warnings[0].starts_with("line 2: not imported"), "{warnings:?}");
    }

    assert_eq!(first_job("CRON_TZ=Mars\n@daily /a"), None);
}

#[test]
fn a_difference_from_cron_is_a_warning() {
    for (crontab, warning) in [
        ("0 3 * * 1#2 /a", "does not define"),
        ("0 3 * * fri-sun /a", "does not define"),
        ("7~7 3 * * * /a", r#""7~7" became "7""#),
        ("@daily /usr/bin/simba run a -- /a", "keep_url"),
        ("@daily /a &", "background"),
        ("@daily setsid /a &", "without the lease"),
        ("@daily [ -e /etc/primary ] && /a", "only on the leader"),
        ("@daily systemctl is-active -q app || exit 0; /a", "only on the leader"),
        ("@daily H=$(hostname); [ $H = web-1 ] && /a", "only on the leader"),
        ("@daily /a > /backup/$(hostname).tar", "changes with the leader"),
        ("@reboot flock /db /a\n@daily flock /db /b", "simba run db.lock"),
        ("* * * * * cd /srv && php artisan schedule:run >> /dev/null 2>&1", "simba lead"),
        ("@daily -n /a", "successful runs mail"),
        ("MAILTO=-oQ/tmp", "not a mail address"),
        (r"@daily /a \\", "one backslash"),
        ("PATH=$PATH:/srv", "literally"),
        ("@daily deploy /a", "--system"),
        ("@daily mail /a", "--system"),
    ] {
        assert!(imported(crontab).1.contains(warning), "{crontab}");
    }
}

#[test]
fn a_line_does_the_same_and_fails_only_if_its_work_fails() {
    for (line, is_healthy) in [
        ("echo fine | grep -v fine >/dev/null 2>&1", true),
        ("(echo fine 2>&1 | /bin/grep -v 'a|b\\|fine') # quiet", true),
        ("echo a | grep a /nowhere", false),
        ("echo '| grep a'; false", false),
        ("[ -e /nowhere ] && echo ran", true),
        ("test -d / && [ \"$(echo 'a && b')\" = c ] && echo ran; # monthly", true),
        ("echo first; cd / && [ -e nowhere ] && echo ran", true),
        ("echo a | grep -q b && { echo one; echo two; }", true),
        ("[ -e /nowhere ] && echo ran || echo skipped", true),
        ("[ -e /nowhere ] && echo ran; echo always", true),
        ("for n in 1 2; do [ $n = 2 ] && echo $n; done", true),
        ("[ -d / ] && cat%text", true),
        ("[ -d / ] && echo ran \\; && false", false),
        ("cd /nowhere && [ -d / ] && echo ran", false),
    ] {
        let job = first_job(&format!("@daily {line}")).unwrap();
        let run = |command: &str| Command::new("sh").args(["-c", command]).output().unwrap();
        let ran = run(job["command"].as_str().unwrap());
        assert_eq!(ran.stdout, run(&line.replace("cat%", "echo ")).stdout, "{job}");

        let code = Value::from(ran.status.code().unwrap());
        let is_listed =
            job.get("success_codes").is_some_and(|codes| codes.as_array().unwrap().contains(&code));
        assert_eq!(ran.status.success() || is_listed, is_healthy, "{job}");
    }
}

#[test]
fn jobs_that_share_a_flock_share_a_lock() {
    for (one, other, is_shared) in [
        ("flock -n /tmp/db.lock /a", "/usr/bin/flock -w 60 -E 0 '/tmp/db.lock' -c /b", true),
        ("cd /tmp && flock --timeout 5 ./db /a", "( flock -xn 9 && /b ) 9>/tmp/db", true),
        ("flock ~/db /a", "flock -s ${HOME}/db /b", true),
        ("flock -s /tmp/db /a", "flock --shared /tmp/db /b", false),
        ("cd /one && flock -w 5 db /a", "cd /two && flock -w 5 db /b", false),
    ] {
        let (file, warnings) = imported(&format!("@daily {one}\n@daily {other}"));
        for job in file["jobs"].as_table().unwrap().values() {
            assert_eq!(job.get("lock").and_then(Value::as_str), is_shared.then_some("db.lock"), "{job}");
            assert!(job["command"].as_str().unwrap().contains("flock"));
        }
        assert_eq!(warnings.contains("even with -n"), is_shared);
    }
}

#[test]
fn other_programs_than_flock_share_a_lock_too() {
    for (one, other, lock) in [
        ("solo -port=3801 /a", "/usr/bin/solo.pl -silent -port=3801 /b", Some("solo-3801.lock")),
        ("solo -port=3801 /a", "solo -port=3802 /b", None),
        ("/a -port=3801", "/b -port=3801", None),
        ("lockf -t 0 /tmp/db.lock /a", "lockrun --wait --lockfile=/tmp/db.lock -- /b", Some("db.lock")),
    ] {
        let (file, _) = imported(&format!("@daily {one}\n@daily {other}"));
        for job in ["a", "b"] {
            assert_eq!(file["jobs"][job].get("lock").and_then(Value::as_str), lock, "{file}");
        }
    }
}

#[test]
fn no_job_holds_a_lock_during_a_sleep_that_its_line_did_without() {
    for (line, jobs) in [
        ("sleep 30; flock -n /db /b", 0),
        ("(/bin/sleep $((RANDOM / 999)) && flock /db /b)", 0),
        ("flock /db /b; sleep 30; flock /db /b", 0),
        ("flock /db -c 'sleep 30; /b'", 2),
        ("flock /own /b; sleep 30; flock /own /b", 2),
    ] {
        let (file, warnings) = imported(&format!("* * * * * flock -n /db /a\n* * * * * {line}"));
        assert_eq!(file["jobs"].as_table().unwrap().len(), jobs, "{line}");
        assert_eq!(warnings.matches("not imported: a line sleeps").count(), 2 - jobs, "{warnings}");
    }
}

#[test]
fn a_line_that_does_the_same_on_each_host_has_no_warning() {
    for line in [r"/a > /log/$(date +\%u)", "/a | grep -v ok || true", "cd /srv && /a --hostname db"] {
        assert_eq!(imported(&format!("@daily {line}")).1, imported("@daily /a").1, "{line}");
    }
}

#[test]
fn without_mailto_each_user_gets_the_mail() {
    assert_eq!(imported("@daily /a").0["defaults"]["mail_to"].as_str(), Some("app"));
    assert_eq!(imported("@daily app /a\n@daily root /b").0["jobs"]["b"]["mail_to"].as_str(), Some("root"));

    let no_mailer = translate(b"@daily /a", false, &Host { has_sendmail: false, ..host() }).unwrap();
    assert!(!no_mailer.text.contains("mail_to") && no_mailer.warnings.concat().contains("no sendmail"));
}

#[test]
fn a_user_column_is_recognised() {
    for (crontab, user) in [
        ("@daily root /a", Some("root")),
        ("@daily unknown /a\n@daily app /b", Some("unknown")),
        ("@daily mail /a\n@daily root /b", Some("mail")),
        ("@daily mail -s hello root", None),
        ("@daily unknown cd /srv && ./a", Some("unknown")),
        ("@daily if [ -x /a ]; then /a; fi", None),
        ("@daily php /a", None),
        ("@daily app > /log", None),
        ("@daily app clean\n@daily /b", None),
    ] {
        assert_eq!(first_job(crontab).unwrap().get("user").and_then(Value::as_str), user, "{crontab}");
    }
}

#[test]
fn the_text_after_a_percent_sign_is_standard_input() {
    for (command, output) in [
        (r"cat%it's $HOME%%100\% \n%", "it's $HOME\n\n100% \\n\n"),
        ("true; cat # comment%a", "a\n"),
        (r"echo 5\%%", "5%\n"),
        (r"cat; printf \%s \\%a", "a\n\\"),
    ] {
        let job = first_job(&format!("@daily {command}")).unwrap();
        let ran = Command::new("sh").args(["-c", job["command"].as_str().unwrap()]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&ran.stdout), output, "{job}");
    }
    assert_eq!(line::split_input(r"a\\b", true).0, r"a\b");
}

#[test]
fn a_job_is_named_after_its_real_program() {
    for (command, name) in [
        ("cd /srv && venv/bin/python3.11 manage.py clearsessions >/dev/null 2>&1", "manage-clearsessions"),
        ("flock -n /tmp/a.lock timeout 2h nice -n 5 pg_dump app | gzip", "pg-dump-app"),
        ("if [ -x /bin/poll ]; then A=1 /bin/poll --password secret; fi", "poll"),
        (". ~/.profile; bash -l -c 'bundle exec rake db:clean'", "rake-db-clean"),
        ("/srv/日報", "job"),
    ] {
        assert_eq!(command::name(command), name);
    }
}

#[test]
fn thousands_of_lines_with_one_script_get_names_and_locks_of_their_own() {
    let line = |number: usize| format!("@daily flock /srv/t{}/lock /srv/t{number}/cron\n", number / 2);
    let crontab = "@daily /srv/cron-3\n".to_owned() + &(0..4_000).map(line).collect::<String>();

    let (file, _) = imported(&crontab);
    let jobs = file["jobs"].as_table().unwrap();
    assert_eq!((jobs.len(), jobs["cron-3"]["command"].as_str()), (4_001, Some("/srv/cron-3")));

    let locks: BTreeSet<_> = jobs.values().filter_map(|job| job.get("lock")?.as_str()).collect();
    assert_eq!(locks.len(), 2_000);
}

#[test]
fn the_time_zone_is_that_of_the_host() {
    let etc = tempfile::tempdir().unwrap();
    let zone = |variable: &str| host::zone(Some(variable.to_owned()), etc.path());
    assert_eq!(zone(""), None);
    fs::write(etc.path().join("timezone"), "Europe/Paris\n").unwrap();
    assert_eq!(zone("").unwrap(), "Europe/Paris");
    std::os::unix::fs::symlink("../usr/share/zoneinfo/Asia/Tokyo", etc.path().join("localtime")).unwrap();
    assert_eq!(zone(":/etc/localtime").unwrap(), "Asia/Tokyo");
    assert_eq!(zone(":America/Lima").unwrap(), "America/Lima");
    assert_eq!(zone("CET-1CEST"), None);
}

struct Random(u64);

impl Random {
    fn between(&mut self, first: usize, last: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        first + usize::try_from(self.0 >> 33).unwrap() % (last - first + 1)
    }

    /// A time field, and its values by crontab(5).
    fn field(&mut self, first: usize, last: usize, names: &str) -> (String, Vec<usize>) {
        let mut parts = Vec::new();
        let mut values = Vec::new();

        for _ in 0..self.between(1, 2) {
            let from = self.between(first, last);
            let to = self.between(from, last);
            let step = self.between(1, last + 3);
            let [a, b] = [from, to].map(|value| {
                let name = names.split_whitespace().nth(value - first).filter(|_| self.between(0, 1) == 0);
                name.map_or(format!("{value:02}"), str::to_owned)
            });

            let (part, range, step) = match self.between(0, 4) {
                0 => ("*".to_owned(), first..=last, 1),
                1 => (format!("*/{step}"), first..=last, step),
                2 => (format!("{a}-{b}"), from..=to, 1),
                3 => (format!("{a}-{b}/{step}"), from..=to, step),
                _ => (a, from..=from, 1),
            };
            parts.push(part);
            values.extend(range.step_by(step));
        }
        (parts.join(","), values)
    }
}

#[test]
fn random_schedules_run_when_cron_runs_them() {
    // A Friday.
    const START_OF_2027: u64 = 1_798_761_600_000;
    let at = |minutes: usize| START_OF_2027 + 60_000 * minutes as u64;

    for seed in 0..150 {
        let mut random = Random(seed);
        let fields = [(0, 59, ""), (0, 23, ""), (1, 31, ""), (1, 12, "jan Feb MAR"), (0, 7, "sun Mon TUE")]
            .map(|(first, last, names)| random.field(first, last, names));
        let line = fields.each_ref().map(|field| field.0.as_str()).join(" ");

        let has = |field: usize, value: usize| fields[field].1.contains(&value);
        let needs_both = fields[2].0.starts_with('*') || fields[4].0.starts_with('*');
        let times: Vec<usize> = (0..1_440).filter(|time| has(0, time % 60) && has(1, time / 60)).collect();
        let months = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31].into_iter().zip(1..);
        let dates = months.flat_map(|(length, month)| (1..=length).map(move |date| (month, date)));
        let days = dates.enumerate().filter(|&(day, (month, date))| {
            let weekday = (day + 5) % 7;
            let by_weekday = has(4, weekday) || weekday == 0 && has(4, 7);
            has(3, month) && if needs_both { has(2, date) && by_weekday } else { has(2, date) || by_weekday }
        });

        let job = first_job(&format!("{line} /a"));
        let when = job.map(|job| When::cron(job["cron"].as_str().unwrap(), "UTC").unwrap());
        let next = |after| Some(when.as_ref()?.next_after(PlannedInstant::from_millis(after)?)?.as_millis());

        let mut previous = START_OF_2027 - 1;
        for (count, (day, _)) in days.enumerate() {
            // All runs of the first day, then the first run of each day.
            for time in if count == 0 { &times[..] } else { &times[..1] } {
                assert_eq!(next(previous), Some(at(day * 1_440 + time)), "seed {seed}: {line}");
                previous = at(day * 1_440 + time);
            }
            previous = at(day * 1_440 + times[times.len() - 1]);
        }
        assert!(next(previous).is_none_or(|next| next >= at(365 * 1_440)), "seed {seed}: {line}");
    }
}

#[test]
fn random_text_gives_valid_toml_and_loses_no_line() {
    let pieces: Vec<&str> =
        "a|=| |\t|'|'''|\"|\\|%|#|é|\r|\x1b|\x7f|~|-|/|.|;|*|9|run-parts ".split('|').collect();
    for seed in 0..500 {
        let mut random = Random(seed);
        let mut line = ["@daily ", "* * * * ", "A", "A="][random.between(0, 3)].to_owned();
        line.extend((0..random.between(0, 8)).map(|_| pieces[random.between(0, pieces.len() - 1)]));
        let (file, warnings) = imported(&format!("#{line}\n{line}\n@daily /a"));
        let is_imported = file != imported("@daily /a").0;
        assert_ne!(is_imported, warnings.contains("line 2: not imported"), "seed {seed}: {line:?}");
    }
}
