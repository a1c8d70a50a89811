use super::super::{Host, Imported, translate};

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

#[test]
fn a_test_of_the_date_is_flagged_however_it_is_written() {
    for line in [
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
        r#"30 9 1-7 * * [ "$(date +\%u)" = 1 ] && /a"#,
        r#"30 9 1-7 * * [ "$(date '+\%a')" = "Mon" ] && /a"#,
        r"30 9 1-7 * * test $(LC_ALL=C date +\%A) != Monday || /a",
        r"30 9 * * 1 [ $(date +\%d) -le 7 ] && /a",
        r"30 9 * * mon [[ $(date +\%d) -le 07 ]] && /a",
        r"30 9 * * mon (( $(date +\%-d) < 8 )) && /a",
        r"30 9 * * 1 ! [ `date +\%e` -gt 7 ] && /a",
        r"30 9 * * 1 [ -x /a ] && [ $(date -d '1 week ago' +\%m) != $(date +\%m) ] && /a",
        r"30 9 1-7 * 1 [ $(date +\%w) -eq 1 -a $(date +\%d) -lt 8 ] && /a",
        r"0 4 8-14 * * test $(date +\%u) -eq 2 && /a",
        r"0 4 * * 2 [ $(date +\%d) -ge 8 ] && [ $(date +\%d) -le 14 ] && /a",
        r"0 4 * * 2 [ $(( (10#$(date +\%d) - 1) / 7 + 1 )) -eq 2 ] && /a",
        r"0 4 * * 2 D=$(date +\%-d); (( D > 7 && D < 15 )) && /a",
        r#"0 4 * * 5 [ $(date +\%m) -ne $(date -d "+7 days" +\%m) ] && /a"#,
        r"0 4 * * 5 [ $(date -d 'next week' +\%d) -le 7 ] && /a",
        r"0 4 * * 5 [ $(date -v+1w +\%m) != $(date +\%m) ] && /a",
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
        r"0 9 * * * [ $(date +\%u) = 1 ] && /a; /b",
        r"0 9 * * * [ $(date +\%u) = 1 ] && /a || /b",
        r"0 9 * * * /b && [ $(date +\%u) = 1 ] && /a",
        r"0 9 * * * if [ $(date +\%u) = 1 ]; then /a; else /b; fi",
        r"0 9 * * * if [ $(date +\%u) = 1 ]; then /a; fi && /b",
        r"0 9 * * * if [ $(date +\%u) = 1 ]; then /a; fi; if [ $(date +\%u) = 2 ]; then /b; fi",
        r"0 9 * * * [ -e /f ] && [ $(date +\%u) = 1 ] || /a",
        r"0 9 * * * [ $(date +\%u) = 1 ] || (exit); /a",
        r"0 9 * * * [ $(date +\%u) = 1 ] && { /b; [ $(date +\%d) = 01 ] && /a; }",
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
        r"0 9 * * 5 [ `expr \`date +\%s\` / 86400 \% 2` -eq 0 ] && /a",
        r"0 9 * * 5 [ $(echo $(date +\%s)/86400\%2|bc) = 0 ] && /a",
        r"0 9 * * * perl -e 'exit((localtime(time + 86400))[3] != 1)' && /a",
        r"0 9 * * * if python3 -c 'import datetime as d; exit(d.date.today().day > 7)'; then /a; fi",
    ] {
        assert!(warning(line).contains("read the scheduled time"), "{line}");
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
    assert!(text.lines().any(|line| line.starts_with('#') && line.contains("\"0 18 * * tue#2\"")), "{text}");
    assert_eq!(warnings.iter().filter(|warning| warning.starts_with("line 1")).count(), 1, "{warnings:?}");
}

#[test]
fn a_test_of_the_date_is_found_before_any_number_of_escaped_backticks() {
    let backticks = "\\`".repeat(450_000);
    assert!(super::find::tests_date(&format!("test `date +%d` -eq 1 && /a {backticks}")));
}
