//! The loads, the same for Simba and its peers: tasks with a name each, and many clients on one name.

use std::{
    collections::HashSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicI64, Ordering},
    },
    time::{Duration, Instant},
};

use tokio::{runtime::Runtime, task::JoinSet};

use crate::clock::{median, wall};

/// One round of short locks.
const SPAN: Duration = Duration::from_millis(300);
/// How long a contending client keeps the lock.
pub(crate) const HOLD: Duration = Duration::from_millis(1);
/// How long the clients may take to settle, and again to take their turns.
const PHASE_TIMEOUT: Duration = Duration::from_secs(45);
/// The longest time between two clients that join.
const APART: Duration = Duration::from_millis(100);
/// One round on a hot key, and the time before it.
const HOT_SPAN: Duration = Duration::from_millis(1_500);
const WARM_UP: Duration = Duration::from_millis(400);

pub(crate) fn runtime() -> std::io::Result<Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()
}

/// A number that this process has not used before.
pub(crate) fn new_key() -> i64 {
    static NEXT: AtomicI64 = AtomicI64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// How many pairs a second so many tasks make together.
pub(crate) async fn pairs<F>(tasks: usize, pair: impl Fn(usize) -> F + Clone + Send + 'static) -> f64
where
    F: Future<Output = ()> + Send,
{
    let begun = wall();
    let mut running = JoinSet::new();
    for task in 0..tasks {
        let pair = pair.clone();
        running.spawn(async move {
            let mut pairs = 0_u32;
            while begun.elapsed() < SPAN {
                pair(task).await;
                pairs += 1;
            }
            pairs
        });
    }
    let pairs: u32 = running.join_all().await.into_iter().sum();
    f64::from(pairs) / begun.elapsed().as_secs_f64()
}

/// A contending client.
pub(crate) trait Rival: Send + Sync + 'static {
    type Held: Send;

    fn acquire(&self) -> impl Future<Output = Self::Held> + Send;

    fn release(held: Self::Held) -> impl Future<Output = ()> + Send;
}

/// The clients' turns so far.
#[derive(Default)]
struct Turns {
    released: Option<Instant>,
    /// The client, and the milliseconds since the release before.
    taken: Vec<(usize, f64)>,
}

/// Lets the clients take turns. Returns the median time from a release to the next owner, Jain's index of
/// fairness, and the attempts for each turn if `attempts` counts them.
pub(crate) async fn contention<R: Rival>(rivals: Vec<R>, attempts: impl Fn() -> Option<f64>) -> String {
    let clients: usize = rivals.len();
    let shared: Arc<Mutex<Turns>> = Arc::default();
    let turns = || shared.lock().expect("no panic");
    let after_turns = async |more: usize, longest: Duration| {
        let begun = wall();
        let count = turns().taken.len() + more;
        while turns().taken.len() < count && begun.elapsed() < longest {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };

    let mut running: JoinSet<()> = JoinSet::new();
    for (number, rival) in rivals.into_iter().enumerate() {
        // A new client opens connections, which costs far more than a turn.
        running.spawn(take_turns(number, rival, Arc::clone(&shared)));
        after_turns(2, APART).await;
    }

    // Newcomers may pass those who wait, so a round can have more turns than clients.
    let joined: usize = turns().taken.len();
    let begun: Instant = wall();
    let served = || turns().taken[joined..].iter().map(|turn| turn.0).collect::<HashSet<usize>>().len();
    while served() < clients && begun.elapsed() < PHASE_TIMEOUT {
        after_turns(100, PHASE_TIMEOUT.saturating_sub(begun.elapsed())).await;
    }
    after_turns(200, PHASE_TIMEOUT.saturating_sub(begun.elapsed())).await;

    let before = attempts();
    let from = turns().taken.len();
    after_turns((2 * clients).max(600), PHASE_TIMEOUT).await;
    let after = attempts();
    let to = turns().taken.len();
    running.shutdown().await;

    // Whole rounds, because a part of one would count as unfair.
    let count: usize = if to - from < clients { to - from } else { (to - from) / clients * clients };
    let (owners, mut gaps): (Vec<usize>, Vec<f64>) =
        turns().taken[from..from + count].iter().copied().unzip();
    if gaps.is_empty() {
        return "no turn".to_owned();
    }
    let fairness: String =
        if count < clients { "-".into() } else { format!("{:.2}", jain(&owners, clients)) };
    let each =
        before.zip(after).map(|(before, after)| format!(", {:.1}", (after - before) / (to - from) as f64));
    format!("{:.2} ms, {fairness}{}", median(&mut gaps), each.unwrap_or_default())
}

/// Lets the tasks of this process take turns for `span`, after a warm-up. Returns for each
/// turn the milliseconds since this process last released the lock.
pub(crate) async fn hot_turns<R: Rival>(rivals: Vec<R>, span: Duration) -> Vec<f64> {
    let shared: Arc<Mutex<Turns>> = Arc::default();
    let mut running: JoinSet<()> = JoinSet::new();
    for (number, rival) in rivals.into_iter().enumerate() {
        running.spawn(take_turns(number, rival, Arc::clone(&shared)));
    }

    tokio::time::sleep(WARM_UP).await;
    shared.lock().expect("no panic").taken.clear();

    tokio::time::sleep(span).await;
    let gaps = shared.lock().expect("no panic").taken.iter().map(|turn| turn.1).collect();
    running.shutdown().await;
    gaps
}

/// Prints a line when it is ready, begins when it reads one, and prints its turns a second.
pub(crate) fn hot_process<R: Rival>(runtime: &Runtime, rivals: Vec<R>) -> std::io::Result<()> {
    runtime.block_on(async { R::release(rivals[0].acquire().await).await });
    println!("ready");
    std::io::stdin().read_line(&mut String::new())?;

    let turns = runtime.block_on(hot_turns(rivals, HOT_SPAN)).len();
    println!("{}", turns as f64 / HOT_SPAN.as_secs_f64());
    Ok(())
}

async fn take_turns<R: Rival>(number: usize, rival: R, shared: Arc<Mutex<Turns>>) {
    let turns = || shared.lock().expect("no panic");
    loop {
        let held = rival.acquire().await;
        let gap: Option<Duration> = turns().released.map(|at| at.elapsed());
        turns().taken.extend(gap.map(|gap| (number, gap.as_secs_f64() * 1e3)));
        tokio::time::sleep(HOLD).await;
        turns().released = Some(wall());
        R::release(held).await;
    }
}

/// 1 if all clients had as many turns, and `1 / clients` if one had them all.
fn jain(owners: &[usize], clients: usize) -> f64 {
    let mut turns: Vec<f64> = vec![0.0; clients];
    owners.iter().for_each(|&owner| turns[owner] += 1.0);
    (owners.len() as f64).powi(2) / (clients as f64 * turns.iter().map(|turns| turns * turns).sum::<f64>())
}
