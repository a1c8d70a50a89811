//! Draws the definition of a job.

use simba::{
    Interrupt, LeaseName,
    schedule::{Missed, ScheduleOptions, When, alerts::Rules, up_to},
};

use super::evidence::Settings;
use crate::{rng::Rng, site::ms};

#[derive(Clone, Debug)]
pub(super) struct Definition {
    pub(super) name: LeaseName,
    pub(super) when: When,
    pub(super) options: ScheduleOptions,
    pub(super) interrupt: Interrupt,
    pub(super) rules: Rules,
    pub(super) is_enabled: bool,
    /// So many of a thousand attempts fail.
    pub(super) failure_rate: u64,
    /// The longest usual run.
    pub(super) duration: u64,
}

/// A daily job has one time in a world, so no later run hides its loss.
pub(super) fn draw_calendar(rng: &mut Rng) -> When {
    let period = rng.pick(&[20, 60, 150, 150, 86_400, 86_400]);
    let offset = rng.below(period.min(200));
    When::every_at(ms(period * 1_000), ms(offset * 1_000)).unwrap()
}

pub(super) fn draw_options(rng: &mut Rng, slots: Option<u32>) -> ScheduleOptions {
    let seconds = |rng: &mut Rng, chance, of: &[u64]| rng.chance(chance).then(|| ms(rng.pick(of) * 1_000));
    let mut options = ScheduleOptions::default();

    options.missed =
        rng.pick(&[Missed::Once, Missed::Skip, Missed::Skip, Missed::YoungerThan(ms(5_000)), up_to(2)]);
    options.at_least_once = rng.chance(400);
    options.max_restarts = rng.pick(&[None, None, Some(0), Some(1)]);
    options.retries = rng.pick(&[None, Some(1), Some(2)]);
    options.retry_delay = seconds(rng, 600, &[1, 30]);

    options.jitter = seconds(rng, 200, &[3, 40]);
    options.initial_delay = seconds(rng, 100, &[2, 20]);
    options.timeout = seconds(rng, 150, &[10, 50]);
    options.progress_timeout = seconds(rng, 100, &[40]);

    options.lock = rng.chance(550).then(|| LeaseName::new("ledger").unwrap());
    options.slots = slots.filter(|_| options.lock.is_some());

    options.balance = rng.chance(150);
    options.priority = rng.chance(200).then_some(1);
    options.preempt_delay = seconds(rng, 700, &[5, 20]);
    options
}

impl Definition {
    pub(super) fn draw(rng: &mut Rng, number: u64, slots: Option<u32>) -> Self {
        let when = if rng.chance(120) { When::after(ms(45_000)).unwrap() } else { draw_calendar(rng) };
        let options = draw_options(rng, slots);
        let rules = Rules {
            restarts: options.at_least_once && when.delay().is_none(),
            remind_after: rng.chance(200).then_some(ms(120_000)),
        };

        Self {
            name: LeaseName::new(&format!("job-{number}")).unwrap(),
            when,
            options,
            interrupt: rng.pick(&[
                Interrupt::Cooperative,
                Interrupt::Cooperative,
                Interrupt::Drop,
                Interrupt::Graceful,
            ]),
            rules,
            is_enabled: true,
            failure_rate: rng.pick(&[0, 200, 700]),
            duration: rng.pick(&[500, 15_000, 40_000, 100_000]),
        }
    }

    pub(super) fn settings(&self) -> Settings {
        let options = &self.options;
        let millis = |duration: std::time::Duration| u64::try_from(duration.as_millis()).unwrap();
        Settings {
            skips_missed: options.missed == Missed::Skip,
            at_least_once: self.rules.restarts,
            retries: options.retries.unwrap_or(0),
            retry_delay: options.retry_delay.map_or(10_000, millis),
            jitter: options.jitter.map_or(0, millis),
            initial_delay: options.initial_delay.map_or(0, millis),
            reminds: self.rules.remind_after.is_some(),
            lock: options.lock.as_ref().map(|lock| (lock.to_string(), options.slots.unwrap_or(1) as usize)),
        }
    }
}
