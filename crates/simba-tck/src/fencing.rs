//! The fencing kit: does your resource refuse a former owner?
//!
//! The resource accepts a write exactly if its token is at least the highest one that it has accepted. Then
//! it records the token. Check, write and record must be one atomic step.
//!
//! An owner that reads a value and writes it back must record its token before the read. If your resource
//! implements [`FencedResource::admit`], the kit tests that too.
//!
//! ```
//! use simba_backend::FencingToken;
//! use simba_tck::fencing::{FencedResource, Written};
//! use std::sync::Mutex;
//!
//! #[derive(Default)]
//! struct Ledger(Mutex<(u64, String)>);
//!
//! impl FencedResource for Ledger {
//!     fn write(&self, token: FencingToken, value: &str) -> Result<Written, String> {
//!         let mut state = self.0.lock().map_err(|e| e.to_string())?;
//!         if token.get() < state.0 {
//!             return Ok(Written::Refused);
//!         }
//!         *state = (token.get(), value.to_owned());
//!         Ok(Written::Accepted)
//!     }
//!     fn read(&self) -> Result<Option<String>, String> {
//!         let state = self.0.lock().map_err(|e| e.to_string())?;
//!         Ok((state.0 > 0).then(|| state.1.clone()))
//!     }
//! }
//!
//! let judged = simba_tck::fencing::judge(|| Box::new(Ledger::default()));
//! assert!(simba_tck::failed(&judged).is_empty());
//! ```

use std::{
    process::ExitCode,
    sync::{Arc, Barrier},
    thread,
};

use simba_backend::FencingToken;

use crate::{Judged, Ready, Verdict, conclude, ensure};

/// What a resource did with a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Written {
    /// The resource has the new value.
    Accepted,
    /// A higher token has already written. Nothing has changed.
    Refused,
}

impl From<simba_backend::Written> for Written {
    fn from(written: simba_backend::Written) -> Self {
        match written {
            simba_backend::Written::Accepted => Self::Accepted,
            simba_backend::Written::Stale { .. } => Self::Refused,
        }
    }
}

/// A resource, or a connection to it. Several threads use it at once.
pub trait FencedResource: Send + Sync {
    /// Writes a value with a token.
    ///
    /// # Errors
    /// Describes the failure, if the resource neither accepted nor refused the write.
    fn write(&self, token: FencingToken, value: &str) -> Result<Written, String>;

    /// Reads the current value; `None` before the first write.
    ///
    /// # Errors
    /// Describes the failure.
    fn read(&self) -> Result<Option<String>, String>;

    /// Records a token without changing the value, and commits that. The default returns `None`, and the kit
    /// leaves that case out.
    ///
    /// # Errors
    /// Describes the failure, if the resource neither accepted nor refused the token.
    fn admit(&self, token: FencingToken) -> Result<Option<Written>, String> {
        let _unused = token;
        Ok(None)
    }
}

type Resource = Arc<dyn FencedResource>;

struct Case {
    name: &'static str,
    body: fn(Resource) -> Verdict,
}

const CASES: &[Case] = &[
    Case { name: "the_first_write_is_accepted", body: the_first_write_is_accepted },
    Case { name: "a_higher_token_is_accepted", body: a_higher_token_is_accepted },
    Case { name: "an_equal_token_is_accepted", body: an_equal_token_is_accepted },
    Case {
        name: "an_equal_token_with_an_identical_value_is_accepted",
        body: an_equal_token_with_an_identical_value_is_accepted,
    },
    Case {
        name: "a_lower_token_is_refused_and_changes_nothing",
        body: a_lower_token_is_refused_and_changes_nothing,
    },
    Case {
        name: "a_refusal_does_not_lower_what_is_remembered",
        body: a_refusal_does_not_lower_what_is_remembered,
    },
    Case { name: "large_tokens_are_kept_apart", body: large_tokens_are_kept_apart },
    Case { name: "check_and_write_are_one_step", body: check_and_write_are_one_step },
    Case { name: "an_accepted_write_is_never_undone", body: an_accepted_write_is_never_undone },
];

const ADMIT_CASE: &str = "nobody_writes_between_a_fenced_read_and_its_write";

/// The names of the cases for every resource, in their order. That of [`judge_admit`] follows them.
#[must_use]
pub fn names() -> Vec<&'static str> {
    CASES.iter().map(|case| case.name).collect()
}

/// Runs all cases, as the `main` of a test with `harness = false`. Each gets a fresh resource.
pub fn run(make: impl Fn() -> Box<dyn FencedResource> + Clone + Send + 'static) -> ExitCode {
    let ready = |case: &'static Case| -> Ready {
        let make = make.clone();
        (case.name, Box::new(move || (case.body)(make().into())))
    };

    // Only running the optional case shows whether it applies.
    let optional = judge_admit(make()).map(|judged| -> Ready { (judged.name, Box::new(|| judged.verdict)) });
    conclude(CASES.iter().map(ready).chain(optional), None)
}

/// Runs all cases, and returns their results.
pub fn judge(make: impl Fn() -> Box<dyn FencedResource>) -> Vec<Judged> {
    judge_each(make).collect()
}

/// As [`judge`], but runs each case only when the iterator reaches it, so that a slow resource shows its
/// first results early.
pub fn judge_each(make: impl Fn() -> Box<dyn FencedResource>) -> impl Iterator<Item = Judged> {
    (0..=CASES.len()).filter_map(move |position| match CASES.get(position) {
        Some(case) => Some(Judged { name: case.name, verdict: (case.body)(make().into()) }),
        None => judge_admit(make()),
    })
}

/// Runs only the optional case, on a fresh resource. Returns `None` if that does not implement
/// [`FencedResource::admit`].
#[must_use]
pub fn judge_admit(resource: Box<dyn FencedResource>) -> Option<Judged> {
    let first = resource.admit(token(7)).transpose()?;
    let verdict =
        first.and_then(|first| nobody_writes_between_a_fenced_read_and_its_write(&resource.into(), first));

    Some(Judged { name: ADMIT_CASE, verdict })
}

fn token(value: u64) -> FencingToken {
    FencingToken::new(value).unwrap_or(FencingToken::FIRST)
}

/// A value in a message.
fn display(value: &Option<String>) -> String {
    value.as_ref().map_or_else(|| "empty".to_owned(), |value| format!("{value:?}"))
}

fn accepted(resource: &Resource, value: u64, text: &str) -> Verdict {
    let written = resource.write(token(value), text)?;
    ensure!(written == Written::Accepted, "expected token {value} to be accepted, got a refusal");
    let current = resource.read()?;
    ensure!(
        current.as_deref() == Some(text),
        "expected the value {text:?} after token {value} was accepted, got {}",
        display(&current)
    );
    Ok(())
}

fn refused(resource: &Resource, value: u64) -> Verdict {
    let before = resource.read()?;
    let written = resource.write(token(value), "stale")?;
    ensure!(
        written == Written::Refused,
        "expected token {value} to be refused after a higher one, got an accepted write"
    );
    let after = resource.read()?;
    ensure!(
        before == after,
        "expected the value to stay {} after token {value} was refused, got {}",
        display(&before),
        display(&after)
    );
    Ok(())
}

fn the_first_write_is_accepted(resource: Resource) -> Verdict {
    ensure!(resource.read()?.is_none(), "expected a fresh resource to have no value, got one");
    accepted(&resource, 7, "first")
}

fn a_higher_token_is_accepted(resource: Resource) -> Verdict {
    accepted(&resource, 7, "seven")?;
    accepted(&resource, 8, "eight")?;
    accepted(&resource, 1_000, "thousand")
}

fn an_equal_token_is_accepted(resource: Resource) -> Verdict {
    accepted(&resource, 7, "one")?;
    accepted(&resource, 7, "two")
}

/// A retry after a lost reply. Some databases count a row that did not change as not matched.
fn an_equal_token_with_an_identical_value_is_accepted(resource: Resource) -> Verdict {
    accepted(&resource, 7, "same")?;
    accepted(&resource, 7, "same")
}

fn a_lower_token_is_refused_and_changes_nothing(resource: Resource) -> Verdict {
    accepted(&resource, 8, "eight")?;
    refused(&resource, 7)?;
    refused(&resource, 1)
}

fn a_refusal_does_not_lower_what_is_remembered(resource: Resource) -> Verdict {
    accepted(&resource, 9, "nine")?;
    refused(&resource, 3)?;
    refused(&resource, 5)?;
    refused(&resource, 8)?;
    accepted(&resource, 9, "nine again")
}

/// A paused owner resumes after the next one has read. If its write were accepted, the next write would undo
/// it. `first` is the result of admitting token 7.
fn nobody_writes_between_a_fenced_read_and_its_write(resource: &Resource, first: Written) -> Verdict {
    ensure!(first == Written::Accepted, "expected a fresh resource to admit token 7, got {first:?}");
    refused(resource, 6)?;
    accepted(resource, 7, "100")?;

    // The second time is a retry after a lost reply.
    for _ in 0..2 {
        let admitted = resource.admit(token(8))?;
        ensure!(admitted == Some(Written::Accepted), "expected token 8 to be admitted, got {admitted:?}");
    }
    let read = resource.read()?;
    ensure!(
        read.as_deref() == Some("100"),
        "expected the value to stay \"100\" after a token was admitted, got {}",
        display(&read)
    );
    refused(resource, 7)?;

    let stale = resource.admit(token(7))?;
    ensure!(
        stale == Some(Written::Refused),
        "expected token 7 to be refused after a higher one, got {stale:?}"
    );
    refused(resource, 7)?;

    accepted(resource, 8, "110")
}

/// Floating point numbers round above 2^53, and signed columns end at 2^63.
fn large_tokens_are_kept_apart(resource: Resource) -> Verdict {
    let mut last = 0;
    for value in [(1u64 << 53) - 1, 1 << 53, (1 << 53) + 1, (1 << 62) + 1, (1 << 63) - 2, (1 << 63) - 1] {
        accepted(&resource, value, &value.to_string())?;
        if last > 0 {
            refused(&resource, last)?;
        }
        last = value;
    }
    Ok(())
}

/// Eight writers with different tokens write at once, in many rounds. The highest token must win in any
/// order. It does not if the resource first reads the highest token and then writes.
fn check_and_write_are_one_step(resource: Resource) -> Verdict {
    const WRITERS: u64 = 8;
    const ROUNDS: u64 = 200;

    for round in 0..ROUNDS {
        let barrier = Arc::new(Barrier::new(usize::try_from(WRITERS).unwrap_or(8)));
        let writers: Vec<_> = (1..=WRITERS)
            .map(|n| {
                let resource = Arc::clone(&resource);
                let barrier = Arc::clone(&barrier);
                thread::spawn(move || {
                    let value = round * WRITERS + n;
                    barrier.wait();
                    resource.write(token(value), &value.to_string())
                })
            })
            .collect();

        let mut highest_accepted = false;
        for (n, writer) in writers.into_iter().enumerate() {
            let written = writer.join().map_err(|_| "a writer panicked".to_owned())??;
            if n as u64 + 1 == WRITERS {
                highest_accepted = written == Written::Accepted;
            }
        }

        ensure!(highest_accepted, "round {round}: expected the highest token to be accepted, got a refusal");
        let current = resource.read()?;
        let expected = ((round + 1) * WRITERS).to_string();
        ensure!(
            current.as_deref() == Some(expected.as_str()),
            "round {round}: expected the highest token's value {expected:?}, got {}",
            display(&current)
        );
    }
    Ok(())
}

/// Eight writers write continuously, with rising and interleaved tokens. Each value is its token. So a read
/// shows whose write it sees, and that must never be a lower token than an accepted one.
fn an_accepted_write_is_never_undone(resource: Resource) -> Verdict {
    const WRITERS: u64 = 8;
    const TURNS: u64 = 200;

    let barrier = Arc::new(Barrier::new(usize::try_from(WRITERS).unwrap_or(8)));
    let writers: Vec<_> = (1..=WRITERS)
        .map(|n| {
            let resource = Arc::clone(&resource);
            let barrier = Arc::clone(&barrier);
            thread::spawn(move || {
                barrier.wait();
                (0..TURNS).try_fold(0, |seen, turn| write_and_look(&resource, turn * WRITERS + n, seen))
            })
        })
        .collect();

    for writer in writers {
        writer.join().map_err(|_| "a writer panicked".to_owned())??;
    }

    let highest = TURNS * WRITERS;
    let current = number(&resource)?;
    ensure!(
        current == highest,
        "expected the value of token {highest} after all writes, got that of token {current}"
    );
    refused(&resource, highest - 1)
}

fn write_and_look(resource: &Resource, mine: u64, seen: u64) -> Result<u64, String> {
    let written = resource.write(token(mine), &mine.to_string())?;
    let after = number(resource)?;
    match written {
        Written::Accepted => {
            ensure!(
                after >= mine,
                "expected the value of token {mine} or a higher one after it was accepted, got that of token {after}"
            );
        }
        Written::Refused => {
            ensure!(
                after > mine,
                "expected the value of a higher token after token {mine} was refused, got that of token {after}"
            );
        }
    }
    ensure!(after >= seen, "expected the value of token {seen} or a higher one, got that of token {after}");
    Ok(after)
}

fn number(resource: &Resource) -> Result<u64, String> {
    let text = resource.read()?.unwrap_or_default();
    text.parse().map_err(|_| format!("the value is {text:?}, which no case has written"))
}
