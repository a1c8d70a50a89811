//! Follows "Moving from cron" and the page on alerts, with a process in place of the systemd unit.

use std::fs;

use super::{pages::blocks_of, shell};
use crate::sandbox::{CliSandbox, LONG_LEASE, OFTEN, Running, until};

pub(super) const PAGE: &str = "docs/guides/moving-from-cron.md";

/// The first block that contains `part`.
fn block(part: &str) -> String {
    let blocks = [PAGE, "docs/guides/job-alerts.md"].into_iter().flat_map(blocks_of);
    blocks.map(|block| block.text).find(|text| text.contains(part)).expect(part)
}

/// Returns the output, with standard error.
fn sh(sandbox: &CliSandbox, script: &str) -> String {
    let script =
        format!("exec 2>&1; PATH=$PWD:$PATH; crontab() {{ cat crontab; }}; sudo() {{ \"$@\"; }}\n{script}");
    let mut command = shell(sandbox, "sh");
    command.args(["-ec", &script]).env("TZ", "Europe/Berlin").env("SIMBA_URL", "sqlite:simba.db");
    let ran = Running::of(&mut command).wait();
    assert_eq!(ran.code, Some(0), "{script}: {ran:?}");
    ran.out
}

/// Runs the commands of a console block, and compares the words of the output that contain no digit.
fn type_in(sandbox: &CliSandbox, console: &str) {
    let (typed, shown): (Vec<_>, Vec<_>) = console.lines().partition(|line| line.starts_with("$ "));
    let words = |text: &str| -> Vec<String> {
        text.split_whitespace().filter(|word| !word.contains(char::is_numeric)).map(String::from).collect()
    };
    assert_eq!(words(&sh(sandbox, &typed.join("\n").replace("$ ", ""))), words(&shown.join("\n")));
}

fn serve(sandbox: &CliSandbox, jobs: &str) -> Running {
    fs::write(sandbox.path("jobs.toml"), jobs).unwrap();
    let service = sandbox.spawn(&["cron", "jobs.toml", "--node=web-1", LONG_LEASE, OFTEN]);
    service.until("the job", || sandbox.run(&["jobs"]).out.contains("backup"))
}

/// Starts a recipe with a job that runs `command`, and triggers the job.
fn trigger(sandbox: &CliSandbox, recipe: &str, command: &str) -> Running {
    let path = sandbox.sendmail();
    let service = serve(
        sandbox,
        &format!("{recipe}[jobs.backup]\nafter = '9h'\ncommand = '{command}'\nenv.PATH = {path:?}"),
    );
    assert_eq!(sandbox.run(&["trigger", "backup"]).code, Some(0));
    service
}

#[test]
fn the_commands_print_what_the_page_shows() {
    let sandbox = CliSandbox::new();
    let path = sandbox.sendmail();
    let user = sh(&sandbox, "id -un");
    fs::write(sandbox.path("crontab"), block("MAILTO=")).unwrap();
    type_in(&sandbox, &block("--import").replace("as app", &format!("as {}", user.trim())));
    assert_eq!(
        sandbox.read("jobs.toml"),
        block("env.MAILTO").replace("\"app\"", &format!("{:?}", user.trim()))
    );

    let jobs = sandbox.read("jobs.toml").replace("/usr/bin:/bin", &path);
    fs::write(sandbox.path("jobs.toml"), &jobs).unwrap();
    type_in(&sandbox, &block("--check"));
    assert!(sandbox.read("mailbox").contains("Subject: simba: test alert"));

    // No scheduled run may fall into the test.
    let service = serve(&sandbox, &jobs.replace("/srv/app/", "echo ").replace("3 * *", "3 29 2"));
    let host = sh(&sandbox, "uname -n");
    let console = block("simba trigger").replace("web-1)", &format!("{})", host.trim()));
    type_in(&sandbox, &console.replace("alice@web-1", host.trim()));
    assert!(service.end().out.starts_with("[backup] backup 2"));
}

#[test]
fn the_mail_has_the_outcome_and_the_output() {
    let sandbox = CliSandbox::new();
    let service = trigger(&sandbox, &block("[defaults]\nmail_to"), "echo disk full; exit 3");
    let mail =
        until("the mail", || Some(sandbox.read("mailbox")).filter(|mail| mail.ends_with("disk full\n")));
    assert!(mail.contains("To: ops@example.com\nSubject: simba: backup failed on web-1\n"), "{mail}");
    service.end();
}

#[cfg(feature = "server-tests")]
mod with_curl_and_jq {
    use std::{
        io::{BufRead, BufReader, Read, Write},
        net::TcpListener,
    };

    use super::*;
    use crate::past::{YEARLY, begin_last_year};

    /// Lets a scheduled run execute `command`. Returns the head and the body of the recipe's request.
    fn request_of(recipe: &str, command: &str) -> (String, Vec<u8>) {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        server.set_nonblocking(true).unwrap();
        let local = format!("http://{}", server.local_addr().unwrap());
        let recipe = block(recipe).replace("https://hooks.example.com", &local);
        assert!(recipe.contains(&local), "{recipe}");

        let sandbox = CliSandbox::new();
        begin_last_year(&format!("sqlite:{}", sandbox.path("simba.db").display()), &["backup".into()]);
        let job = format!("[jobs.backup]\n{YEARLY}\ncommand = {command:?}\nenv.no_proxy = '*'");
        let service = serve(&sandbox, &(recipe + &job));

        let client = until("a request", || server.accept().ok()).0;
        client.set_nonblocking(false).unwrap();
        let mut client = BufReader::new(client);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(client.read_line(&mut head).unwrap(), 0, "{head}");
        }

        let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: "));
        let mut body = vec![0; length.unwrap_or("0").parse().unwrap()];
        client.read_exact(&mut body).unwrap();
        client.get_mut().write_all(b"HTTP/1.1 204 No Content\r\n\r\n").unwrap();

        service.end();
        (head, body)
    }

    #[test]
    fn the_webhook_sends_the_whole_alert_as_json() {
        let (head, body) = request_of("Content-Type", r#"printf '"C:\\" is\t100%% full \377'; exit 3"#);
        assert!(head.starts_with("POST /ops ") && head.contains("application/json"), "{head}");

        let body: serde_json::Value = serde_json::from_slice(&body).unwrap();
        let text = body["text"].as_str().unwrap();
        for part in [
            "simba repair backup --at ",
            "check first",
            "\"C:\\\" is\t100% full",
            "[production] backup failed on web-1\n",
            "\nhttps://simba.example.com/?job=backup",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }

    #[test]
    fn the_dead_mans_switch_reports_a_success() {
        let (head, _) = request_of("/ping/", "true");
        assert!(head.starts_with("GET /ping/backup "), "{head}");
    }
}
