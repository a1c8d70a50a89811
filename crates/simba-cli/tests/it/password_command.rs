//! Passwords that expire, from a command.

use std::{fs, os::unix::fs::PermissionsExt};

use crate::sandbox::CliSandbox;

#[test]
fn a_command_comes_only_from_a_file_that_nobody_else_can_have_written() {
    let sandbox = CliSandbox::new();
    fs::write(sandbox.path("simba.toml"), "password_command = \"echo canary\"\n").unwrap();
    for (mode, flags, code) in [
        (0o644, &["--config=simba.toml"][..], 0),
        (0o664, &["--config=simba.toml"], 64),
        (0o646, &["--config=simba.toml"], 64),
    ] {
        fs::set_permissions(sandbox.path("simba.toml"), fs::Permissions::from_mode(mode)).unwrap();
        let ran = sandbox.run(&[&["config", "show"], flags].concat());
        assert!(ran.code == Some(code) && !format!("{ran:?}").contains("canary"), "{mode:o} {ran:?}");
    }
}

#[test]
fn a_job_gets_the_command_only_with_the_url() {
    let sandbox = CliSandbox::new();
    for (flag, seen) in [("--quiet", ""), ("--keep-url", "false")] {
        let mut run = sandbox.simba(&["run", "job", flag, "-c", "echo $SIMBA_PASSWORD_COMMAND"]);
        let ran = crate::sandbox::Running::of(run.env("SIMBA_PASSWORD_COMMAND", "false")).wait();
        assert_eq!((ran.code, ran.out.trim()), (Some(0), seen), "{ran:?}");
    }
}

#[cfg(feature = "server-tests")]
mod on_servers {
    use std::{net::Ipv4Addr, thread::sleep, time::Duration};

    use simba_proxy::Proxy;
    use simba_services::{Etcd, MariaDb, Postgres, Redis, TICK, ZooKeeper};

    use super::*;
    use crate::sandbox::{LONG_LEASE, Running, until};

    const COMMAND: &str = "echo >> runs; sleep $(cat delay); [ ! -e down ] && tee delivered < password";

    /// `change` replaces the password of `ada`. `url` has `PORT` for the port.
    fn a_node_leads_through_lifetimes(
        lifetimes: usize,
        port: u16,
        url: &str,
        length: usize,
        change: impl Fn(&str),
    ) {
        let sandbox = CliSandbox::new();
        let proxy = Proxy::start((Ipv4Addr::LOCALHOST, port).into()).unwrap();
        let write = |name: &str, text: &str| fs::write(sandbox.path(name), text).unwrap();
        let expire = |number: usize| {
            let password = format!("canary-{number}&%@/ {}", "x".repeat(length));
            write("password", &format!("{password}\n"));
            change(&password);
            proxy.reset();
        };
        write("delay", "0");
        expire(0);

        let url = url.replace("PORT", &proxy.addr().port().to_string());
        let is_thorough = lifetimes >= 10;
        let timing: &[&str] = if is_thorough { &[] } else { &[LONG_LEASE, "--renew=1s"] };
        let lead = [
            "lead",
            "job",
            "-v",
            "--url",
            &url,
            "--password-command",
            COMMAND,
            "-c",
            "echo >> terms; exec sleep 600",
        ];
        let leader: Running =
            sandbox.spawn(&[&lead, timing].concat()).until("a term", || sandbox.read("terms").len() == 1);
        assert_eq!(sandbox.read("runs").len(), 1, "one run serves all connections");

        let renews = || {
            let renewals = || leader.err().matches("Renewed").count();
            let before = renewals();
            until("a renewal", || (renewals() > before).then_some(()));
        };
        for number in 1..=lifetimes {
            write("delay", if is_thorough && number % 3 == 0 { "3" } else { "0" });
            expire(number);

            // A renewal over the old connection may be logged after its reset. If the command went down then,
            // the node would never get this password.
            until("the new password", || {
                (sandbox.read("delivered") == sandbox.read("password")).then_some(())
            });
            renews();
        }

        write("down", "");
        proxy.reset();
        renews();
        assert_eq!(sandbox.read("terms").len(), 1, "{}", leader.err());

        if is_thorough {
            expire(lifetimes + 1);
            leader.until_it_says("no longer leading");
            // Longer than a lockout, after which a process with a fixed password exits.
            sleep(Duration::from_secs(30));
            fs::remove_file(sandbox.path("down")).unwrap();
            until("another term", || (sandbox.read("terms").len() == 2).then_some(()));
        }

        let ended = leader.end();
        assert!(!ended.err.contains("canary"), "{ended:?}");
    }

    fn redis(lifetimes: usize) {
        let server = Redis::start();
        a_node_leads_through_lifetimes(
            lifetimes,
            server.port(),
            "redis://ada@127.0.0.1:PORT?restart_wait=off",
            4_000,
            |password| {
                assert_eq!(
                    server.cli(&[
                        "acl",
                        "setuser",
                        "ada",
                        "reset",
                        "on",
                        &format!(">{password}"),
                        "~*",
                        "&*",
                        "+@all"
                    ]),
                    "OK"
                );
            },
        );
    }

    fn postgres(lifetimes: usize) {
        let server = Postgres::start();
        server.ask_for_passwords();
        assert_eq!(server.sql("postgres", "create role ada superuser login"), "");
        a_node_leads_through_lifetimes(
            lifetimes,
            server.port(),
            "postgres://ada@127.0.0.1:PORT/postgres",
            4_000,
            |password| {
                assert_eq!(server.sql("postgres", &format!("alter role ada password '{password}'")), "");
            },
        );
    }

    fn mariadb(lifetimes: usize) {
        let server = MariaDb::start();
        server.create_database("leases");
        assert_eq!(server.sql("mysql", "create user ada; grant all on *.* to ada"), "");
        a_node_leads_through_lifetimes(
            lifetimes,
            server.port(),
            "mysql://ada@127.0.0.1:PORT/leases",
            4_000,
            |password| {
                assert_eq!(server.sql("mysql", &format!("alter user ada identified by '{password}'")), "");
            },
        );
    }

    #[test]
    fn a_leader_on_redis_outlasts_its_password() {
        redis(1);
    }

    #[test]
    fn thorough_a_leader_on_redis_outlasts_ten_passwords_with_default_settings() {
        redis(10);
    }

    #[test]
    fn a_leader_on_postgres_outlasts_its_password() {
        postgres(1);
    }

    #[test]
    fn thorough_a_leader_on_postgres_outlasts_ten_passwords_with_default_settings() {
        postgres(10);
    }

    #[test]
    fn a_leader_on_mariadb_outlasts_its_password() {
        mariadb(1);
    }

    #[test]
    fn thorough_a_leader_on_mariadb_outlasts_ten_passwords_with_default_settings() {
        mariadb(10);
    }

    #[test]
    fn a_leader_on_etcd_outlasts_its_password() {
        let server = Etcd::start_with(&["--bcrypt-cost", "4"]);
        server.ask_for_passwords("ada", "one");
        a_node_leads_through_lifetimes(1, server.port(), "etcd://ada@127.0.0.1:PORT", 10, |password| {
            let user = format!("ada:{password}");
            for command in [
                &["user", "delete", "ada"][..],
                &["user", "add", &user],
                &["user", "grant-role", "ada", "root"],
            ] {
                assert!(!server.ctl(&[&["--user", "root:unguessed"], command].concat()).is_empty());
            }
        });
    }

    #[test]
    fn thorough_on_zookeeper_the_command_gives_the_digest() {
        let server = ZooKeeper::start();
        let sandbox = CliSandbox::new();
        for (login, command, code) in [("ada:one", "", 0), ("ada", "echo one", 0), ("ada", "echo two", 77)] {
            let url = format!("zk://{login}@127.0.0.1:{}/leases?tick={TICK}", server.port());
            let ran = sandbox.run(&[
                "run",
                "job",
                "--wait=60s",
                "--url",
                &url,
                "--password-command",
                command,
                "--",
                "true",
            ]);
            assert_eq!(ran.code, Some(code), "{ran:?}");
        }
    }
}
