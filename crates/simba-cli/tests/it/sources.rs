//! The sources of settings, on real files and under a real parent.

use std::{fs, os::unix::fs::PermissionsExt};

use crate::sandbox::{CliSandbox, Ran, Running};

pub(crate) fn write(sandbox: &CliSandbox, name: &str, mode: u32, text: &str) {
    let path = sandbox.path(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, text).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
}

/// Runs a shell command, in which `$S` is `simba`.
pub(crate) fn shell(sandbox: &CliSandbox, line: &str) -> Ran {
    let mut shell = crate::sandbox::like(&sandbox.simba_without_url(&[]), "sh");
    Running::of(shell.args(["-c", line]).env("S", env!("CARGO_BIN_EXE_simba"))).wait()
}

/// Checks the exit code, and that the messages hold this text. Without a text there must be no
/// warning.
pub(crate) fn expect(sandbox: &CliSandbox, line: &str, code: i32, text: &str) {
    let ran = shell(sandbox, line);
    let is_silent = ran.err.lines().all(|line| line.contains("created a new store"));
    let has_text = if text.is_empty() { is_silent } else { ran.err.contains(text) };
    assert!(ran.code == Some(code) && has_text, "{line}: {ran:?}");
}

#[test]
fn an_invalid_config_home_means_the_default_one() {
    let sandbox = CliSandbox::new();
    expect(&sandbox, "HOME=/dev/null $S -q config check --url sqlite:flag.db", 0, "");

    write(&sandbox, ".config/simba/config.toml", 0o600, "url = 'sqlite:own.db'");
    write(&sandbox, "relative/simba/config.toml", 0o600, "url = 'sqlite:other.db'");
    for value in ["", "relative", "/dev/null"] {
        expect(&sandbox, &format!("XDG_CONFIG_HOME={value} $S -q config show | grep own.db"), 0, "");
    }
}

#[test]
fn an_empty_variable_does_not_let_a_file_select_the_store() {
    let sandbox = CliSandbox::new();
    write(&sandbox, ".config/simba/config.toml", 0o600, "url = 'sqlite:own.db'");

    for name in ["SIMBA_URL", "SIMBA_URL_FILE"] {
        expect(&sandbox, &format!("{name}= $S -q run job -- true"), 64, &format!("{name} is empty"));
        expect(&sandbox, &format!("{name}= $S -q run job --url sqlite:flag.db -- true"), 0, "");
    }
}

#[cfg(feature = "server-tests")]
#[test]
fn as_root_the_closed_config_home_of_another_user_is_skipped() {
    let sandbox = CliSandbox::new();
    write(&sandbox, "runner/.config/simba/config.toml", 0o644, "");
    for (directory, mode) in [("", 0o755), ("runner", 0o700)] {
        fs::set_permissions(sandbox.path(directory), fs::Permissions::from_mode(mode)).unwrap();
    }
    let simba = format!(
        "XDG_CONFIG_HOME=$HOME/runner/.config setpriv --reuid 65534 --regid 65534 --clear-groups {} -q",
        sandbox.copy_of_simba().display()
    );

    expect(&sandbox, &format!("{simba} config show --url sqlite:flag.db"), 0, "");
    expect(&sandbox, &format!("{simba} config show"), 0, "may not enter XDG_CONFIG_HOME");

    write(&sandbox, ".config/simba/config.toml", 0o644, "url = 'sqlite:own.db'");
    expect(&sandbox, &format!("{simba} config show | grep own.db"), 0, "");
}

#[test]
fn an_explicit_choice_of_a_nested_command_always_works() {
    let sandbox = CliSandbox::new();
    for name in ["outer", "inner"] {
        write(&sandbox, &format!("{name}.toml"), 0o644, &format!("url = 'sqlite:{name}.db'"));
        write(&sandbox, &format!("{name}.url"), 0o644, &format!("sqlite:{name}.db"));
    }

    for outer in [
        "$S run job --url sqlite:outer.db",
        "$S run job --config outer.toml",
        "SIMBA_CONFIG=outer.toml $S run job",
        "SIMBA_URL_FILE=outer.url $S run job",
        "SIMBA_URL_FILE=outer.url $S run job --keep-url",
    ] {
        // The outer command holds this lock on its own store.
        for inner in
            ["$S --url sqlite:inner.db", "SIMBA_URL=sqlite:inner.db $S", "SIMBA_URL_FILE=inner.url $S"]
        {
            expect(&sandbox, &format!("{outer} -q -c '{inner} -q run job -- true'"), 0, "");
        }
    }

    for (outer, inner, code, text) in [
        ("$S run job --url sqlite:outer.db", "$S --config inner.toml", 0, ""),
        ("$S run job --url sqlite:outer.db", "SIMBA_CONFIG=inner.toml $S", 0, ""),
        ("SIMBA_CONFIG=inner.toml $S run job --url sqlite:outer.db", "$S", 64, "--keep-url"),
        ("SIMBA_URL_FILE=inner.url $S run job --url sqlite:outer.db", "$S", 64, "--keep-url"),
        ("SIMBA_URL_FILE=outer.url $S run job", "$S", 75, "job"),
        ("SIMBA_URL_FILE=outer.url $S run job --keep-url", "$S", 75, "job"),
        ("SIMBA_URL_FILE=outer.url $S run job --keep-url", "test -z $SIMBA_URL_FILE && $S", 75, "job"),
    ] {
        expect(&sandbox, &format!("{outer} -q -c '{inner} -q run job -- true'"), code, text);
    }
}

#[test]
fn a_nested_command_compares_a_store_or_namespace_that_it_has_only_found() {
    let sandbox = CliSandbox::new();
    write(&sandbox, "outer.toml", 0o644, "url = 'sqlite:outer.db'");
    expect(&sandbox, "$S -q --url sqlite:other.db run job -- true", 0, "");

    for (found, code, text) in [
        ("url = 'sqlite:../../outer.db'", 0, ""),
        ("url = 'sqlite:../../other.db'", 64, "config.toml:1: this names another store"),
        ("url = 'sqlite:missing.db'", 64, "config.toml:1: this names another store"),
        (&format!("url = 'sqlite:missing.db'\nstore_id = '{:032}'", 7), 64, "this names another store"),
        ("url = 'sqlite:../../outer.db'\nnamespace = 'trial'", 64, "config.toml:2: this sets a namespace"),
    ] {
        write(&sandbox, ".config/simba/config.toml", 0o644, found);
        expect(&sandbox, "$S -q --config outer.toml run outer -c '$S -q run inner -- true'", code, text);
    }
}

#[test]
fn every_nested_command_refuses_another_store_and_so_does_a_hook() {
    let sandbox = CliSandbox::new();
    write(&sandbox, "outer.toml", 0o644, "url = 'sqlite:outer.db'");
    write(&sandbox, ".config/simba/config.toml", 0o644, "url = 'sqlite:other.db'");
    expect(&sandbox, "$S -q run job -- true", 0, "");

    for inner in
        ["status", "run job --wait 1m -- true", "lead job -- true", "pause job", "schema apply --yes"]
    {
        expect(
            &sandbox,
            &format!("$S -q --config outer.toml run outer -c '$S {inner}'"),
            64,
            "another store",
        );
    }

    let hook = format!("{} run job -- true; echo $? > code", env!("CARGO_BIN_EXE_simba"));
    let job = ["--config=outer.toml", "every", "job", "--every=1s", "--on-success", &hook, "--", "true"];
    let _job = Running::of(&mut sandbox.simba_without_url(&job));
    crate::cron::until_in(&sandbox, "code", "64");
}

#[cfg(all(feature = "server-tests", feature = "postgres"))]
#[test]
fn a_nested_command_may_reach_the_same_store_through_pgbouncer() {
    let server = simba_services::Postgres::start();
    let pooler = simba_services::PgBouncer::start(&server);
    server.create_database("staging");
    let sandbox = CliSandbox::new();
    write(&sandbox, "outer.toml", 0o644, &format!("url = '{}'", server.url("postgres")));

    for (url, inner, code, text) in [
        (pooler.url("postgres"), "run inner --wait 1m", 0, ""),
        (pooler.url("postgres"), "run outer", 75, "is held"),
        (server.url("postgres"), "run outer --wait 1m --namespace trial", 0, ""),
        (server.url("staging"), "run inner --wait 1m", 64, "this names another store"),
    ] {
        write(&sandbox, ".config/simba/config.toml", 0o644, &format!("url = '{url}'"));
        let line = format!("$S -q --config outer.toml run outer --wait 1m -c '$S -q {inner} -- true'");
        expect(&sandbox, &line, code, text);
    }
}

#[cfg(all(feature = "server-tests", feature = "postgres"))]
#[test]
fn under_a_parent_on_postgres_a_sqlite_store_that_was_only_found_is_refused() {
    let server = simba_services::Postgres::start();
    let sandbox = CliSandbox::new();
    write(&sandbox, "production.toml", 0o644, &format!("url = '{}'", server.url("postgres")));
    write(&sandbox, ".config/simba/config.toml", 0o644, "url = 'sqlite:development.db'");

    for (inner, code, text) in [
        ("$S -q run inner -- true", 64, "config.toml:1: this names another store"),
        ("SIMBA_CONFIG=.config/simba/config.toml $S -q run inner -- true", 0, ""),
        ("$S -q config check", 0, ""),
    ] {
        expect(
            &sandbox,
            &format!("$S -q --config production.toml run outer --wait 1m -c '{inner}'"),
            code,
            text,
        );
    }
}

#[cfg(feature = "kubernetes")]
#[test]
fn the_namespace_flag_of_kubectl_is_refused() {
    let sandbox = CliSandbox::new();
    for url in ["k8s:", "k8s:billing", "kubernetes:billing?context=a"] {
        expect(
            &sandbox,
            &format!("$S run job --url '{url}' --namespace billing -- true"),
            64,
            "only --url k8s:billing",
        );
    }
}

#[cfg(feature = "kubernetes")]
#[test]
fn a_process_is_recognised_by_the_cluster_and_namespace_that_it_had_at_its_start() {
    // It never replies, but the process answers `health` anyway.
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = server.local_addr().unwrap().port();

    let sandbox = CliSandbox::new();
    let kubeconfig = |name: &str, host: &str, path: &str, namespace: &str| {
        let text = format!(
            "current-context: x\ncontexts: [{{name: x, context: {{cluster: c, user: u, namespace: {namespace}}}}}]\n\
             clusters: [{{name: c, cluster: {{server: 'https://{host}:{port}{path}', insecure-skip-tls-verify: true}}}}]\n\
             users: [{{name: u, user: {{token: a}}}}]"
        );
        write(&sandbox, name, 0o600, &text);
    };
    kubeconfig("own", "127.0.0.1", "", "production");
    kubeconfig("copy", "localhost", "/", "production");
    kubeconfig("other-cluster", "127.0.0.1", "/other", "production");

    let mut lead =
        sandbox.simba_without_url(&["lead", "mailer", "--url=k8s:", "--connect-timeout=100ms", "--", "true"]);
    let process = Running::of(lead.env("KUBECONFIG", "own"));
    process.until_it_says("waiting for the store");
    kubeconfig("own", "127.0.0.1", "", "staging");

    for (file, url, is_reached) in [
        ("copy", "k8s:", true),
        ("own", "k8s:", false),
        ("own", "k8s:production", true),
        ("other-cluster", "k8s:", false),
        // Without a kubeconfig only the URLs can be compared.
        ("missing", "k8s:", true),
        ("missing", "k8s:staging", false),
    ] {
        // A process that misses the timeout is listed whatever its store is.
        let ran = crate::sandbox::until("an answer", || {
            let ran = shell(&sandbox, &format!("KUBECONFIG={file} $S health --url {url} --timeout 1s"));
            (!ran.err.contains("no response within")).then_some(ran)
        });
        assert_eq!(!ran.err.contains("no simba process"), is_reached, "{file} {url}: {ran:?}");
    }
}
