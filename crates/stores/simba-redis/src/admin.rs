//! Administration: the replies of an inspection and of a forced release.

use std::sync::Arc;

use simba_backend::{Forced, HeldRecord, Inspection, LeaseRecord};

use crate::replies::{Parsed, micros, name, owner, token};

/// A page of leases. The reply has one record more than `limit` if there are more.
pub(crate) fn inspection(reply: &[Vec<String>], limit: usize) -> Parsed<Inspection> {
    let record = |one: &Vec<String>| {
        let (lease, tok, held) = match one.as_slice() {
            [lease, tok] => (lease, tok, None),
            [lease, tok, session, node, host, pid, client, held_for, renewed, left] => {
                let held = HeldRecord {
                    session: session.parse().map_err(|_| "a session id is invalid")?,
                    owner: Arc::new(owner(node, host, pid, client)?),
                    held_for: micros(held_for)?,
                    renewed_ago: micros(renewed)?,
                    remaining: micros(left)?,
                };
                (lease, tok, Some(held))
            }
            _ => return Err("a lease has an unexpected number of fields"),
        };
        Ok(LeaseRecord { name: name(lease)?, token: token(tok)?, held })
    };

    let leases = reply.iter().take(limit).map(record).collect::<Parsed<_>>()?;
    Ok(Inspection { leases, more: reply.len() > limit })
}

pub(crate) fn forced(reply: &[String]) -> Parsed<Forced> {
    match reply {
        [word] if word == "N" => Ok(Forced::Free),
        [word, tok] if word == "O" => Ok(Forced::Other { token: token(tok)? }),
        [word, tok] if word == "F" => Ok(Forced::Freed { token: token(tok)? }),
        _ => Err("the result of a forced release is unknown"),
    }
}
