//! An operator who pauses and resumes the schedule just before calls of its leader reach the store.

use simba_backend::{LeaseName, PlannedInstant, RecordKind, RecordVersion, RecordWrite};
use simba_core::schedule::Pause;
use simba_memory::Records;

use crate::{invariant::Broken, rng::Rng};

#[derive(Debug)]
pub(crate) struct Operator {
    rng: Rng,
    /// In how many of a thousand calls the operator comes first.
    haste: u64,
    /// What the record says. The simulator does not encode it.
    pub(super) pause: Option<Pause>,
    /// The latest scheduled time that was granted.
    granted: Option<PlannedInstant>,
}

impl Operator {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ 0x7061_7573);
        Self { haste: rng.pick(&[0, 0, 30, 200]), rng, pause: None, granted: None }
    }

    fn is_paused(&self) -> bool {
        self.pause.as_ref().is_some_and(|pause| pause.resumed.is_none())
    }

    /// May pause or resume. After the faults it only resumes.
    pub(super) fn acts(
        &mut self,
        records: &mut Records,
        name: &LeaseName,
        now: PlannedInstant,
        healed: bool,
    ) {
        if !(if healed { self.is_paused() } else { self.rng.chance(self.haste) }) {
            return;
        }
        let mut pause = Pause::new(now);
        pause.resumed = self.is_paused().then_some(now);
        self.pause = Some(pause);
        let found = records.get(RecordKind::PAUSE, name);
        if let Ok(write) = RecordWrite::new(RecordKind::PAUSE, name.clone(), found, None, String::new()) {
            records.write(&write);
        }
    }

    pub(super) fn version(records: &Records, name: &LeaseName) -> RecordVersion {
        RecordVersion::of(records.get(RecordKind::PAUSE, name))
    }

    /// Judges the grant of a scheduled run. No leader's clock is behind the operator's.
    pub(super) fn judge(&mut self, planned: PlannedInstant) -> Result<(), Broken> {
        let is_repeated = self.granted.replace(planned) == Some(planned);
        if self.is_paused() {
            return Err(("I53", format!("{planned:?} is claimed while the schedule is paused")));
        }
        match self.pause.as_ref().and_then(Pause::end) {
            Some(end) if planned <= end && !is_repeated => {
                Err(("I53", format!("{planned:?} is made up after a pause until {end:?}")))
            }
            Some(_) | None => Ok(()),
        }
    }
}
