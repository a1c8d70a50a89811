//! The types around an election: callbacks, streams of terms, and who leads.
//!
//! Start with [`ElectionBuilder`](crate::ElectionBuilder), which compares the ways to lead.
//!
//! | type | comes from |
//! |---|---|
//! | [`Listener`] | your code, for [`ElectionBuilder::listen`](crate::ElectionBuilder::listen) |
//! | [`Leader`] | [`Election::leader`](crate::Election::leader) |
//! | [`Leadership`] | [`Election::leadership`](crate::Election::leadership) |
//! | [`LeadershipWatch`] | [`Election::watch`](crate::Election::watch) |
//! | [`Terms`], [`TermEvent`] | [`Election::terms`](crate::Election::terms) |
//! | [`Revoked`] | [`Term::revoked`](crate::Term::revoked) |

pub use crate::election::{
    Leader, Leadership, LeadershipWatch, Listener, Revoked, TermEvent, Terms, WorkOutput,
};
