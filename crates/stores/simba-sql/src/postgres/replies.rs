//! Parses the replies of the functions into the types of the contract.

use std::{sync::Arc, time::Duration};

use simba_backend::{
    Acquired, Claim, Claimed, Claims, FencingToken, Grant, Held, KeepAlive, Outcome, Owned, Owner, Released,
};
use tokio_postgres::{
    Row,
    types::{FromSql, ToSql, Type},
};

use crate::{
    names::StoredNames,
    server::{Parsed, micros, owner, planned, step, token, version},
};

/// A parameter and its type. Statements are not prepared, because a pooler may give the next call another
/// connection.
pub(crate) type Param<'a> = (&'a (dyn ToSql + Sync), Type);

pub(crate) fn column<'a, T: FromSql<'a>>(row: &'a Row, index: usize) -> Parsed<T> {
    row.try_get(index).map_err(|error| error.to_string())
}

pub(crate) fn keep_alive(rows: &[Row], keys: &StoredNames) -> Parsed<KeepAlive> {
    let Some(row) = rows.first() else { return Ok(KeepAlive::Expired) };
    let remaining = micros(column(row, 0)?);
    let Some(names) = column::<Option<Vec<String>>>(row, 2)? else {
        return Ok(KeepAlive::Alive { remaining, owned: Owned::Unchanged });
    };

    let mut leases = Vec::with_capacity(names.len());
    for (key, value) in names.iter().zip(column::<Vec<i64>>(row, 3)?) {
        // All leases of a session are in its client's namespace, unless a person has changed the row.
        if let Some(name) = keys.name(key) {
            leases.push(Grant { name, token: token(value)? });
        }
    }

    let version = version(column(row, 1)?)?;
    Ok(KeepAlive::Alive { remaining, owned: Owned::Listed { version, leases } })
}

/// The reply for these keys. Those that the store reserves for other sessions have no results.
pub(crate) fn acquired(rows: &[Row], keys: &[String]) -> Parsed<Acquired> {
    let Some(row) = rows.first() else { return Ok(Acquired::Expired) };
    let step = step(column(row, 0)?, column(row, 1)?)?;
    let reserved: Vec<&str> = column(row, 9)?;

    let expected = keys.iter().filter(|key| !reserved.contains(&key.as_str())).count();
    let tokens = column::<Option<Vec<i64>>>(row, 2)?.unwrap_or_default();
    let holder_numbers = column::<Option<Vec<Option<i64>>>>(row, 3)?.unwrap_or_default();
    let holders = holders(row)?;
    if tokens.len() != expected || holder_numbers.len() != expected {
        return Err(format!("{} results for {expected} names", tokens.len()));
    }

    // Holder 0 is the caller, and the others count from 1. A lease without one is locked by a transaction.
    let judge = |(value, number): (i64, Option<i64>)| {
        let token = token(value)?;
        let Some(number) = number else {
            return Ok(Outcome::Held(Held { token: Some(token), ..Held::default() }));
        };
        if number == 0 {
            return Ok(Outcome::Won { token });
        }

        let found = usize::try_from(number - 1).ok().and_then(|index| holders.get(index));
        let (holder, remaining) = found.ok_or_else(|| format!("holder {number} is missing"))?;
        Ok(Outcome::Held(Held {
            holder: Some(Arc::clone(holder)),
            token: Some(token),
            remaining: Some(*remaining),
        }))
    };

    let mut judged = tokens.into_iter().zip(holder_numbers).map(judge);
    let outcome_of = |key: &String| {
        let is_reserved = reserved.contains(&key.as_str());
        let outcome = if is_reserved { Some(Ok(Outcome::Held(Held::default()))) } else { judged.next() };
        outcome.unwrap_or_else(|| Err(format!("{key} has no result")))
    };
    let outcomes = keys.iter().map(outcome_of).collect::<Parsed<_>>()?;

    Ok(Acquired::Judged { step, outcomes })
}

fn holders(row: &Row) -> Parsed<Vec<(Arc<Owner>, Duration)>> {
    let Some(nodes) = column::<Option<Vec<String>>>(row, 4)? else { return Ok(Vec::new()) };
    let hosts: Vec<String> = column(row, 5)?;
    let pids: Vec<i64> = column(row, 6)?;
    let clients: Vec<String> = column(row, 7)?;
    let micros_left: Vec<i64> = column(row, 8)?;

    let columns = nodes.iter().zip(hosts).zip(pids).zip(clients);
    let owners = columns.map(|(((node, host), pid), client)| owner(node, &host, pid, client));
    Ok(owners.zip(micros_left.into_iter().map(remaining)).collect())
}

/// The reply for one lease: the versions, the token, the holder's number, and the holder.
pub(crate) fn acquired_one(rows: &[Row]) -> Parsed<Acquired> {
    let row = rows.first().ok_or("the reply is empty")?;
    let Some(words) = column::<Option<Vec<Option<&str>>>>(row, 0)? else { return Ok(Acquired::Expired) };

    let text = |index: usize| words.get(index).copied().flatten();
    let number = |index| {
        let word = text(index).ok_or_else(|| format!("value {index} is missing"))?;
        word.parse::<i64>().map_err(|_| format!("{word:?} is not a number"))
    };

    let step = step(number(0)?, number(1)?)?;
    if text(2).is_none() {
        // The store reserves the lease for another session.
        return Ok(Acquired::Judged { step, outcomes: vec![Outcome::Held(Held::default())] });
    }

    let token = token(number(2)?)?;
    let outcome = match (text(3), text(4), text(5), text(7)) {
        (Some("0"), ..) => Outcome::Won { token },
        (Some(_), Some(node), Some(host), Some(client)) => Outcome::Held(Held {
            holder: Some(owner(node, host, number(6)?, client.to_owned())),
            token: Some(token),
            remaining: Some(remaining(number(8)?)),
        }),
        _ => Outcome::Held(Held { token: Some(token), ..Held::default() }),
    };

    Ok(Acquired::Judged { step, outcomes: vec![outcome] })
}

/// The reply for keyed locks: a row for each, in the form of one lease.
pub(crate) fn acquired_keys(rows: &[Row]) -> Parsed<Acquired> {
    let mut all = Acquired::Expired;
    for row in rows.chunks(1) {
        match (&mut all, acquired_one(row)?) {
            (Acquired::Judged { outcomes, .. }, Acquired::Judged { outcomes: one, .. }) => {
                outcomes.extend(one)
            }
            (_, first) => all = first,
        }
    }

    Ok(all)
}

/// Rounded up, because the server rounds down.
fn remaining(left_us: i64) -> Duration {
    micros(left_us.saturating_add(1))
}

/// The reply for one lease; see [`released`].
pub(crate) fn released_one(rows: &[Row]) -> Parsed<(Released, i64)> {
    match column::<Option<Vec<i64>>>(rows.first().ok_or("the reply is empty")?, 0)?.as_deref() {
        None => Ok((Released { step: None }, 0)),
        Some(&[before, after, busy]) => Ok((Released { step: Some(step(before, after)?) }, busy)),
        Some(other) => Err(format!("{other:?} is not the result of a release")),
    }
}

/// The result, and how many leases were not released because transactions use them.
pub(crate) fn released(rows: &[Row]) -> Parsed<(Released, i64)> {
    let Some(row) = rows.first() else { return Ok((Released { step: None }, 0)) };
    Ok((Released { step: Some(step(column(row, 0)?, column(row, 1)?)?) }, column(row, 2)?))
}

/// The grants of a release that the session did not own. The reply has their positions, counted from 1.
pub(crate) fn unowned(grants: &[Grant], rows: &[Row]) -> Parsed<Vec<Grant>> {
    let Some(row) = rows.first() else { return Ok(Vec::new()) };
    let positions: Vec<i64> = column(row, 3)?;

    let unowned = (1..).zip(grants).filter(|(position, _)| positions.contains(position));
    Ok(unowned.map(|(_, grant)| grant.clone()).collect())
}

/// No row: the session does not own the lease. A row without an instant: granted.
pub(crate) fn claimed(rows: &[Row]) -> Parsed<Claimed> {
    let Some(row) = rows.first() else { return Ok(Claimed::NotOwner) };
    match column::<Option<i64>>(row, 0)? {
        None => Ok(Claimed::Granted),
        Some(_) => claim(row).map(Claimed::Refused),
    }
}

pub(crate) fn claim(row: &Row) -> Parsed<Claim> {
    Ok(Claim {
        planned: planned(column(row, 0)?)?,
        token: token(column(row, 1)?)?,
        finished: column(row, 2)?,
    })
}

/// Claims, each followed by its key.
pub(crate) fn named_claims(rows: &[Row], names: &StoredNames) -> Parsed<Claims> {
    let named = |row| Ok((names.name(column(row, 3)?).ok_or("a claim has an invalid name")?, claim(row)?));
    rows.iter().map(named).collect()
}

/// A single token.
pub(crate) fn current_token(rows: &[Row]) -> Parsed<FencingToken> {
    token(column(rows.first().ok_or("the reply is empty")?, 0)?)
}

/// A single yes or no.
pub(crate) fn truth(rows: &[Row]) -> Parsed<bool> {
    column(rows.first().ok_or("the reply is empty")?, 0)
}
