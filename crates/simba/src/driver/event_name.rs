//! The names of events.

use super::events::Event;

impl Event {
    /// Returns the name of this kind of event in snake case, such as `"elected"`: to count events, to filter
    /// them, or as a code in JSON. A name never changes.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
    /// let simba = simba::Simba::connect("memory:").await?;
    /// let mut events = simba.events();
    /// let _election = simba.election("report")?.start()?;
    /// while let Some(event) = events.next().await {
    ///     println!("{}", event.name());
    ///     if event.name() == "elected" {
    ///         break;
    ///     }
    /// }
    /// # simba.close().await;
    /// # Ok::<(), simba::Error>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::StoreCreated { .. } => "store_created",
            Self::StoreChanged { .. } => "store_changed",
            Self::Drained { .. } => "drained",
            Self::Undrainable { .. } => "undrainable",
            Self::SessionOpened { .. } => "session_opened",
            Self::OpenFailed { .. } => "open_failed",
            Self::LockedOut { .. } => "locked_out",
            Self::SessionLeaseShortened { .. } => "lease_shortened",
            Self::SessionSuspended { .. } => "session_suspended",
            Self::SessionResumed { .. } => "session_resumed",
            Self::Renewed { .. } => "renewed",
            Self::SessionEnded { .. } => "session_ended",
            Self::Elected { .. } => "elected",
            Self::Revoked { .. } => "revoked",
            Self::TermLost { .. } => "term_lost",
            Self::Stalled { .. } => "stalled",
            Self::NotAdvertised { .. } => "not_advertised",
            Self::Refused { .. } => "refused",
            Self::AttemptFailed { .. } => "attempt_failed",
            Self::ReleaseFailed { .. } => "release_failed",
            Self::TokenRegressed { .. } => "token_regressed",
            Self::TokenRaised { .. } => "token_raised",
            Self::TokenNotRaised { .. } => "token_not_raised",
            Self::OrphanReleased { .. } => "orphan_released",
            Self::WorkStarted { .. } => "work_started",
            Self::WorkFinished { .. } => "work_finished",
            Self::WorkFailed { .. } => "work_failed",
            Self::RunStarted { .. } => "run_started",
            Self::RunFinished { .. } => "run_finished",
            Self::RunCutOff { .. } => "run_cut_off",
            Self::RunAbandoned { .. } => "run_abandoned",
            Self::HistoryNotSaved { .. } => "history_not_saved",
            Self::ScheduleNotice { .. } => "schedule_notice",
            Self::ScheduleHeldUp { .. } => "schedule_held_up",
            Self::PatternsDiffer { .. } => "patterns_differ",
            Self::PatternCaution { .. } => "pattern_caution",
            Self::GroupHeldUp { .. } => "group_held_up",
            Self::ListenerPanicked { .. } => "listener_panicked",
            Self::DeliveryRefused { .. } => "delivery_refused",
            Self::WatchEnded { .. } => "watch_ended",
            Self::EngineFailed { .. } => "engine_failed",
            Self::Lagged(_) => "lagged",
        }
    }
}
