//! A change of the number of partitions.

use super::*;

/// A member with another number of partitions than the record is refused with both numbers, also when nobody
/// else is alive. After a resize the old ones leave in the handover order, and only then the new ones begin.
#[tokio::test(start_paused = true)]
async fn another_number_of_partitions_is_refused_until_a_resize() {
    let lab = Lab::new();
    let board = Board::default();
    let old = join(&lab, &board, "old", 4, secs(0));
    lab.run_until("it has them", || board.is_even(4, 1)).await;
    let new = lab.builder("new").timing(timing()).build().unwrap();
    let mut events = new.events();
    let task = work_on(&new, &board, "new", 6, secs(0));
    lab.run_until("it waits", || task.assignment().waits_for == Some(4)).await;
    let said = held_up(&mut events).await;
    assert!(
        said.contains("has 4") && said.contains("configured with 6") && said.contains("resize"),
        "{said}"
    );
    lab.run_for(secs(20)).await;
    assert!(board.is_even(4, 1) && task.assignment().owned.is_empty(), "nothing is touched");

    // Nobody is alive, and the record stands.
    soon("left", old.task.stop()).await;
    lab.run_for(secs(40)).await;
    assert_eq!((board.owners(), task.assignment().waits_for), (BTreeMap::new(), Some(4)));
    let again = work_on(&old.simba, &board, "old", 4, secs(0));
    lab.run_until("it has them again", || board.is_even(4, 1)).await;

    let resized = old.simba.group("billing", 6).unwrap();
    let resize = async { soon("resized", resized.resize()).await };
    assert_eq!(resize.await, Ok(Some(4)));
    lab.run_until("the new one has all", || task.assignment().owned.len() == 6).await;
    assert_eq!((task.assignment().waits_for, again.assignment().waits_for), (None, Some(6)));
    assert!(board.owners().values().all(|node| node == "new"));
    soon("closed", old.simba.close()).await;
    soon("closed", new.close()).await;
    board.check();
}

/// A resize waits for work that takes its time: no partition of the new number is begun while one of the old
/// is out.
#[tokio::test(start_paused = true)]
async fn a_resized_group_starts_no_work_before_the_old_work_has_exited() {
    let lab = Lab::new();
    let busy = Arc::new(Mutex::new(BTreeMap::<u32, usize>::new()));
    let overlaps = Arc::new(Mutex::new(Vec::<String>::new()));

    let start = |label: &str, partitions: u32| {
        let simba = lab.builder(label).timing(timing()).build().unwrap();
        let busy = busy.clone();
        let overlaps = overlaps.clone();
        let work = move |partition: Partition, ()| {
            let busy = busy.clone();
            let overlaps = overlaps.clone();
            async move {
                {
                    let mut busy = busy.lock().unwrap();
                    *busy.entry(partition.of()).or_default() += 1;
                    if busy.values().filter(|runs| **runs > 0).count() > 1 {
                        overlaps.lock().unwrap().push(format!("{busy:?}"));
                    }
                }
                partition.term().revoked().await;
                tokio::time::sleep(secs(3)).await;
                *busy.lock().unwrap().entry(partition.of()).or_default() -= 1;
            }
        };
        let group = simba.group("billing", partitions).unwrap().interrupt(Interrupt::Graceful);
        let task = group.run((), work).unwrap();
        Node { simba, task }
    };

    // The first member sets the group's number of partitions.
    let old = start("old", 4);
    lab.run_until("the first one has all", || old.task.assignment().owned.len() == 4).await;

    let new = start("new", 6);
    assert_eq!(soon("resized", new.simba.group("billing", 6).unwrap().resize()).await, Ok(Some(4)));
    lab.run_until("the other one has all", || new.task.assignment().owned.len() == 6).await;
    assert_eq!(*overlaps.lock().unwrap(), Vec::<String>::new());

    for node in [old, new] {
        lab.run("closed", node.simba.close()).await;
    }
}

/// A member is cut off while its group gets another number of partitions. Its elections win what is free as
/// soon as it has a session again; nothing of it may be worked on, however long it takes until it can look.
#[tokio::test(start_paused = true)]
async fn a_member_that_was_cut_off_during_a_resize_begins_nothing() {
    let lab = Lab::new();
    let begun = Arc::new(AtomicUsize::new(0));
    let far = lab.by_another_wire();
    let old = far.node("old");
    let work = |_, begun: Arc<AtomicUsize>| async move {
        begun.fetch_add(1, Ordering::SeqCst);
        std::future::pending::<()>().await;
    };
    let task = old.group("billing", 4).unwrap().run(Arc::clone(&begun), work).unwrap();
    lab.run_until("it works on all", || begun.load(Ordering::SeqCst) == 4).await;
    far.store.set(Mode::Fail);
    lab.run_for(secs(60)).await;
    let new = lab.node("new");
    let one = new.group("billing", 1).unwrap();
    assert_eq!(soon("resized", one.resize()).await, Ok(Some(4)));
    let next = one.run((), |_, ()| std::future::pending::<()>()).unwrap();
    lab.run_until("the group has one partition", || next.assignment().owned == [0]).await;

    far.store.set(Mode::Blind);
    lab.run_until("it wins what is free", || lab.holder("billing.3").as_deref() == Some("old")).await;
    lab.run_for(secs(20)).await;
    assert_eq!(begun.load(Ordering::SeqCst), 4, "it works on keys that are another's");
    far.store.set(Mode::Pass);
    lab.run_until("it is refused", || task.assignment().waits_for == Some(1)).await;
    lab.run_until("it gives them back", || !lab.is_held("billing.3")).await;
    assert_eq!((begun.load(Ordering::SeqCst), next.assignment().owned), (4, vec![0]));
    for simba in [old, new] {
        soon("closed", simba.close()).await;
    }
}

/// The highest token of the group before its resize. It belongs to the last partition.
const OLD_TOKEN: u64 = 1_000;

/// Leaves a group of four partitions without members, and resizes it.
async fn resize_after_many_terms(lab: &Lab, partitions: u32) {
    let board = Board::default();
    let old = join(lab, &board, "old", 4, secs(0));
    lab.run_until("it has them", || board.is_even(4, 1)).await;
    soon("left", old.task.stop()).await;

    let token = simba::FencingToken::new(OLD_TOKEN).unwrap();
    old.simba.inspect().raise_token("billing.3", token).await.unwrap();
    assert_eq!(soon("resized", old.simba.group("billing", partitions).unwrap().resize()).await, Ok(Some(4)));
    soon("closed", old.simba.close()).await;
}

/// Starts a member, and stops it when it works on all partitions. Returns their tokens.
async fn tokens_of_a_deploy(lab: &Lab, partitions: u32) -> Vec<u64> {
    let board = Board::default();
    let node = join(lab, &board, "new", partitions, secs(0));
    let mut events = node.simba.events();
    lab.run_until("it has them", || board.is_even(partitions as usize, 1)).await;
    lab.run_for(secs(30)).await;
    soon("closed", node.simba.close()).await;

    while let Some(event) = events.next().await {
        let is_alarm =
            matches!(event, simba::Event::TokenRegressed { .. } | simba::Event::GroupHeldUp { .. });
        assert!(!is_alarm, "{event:?}");
    }

    let runs = board.0.lock().unwrap();
    assert_eq!(runs.begun, partitions, "each partition runs once");
    runs.last_token.values().copied().collect()
}

// Guarantee: A key's token rises when a resize moves it to another partition.
#[tokio::test(start_paused = true)]
async fn tokens_are_raised_once_after_a_resize() {
    for partitions in [2, 100] {
        let lab = Lab::new();
        resize_after_many_terms(&lab, partitions).await;

        for deploy in 1..=3 {
            let tokens = tokens_of_a_deploy(&lab, partitions).await;
            assert_eq!(tokens, vec![OLD_TOKEN + deploy; partitions as usize]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn tokens_rise_after_a_resize_even_if_no_record_can_be_written() {
    let lab = Lab::new();
    resize_after_many_terms(&lab, 2).await;

    lab.store.set(Mode::RecordsDenied);
    assert_eq!(tokens_of_a_deploy(&lab, 2).await, [OLD_TOKEN + 1; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_store_that_cannot_raise_tokens_resizes_with_a_warning() {
    let log = crate::capture::Capture::default();
    let _subscriber = tracing::subscriber::set_default(log.clone());

    let lab = Lab::new();
    resize_after_many_terms(&lab, 2).await;
    lab.store.cannot_raise.store(true, Ordering::SeqCst);
    assert_eq!(tokens_of_a_deploy(&lab, 2).await, [2, 2]);

    let log = log.0.lock().unwrap();
    let warnings: Vec<_> = log.iter().filter(|line| line.contains("cannot raise tokens")).collect();
    std::assert_matches!(warnings[..], [line] if line.starts_with("WARN") && line.contains("1000"), "{log:#?}");
}
