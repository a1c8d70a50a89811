use std::{collections::BTreeSet, iter};

use jiff::{
    Timestamp,
    civil::{Date, Weekday::*, date},
    tz::TimeZone,
};
use simba::{
    PlannedInstant,
    schedule::{Calendar, When},
};

use super::super::{Host, Imported, translate};

const NO_EXPRESSION: &str = "found no cron expression";

fn import(crontab: &str) -> Imported {
    let host = Host {
        zone: Some("UTC".to_owned()),
        owner: None,
        is_debian: true,
        has_sendmail: false,
        has_user: |_| false,
        has_program: |_| true,
    };
    translate(crontab.as_bytes(), false, &host).unwrap()
}

/// The warning about the date, or an empty text.
fn warning(crontab: &str) -> String {
    import(crontab)
        .warnings
        .into_iter()
        .find(|text| text.contains("tests the current date"))
        .unwrap_or_default()
}

fn offered(crontab: &str) -> Option<String> {
    let warning = warning(crontab);
    let (_, rest) = warning.split_once("set cron = \"")?;
    Some(rest.split('"').next()?.to_owned())
}

/// These years lie beyond those that the import examines, and one of them skips its leap day.
const FIRST_DAY: Date = date(2092, 1, 1);
const LAST_DAY: Date = date(2104, 12, 31);

fn days_of(expression: &str) -> BTreeSet<Date> {
    let when = When::cron(expression, "UTC").unwrap();
    let start = TimeZone::UTC.to_timestamp(FIRST_DAY.into()).unwrap();
    let start = PlannedInstant::from_i64(start.as_millisecond() - 1).unwrap();

    let times = iter::successors(when.next_after(start), |time| when.next_after(*time));
    let days = times
        .map(|time| TimeZone::UTC.to_datetime(Timestamp::from_millisecond(time.as_i64()).unwrap()).date());
    days.take_while(|day| *day <= LAST_DAY).collect()
}

/// Each line gets this expression, and that selects the days that `is_meant` describes.
fn assert_offer(expression: &str, is_meant: fn(Date) -> bool, lines: &[&str]) {
    for line in lines {
        assert_eq!(offered(line).as_deref(), Some(expression), "{line}\n{}", warning(line));
        assert!(!warning(line).contains("except"), "{line}");
    }

    let calendar =
        iter::successors(Some(FIRST_DAY), |day| day.tomorrow().ok()).take_while(|day| *day <= LAST_DAY);
    assert_eq!(days_of(expression), calendar.filter(|day| is_meant(*day)).collect(), "{expression}");
}

#[test]
fn the_last_day_of_the_month_becomes_an_expression() {
    assert_offer(
        "0 18 L * *",
        |day| day == day.last_of_month(),
        &[
            r#"0 18 28-31 * * [ "$(date -d tomorrow +\%d)" = "01" ] && /a"#,
            r#"0 18 25-31 * * [ "$(/bin/date +\%d -d tomorrow)" == 01 ] && /a >> /log 2>&1"#,
            r"0 18 28-31 * * test `date --date=tomorrow +\%d` -eq 1 && /a | mail ops",
            r#"0 18 28-31 * * [[ "$(date --date='next day' '+\%-d')" == 1 ]] && /a"#,
            r#"0 18 28-31 * * [ $(date -d "+1 day" +\%e) = 1 ] || exit 0; /a; /b"#,
            r"0 18 28-31 * * [ $(date -d +1day +\%d) -ne 1 ] && exit; /a",
            r"0 18 28-31 * * [ $(date -d tomorrow +\%m) = $(date +\%m) ] || /a",
            r"0 18 28-31 * * if [ $(date -d tomorrow +\%Y\%m) != $(date +\%Y\%m) ]; then /a; /b; fi",
            r"0 18 28-31 * * if [ $(date -d tomorrow +\%d) != 01 ] ; then exit 0; fi; /a",
            r#"0 18 28-31 * * [ $(date +\%F) = $(date -d "$(date +\%Y-\%m-01) +1 month -1 day" +\%F) ] && /a"#,
            r#"0 18 28-31 * * [ "$(date -v+1d +\%d)" = 01 ] && /a"#,
            r"0 18 28-31 * * [ $(date -v1d -v +1m -v-1d +\%d) -eq $(date +\%d) ] && /a",
            r"0 18 28-31 * * [ `TZ=GMT-24 date +\%d` -eq 1 ] && /a",
            r#"0 18 28-31 * * D=$(date -d tomorrow +\%d); cd /srv && [ "${D}" = 01 ] && ./a || true"#,
            r#"0 18 28-31 * * /bin/bash -c '[[ $(date -d tomorrow +\%d) == 01 ]] && /a' > /log"#,
        ],
    );

    let is_quarter_end = |day: Date| day == day.last_of_month() && day.month() % 3 == 0;
    let line = r"0 18 30,31 3,6,9,12 * [ $(date -d tomorrow +\%d) = 01 ] && /a";
    assert_offer("0 18 L mar,jun,sep,dec *", is_quarter_end, &[line]);
}

#[test]
fn the_nth_weekday_becomes_an_expression() {
    assert_offer(
        "30 9 * * mon#1",
        |day| day.weekday() == Monday && day.day() <= 7,
        &[
            r#"30 9 1-7 * * [ "$(date +\%u)" = 1 ] && /a"#,
            r#"30 9 1-7 * * [ "$(date '+\%a')" = "Mon" ] && /a"#,
            r"30 9 1-7 * * test $(LC_ALL=C date +\%A) != Monday || /a",
            r"30 9 * * 1 [ $(date +\%d) -le 7 ] && /a",
            r"30 9 * * mon [[ $(date +\%d) -le 07 ]] && /a",
            r"30 9 * * mon (( $(date +\%-d) < 8 )) && /a",
            r"30 9 * * 1 ! [ `date +\%e` -gt 7 ] && /a",
            r"30 9 * * 1 [ -x /a ] && [ $(date -d '1 week ago' +\%m) != $(date +\%m) ] && /a",
            // In cron, these day fields mean the first seven days and also every Monday.
            r"30 9 1-7 * 1 [ $(date +\%w) -eq 1 -a $(date +\%d) -lt 8 ] && /a",
        ],
    );
    assert_offer(
        "0 4 * * tue#2",
        |day| day.weekday() == Tuesday && (8..=14).contains(&day.day()),
        &[
            r"0 4 8-14 * * test $(date +\%u) -eq 2 && /a",
            r"0 4 * * 2 [ $(date +\%d) -ge 8 ] && [ $(date +\%d) -le 14 ] && /a",
            r"0 4 * * 2 [ $(( (10#$(date +\%d) - 1) / 7 + 1 )) -eq 2 ] && /a",
            r"0 4 * * 2 D=$(date +\%-d); (( D > 7 && D < 15 )) && /a",
        ],
    );
    assert_offer(
        "0 4 * * sun#1,sun#3",
        |day| day.weekday() == Sunday && matches!(day.day(), 1..=7 | 15..=21),
        &[r"0 4 1-7,15-21 * * [ $(date +\%w) = 0 ] && /a"],
    );
    assert_offer(
        "0 4 * * friL",
        |day| day.weekday() == Friday && day.day() + 7 > day.days_in_month(),
        &[
            r#"0 4 * * 5 [ $(date +\%m) -ne $(date -d "+7 days" +\%m) ] && /a"#,
            r"0 4 * * 5 [ $(date -d 'next week' +\%d) -le 7 ] && /a",
            r"0 4 * * 5 [ $(date -v+1w +\%m) != $(date +\%m) ] && /a",
        ],
    );
}

#[test]
fn other_days_become_an_expression() {
    let is_weekday = |day: Date| !matches!(day.weekday(), Saturday | Sunday);
    assert_offer("0 0 * * mon-fri", is_weekday, &[r"@daily [ $(date +\%u) -lt 6 ] && /a"]);

    let line = r"0 6 13 * * [ $(date +\%u) = 5 ] && /a";
    assert_offer("0 6 13 * +fri", |day| day.day() == 13 && day.weekday() == Friday, &[line]);

    let line = r"0 6 1-3 * * [[ $(date +\%d) == 01 && $(date +\%u) -le 5 || $(date +\%u) == 1 ]] && /a";
    let is_first_weekday = |day: Date| match day.weekday() {
        Monday => day.day() <= 3,
        Saturday | Sunday => false,
        _ => day.day() == 1,
    };
    assert_offer("0 6 1W * *", is_first_weekday, &[line]);

    // Bash rejects 08 and 09 as octal numbers.
    let line = r"0 6 1-14 * * [[ $(date +\%d) -ge 7 ]] && /a";
    assert_offer("0 6 7,10-14 * *", |day| matches!(day.day(), 7 | 10..=14), &[line]);
}

#[test]
fn the_test_has_the_time_zone_of_the_command() {
    let monday = r"[ $(date +\%u) = 1 ] && /a";
    for (crontab, expression) in [
        (format!("TZ=Asia/Tokyo\n0 18 * * 0,1 {monday}"), Some("0 18 * * sun")),
        (format!("CRON_TZ=Asia/Tokyo\n0 3 * * 1,2 {monday}"), Some("0 3 * * tue")),
        (format!("CRON_TZ=Asia/Tokyo\nTZ=Asia/Tokyo\n*/5 * * * 1,2 {monday}"), Some("*/5 * * * mon")),
        (r"0 3 * * 1,2 [ $(TZ=America/Chicago date +\%u) = 1 ] && /a".to_owned(), Some("0 3 * * tue")),
        // Monday begins between these times.
        (format!("TZ=Asia/Tokyo\n0 3,18 * * * {monday}"), None),
        // It is Monday only in summer.
        (format!("TZ=Europe/Berlin\n30 22 * * 0 {monday}"), None),
        (format!("TZ=Mars\n0 3 * * 1,2 {monday}"), None),
        (format!("0 18 * * * TZ=Asia/Tokyo; {monday}"), None),
        (format!("0 18 * * * export TZ=Asia/Tokyo; {monday}"), None),
    ] {
        assert_eq!(offered(&crontab).as_deref(), expression, "{crontab}");
        assert!(!warning(&crontab).is_empty(), "{crontab}");
    }
}

#[test]
fn an_offer_names_what_made_the_line_differ_in_cron() {
    let in_berlin = |time: &str, date: &str| {
        warning(&format!(
            "CRON_TZ=Europe/Berlin\nTZ=Europe/Berlin\n{time} 28-31 * * [ $(date {date} +\\%d) = 01 ] && /a"
        ))
    };

    // 31 March 2030 has 23 hours.
    assert!(in_berlin("59 23", "-d tomorrow").ends_with("clocks change, as on 2030-03-30"));
    assert!(in_berlin("59 23", "-v+1d").ends_with("the same days"));
    assert!(in_berlin("0 18", "-d tomorrow").ends_with("the same days"));

    let line = r"0 9 1-7 * * [[ $(date +\%u) == 1 ]] && /a";
    assert!(warning(line).contains("assumes bash"));
    assert!(warning(&format!("SHELL=/bin/bash\n{line}")).ends_with("the same days"));

    assert!(
        warning(r"0 9 28-31 * * [ $(date -d tomorrow +\%d) = 1 ] && /a").contains("never lets the work run")
    );
}

#[test]
fn a_test_without_an_equal_expression_is_told_to_read_the_scheduled_time() {
    for line in [
        // No expression has these days.
        r"0 9 * * 1 [ $(( $(date +\%V) \% 2 )) -eq 0 ] && /a",
        r"0 9 * * 1 [ $(($(date +\%s)/604800\%2)) -eq 0 ] && /a",
        r"0 9 * * 1 expr `date +\%W` \% 2 > /dev/null || /a",
        r"0 9 * * 1 test $(expr $(date +\%W) \% 2) = 0 && /a",
        r"0 9 * * 1 (( $(date +\%-V) \% 2 )) && /a",
        r"0 9 * * 1 W=$(date +\%-V); [ $((W\%2)) = 0 ] || exit; /a",
        r"0 9 26-31 * * [ $(date -d '+2 days' +\%d) = 01 ] && /a",
        r"0 9 * * 5 [ $(date +\%d) -ge 25 -o $(date +\%m) = 02 ] && /a",
        r"0 9 24-26 * * [ $(date +\%m\%d) != 1225 ] && /a",
        r"0 9 * * * [ $(date +\%Y) -lt 2070 ] && /a",
        r"0 9 * * * [ $(date +\%F) != 2080-12-24 ] && /a",
        r"0 9 * * * grep -qx $(date +\%F) /etc/holidays || /a",
        r"0 * * * * [ $(date +\%H) -ge 9 ] && /a",
        // Some of the work runs on other days too.
        r"0 9 * * * [ $(date +\%u) = 1 ] && /a; /b",
        r"0 9 * * * [ $(date +\%u) = 1 ] && /a || /b",
        r"0 9 * * * /b && [ $(date +\%u) = 1 ] && /a",
        r"0 9 * * * if [ $(date +\%u) = 1 ]; then /a; else /b; fi",
        r"0 9 * * * if [ $(date +\%u) = 1 ]; then /a; fi && /b",
        r"0 9 * * * if [ $(date +\%u) = 1 ]; then /a; fi; if [ $(date +\%u) = 2 ]; then /b; fi",
        r"0 9 * * * [ -e /f ] && [ $(date +\%u) = 1 ] || /a",
        r"0 9 * * * [ $(date +\%u) = 1 ] || (exit); /a",
        r"0 9 * * * [ $(date +\%u) = 1 ] && { /b; [ $(date +\%d) = 01 ] && /a; }",
        // The import does not know what these mean.
        r"0 9 * * * [ $(date +\%a) != So ] && /a",
        r"0 9 * * * [[ $(date +\%u) == [1-5] ]] && /a",
        r"0 9 * * * [ $(date +\%u) = $DAY ] && /a",
        r"0 9 * * * [ x$(date +\%u) = x1 ] && /a",
        r"0 9 * * * [ $(TZ=$(date +\%Z)-24 date +\%d) = 01 ] && /a",
        r#"0 9 * * * [ $(date +\%d) -eq $(cal | awk 'NF { d = $NF } END { print d }') ] && /a"#,
        r"0 9 * * 1 date +\%d | grep -q '^0[1-7]' && /a",
        r"0 9 * * * if date | grep ^Mon; then /a; fi",
        r"0 9 * * * case $(date +\%u) in 6|7) ;; *) /a ;; esac",
        r#"0 9 * * * flock /l sh -c 'test "$(date +\%u)" = 1 && /a'"#,
        "SHELL=/bin/zsh\n0 9 * * * [[ $(date +\\%d) -ge 8 ]] && /a",
    ] {
        assert!(warning(line).contains(NO_EXPRESSION), "{line}\n{}", warning(line));
    }
}

#[test]
fn a_file_of_the_day_that_decides_about_the_work_is_flagged() {
    for command in [
        r"[ -f /b/$(date +\%F).done ] || /a",
        r"cd /b && test -e $(date +\%F) || /a",
        r"[ -f $(date +/holidays/\%F) ] && exit; /a",
        r#"F=/in/`date +\%F`.csv; if [ -s "$F" ]; then /a $F; fi"#,
        r"D=$(date +\%F); mkdir -p /b; [ ! -d /b/$D ] && /a",
        r"flock /l sh -c 'test -f /b/$(date +\%F) || /a'",
    ] {
        assert!(warning(&format!("@daily {command}")).contains("name the file after"), "{command}");
    }
}

#[test]
fn a_date_that_chooses_no_day_is_not_flagged() {
    for command in [
        r"/a > /log/$(date +\%F).log 2>&1",
        r"tar cf /b/`date +\%u`.tar /srv && /upload",
        r"[ -d /srv ] && /a --day $(date -d yesterday +\%F)",
        r"if [ -d /srv ]; then cp a b-$(date +\%d); fi",
        r"[ -d /b/$(date +\%F) ] || mkdir /b/$(date +\%F); /a",
        r#"F=/b/$(date +\%F).sql; /a > $F && [ -s "$F" ] && /upload $F"#,
        r#"D=$(date +\%F); [ ! -d /b/$D ] && mkdir "/b/${D}""#,
        r"[ $(wc -l < /log/$(date +\%F).log) -gt 0 ] && /a",
        r"grep -q ERROR /log/app-$(date +\%F).log && /a",
        r"grep $(date +\%F) /log/app > /report && /a",
        r"/a /b/$(( $(date +\%-j) \% 7 )) && /b",
        r"/a test $(date +\%F) && /b",
        "date >> /log && /a | grep -v ok && /b",
        "[ $(date -r /stamp +\\%s) -gt 0 ] && /a",
        r#"[ $(date -d "$SIMBA_SCHEDULED_AT" +\%u) = 1 ] && /a"#,
        r"/a # [ $(date +\%u) = 1 ] && /b",
    ] {
        assert_eq!(warning(&format!("@daily {command}")), "", "{command}");
    }
}

#[test]
fn a_flagged_line_stays_a_job_with_the_advice_beside_it() {
    let Imported { text, warnings } = import(r"0 9 1-7 * * [ $(date +\%u) = 1 ] && /a");
    let file: toml::Table = text.parse().unwrap();

    assert_eq!(file["jobs"]["a"]["cron"].as_str(), Some("0 9 1-7 * *"));
    assert!(text.lines().any(|line| line.starts_with('#') && line.contains("\"0 9 * * mon#1\"")), "{text}");
    assert_eq!(warnings.iter().filter(|warning| warning.starts_with("line 1")).count(), 1, "{warnings:?}");
}
