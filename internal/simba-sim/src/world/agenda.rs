//! Which time a leader claims next. `--once`, the registers and nodes of version 0.2.0 rely on claims, so
//! the worlds keep this small user of them.

use simba_backend::{Claim, Claimed, FencingToken, PlannedInstant, RecordVersion, Repeat};
use simba_core::schedule::Pause;

/// What a leader does next.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// Claim this instant and finish it, without a run. Earlier times do not count.
    Begin(PlannedInstant),
    Claim(PlannedInstant),
    Wait(PlannedInstant),
    /// A term with a higher token has made this claim.
    Superseded(Claim),
}

/// What follows from the reply to a claim.
#[derive(Clone, Copy, Debug)]
pub(super) enum Verdict {
    Run,
    GoOn,
    /// The term is over.
    Over,
}

/// A schedule during one term.
#[derive(Debug)]
pub(super) struct Agenda {
    /// In milliseconds.
    period: u64,
    /// How many missed times are caught up.
    catches_up: u64,
    repeat: Repeat,
    token: FencingToken,
    last: Option<Claim>,
    pub(super) pause_version: RecordVersion,
    /// The schedule was paused at the last read.
    pub(super) is_paused: bool,
    /// No time up to this one is due.
    skips_until: PlannedInstant,
}

impl Agenda {
    pub(super) fn new(
        period: u64,
        catches_up: u64,
        repeat: Repeat,
        token: FencingToken,
        last: Option<Claim>,
    ) -> Self {
        let (pause_version, is_paused, skips_until) = Default::default();
        Self { period, catches_up, repeat, token, last, pause_version, is_paused, skips_until }
    }

    pub(super) fn step(&self, now: PlannedInstant) -> Step {
        let Some(last) = self.last else { return Step::Begin(now) };
        let is_scheduled = last.planned.as_millis().is_multiple_of(self.period);
        let time =
            |number: u64| PlannedInstant::from_millis(number * self.period).unwrap_or(PlannedInstant::MAX);
        let first = last.planned.max(self.skips_until.min(now)).as_millis() / self.period + 1;
        let latest = now.as_millis() / self.period;

        if last.token > self.token {
            Step::Superseded(last)
        } else if self.is_paused {
            Step::Wait(time(first.max(latest + 1)))
        } else if self.repeat == Repeat::Unfinished
            && is_scheduled
            && !last.finished
            && last.token < self.token
        {
            Step::Claim(last.planned)
        } else if first > latest {
            Step::Wait(time(first))
        } else {
            Step::Claim(time(first.max((latest + 1).saturating_sub(self.catches_up))))
        }
    }

    pub(super) fn read_pause(
        &mut self,
        version: RecordVersion,
        pause: Option<&Pause>,
        asked_at: PlannedInstant,
        now: PlannedInstant,
    ) {
        self.pause_version = version;
        self.is_paused = pause.is_some_and(|pause| pause.is_active(asked_at));

        let end = if self.is_paused { Some(asked_at) } else { pause.and_then(Pause::end) };
        self.skips_until = self.skips_until.max(end.unwrap_or_default().min(now));
    }

    /// Whether an earlier try was granted, although the pause has refused the last one.
    pub(super) fn was_granted(&self, planned: PlannedInstant, last: Option<Claim>) -> bool {
        last == Some(Claim { planned, token: self.token, finished: false })
    }

    pub(super) const fn claimed(
        &mut self,
        planned: PlannedInstant,
        claimed: Claimed,
        is_valid: bool,
    ) -> Verdict {
        match claimed {
            Claimed::Granted => {
                self.last = Some(Claim { planned, token: self.token, finished: false });
                if is_valid { Verdict::Run } else { Verdict::Over }
            }
            Claimed::Refused(last) => {
                self.last = Some(last);
                Verdict::GoOn
            }
            Claimed::NotOwner => Verdict::Over,
        }
    }
}
