//! Recognises a child that was forked from a client's process.

use forkguard::Guard;

/// The process of a client.
pub(super) struct Process {
    pub(super) id: u32,
    /// The C library counts forks for it. Asking the kernel instead would cost a short lock a tenth of its
    /// time.
    forks: Option<Guard>,
}

impl Process {
    pub(super) fn new(id: u32) -> Self {
        Self { id, forks: Guard::try_new().ok().filter(|_| id == std::process::id()) }
    }

    pub(super) fn is_forked(&self) -> bool {
        // A guard reports a fork only once, so each question gets a copy.
        self.forks.clone().map_or_else(|| self.id != std::process::id(), |mut forks| forks.detected_fork())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use fork::Fork;

    #[test]
    fn a_child_knows_each_time_that_it_was_forked() {
        let parent: Process = Process::new(std::process::id());
        let Fork::Parent(child) = fork::fork().expect("a child") else {
            let knows: bool =
                parent.is_forked() && parent.is_forked() && !Process::new(std::process::id()).is_forked();
            std::process::exit(i32::from(!knows));
        };
        assert_eq!(fork::waitpid(child).expect("its end"), 0);
        assert!(!parent.is_forked());
    }
}
