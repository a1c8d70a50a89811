//! Asks for a confirmation.

use std::io::{self, IsTerminal, Write};

use crate::{
    exit::{Exit, NO, USAGE},
    log,
};

/// Who may be asked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Confirm {
    /// The user said `--yes`.
    pub(crate) yes: bool,
    /// The user said `--no-input`.
    pub(crate) no_input: bool,
}

impl Confirm {
    /// Fails if the user forbids questions and has not agreed. Scripts get this error whatever the store holds.
    pub(super) fn allow_a_question(self) -> Result<(), Exit> {
        if self.no_input && !self.yes { Err(Self::cannot_ask()) } else { Ok(()) }
    }

    fn cannot_ask() -> Exit {
        Exit::new(
            USAGE,
            "cannot prompt for confirmation without a terminal or with --no-input; add --yes to proceed",
        )
    }

    /// Fails unless the user agrees.
    pub(super) fn ask(self, question: &str) -> Result<(), Exit> {
        if self.yes {
            return Ok(());
        }
        if self.no_input || !io::stdin().is_terminal() {
            return Err(Self::cannot_ask());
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
