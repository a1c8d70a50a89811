//! Parses the replies of the scripts into the types of the contract.

use std::{collections::HashSet, sync::Arc, time::Duration};

use redis::Value;
use simba_backend::{
    Acquired, Claim, Claimed, FencingToken, Grant, Held, KeepAlive, LeaseName, NodeLabel, Outcome, Owned,
    Owner, Ownership, PlannedInstant, Record, RecordVersion, ReleaseReport, Released, Version, VersionStep,
};

/// A value, or what is wrong with the reply.
pub(crate) type Parsed<T> = Result<T, &'static str>;

pub(crate) fn micros(text: &str) -> Parsed<Duration> {
    text.parse().map(Duration::from_micros).map_err(|_| "a time is not a number")
}

pub(crate) fn token(text: &str) -> Parsed<FencingToken> {
    text.parse().map_err(|_| "a token is invalid")
}

pub(crate) fn name(text: &str) -> Parsed<LeaseName> {
    LeaseName::stored(text).map_err(|_| "a lease name is invalid")
}

fn version(text: &str) -> Parsed<Version> {
    text.parse().map(Version).map_err(|_| "a version is not a number")
}

pub(crate) fn owner(node: &str, host: &str, pid: &str, client: &str) -> Parsed<Owner> {
    Ok(Owner {
        node: NodeLabel::sanitized(node),
        host: NodeLabel::sanitized(host),
        pid: pid.parse().map_err(|_| "a process id is not a number")?,
        version: client.to_owned(),
    })
}

pub(crate) fn ownership(reply: &[String]) -> Parsed<(LeaseName, Ownership)> {
    let [lease, granted, session, known, left] = reply else { return Err("an owner is incomplete") };
    let session = session.parse().map_err(|_| "a session id is invalid")?;

    Ok((name(lease)?, Ownership::new(token(granted)?, session, version(known)?, micros(left)?)))
}

pub(crate) fn keep_alive(reply: Option<Vec<String>>) -> Parsed<KeepAlive> {
    let Some(reply) = reply else { return Ok(KeepAlive::Expired) };
    let [lease, rest @ ..] = reply.as_slice() else { return Err("the lease duration is missing") };
    let owned = match rest {
        [] => Owned::Unchanged,
        [known, leases @ ..] => {
            let (pairs, []) = leases.as_chunks() else { return Err("a lease has no token") };
            let grant =
                |[lease, granted]: &[String; 2]| Ok(Grant { name: name(lease)?, token: token(granted)? });
            Owned::Listed {
                version: version(known)?,
                leases: pairs.iter().map(grant).collect::<Parsed<_>>()?,
            }
        }
    };
    Ok(KeepAlive::Alive { remaining: micros(lease)?, owned })
}

/// The reply is nothing, a text, or a text and the holders to which it refers.
pub(crate) fn acquired(reply: Value) -> Parsed<Acquired> {
    let (outcomes, holders) = match reply {
        Value::Nil => return Ok(Acquired::Expired),
        Value::Array(mut parts) if !parts.is_empty() => {
            let holders = parts.split_off(1);
            (parts.swap_remove(0), holders)
        }
        outcomes => (outcomes, Vec::new()),
    };
    let outcomes: String = redis::from_redis_value(outcomes).map_err(|_| "the outcomes are not text")?;
    let holders = holders.into_iter().map(holder).collect::<Parsed<Vec<_>>>()?;

    let mut words = outcomes.split(' ');
    let before = version(words.next().unwrap_or_default())?;
    let mut after = before;

    let outcome = |word: &str| match word.split_at_checked(1) {
        Some(("W", won)) => {
            after.0 += 1;
            Ok(Outcome::Won { token: token(won)? })
        }
        Some(("O", own)) => Ok(Outcome::Won { token: token(own)? }),
        Some(("H", held)) => {
            let (index, tok) = held.split_once(':').ok_or("an outcome has no token")?;
            let index: usize = index.parse().map_err(|_| "an outcome has no holder")?;
            let (left, who) = index
                .checked_sub(1)
                .and_then(|index| holders.get(index))
                .ok_or("an outcome refers to a missing holder")?;
            Ok(Outcome::Held(Held {
                holder: Some(Arc::clone(who)),
                token: Some(token(tok)?),
                // Rounded up, so that it is never too short.
                remaining: Some(*left + Duration::from_micros(1)),
            }))
        }
        Some(("K", last)) => Ok(Outcome::Held(Held { token: token(last).ok(), ..Held::default() })),
        // The name has used its last token, 2^63 - 1.
        Some(("X", "")) => Ok(Outcome::Held(Held::default())),
        _ => Err("an outcome is unknown"),
    };

    let outcomes = words.map(outcome).collect::<Parsed<_>>()?;
    Ok(Acquired::Judged { step: VersionStep { before, after }, outcomes })
}

fn holder(reply: Value) -> Parsed<(Duration, Arc<Owner>)> {
    let parts: Vec<String> = redis::from_redis_value(reply).map_err(|_| "a holder is not a list")?;
    match parts.as_slice() {
        [left, node, host, pid, client] => Ok((micros(left)?, Arc::new(owner(node, host, pid, client)?))),
        _ => Err("a holder has an unexpected number of fields"),
    }
}

/// The reply is nothing, the version before if all grants were released, or the versions before and after
/// with the names that were.
pub(crate) fn released(reply: &Value, grants: &[Grant]) -> Parsed<ReleaseReport> {
    let number = |value: i64| u64::try_from(value).map_err(|_| "a version is negative");
    let released = |before, after| Released {
        step: Some(VersionStep { before: Version(before), after: Version(after) }),
    };

    match reply {
        Value::Nil => Ok(ReleaseReport::expired()),
        Value::Int(before) => Ok(released(number(*before)?, number(*before)? + grants.len() as u64).into()),
        Value::Array(parts) => {
            let [Value::Int(before), Value::Int(after), freed] = parts.as_slice() else {
                return Err("a version is not a number");
            };
            let freed: HashSet<String> =
                redis::from_redis_value(freed.clone()).map_err(|_| "the freed leases are not a list")?;
            let lost = grants.iter().filter(|grant| !freed.contains(grant.name.as_str())).cloned().collect();

            Ok(ReleaseReport::new(released(number(*before)?, number(*after)?), lost))
        }
        _ => Err("the result of a release is unknown"),
    }
}

pub(crate) fn claimed(reply: Option<Vec<String>>) -> Parsed<Claimed> {
    match reply.as_deref() {
        None => Ok(Claimed::NotOwner),
        Some([word]) if word == "G" => Ok(Claimed::Granted),
        Some(record) => claim(record).map(Claimed::Refused),
    }
}

pub(crate) fn record(reply: &[String]) -> Parsed<Record> {
    let [lease, value] = reply else { return Err("a record has an unexpected number of fields") };
    let lease = name(lease)?;

    // The version is read as in `record.lua`, so that a write can replace a value that was edited manually.
    let packed = value.trim_start_matches(|c: char| c.is_ascii_digit());
    let version = RecordVersion(value[..value.len() - packed.len()].parse().unwrap_or(0));
    Ok(Record::from_packed(lease, version, packed.strip_prefix(' ').unwrap_or(value)))
}

pub(crate) fn named_claim(reply: &[String]) -> Parsed<(LeaseName, Claim)> {
    let (lease, fields) = reply.split_first().ok_or("a claim has no name")?;
    Ok((name(lease)?, claim(fields)?))
}

pub(crate) fn claim(record: &[String]) -> Parsed<Claim> {
    let [at, tok, done] = record else { return Err("a claim has an unexpected number of fields") };
    let millis = at.parse().ok().and_then(PlannedInstant::from_millis);
    let planned = millis.ok_or("a scheduled time is invalid")?;
    Ok(Claim { planned, token: token(tok)?, finished: done == "1" })
}
