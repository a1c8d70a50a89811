//! Asks for a confirmation.

use std::io::{self, IsTerminal, Write};

use crate::{
    exit::{Exit, NO, USAGE},
    output::log,
    settings::Settings,
};

const CANNOT_ASK: &str =
    "cannot prompt for confirmation without a terminal or with --no-input; add --yes to proceed";

/// Whether the user has confirmed an action in advance, or may be prompted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Confirm {
    /// The user said `--yes`.
    pub(super) yes: bool,
    /// The user said `--no-input`.
    no_input: bool,
}

impl Confirm {
    pub(super) const fn new(settings: &Settings, yes: bool) -> Self {
        Self { yes, no_input: settings.no_input }
    }

    /// Fails if the user forbids questions and has not agreed. Scripts get this error whatever the store
    /// holds.
    pub(super) fn required(settings: &Settings, yes: bool) -> Result<Self, Exit> {
        if settings.no_input && !yes {
            Err(Exit::new(USAGE, CANNOT_ASK))
        } else {
            Ok(Self::new(settings, yes))
        }
    }

    /// Fails unless the user agrees.
    pub(super) fn ask(self, question: &str) -> Result<(), Exit> {
        if self.yes {
            return Ok(());
        }
        if self.no_input || !io::stdin().is_terminal() {
            return Err(Exit::new(USAGE, CANNOT_ASK));
        }
        log::flush();
        let mut err = io::stderr();
        // A user who sees no question gives no answer.
        drop(write!(err, "{question} [y/N] ").and_then(|()| err.flush()));
        let mut answer = String::new();
        io::stdin().read_line(&mut answer)?;
        if matches!(answer.trim(), "y" | "Y" | "yes") {
            Ok(())
        } else {
            Err(Exit::new(NO, "nothing was changed"))
        }
    }
}
