//! `simba doctor`: examines the file.

use std::{fs, os::unix::fs::PermissionsExt, time::Duration};

use rusqlite::{Connection, OpenFlags};
use simba_backend::{
    Examination, Failure, Finding, Level, MissingObjects, SchemaState, Survives, TokenPromise,
};

use super::{
    catalog,
    clock::{Limit, StoreClock, wait_clock},
    config::SqliteConfig,
    connection::{Create, Durability, LazyConnection},
    failure::before,
    file::{beside, check_access, check_file, wake_path},
    log::FileConnection,
    platform::{FileWatch, loses_files},
    schema,
    statements::Statements,
};
use crate::inventory::{
    describe, incomplete,
    requirements::{is_refused, unmet},
};

pub(crate) fn find_schema(config: &SqliteConfig, limit: Limit) -> Result<SchemaState, Failure> {
    Ok(read_file(config, limit, schema::find)?.unwrap_or(SchemaState::Missing))
}

pub(crate) fn missing_objects(config: &SqliteConfig, limit: Limit) -> Result<MissingObjects, Failure> {
    let found = read_file(config, limit, schema::inventory)?.unwrap_or_default();
    let flaws = read_file(config, limit, catalog::flaws)?.unwrap_or_default();
    Ok(describe(&schema::missing(&found)).into_iter().chain(unmet(&flaws)).collect())
}

pub(crate) fn check_tables(config: &SqliteConfig, limit: Limit) -> Result<Vec<Finding>, Failure> {
    Ok(read_file(config, limit, catalog::check_tables)?.unwrap_or_default())
}

/// Reads a file that need not have the tables; `None` if there is no file.
fn read_file<T>(
    config: &SqliteConfig,
    limit: Limit,
    read: fn(&Connection) -> rusqlite::Result<T>,
) -> Result<Option<T>, Failure> {
    if !config.path().exists() {
        return Ok(None);
    }
    check_file(config, false)?;

    let read = |conn: &mut Connection| read(conn).map_err(|error| before(config.path(), &error));
    Ok(Some(FileConnection::open(config, OpenFlags::SQLITE_OPEN_READ_ONLY, limit, read)?.1))
}

pub(crate) fn examine(
    config: &SqliteConfig,
    statements: &Statements,
    connection: &mut LazyConnection,
    limit: Limit,
) -> Examination {
    // The next step explains a file that cannot be read.
    let flaws = check_tables(config, limit).unwrap_or_default();
    if is_refused(&flaws) {
        return Examination { findings: flaws, tokens: None };
    }

    let median = match round_trip(connection, limit) {
        Ok(median) => median.as_secs_f64() * 1e3,
        Err(failure) => return Examination::failed(failure.message, ""),
    };
    let reachable = format!("store reachable, {median:.2} ms median latency of 9 write transactions");
    let mut findings = vec![Finding::ok(reachable)];
    findings.push(match find_schema(config, limit) {
        Ok(SchemaState::Present) => Finding::ok(format!("tables of schema version {}", schema::VERSION)),
        Ok(SchemaState::Missing | SchemaState::NotNeeded) => {
            Finding::fail("Simba's tables are missing", "run `simba schema apply`")
        }
        Ok(SchemaState::Other(version)) => {
            let advice = format!("this version of Simba needs schema version {}", schema::VERSION);
            Finding::fail(format!("tables of schema version {version}"), advice)
        }
        Err(failure) => Finding::fail(failure.message, ""),
    });

    if let Ok(found) = connection.read(limit, schema::inventory) {
        findings.extend(incomplete(&describe(&schema::missing(&found))));
        findings.extend(found.migration_tools(schema::MOVE_AWAY));
    }

    findings.extend(flaws);
    findings.extend(counts(statements, connection, limit));
    findings.push(wake_finding(config));
    findings.push(space(config));
    findings.extend(log_size(config));
    findings.extend(permissions(config));
    findings.push(clock_finding(&statements.clock));
    let host = "this host only: SQLite leases do not work on network file systems or across hosts";
    findings.push(Finding::new(Level::Note, host, ""));
    Examination { findings, tokens: Some(promise(config)) }
}

fn round_trip(connection: &mut LazyConnection, limit: Limit) -> Result<Duration, Failure> {
    let mut times = [Duration::ZERO; 9];
    for time in &mut times {
        let start = wait_clock();
        connection.write(Create::No, Durability::Synced, limit, |tx| {
            tx.execute("update simba_meta set value = value where key = 'schema'", [])
        })?;
        *time = Duration::from_nanos(wait_clock().saturating_sub(start));
    }
    times.sort_unstable();
    Ok(times[4])
}

fn counts(statements: &Statements, connection: &mut LazyConnection, limit: Limit) -> Vec<Finding> {
    let now = statements.clock.now();
    let counted = connection.read(limit, |conn| {
        let mut live = 0;
        let mut over = 0;
        let mut sessions = conn.prepare("select clock, expires_ns from simba_session")?;
        let mut rows = sessions.query([])?;
        while let Some(row) = rows.next()? {
            let is_live = statements.is_live(&row.get::<_, String>(0)?, row.get(1)?, now);
            *(if is_live { &mut live } else { &mut over }) += 1;
        }

        let leases = conn.query_row("select count(*) from simba_lease", [], |row| row.get::<_, i64>(0))?;
        let check: String = conn.query_row("pragma quick_check(1)", [], |row| row.get(0))?;
        Ok((live, over, leases, check))
    });

    match counted {
        Ok((live, over, leases, check)) => vec![
            Finding::ok(format!("{live} live sessions, {over} expired, {leases} lease names")),
            if check == "ok" {
                Finding::ok("the file passes the integrity check")
            } else {
                Finding::fail(format!("the file is corrupt: {check}"), "restore a backup, or use a new file")
            },
        ],
        Err(failure) => vec![Finding::fail(failure.message, "")],
    }
}

fn wake_finding(config: &SqliteConfig) -> Finding {
    if let Err(failure) = check_access(config.path(), "-wake") {
        return Finding::new(Level::Warn, "releases may wake waiting processes late", failure.message);
    }
    match FileWatch::new() {
        Ok(_) => {
            let wake = wake_path(config.path());
            Finding::ok(format!(
                "releases wake waiting processes {}, through {}",
                FileWatch::DELAY,
                wake.display()
            ))
        }
        Err(error) => Finding::new(
            Level::Warn,
            format!("cannot watch for releases ({error}): waiting processes find free leases by polling"),
            "raise fs.inotify.max_user_instances",
        ),
    }
}

/// SQLite moves the log into the file now and then, unless a process reads an old state all the time.
fn log_size(config: &SqliteConfig) -> Option<Finding> {
    const LARGE: u64 = 64 << 20;
    let size = fs::metadata(beside(config.path(), "-wal")).ok()?.len();
    let text = format!("the write-ahead log has grown to {} MiB", size >> 20);
    let advice = "look for a process that keeps a read transaction open on the file, and stop it";
    (size >= LARGE).then(|| Finding::new(Level::Warn, text, advice))
}

fn permissions(config: &SqliteConfig) -> Option<Finding> {
    let mode = fs::metadata(config.path()).ok()?.permissions().mode();
    let text = "every user of this host can write to the file, and so revoke or take any lease";
    let advice = format!("chmod o-w {}", config.path().display());
    (mode & 0o002 != 0).then(|| Finding::new(Level::Warn, text, advice))
}

fn clock_finding(clock: &StoreClock) -> Finding {
    let after = if clock.proves_reboots() {
        "a reboot ends all sessions"
    } else {
        "this container hides the kernel's boot id, so a session may last for one more lease duration after a reboot"
    };
    let text = format!(
        "leases expire by this host's boot-time clock, which all processes share; {after} (boot {})",
        clock.domain()
    );
    Finding::ok(text)
}

fn promise(config: &SqliteConfig) -> TokenPromise {
    match loses_files(config.path()) {
        Some(when) => TokenPromise {
            survives: Survives::WhileItRuns,
            reason: format!(
                "tokens survive the crash of a process, but {when}; they then restart at 1, and a resource that has seen higher ones \
                 rejects every owner"
            ),
            advice: "put the file on persistent storage".into(),
        },
        None => TokenPromise {
            survives: Survives::Crash,
            reason: "the store syncs each token to disk before it replies".into(),
            advice: "to share leases between hosts, use a server-based store".into(),
        },
    }
}

fn space(config: &SqliteConfig) -> Finding {
    match rustix::fs::statvfs(config.path()) {
        Ok(stat) => {
            let free = stat.f_bavail.saturating_mul(stat.f_frsize) >> 20;
            let text = format!("{free} MiB free on the file's disk");
            if free < 64 {
                Finding::new(
                    Level::Warn,
                    text,
                    "free some space: on a full disk no node can acquire or renew a lease",
                )
            } else {
                Finding::ok(text)
            }
        }
        Err(error) => Finding::new(Level::Note, format!("cannot read the free space ({error})"), ""),
    }
}
