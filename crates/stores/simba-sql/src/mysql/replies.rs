//! Parses the replies of the procedures into the types of the contract.

use std::{collections::HashSet, sync::Arc, time::Duration};

use mysql_async::{FromValueError, Row, prelude::FromValue};
use simba_backend::{
    Acquired, Claim, Claimed, Claims, FencingToken, Grant, Held, KeepAlive, Outcome, Owned, Owner, Released,
    VersionStep,
};

use super::login::ResultSets;
use crate::{
    names::StoredNames,
    server::{Parsed, micros, owner, planned, step, token, version},
};

pub(crate) fn column<T: FromValue>(row: &Row, index: usize) -> Parsed<T> {
    let found: Option<Result<T, FromValueError>> = row.get_opt(index);
    found.ok_or_else(|| format!("column {index} is missing"))?.map_err(|error| error.to_string())
}

pub(crate) fn rows(results: &ResultSets, index: usize) -> Parsed<&[Row]> {
    results.get(index).map(Vec::as_slice).ok_or_else(|| format!("result {index} is missing"))
}

pub(crate) fn only(results: &ResultSets) -> Parsed<&Row> {
    rows(results, 0)?.first().ok_or_else(|| "the first result is empty".to_owned())
}

/// The owner in the columns node, host, pid and client, from this one on.
pub(crate) fn owner_of(row: &Row, from: usize) -> Parsed<Arc<Owner>> {
    let node: String = column(row, from)?;
    let host: String = column(row, from + 1)?;
    Ok(owner(&node, &host, column(row, from + 2)?, column(row, from + 3)?))
}

pub(crate) fn keep_alive(results: &ResultSets, keys: &StoredNames) -> Parsed<KeepAlive> {
    let row = only(results)?;
    let Some(current) = column::<Option<i64>>(row, 0)? else { return Ok(KeepAlive::Expired) };
    let remaining = micros(column(row, 1)?);
    let Some(list) = results.get(1) else {
        return Ok(KeepAlive::Alive { remaining, owned: Owned::Unchanged });
    };
    let mut leases = Vec::with_capacity(list.len());
    for row in list {
        // All leases of a session are in its client's namespace, unless a person has changed the row.
        if let Some(name) = keys.name(&column::<String>(row, 0)?) {
            leases.push(Grant { name, token: token(column(row, 1)?)? });
        }
    }
    Ok(KeepAlive::Alive { remaining, owned: Owned::Listed { version: version(current)?, leases } })
}

/// The versions before and after; `None` if the session is over.
fn steps(results: &ResultSets) -> Parsed<Option<VersionStep>> {
    let row = only(results)?;
    let Some(before) = column::<Option<i64>>(row, 0)? else { return Ok(None) };
    step(before, column(row, 1)?).map(Some)
}

pub(crate) fn acquired(results: &ResultSets, names: usize) -> Parsed<Acquired> {
    let Some(step) = steps(results)? else { return Ok(Acquired::Expired) };
    if names == 1 && results.len() == 1 {
        // A free lease: its token follows the versions.
        let token = token(column(only(results)?, 2)?)?;
        return Ok(Acquired::Judged { step, outcomes: vec![Outcome::Won { token }] });
    }
    let list = rows(results, 1)?;
    if list.len() != names {
        return Err(format!("{} results for {names} names", list.len()));
    }
    let outcomes = list.iter().map(outcome).collect::<Parsed<_>>()?;
    Ok(Acquired::Judged { step, outcomes })
}

fn outcome(row: &Row) -> Parsed<Outcome> {
    // A keyed lock that was released during the call has no row.
    let Some(found) = column(row, 0)? else {
        return Ok(Outcome::Held(Held { remaining: Some(Duration::ZERO), ..Held::default() }));
    };
    let token = token(found)?;
    if column(row, 1)? {
        return Ok(Outcome::Won { token });
    }
    let Some(left) = column::<Option<i64>>(row, 6)? else {
        return Ok(Outcome::Held(Held { token: Some(token), ..Held::default() }));
    };
    Ok(Outcome::Held(Held {
        holder: Some(owner_of(row, 2)?),
        token: Some(token),
        // Rounded up, because the server rounds down.
        remaining: Some(micros(left.saturating_add(1))),
    }))
}

/// The result, and how many leases were not released because transactions use them.
pub(crate) fn released(results: &ResultSets) -> Parsed<(Released, i64)> {
    Ok((Released { step: steps(results)? }, column(only(results)?, 2)?))
}

/// The grants that are not among the rows, each of which has a name and a token.
pub(crate) fn unowned(grants: &[Grant], owned: &[Row], keys: &StoredNames) -> Parsed<Vec<Grant>> {
    let parse = |row| Ok((column(row, 0)?, column(row, 1)?));
    let owned: HashSet<(String, u64)> = owned.iter().map(parse).collect::<Parsed<_>>()?;

    let is_unowned = |grant: &&Grant| !owned.contains(&(keys.key(&grant.name), grant.token.get()));
    Ok(grants.iter().filter(is_unowned).cloned().collect())
}

/// Whether another client was in the turnstile, and whether this one is now.
pub(crate) fn admission(results: &ResultSets) -> Parsed<(bool, bool)> {
    let row = only(results)?;
    Ok((column(row, 0)?, column(row, 1)?))
}

/// A single token.
pub(crate) fn current_token(results: &ResultSets) -> Parsed<FencingToken> {
    token(column(only(results)?, 0)?)
}

/// A single yes or no.
pub(crate) fn truth(results: &ResultSets) -> Parsed<bool> {
    column(only(results)?, 0)
}

pub(crate) fn claimed(results: &ResultSets) -> Parsed<Claimed> {
    let row = only(results)?;
    match column::<i64>(row, 0)? {
        0 => Ok(Claimed::NotOwner),
        1 => Ok(Claimed::Granted),
        2 => claim(row, 1).map(Claimed::Refused),
        other => Err(format!("{other} is not the result of a claim")),
    }
}

/// The claim in three columns, from this one on.
pub(crate) fn claim(row: &Row, from: usize) -> Parsed<Claim> {
    Ok(Claim {
        planned: planned(column(row, from)?)?,
        token: token(column(row, from + 1)?)?,
        finished: column(row, from + 2)?,
    })
}

/// Claims, each followed by its key.
pub(crate) fn named_claims(results: &ResultSets, names: &StoredNames) -> Parsed<Claims> {
    let named = |row| {
        let name = names.name(&column::<String>(row, 3)?).ok_or("a claim has an invalid name")?;
        Ok((name, claim(row, 0)?))
    };
    rows(results, 0)?.iter().map(named).collect()
}
