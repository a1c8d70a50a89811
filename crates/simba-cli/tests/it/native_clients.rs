//! The same settings for `simba` and for the server's own client. Either both have the same outcome, or the
//! manual lists the difference.
//!
//! The server's log says whether a connection was encrypted.

use std::{fs, os::unix::fs::PermissionsExt, path::Path, process::Command};

use simba_services::{CertificateKind as Kind, Certificates, MariaDb, Postgres, wait_until};

use crate::sandbox::{CliSandbox, Running};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Refused,
    Plain,
    Encrypted,
}

use Outcome::{Encrypted, Plain, Refused};

#[derive(Clone, Copy)]
enum Expected {
    Both(Outcome),
    /// The outcome of the server's client, that of Simba, and words from the manual's list of differences.
    Differs(Outcome, Outcome, &'static str),
}

use Expected::{Both, Differs};

/// A password with every character that means something in a URL, and its escaped form.
const PASSWORD: &str = "p@s:/?#%+ &=ü";
const ESCAPED: &str = "p%40s%3A%2F%3F%23%25+%20&=%C3%BC";

/// Runs both clients in one directory, which is also their home, and collects the mismatches.
struct Comparison {
    sandbox: CliSandbox,
    /// The server's log of logins.
    log: String,
    /// What marks the line of a login in it, and of an encrypted one.
    marks: [&'static str; 2],
    /// The manual's list of differences.
    differences: &'static str,
    mismatches: Vec<String>,
}

impl Comparison {
    fn new(page: &'static str, marks: [&'static str; 2], log: String) -> Self {
        let (_, rest) = page.split_once("# Differences from").expect("a list of differences");
        let differences = rest.split("\n#").next().expect("a section");
        let made = Self { sandbox: CliSandbox::new(), log, marks, differences, mismatches: Vec::new() };
        made.copy(&Certificates::new().ca(), "other.pem");
        made
    }

    fn copy(&self, from: &Path, name: &str) {
        self.write(name, &fs::read_to_string(from).unwrap(), 0o600);
    }

    fn write(&self, name: &str, text: &str, mode: u32) {
        let path = self.sandbox.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }

    fn outcome(&self, command: &mut Command, variables: &str) -> (Outcome, String) {
        let before = fs::read_to_string(&self.log).unwrap().len();
        command.envs(variables.split_terminator(';').map(|one| one.split_once('=').expect("NAME=VALUE")));
        let ran = Running::of(command).wait();
        if ran.code != Some(0) {
            return (Refused, ran.err);
        }
        let log = fs::read_to_string(&self.log).unwrap();
        let login = log[before..].lines().rfind(|line| line.contains(self.marks[0]));
        let login = login.unwrap_or_else(|| panic!("{command:?} did not log in"));
        (if login.contains(self.marks[1]) { Encrypted } else { Plain }, ran.err)
    }

    /// Returns Simba's error output.
    fn compare(&mut self, mut native: Command, url: &str, variables: &str, expected: Expected) -> String {
        native.env_clear().env("HOME", self.sandbox.directory()).current_dir(self.sandbox.directory());
        let theirs = self.outcome(&mut native, variables);
        let ours = self.outcome(self.sandbox.simba(&["status"]).env("SIMBA_URL", url), variables);
        let wanted = match expected {
            Both(outcome) => (outcome, outcome),
            Differs(theirs, ours, words) => {
                if !self.differences.contains(words) {
                    self.mismatches.push(format!("the manual lists no difference with {words:?}"));
                }
                (theirs, ours)
            }
        };
        if (theirs.0, ours.0) != wanted {
            self.mismatches
                .push(format!("{variables} {url}: wanted {wanted:?}\n  theirs {theirs:?}\n  ours {ours:?}"));
        }
        ours.1
    }

    fn create_tables(&self, url: &str) {
        let ran = Running::of(self.sandbox.simba(&["schema", "apply", "--yes"]).env("SIMBA_URL", url)).wait();
        assert_eq!(ran.code, Some(0), "{}", ran.err);
    }

    fn finish(self) {
        assert!(self.mismatches.is_empty(), "{}", self.mismatches.join("\n"));
    }
}

/// A login, parameters, environment variables, and what happens.
type Row<'a> = (&'a str, &'a str, &'a str, Expected);

const POSTGRES_WITHOUT_TLS: &[Row<'_>] = &[
    ("ada", "", "", Both(Plain)),
    ("ada", "sslmode=prefer", "", Both(Plain)),
    ("ada", "sslmode=require", "", Both(Refused)),
    ("ada", "sslmode=REQUIRE", "", Both(Refused)),
    ("ada", "sslMode=require", "", Both(Refused)),
    ("ada", "ssl", "", Both(Refused)),
    ("ada", "ssl=true", "", Both(Refused)),
    ("ada", "ssl=1", "", Both(Refused)),
    ("ada", "ssl=on", "", Both(Refused)),
    ("ada", "ssl=require", "", Both(Refused)),
    ("ada", "ssl=verify-full", "", Both(Refused)),
    ("ada", "ssl=true", "PGSSLMODE=disable", Both(Refused)),
    ("ada", "ssl=false", "", Differs(Refused, Plain, "`ssl=")),
    ("ada", "ssl=true&sslmode=disable", "", Differs(Plain, Refused, "the stricter")),
    ("ada", "sslmode=", "", Differs(Refused, Plain, "empty value")),
    ("ada", "gssencmode=require", "", Both(Refused)),
    ("ada", "channel_binding=require", "", Both(Refused)),
    ("ada", "", "PGSSLMODE=require", Both(Refused)),
    ("ada", "", "PGREQUIRESSL=1", Both(Refused)),
    ("ada", "", "PGCHANNELBINDING=require", Both(Refused)),
    ("ada", "", "PGGSSENCMODE=require", Both(Refused)),
    ("ada", "", "PGSERVICE=secure", Both(Refused)),
    ("ada", "sslmode=disable", "PGSSLMODE=require", Both(Plain)),
    ("ada", "", "PGSSLCERT=missing", Both(Plain)),
    ("ada", "", "PGSSLCERT=missing;PGSSLKEY=missing;PGSSLROOTCERT=missing;PGSSLCRL=missing", Both(Plain)),
    ("ada", "sslcert=missing&sslkey=missing&sslcrl=missing", "", Both(Plain)),
    ("ada", "sslmode=prefer&sslrootcert=missing", "", Differs(Plain, Refused, "A CA file that is named")),
    ("ada", "sslmode=disable&sslcert=other.pem&sslrootcert=missing&sslcrl=other.pem", "", Both(Plain)),
    ("ada", "sslcert=other.pem", "", Differs(Plain, Refused, "without its key")),
    ("%61da", "", "", Both(Plain)),
    ("eve:ESCAPED", "", "", Both(Plain)),
    ("eve", "", "PGPASSWORD=PASSWORD_TEXT", Both(Plain)),
    ("eve:wrong", "", "PGPASSWORD=PASSWORD_TEXT", Both(Refused)),
    ("eve", "passfile=passwords", "", Both(Plain)),
    ("eve", "", "PGPASSFILE=open-passwords", Both(Refused)),
    ("eve", "passfile=missing", "", Both(Refused)),
    ("bob:a+b?", "", "", Differs(Plain, Refused, "`%3F`")),
    ("bob:a+b%3f", "", "", Both(Plain)),
    ("bob:a+b%", "", "", Both(Refused)),
    ("bob", "password=a+b%3F", "", Both(Plain)),
    ("ada", "options=-c+work_mem%3D5MB", "", Differs(Refused, Plain, "`+`")),
];

/// The certificate is for 127.0.0.1, and signed by `ca.pem`.
const POSTGRES_WITH_TLS: &[Row<'_>] = &[
    ("ada", "", "", Both(Encrypted)),
    ("ada", "sslmode=disable", "", Both(Plain)),
    ("ada", "sslmode=allow", "", Differs(Plain, Encrypted, "`allow`")),
    ("ada", "sslmode=prefer", "", Both(Encrypted)),
    ("ada", "sslmode=require", "", Both(Encrypted)),
    ("ada", "ssl=true", "", Both(Encrypted)),
    ("ada", "ssl=require", "", Differs(Refused, Encrypted, "`ssl=")),
    ("ada", "", "PGREQUIRESSL=1", Both(Encrypted)),
    ("ada", "sslmode=require&sslsni=0&ssl_min_protocol_version=TLSv1.2", "", Both(Encrypted)),
    ("ada", "sslmode=require", "PGSSLMINPROTOCOLVERSION=TLSv1.3", Differs(Encrypted, Refused, "`TLSv1.3`")),
    ("ada", "sslmode=require&sslrootcert=ca.pem", "", Both(Encrypted)),
    ("ada", "sslmode=require&sslrootcert=other.pem", "", Both(Refused)),
    (
        "ada",
        "sslmode=require&sslrootcert=missing",
        "",
        Differs(Encrypted, Refused, "A CA file that is named"),
    ),
    (
        "ada",
        "sslmode=require",
        "HOME=other;PGSSLROOTCERT=missing",
        Differs(Encrypted, Refused, "A CA file that is named"),
    ),
    ("ada", "sslrootcert=missing", "", Differs(Encrypted, Refused, "A CA file that is named")),
    ("ada", "sslmode=verify-full", "PGSSLROOTCERT=missing;SSL_CERT_FILE=ca.pem", Both(Refused)),
    ("ada", "sslmode=prefer&sslrootcert=other.pem", "", Differs(Plain, Refused, "falls back")),
    ("ada", "sslmode=prefer", "PGSSLROOTCERT=other.pem", Differs(Plain, Encrypted, "falls back")),
    ("ada", "sslrootcert=ca.pem", "", Differs(Encrypted, Refused, "`sslrootcert` without")),
    ("ada", "", "PGSSLROOTCERT=ca.pem", Both(Encrypted)),
    ("ada", "sslmode=verify-ca&sslrootcert=c%61.pem", "", Both(Encrypted)),
    ("ada", "sslmode=verify-ca&sslrootcert=missing", "", Both(Refused)),
    ("ada", "sslmode=verify-ca", "SSL_CERT_FILE=ca.pem", Both(Refused)),
    ("ada", "sslmode=verify-full&sslrootcert=other.pem", "SSL_CERT_FILE=ca.pem", Both(Refused)),
    ("ada", "sslmode=verify-full", "SSL_CERT_FILE=ca.pem", Differs(Refused, Encrypted, "system's CAs")),
    ("ada", "sslmode=verify-full", "SSL_CERT_FILE=other.pem", Both(Refused)),
    ("ada", "", "PGSSLMODE=verify-full;PGSSLROOTCERT=ca.pem", Both(Encrypted)),
    ("ada", "sslmode=verify-full", "HOME=own", Both(Encrypted)),
    ("ada", "sslmode=require", "HOME=other", Both(Refused)),
    ("ada", "sslmode=verify-ca", "HOME=other;SSL_CERT_FILE=ca.pem", Both(Refused)),
    ("ada", "sslmode=verify-full", "HOME=other;SSL_CERT_FILE=ca.pem", Both(Refused)),
    ("ada", "sslmode=verify-full", "HOME=crl", Differs(Encrypted, Refused, "`root.crl`")),
    ("ada", "sslmode=verify-full", "HOME=own;PGSSLCRL=missing", Both(Encrypted)),
    ("ada", "sslmode=verify-full&sslcrl=missing", "HOME=crl", Both(Encrypted)),
    (
        "ada",
        "sslmode=require&sslcrl=crl/.postgresql/root.crl",
        "HOME=own",
        Differs(Encrypted, Refused, "`sslcrl`"),
    ),
    ("ada", "sslmode=require&sslcrl=crl/.postgresql/root.crl", "", Both(Encrypted)),
    ("ada", "sslmode=verify-full", "HOME=own;PGSSLCRLDIR=missing", Both(Refused)),
    ("ada", "sslmode=require", "PGSSLCRLDIR=missing", Both(Encrypted)),
    ("eve:ESCAPED", "channel_binding=require", "", Both(Encrypted)),
    ("ada", "sslmode=require", "PGCHANNELBINDING=require", Both(Refused)),
    // `cat` needs a client certificate. It has version 1.
    ("cat", "sslmode=require", "", Both(Refused)),
    ("cat", "sslcert=client.pem&sslkey=client.key", "", Both(Encrypted)),
    ("cat", "", "PGSSLCERT=client.pem;PGSSLKEY=client.key", Both(Encrypted)),
    ("cat", "sslcert=client.pem&sslkey=missing", "", Both(Refused)),
    ("cat", "sslcert=client.pem&sslkey=open.key", "", Differs(Refused, Encrypted, "permissions")),
    ("cat", "sslcert=client.pem", "", Both(Refused)),
    ("cat", "sslmode=require", "HOME=cat", Both(Encrypted)),
    ("cat", "sslcert=client.pem", "HOME=cat", Both(Encrypted)),
    ("cat", "sslmode=require", "HOME=cat;PGSSLCERT=missing", Both(Refused)),
    ("ada", "sslmode=require&sslcert=missing&sslkey=missing", "", Both(Encrypted)),
    ("ada", "sslmode=require&sslcert=ca.pem/missing&sslkey=client.key", "", Both(Encrypted)),
    ("ada", "sslmode=require&sslkey=client.key", "", Both(Encrypted)),
    ("ada", "sslmode=require", "PGSSLCERT=client.pem;PGSSLKEY=missing", Both(Refused)),
    ("ada", "", "PGSSLCERT=missing", Both(Encrypted)),
    ("ada", "sslmode=verify-full", "HOME=own;PGSSLCERT=missing;PGSSLKEY=missing", Both(Encrypted)),
];

/// Replaces a file in the server's data directory, as the server's user.
fn put(server: &Postgres, name: &str, text: &str) {
    let lines = format!("select unnest(string_to_array($${text}$$, E'\\n'))");
    assert_eq!(server.sql("postgres", &format!("copy ({lines}) to program 'umask 077; cat > {name}'")), "");
}

fn reload(server: &Postgres) {
    let loaded = || server.sql("postgres", "select pg_conf_load_time()");
    let before = loaded();
    assert_eq!(server.sql("postgres", "select pg_reload_conf()"), "t");
    wait_until("the server has reloaded its files", || loaded() != before);
}

fn present(server: &Postgres, both: &Comparison, certificates: &Certificates) {
    put(server, "server.crt", &fs::read_to_string(certificates.cert()).unwrap());
    put(server, "server.key", &fs::read_to_string(certificates.key()).unwrap());
    both.copy(&certificates.ca(), "ca.pem");
    reload(server);
}

// Guarantee: A setting that asks for security is honoured or rejected. It means what it means to `psql` or
// `mariadb`, or the manual lists the difference.
#[test]
fn thorough_a_postgres_url_means_what_it_means_to_psql() {
    let server = Postgres::start_with(&["log_connections=on", "fsync=off"]);
    let log = server.sql("postgres", "show data_directory") + "/../log";
    let page = include_str!("../../../../docs/edge-cases/stores.md");
    let mut both = Comparison::new(page, ["connection authorized", "SSL enabled"], log);
    both.create_tables(&server.url("postgres"));
    for user in ["ada", "cat", "bob password 'a+b?'", &format!("eve password '{PASSWORD}'")] {
        assert_eq!(server.sql("postgres", &format!("create user {user} superuser")), "");
    }
    let rules = "host all postgres,ada 127.0.0.1/32 trust\nhost all bob,eve 127.0.0.1/32 scram-sha-256\n";
    put(&server, "pg_hba.conf", rules);
    reload(&server);
    let passwords = format!("*:*:*:eve:{}\n", PASSWORD.replace(':', "\\:"));
    both.write("passwords", &passwords, 0o600);
    both.write("open-passwords", &passwords, 0o644);
    both.write(".pg_service.conf", "[secure]\nsslmode=require\n", 0o600);
    let psql = server.sql("postgres", "select setting || '/psql' from pg_config where name = 'BINDIR'");
    let compare = |both: &mut Comparison, &(login, parameters, variables, expected): &Row<'_>| {
        let login = login.replace("ESCAPED", ESCAPED);
        let url = format!("postgres://{login}@127.0.0.1:{}/postgres?{parameters}", server.port());
        let mut native = Command::new(&psql);
        native.args(["-X", "-w", "-c", "select", &url]);
        both.compare(native, &url, &variables.replace("PASSWORD_TEXT", PASSWORD), expected);
    };
    POSTGRES_WITHOUT_TLS.iter().for_each(|row| compare(&mut both, row));

    let usual = Certificates::new();
    let client = Certificates::of_kind(Kind::Version1, &["cat"]);
    put(&server, "clients.crt", &fs::read_to_string(client.ca()).unwrap());
    put(&server, "pg_hba.conf", &format!("{rules}hostssl all cat 127.0.0.1/32 cert\n"));
    for setting in ["ssl = on", "ssl_ca_file = 'clients.crt'"] {
        assert_eq!(server.sql("postgres", &format!("alter system set {setting}")), "");
    }
    present(&server, &both, &usual);
    both.copy(&client.cert(), "client.pem");
    both.copy(&client.key(), "client.key");
    both.copy(&client.cert(), "cat/.postgresql/postgresql.crt");
    both.copy(&client.key(), "cat/.postgresql/postgresql.key");
    both.write("open.key", &both.sandbox.read("client.key"), 0o644);
    for (home, ca) in [("own", "ca.pem"), ("other", "other.pem"), ("crl", "ca.pem")] {
        both.copy(&both.sandbox.path(ca), &format!("{home}/.postgresql/root.crt"));
    }
    both.write("crl/.postgresql/root.crl", "", 0o600);
    POSTGRES_WITH_TLS.iter().for_each(|row| compare(&mut both, row));

    let ca_only = "sslmode=verify-ca&sslrootcert=ca.pem";
    let full = "sslmode=verify-full&sslrootcert=ca.pem";
    let stricter = |words| Differs(Encrypted, Refused, words);
    for (kind, host, with_ca_only, with_full) in [
        (Kind::Usual, "127.0.0.1", Both(Encrypted), Both(Encrypted)),
        (Kind::Usual, "db.example", Both(Encrypted), Both(Refused)),
        (Kind::SelfSigned, "127.0.0.1", Both(Encrypted), Both(Encrypted)),
        (Kind::CommonName, "127.0.0.1", Both(Encrypted), stricter("common name")),
        (Kind::MarkedAsCa, "127.0.0.1", stricter("marked as a CA"), stricter("marked as a CA")),
        (Kind::Version1, "127.0.0.1", stricter("version 1"), stricter("version 1")),
    ] {
        present(&server, &both, &Certificates::of_kind(kind, &[host]));
        for (mode, expected) in [("", Both(Encrypted)), (ca_only, with_ca_only), (full, with_full)] {
            let parameters = format!("application_name={kind:?}&{mode}");
            compare(&mut both, &("ada", parameters.trim_end_matches('&'), "", expected));
        }
    }
    for kind in Kind::INVALID {
        present(&server, &both, &Certificates::of_kind(kind, &["db.example"]));
        compare(&mut both, &("ada", &format!("{ca_only}&application_name={kind:?}"), "", Both(Refused)));
    }
    both.finish();
}

const VERIFY: &str = "--ssl-verify-server-cert --ssl-ca=ca.pem";
const IDENTITY: &str = "ssl-mode=verify_identity&ssl-ca=ca.pem";
const UNVERIFIED: &str = "--ssl --skip-ssl-verify-server-cert";

/// The client takes no URL, so a row has its options, the URL's login and parameters, environment variables,
/// and what happens.
const MARIADB: &[(&str, Row<'_>)] = &[
    ("--skip-ssl", ("ada", "ssl-mode=disabled", "", Both(Plain))),
    ("--skip-ssl", ("ada", "useSSL=false", "", Both(Plain))),
    ("--skip-ssl-verify-server-cert", ("ada", "", "", Both(Encrypted))),
    (UNVERIFIED, ("ada", "ssl-mode=PREFERRED", "", Both(Encrypted))),
    (UNVERIFIED, ("ada", "ssl-mode=required", "", Both(Encrypted))),
    (UNVERIFIED, ("ada", "useSSL=false&tls=skip-verify", "", Both(Encrypted))),
    (VERIFY, ("ada", IDENTITY, "", Both(Encrypted))),
    ("--ssl-ca=ca.pem", ("ada", "ssl-ca=c%61.pem", "", Both(Encrypted))),
    ("--ssl-ca=missing", ("ada", "ssl-ca=missing", "", Both(Refused))),
    ("--ssl-ca=/dev/null", ("ada", "ssl-ca=/dev/null", "", Both(Refused))),
    (
        "--ssl-verify-server-cert",
        ("ada", "ssl-mode=verify_identity", "SSL_CERT_FILE=ca.pem", Both(Encrypted)),
    ),
    (
        "--ssl-verify-server-cert",
        ("ada", "ssl-mode=verify_identity", "SSL_CERT_FILE=other.pem", Both(Refused)),
    ),
    (
        "--ssl-verify-server-cert",
        ("ada", "ssl-mode=required&tls=true", "SSL_CERT_FILE=other.pem", Both(Refused)),
    ),
    (
        "--ssl-verify-server-cert",
        (
            "ada",
            "ssl-mode=verify_ca",
            "SSL_CERT_FILE=ca.pem",
            Differs(Encrypted, Refused, "`verify_ca` without"),
        ),
    ),
    (
        "--ssl-verify-server-cert --ssl-ca=other.pem",
        ("ada", "ssl-mode=verify_identity&ssl-ca=other.pem", "SSL_CERT_FILE=ca.pem", Both(Refused)),
    ),
    (VERIFY, ("cat", IDENTITY, "", Both(Refused))),
    (
        "--ssl-ca=ca.pem --ssl-cert=client.pem --ssl-key=client.key",
        ("cat", "ssl-ca=ca.pem&ssl-cert=client.pem&ssl-key=client.key", "", Both(Encrypted)),
    ),
    (
        "--ssl-ca=ca.pem --ssl-cert=client.pem --ssl-key=missing",
        ("cat", "ssl-ca=ca.pem&ssl-cert=client.pem&ssl-key=missing", "", Both(Refused)),
    ),
    ("--skip-ssl -pPASSWORD_TEXT", ("eve:ESCAPED", "ssl-mode=disabled", "", Both(Plain))),
    ("--skip-ssl -pwrong", ("eve:wrong", "", "", Both(Refused))),
    ("--skip-ssl", ("eve", "", "MYSQL_PWD=PASSWORD_TEXT", Differs(Plain, Refused, "`MYSQL_PWD`"))),
];

#[test]
fn thorough_a_mysql_url_means_what_its_options_mean_to_the_mariadb_client() {
    let usual = Certificates::new();
    let files = [("ca", usual.ca()), ("cert", usual.cert()), ("key", usual.key())];
    let settings = files.map(|(name, path)| format!("--ssl-{name}={}", path.display()));
    let server = MariaDb::start_with(&settings.each_ref().map(String::as_str));
    let log =
        server.sql("mysql", "set global general_log = on; select concat(@@datadir, @@general_log_file)");
    let page = include_str!("../../../../docs/stores/mysql.md");
    let mut both = Comparison::new(page, [" on app using ", "SSL/TLS"], log);
    server.create_database("app");
    both.create_tables(&server.url("app"));
    for (user, needs) in
        [("ada", ""), ("cat", "require x509"), ("eve", &format!("identified by '{PASSWORD}'"))]
    {
        let user = format!("{user}@'127.0.0.1'");
        let create = format!("set names utf8mb4; create user {user} {needs}; grant all on app.* to {user}");
        assert_eq!(server.sql("mysql", &create), "");
    }
    for (from, name) in [(usual.ca(), "ca.pem"), (usual.cert(), "client.pem"), (usual.key(), "client.key")] {
        both.copy(&from, name);
    }
    let compare = |both: &mut Comparison,
                   options: &str,
                   (login, parameters, variables, expected): Row<'_>| {
        let user = login.split(':').next().unwrap();
        let port = server.port();
        let mut native = Command::new("mariadb");
        native.args([
            "--no-defaults",
            "-h127.0.0.1",
            &format!("-P{port}"),
            "-u",
            user,
            "-Dapp",
            "-e",
            "do 1",
        ]);
        native.args(options.split(' ').map(|one| one.replace("PASSWORD_TEXT", PASSWORD)));
        let url = format!("mysql://{}@127.0.0.1:{port}/app?{parameters}", login.replace("ESCAPED", ESCAPED));
        both.compare(native, &url, &variables.replace("PASSWORD_TEXT", PASSWORD), expected)
    };
    for (options, row) in MARIADB {
        compare(&mut both, options, *row);
    }

    let ca_only = "ssl-mode=verify_ca&ssl-ca=ca.pem";
    let other_ca = "ssl-mode=verify_ca&ssl-ca=other.pem";
    for (kind, host, options, parameters, expected, words) in [
        (Kind::CommonName, "127.0.0.1", VERIFY, ca_only, Both(Encrypted), ""),
        (
            Kind::CommonName,
            "127.0.0.1",
            "--ssl-verify-server-cert --ssl-ca=other.pem",
            other_ca,
            Both(Refused),
            "not signed",
        ),
        (
            Kind::CommonName,
            "127.0.0.1",
            VERIFY,
            IDENTITY,
            Differs(Encrypted, Refused, "common name"),
            "subjectAltName",
        ),
        (Kind::Usual, "db.example", VERIFY, IDENTITY, Both(Refused), "ssl-mode=verify_ca"),
        (Kind::Expired, "127.0.0.1", VERIFY, ca_only, Both(Refused), "expired"),
        (
            Kind::SelfSigned,
            "127.0.0.1",
            VERIFY,
            ca_only,
            Differs(Encrypted, Refused, "marked as a CA"),
            "CA:FALSE",
        ),
        (
            Kind::Version1,
            "127.0.0.1",
            UNVERIFIED,
            "ssl-mode=required",
            Differs(Encrypted, Refused, "version 1"),
            "version 1",
        ),
    ] {
        let shown = Certificates::of_kind(kind, &[host]);
        for (from, to) in [(shown.ca(), usual.ca()), (shown.cert(), usual.cert()), (shown.key(), usual.key())]
        {
            fs::copy(from, to).unwrap();
        }
        both.copy(&shown.ca(), "ca.pem");
        assert_eq!(server.sql("mysql", "flush ssl"), "");
        let said = compare(&mut both, options, ("ada", parameters, "", expected));
        assert!(said.contains(words), "{kind:?}: {said}");
    }

    let no_ca =
        ("ada", "ssl-mode=verify_identity", "SSL_CERT_FILE=missing;SSL_CERT_DIR=missing", Both(Refused));
    let said = compare(&mut both, "--ssl-verify-server-cert", no_ca);
    assert!(said.contains("SSL_CERT_FILE"), "{said}");
    both.finish();
}
