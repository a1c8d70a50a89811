//! The queue's indexes must give the answers of a plain search of all schedules.

use simba_backend::{FencingToken, NodeLabel};
use simba_core::{group::partition_of, job};

use super::{QueueStage::*, *};

fn hour(hour: u32) -> PlannedInstant {
    PlannedInstant::from_millis(u64::from(hour) * 3_600_000).unwrap()
}

fn hourly_job(queue: &Arc<Queue>, number: u32, options: &ScheduleOptions) -> Member {
    let name = LeaseName::new(&format!("job-{number}")).unwrap();
    let when = When::every(Duration::from_secs(3_600)).unwrap();
    let copy = Arc::new(LocalCopy::new(&name));
    Member::join(Arc::clone(queue), name, &when, options, copy, CancellationToken::new()).unwrap()
}

fn see_start(member: &Member, planned: PlannedInstant, finished: bool) {
    let when = &member.job.when;
    let term = job::Term {
        token: FencingToken::FIRST,
        node: NodeLabel::sanitized("a"),
        plan: job::Plan { when: when.clone(), options: job::Options::default() },
        routes: Vec::new(),
        enabled_since: planned,
        defined_since: planned,
        awake_since: planned,
        is_delayed: false,
        writes_lost_until: None,
    };
    let mut record = job::Job::new(term.plan.clone(), term.token, term.node.clone(), planned);
    let run = job::Run::new(job::Span::single(planned, when), job::AttemptId(1), &term, planned);
    record.run = (!finished).then_some(run);
    member.job.copy.set(record);
}

/// The rule, as one pass over all entries in their order.
fn advance(model: &mut [Entry], limit: Option<NonZeroU32>) {
    let mut free_places = limit.map_or(u32::MAX, NonZeroU32::get);
    let mut holders = BTreeMap::<&LeaseName, u32>::new();
    let mut reserved = BTreeSet::new();

    let mut order = Vec::from_iter(model);
    order.sort_by_key(|entry| entry.position(0));
    for Entry { job, stage, .. } in order {
        let lock = job.options.lock.as_ref();
        let slots = job.options.slots.unwrap_or(1);
        let is_busy = lock.is_some_and(|lock| reserved.contains(lock) || holders.get(lock) >= Some(&slots));

        *stage = match *stage {
            Queued { .. } if is_busy => Queued { needs_place: false },
            Queued { .. } if free_places == 0 => Queued { needs_place: true },
            Queued { .. } if lock.is_some() => Locking { has_place: true },
            Queued { .. } | Locked if free_places > 0 => Running,
            unchanged => unchanged,
        };

        if matches!(stage, Running | Locking { has_place: true } | Idle) {
            free_places = free_places.saturating_sub(1);
        }
        match lock {
            Some(_) if *stage == AwaitsRetry && job.options.slots.is_some() => {}
            Some(lock) if matches!(stage, Running | AwaitsRetry) => *holders.entry(lock).or_default() += 1,
            _ => reserved.extend(lock),
        }
    }
}

fn compare_answers(member: &Member, model: &[Entry], has_limit: bool, time: PlannedInstant) {
    let options = &member.job.options;
    let shares_lock = |entry: &&Entry| options.lock.is_some() && entry.job.options.lock == options.lock;

    let is_rival = |entry: &Entry| matches!(entry.stage, Idle | Queued { .. }) && entry.time < time;
    assert_eq!(member.has_earlier_rival(time), model.iter().filter(shares_lock).any(is_rival));

    let has_retry = model.iter().filter(shares_lock).any(|entry| entry.stage == AwaitsRetry);
    assert_eq!(member.retry_ahead().is_some(), has_retry && options.slots.is_none());

    let standbys = model.iter().filter(|entry| entry.stage == Standby && (has_limit || shares_lock(entry)));
    let mut missed = standbys.filter_map(|entry| entry.job.first_missed(hour(3)));
    assert_eq!(member.may_overtake_standby(time, hour(3)), missed.any(|missed| missed < time));
}

#[test]
fn any_steps_have_the_result_of_a_pass_over_all_schedules() {
    for seed in 0..100 {
        eprintln!("seed {seed}");
        let mut draws = 0;
        let mut below = |bound| {
            draws += 1;
            partition_of(format!("{seed} {draws}").as_bytes(), bound)
        };

        let queue = Arc::default();
        let mut members = Vec::new();
        let mut model = Vec::new();
        for number in 0..8 {
            let (lock, slots) = [(None, None), (Some("a"), None), (Some("b"), Some(2))][below(3) as usize];
            let mut options = ScheduleOptions::default();
            options.lock = lock.map(|name| LeaseName::new(name).unwrap());
            options.slots = slots;
            options.at_least_once = true;

            let member = hourly_job(&queue, number, &options);
            see_start(&member, hour(below(4)), below(2) == 0);
            model.push(Entry { job: Arc::clone(&member.job), stage: Standby, time: hour(0) });
            members.push(member);
        }

        let mut limit = None;
        for _ in 0..200 {
            let index = below(8) as usize;
            let member = &members[index];
            let entry = &mut model[index];

            if below(20) == 0 {
                limit = NonZeroU32::new(below(5));
                queue.set_limit(limit);
            } else {
                entry.stage = match (entry.stage, below(6)) {
                    (_, 0) => Standby,
                    (_, 1) => Idle,
                    (Locking { .. }, 2) => Locking { has_place: false },
                    (Locking { .. }, _) => Locked,
                    (Running, 2) => AwaitsRetry,
                    _ => Queued { needs_place: member.job.options.lock.is_none() },
                };
                entry.time = if entry.stage == Standby { hour(0) } else { hour(below(5)) };
                member.set(entry.stage, entry.time);
            }

            advance(&mut model, limit);
            let expected = Vec::from_iter(model.iter().map(|entry| entry.stage));
            assert_eq!(Vec::from_iter(members.iter().map(Member::stage)), expected);
            compare_answers(member, &model, limit.is_some(), hour(below(5)));
        }

        drop(members);
        let table = lock(&queue.0);
        assert!(table.order.is_empty() && table.ready.is_empty());
        assert!(table.lines.values().all(|line| line.order.is_empty() && line.retries.is_empty()));
    }
}

#[test]
fn a_standby_that_was_clear_is_asked_again() {
    let queue = Arc::<Queue>::default();
    queue.set_limit(NonZeroU32::new(1));
    let mut options = ScheduleOptions::default();
    options.at_least_once = true;

    let upload = hourly_job(&queue, 0, &options);
    upload.set(Idle, hour(3));
    let dump = hourly_job(&queue, 1, &options);
    see_start(&dump, hour(1), true);
    assert!(!upload.may_overtake_standby(hour(3), hour(3)));

    see_start(&dump, hour(2), false);
    assert!(upload.may_overtake_standby(hour(3), hour(4)));
}
