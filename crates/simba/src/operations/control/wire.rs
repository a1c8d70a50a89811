//! The messages of the control socket. Processes of other versions read them, so fields may be added, but
//! never changed or removed.

use serde::{Deserialize, Serialize};
use simba_backend::{LeaseName, Namespace};
use simba_core::semaphore::slot_of;
use std::time::Duration;

use super::location::{Location, StoreHashes};

/// The longest request or reply.
pub(super) const MAX_MESSAGE_BYTES: u64 = 64 * 1024;

/// A line that a process receives.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
pub(super) enum Received {
    Handover(Request),
    Question(Question),
}

/// A request that changes nothing.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "ask", rename_all = "snake_case")]
pub(super) enum Question {
    Health {
        for_ms: u64,
        /// The only lease of interest.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        name: Option<String>,
    },
}

/// A request to a process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "ask", rename_all = "snake_case")]
pub(super) enum Request {
    StepDown {
        #[serde(flatten)]
        store: StoreHashes,
        name: String,
        cooldown_ms: u64,
        /// The session that holds the lease, if the store has named it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        session: Option<String>,
        #[serde(flatten)]
        wait: CallerWait,
    },
    Drain {
        for_ms: u64,
        #[serde(flatten)]
        wait: CallerWait,
    },
    /// Compete again before the drain is over.
    Resume,
}

/// How long the caller waits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CallerWait {
    /// Work that ends by itself may go on for so long. Without this, runs of schedules are interrupted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) wait_ms: Option<u64>,
    /// The session under which the caller itself runs. Its work cannot end before the caller has its reply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) within: Option<String>,
}

impl CallerWait {
    pub(super) fn limit(&self) -> Option<Duration> {
        self.wait_ms.map(Duration::from_millis)
    }
}

/// The reply of a process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Reply {
    /// It has released its leases, and takes none for the requested time.
    HandedOver {
        /// The lease, or several names in one text.
        name: String,
        /// The token of the term that has ended, if there was one.
        token: Option<String>,
    },
    /// It has released the lease, but the store did not confirm that.
    Unconfirmed {
        /// The lease.
        name: String,
    },
    /// It competes for other leases, or on another store.
    NotMine,
    /// It competes for the lease, and does not lead.
    DoesNotLead {
        /// The lease.
        name: String,
    },
    /// It competes again.
    Resumed {
        /// The lease.
        name: String,
    },
    /// It keeps the lease.
    Cannot {
        /// The lease.
        name: String,
        /// The reason.
        why: String,
    },
}

/// The health of a client, for a container probe.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Health {
    /// Its leases, schedules and groups in one text.
    pub name: String,
    /// The same, one by one.
    #[serde(default)]
    pub leases: Vec<String>,
    #[serde(flatten)]
    pub(super) store: StoreHashes,
    /// Whether the client leads, runs work or stands by.
    pub state: State,
    /// Why it is unhealthy.
    pub trouble: Option<String>,
    /// How long its host stays drained, in milliseconds.
    #[serde(default)]
    pub drained_ms: Option<u64>,
}

impl Health {
    /// Whether the client uses the store at this URL. A client whose program names no URL may use any.
    #[must_use]
    pub fn may_use(&self, url: &str, namespace: Option<&Namespace>) -> bool {
        self.store == StoreHashes::default()
            || self.store.is_same_store(&Location::new(url, namespace).hashes())
    }

    /// Whether the client has an election, lock, schedule, group, semaphore or family of keyed locks of this
    /// name.
    #[must_use]
    pub fn concerns(&self, name: &str) -> bool {
        let is_key = |lease| LeaseName::stored(lease).is_ok_and(|lease| lease.family() == Some(name));
        self.name == name
            || self.leases.iter().any(|lease| lease == name || is_slot_of(lease, name) || is_key(lease))
    }
}

pub(super) fn is_slot_of(lease: &str, semaphore: &str) -> bool {
    slot_of(lease).is_some_and(|(of, _)| of == semaphore)
}

/// The activity of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum State {
    /// It leads an election or a schedule.
    Leading,
    /// Another process leads, or none.
    StandingBy,
    /// It is a member of a group, or does work that runs to completion.
    Running,
}

/// A reply without what could act on a terminal: another user may have written it.
pub(super) trait Sanitize {
    fn harmless(self) -> Self;
}

fn clean(text: String) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(2_000).collect()
}

impl Sanitize for Health {
    fn harmless(self) -> Self {
        let name = clean(self.name);
        let trouble = self.trouble.map(clean);
        Self { name, trouble, leases: self.leases.into_iter().map(clean).collect(), ..self }
    }
}

impl Sanitize for Reply {
    fn harmless(self) -> Self {
        match self {
            Self::HandedOver { name, token } => {
                Self::HandedOver { name: clean(name), token: token.map(clean) }
            }
            Self::Unconfirmed { name } => Self::Unconfirmed { name: clean(name) },
            Self::NotMine => Self::NotMine,
            Self::DoesNotLead { name } => Self::DoesNotLead { name: clean(name) },
            Self::Resumed { name } => Self::Resumed { name: clean(name) },
            Self::Cannot { name, why } => Self::Cannot { name: clean(name), why: clean(why) },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lines without the optional fields keep their form.
    #[test]
    fn messages_are_compatible_with_the_first_version() {
        let old = r#"{"ask":"step_down","store":"00ff","name":"job","cooldown_ms":60000}"#;
        let read: Request = serde_json::from_str(old).unwrap();
        assert_eq!(serde_json::to_string(&read).unwrap(), old);
        let old = r#"{"ask":"drain","for_ms":1}"#;
        let read: Request = serde_json::from_str(old).unwrap();
        std::assert_matches!(&read, Request::Drain { wait, .. } if wait.limit().is_none());
        assert_eq!(serde_json::to_string(&read).unwrap(), old);
        assert_eq!(serde_json::to_string(&Request::Resume).unwrap(), r#"{"ask":"resume"}"#);
        let reply = Reply::HandedOver { name: "job".into(), token: None };
        assert_eq!(
            serde_json::to_string(&reply).unwrap(),
            r#"{"answer":"handed_over","name":"job","token":null}"#
        );
    }

    #[test]
    fn a_reply_does_not_write_to_the_terminal() {
        let reply = Reply::Cannot { name: "a".into(), why: "\u{1b}[2Jgone".into() };
        assert_eq!(reply.harmless(), Reply::Cannot { name: "a".into(), why: " [2Jgone".into() });
    }
}
