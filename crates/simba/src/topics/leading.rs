//! More ways to run an election, and their types.
//!
//! Start with [`run_fn`](crate::ElectionBuilder::run_fn), which runs your work on a task of the runtime.
//!
//! | if you need | use |
//! |---|---|
//! | state for the work | [`run_while_leader`](crate::ElectionBuilder::run_while_leader) |
//! | work that borrows, or returns a value | [`lead`](crate::ElectionBuilder::lead) |
//! | blocking work, without a runtime | [`run_blocking_fn`](crate::ElectionBuilder::run_blocking_fn) |
//! | a stream of elected and revoked events | [`terms`](crate::Election::terms) |
//! | a [`Listener`] that is called for each term | [`listen`](crate::ElectionBuilder::listen) |
//! | only to know whether this node leads | [`is_leader`](crate::Election::is_leader) |
//!
//! Work that returns a value:
//!
//! ```
//! use simba::{Flow, LeadError, Simba};
//! use std::time::Duration;
//!
//! # fn settle(token: u64) {}
//! # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
//! let simba = Simba::connect("memory:").await?;
//!
//! let settled: Result<u32, LeadError<simba::TermExpired>> = simba
//!     .election("report")?
//!     .lead(|term| async move {
//!         let mut settled = 0;
//!         for _batch in 0..3 {
//!             // Do not start a step that may outlast the term,
//!             term.ensure_valid(Duration::from_secs(2))?;
//!             // and let the resource reject a token below the highest it has seen.
//!             settle(term.token().get());
//!             settled += 1;
//!         }
//!         Ok(Flow::Stop(settled))
//!     })
//!     .await;
//! assert_eq!(settled?, 3);
//!
//! simba.close().await;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Terms as a stream:
//!
//! ```
//! use simba::{RevokeReason, Simba, leading::TermEvent};
//!
//! # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
//! let simba = Simba::connect("memory:").await?;
//! let mut terms = simba.election("cache")?.start()?.terms();
//! while let Some(event) = terms.next().await {
//!     match event {
//!         TermEvent::Elected(term) => {
//!             assert_eq!(term.token().get(), 1);
//!             drop(terms.election().stop());
//!         }
//!         TermEvent::Revoked { reason, .. } => assert_eq!(reason, RevokeReason::Stopped),
//!         _ => {}
//!     }
//! }
//! # simba.close().await;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub use crate::election::{
    Leader, Leadership, LeadershipWatch, Listener, Revoked, TermEvent, Terms, WorkOutput,
};
