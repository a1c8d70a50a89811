//! Partition groups on a real store: shared evenly, handed over, taken over from the dead, and never owned
//! twice.

use crate::machine::{expiring_slowly, surviving, until, wait};
use crate::suite::Place;
use crate::support::{Process, millis};
use simba::group::{GroupTask, Partition};
use simba::{Interrupt, Term};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

const PARTITIONS: u32 = 12;

/// The node that is killed. Its lease is short, so a stall may expire it before its work has stopped.
const DOOMED: &str = "c";

/// Who runs each partition, and the violations so far.
#[derive(Clone, Default)]
struct Board(Arc<Mutex<Runs>>);

#[derive(Default)]
struct Runs {
    now: BTreeMap<u32, (String, Term)>,
    tokens: BTreeMap<u32, u64>,
    faults: Vec<String>,
}

impl Board {
    async fn run(self, node: String, partition: Partition) {
        let index = partition.index();
        let token = partition.token().get();
        {
            let mut runs = self.0.lock().unwrap();
            if node == DOOMED && !partition.term().is_valid() {
                return;
            }
            let before = runs.now.insert(index, (node.clone(), partition.term().clone()));
            if let Some((other, _)) = before.filter(|(other, term)| other != DOOMED || term.is_valid()) {
                runs.faults.push(format!("{index}: {node} begins while {other} runs it"));
            }
            if runs.tokens.insert(index, token).is_some_and(|last| last >= token) {
                runs.faults.push(format!("{index}: the token of {node} is not above the last one"));
            }
        }

        partition.term().revoked().await;
        // Stands for saving a checkpoint.
        tokio::time::sleep(millis(20)).await;
        self.0.lock().unwrap().now.retain(|at, (_, term)| (*at, term.token().get()) != (index, token));
    }

    fn is_even(&self, labels: &[&str]) -> bool {
        let runs = self.0.lock().unwrap();
        let count = |label: &&str| runs.now.values().filter(|(node, _)| node == label).count();
        let counts: Vec<_> = labels.iter().map(count).collect();
        let even = counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1;
        even && counts.iter().sum::<usize>() == PARTITIONS as usize && runs.now.len() == PARTITIONS as usize
    }
}

fn join(place: &Place, board: &Board, label: &str) -> (Process, GroupTask) {
    let timing = if label == DOOMED { expiring_slowly() } else { surviving(expiring_slowly().renew()) };
    let node = Process::begin(place.builder(label).timing(timing));
    let task = node.inside(|simba| {
        let group = simba.group("billing", PARTITIONS).unwrap().interrupt(Interrupt::Graceful);
        let label = label.to_owned();
        let work = move |partition, board: Board| board.run(label.clone(), partition);
        group.run(board.clone(), work).unwrap()
    });
    (node, task)
}

pub(crate) fn partitions_are_shared_evenly_and_taken_over(place: &Place) {
    let board = Board::default();
    let (a, _a_task) = join(place, &board, "a");
    until("alone", || board.is_even(&["a"]));

    let (b, b_task) = join(place, &board, "b");
    let (c, c_task) = join(place, &board, DOOMED);
    until("shared by three", || board.is_even(&["a", "b", DOOMED]));

    wait(b_task.stop());
    until("shared by two", || board.is_even(&["a", DOOMED]));

    // After a crash, its partitions become free when its session expires.
    drop(c_task);
    c.kill();
    until("all with one", || board.is_even(&["a"]));

    let faults = std::mem::take(&mut board.0.lock().unwrap().faults);
    assert!(faults.is_empty(), "{faults:#?}");

    for node in [a, b] {
        wait(node.close());
    }
    assert!(board.0.lock().unwrap().now.is_empty(), "a close ends the work");
}
