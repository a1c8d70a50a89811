//! Draws the definition of a job, and edits of it.

use std::time::Duration;

use simba::{
    Interrupt, LeaseName,
    schedule::{
        Missed, ScheduleOptions, When,
        alerts::{Route, Rules},
        up_to,
    },
};

use super::evidence::Settings;
use crate::{rng::Rng, site::ms};

pub(super) const LOCKS: [&str; 2] = ["ledger", "archive"];

/// The number of slots that all users give each of the [`LOCKS`].
pub(super) type Slots = [Option<u32>; 2];

/// The route to each recipient of alerts. Two teams have a mailbox and a pager each.
pub(super) const RECIPIENTS: [&str; 4] = ["mail", "mail", "pager", "pager"];

pub(super) fn route_to(recipient: usize) -> Route {
    Route::new(RECIPIENTS[recipient], (), recipient)
}

/// A world begins at midnight UTC on the first of January.
const CRON_EXPRESSIONS: &[(&str, &str)] = &[
    ("* * * * *", "UTC"),
    ("*/2 * * * *", "UTC"),
    ("1,2,5 * * * *", "UTC"),
    ("1 0 * * *", "UTC"),
    ("2 1 * * *", "Europe/Berlin"),
    ("3 0 1 * *", "UTC"),
    ("1 19 L * *", "America/New_York"),
];

#[derive(Clone, Debug)]
pub(super) struct Definition {
    pub(super) name: LeaseName,
    pub(super) settings: Settings,
    pub(super) interrupt: Interrupt,
    /// Indices of [`RECIPIENTS`].
    pub(super) recipients: Vec<usize>,
    pub(super) skips_store_alerts: bool,
    /// So many of a thousand attempts fail.
    pub(super) failure_rate: u64,
    /// The longest usual run.
    pub(super) duration: u64,
    pub(super) scripted_attempts: &'static [Work],
}

#[derive(Debug)]
pub(super) struct ScriptedJob {
    pub(super) when: &'static str,
    pub(super) options: fn(&mut ScheduleOptions),
    /// Later attempts succeed.
    pub(super) attempts: &'static [Work],
}

/// How an attempt ends, and after how many seconds.
#[derive(Clone, Copy, Debug)]
pub(super) enum Work {
    Succeeds(u64),
    Fails(u64),
}

fn seconds(rng: &mut Rng, chance: u64, of: &[u64]) -> Option<Duration> {
    rng.chance(chance).then(|| ms(rng.pick(of) * 1_000))
}

/// Random numbers whose use changes no other choice of a world.
pub(super) fn side_stream(rng: &Rng) -> Rng {
    Rng::new(!rng.clone().next())
}

fn draw_interval(rng: &mut Rng, period: u64) -> When {
    let offset = rng.below(period.min(200));
    When::every_at(ms(period * 1_000), ms(offset * 1_000)).unwrap()
}

/// A daily job has one time in a world, so no later run hides its loss.
fn draw_when(rng: &mut Rng) -> When {
    if rng.chance(100) {
        return When::after(ms(rng.pick(&[20_000, 45_000]))).unwrap();
    }
    if rng.chance(250) {
        let (expression, zone) = rng.pick(CRON_EXPRESSIONS);
        return When::cron(expression, zone).unwrap();
    }

    let period = rng.pick(&[20, 60, 150, 150, 86_400, 86_400]);
    draw_interval(rng, period)
}

fn draw_reminder(rng: &mut Rng) -> Option<Duration> {
    seconds(rng, 200, &[60, 120])
}

fn draw_options(rng: &mut Rng, slots: Slots) -> ScheduleOptions {
    let mut options = ScheduleOptions::default();

    let younger = Missed::YoungerThan(ms(rng.pick(&[5_000, 45_000])));
    options.missed = rng.pick(&[Missed::Once, Missed::Skip, Missed::Skip, younger, up_to(2)]);
    options.at_least_once = rng.chance(400);
    options.max_restarts = rng.pick(&[None, None, Some(0), Some(1)]);
    options.retries = rng.pick(&[None, Some(1), Some(2)]);
    options.retry_delay = seconds(rng, 600, &[1, 30, 60]);

    options.jitter = seconds(rng, 200, &[3, 40]);
    options.initial_delay = seconds(rng, 100, &[2, 20]);
    options.timeout = seconds(rng, 150, &[10, 50]);
    options.progress_timeout = seconds(rng, 100, &[40]);

    if rng.chance(550) {
        let lock = rng.pick(&[0, 0, 0, 1]);
        options.lock = Some(LeaseName::new(LOCKS[lock]).unwrap());
        options.slots = slots[lock];
    }

    options.balance = rng.chance(150);
    options.priority = rng.chance(200).then_some(1);
    options.preempt_delay = seconds(rng, 700, &[5, 20]);
    options.overdue_after = seconds(&mut side_stream(rng), 150, &[10, 150]);
    options.latest_only = side_stream(&side_stream(rng)).chance(250);
    options
}

impl Definition {
    pub(super) fn draw(rng: &mut Rng, number: u64, slots: Slots) -> Self {
        let recipients =
            side_stream(rng).pick(&[&[0][..], &[2], &[0, 2], &[0, 2], &[0, 3], &[1, 3]]).to_vec();
        let mut settings = Settings { when: draw_when(rng), options: draw_options(rng, slots) };
        settings.options.remind_after = draw_reminder(rng);

        Self {
            name: LeaseName::new(&format!("job-{number}")).unwrap(),
            settings,
            recipients,
            skips_store_alerts: side_stream(rng).chance(120),
            interrupt: rng.pick(&[
                Interrupt::Cooperative,
                Interrupt::Cooperative,
                Interrupt::Drop,
                Interrupt::Graceful,
            ]),
            failure_rate: rng.pick(&[0, 200, 700]),
            duration: rng.pick(&[500, 15_000, 40_000, 100_000]),
            scripted_attempts: &[],
        }
    }

    pub(super) fn scripted(number: u64, job: &ScriptedJob) -> Self {
        let mut options = ScheduleOptions::default();
        (job.options)(&mut options);

        Self {
            name: LeaseName::new(&format!("job-{number}")).unwrap(),
            settings: Settings { when: job.when.parse().unwrap(), options },
            recipients: vec![0, 2],
            skips_store_alerts: false,
            interrupt: Interrupt::Cooperative,
            failure_rate: 0,
            duration: 500,
            scripted_attempts: job.attempts,
        }
    }

    pub(super) fn rules(&self) -> Rules {
        Rules { skips_store_alerts: self.skips_store_alerts, ..Rules::of(&self.settings.options) }
    }

    pub(super) fn routes(&self) -> Vec<Route> {
        self.recipients.iter().copied().map(route_to).collect()
    }

    /// Draws some of the options again, or all of them.
    pub(super) fn edit_options(&mut self, rng: &mut Rng, slots: Slots) {
        let options = &mut self.settings.options;
        let mut drawn = draw_options(rng, slots);
        drawn.remind_after = options.remind_after;

        match rng.below(4) {
            // An operator who has lost a run reaches for these two.
            0 => options.missed = rng.pick(&[Missed::Once, up_to(2), drawn.missed]),
            1 => options.at_least_once = !options.at_least_once,
            2 => *options = drawn,
            _ => {
                let kept = std::mem::replace(options, drawn);
                options.missed = kept.missed;
                options.at_least_once = kept.at_least_once;
                options.remind_after = draw_reminder(rng);
            }
        }
    }

    /// Moves a daily job by some minutes, or gives a job any other expression.
    pub(super) fn edit_expression(&mut self, rng: &mut Rng) {
        let is_daily = self.settings.when.to_string().starts_with("every 86400s");
        self.settings.when =
            if is_daily && rng.chance(700) { draw_interval(rng, 86_400) } else { draw_when(rng) };
    }
}
