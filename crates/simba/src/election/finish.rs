//! Work that a handover lets finish.
//!
//! Most leader work is endless, so a handover ends its term immediately. Other work ends by itself, and a
//! stop, a step-down or a drain waits for it. An election does not know what that work consists of: it passes
//! the whole operation to a [`Finisher`], which ends the term when the time has come.

use simba_backend::BoxFuture;
use std::{any::Any, fmt::Debug, sync::Arc, time::Duration};

use super::contender::Contender;
use crate::{
    driver::{Pause, Shared},
    runtime::wait::Completion,
};

/// What a handover waits for.
#[derive(Clone, Debug, Default)]
pub(crate) enum HandoverWait {
    /// Nothing: it ends the term at once.
    #[default]
    Nothing,
    /// The end of the term, of an election whose work ends by itself.
    Work,
    /// The end of the current step of the work.
    Step(Arc<dyn Finisher>),
}

/// Work that consists of steps which should not be interrupted. The scheduler implements it for its runs.
pub(crate) trait Finisher: Any + Debug + Send + Sync {
    /// Stops the election, after the step in progress has had its grace period.
    fn stop(self: Arc<Self>, election: Arc<Contender>);

    /// Steps down, after a step that is about to begin has had its time.
    fn step_down(self: Arc<Self>, election: &Arc<Contender>, cooldown: Duration) -> Completion;

    /// Steps down for a drain or an operator. If it `waits`, the step in progress finishes first.
    fn hand_over(
        self: Arc<Self>,
        election: Arc<Contender>,
        pause: Pause,
        waits: bool,
    ) -> BoxFuture<'static, ()>;

    /// Cancels the handovers that have not begun.
    fn resume(&self);

    /// Asks for a move to a preferred node, between two steps.
    fn request_move(&self);

    /// Begins no further step.
    fn stop_starting(&self);

    /// Whether a step is in progress.
    fn is_busy(&self) -> bool;

    /// Whether a shutdown would let a step continue in its term.
    fn delays_stop(&self, client: &Shared) -> bool;
}
