//! One run: start the store and the nodes, inject faults, heal, and wait for progress.

use std::{collections::BTreeMap, error::Error, fs, path::Path, thread, time::Duration};

use simba::{FencingToken, Simba, blocking::wait};

use crate::{
    bystander,
    checker::{self, Verdict},
    fault::{Fault, Random},
    history::{Event, Goal, LEASE, LOGIN_WITHIN, Record, after, now},
    nemesis::{Nemesis, NetworkNemesis, NodeNemesis, ServerNemesis, attack},
    nodes::{NODES, Node, route},
    recorder::{HISTORY, Recorder, wait_for},
    stores::Topology,
    workload,
};

/// How long the workloads get to start, and to resume after the faults.
const WORKLOAD_TIMEOUT: Duration = Duration::from_secs(120);

/// Runs a topology, leaves the history and the nodes' logs in `directory`, and checks that history.
pub(crate) fn run(
    topology: Topology,
    seed: u64,
    duration: Duration,
    python_nodes: usize,
    directory: &Path,
) -> Result<Verdict, Box<dyn Error>> {
    let recorder = Recorder::create(directory)?;
    recorder.serve_during(|| drive(topology, seed, duration, python_nodes, &recorder));
    let history = fs::read_to_string(directory.join(HISTORY))?;
    let history: Vec<Record> = history.lines().map(str::parse).collect::<Result<_, _>>()?;
    Ok(checker::check(&history))
}

fn drive(topology: Topology, seed: u64, duration: Duration, python_nodes: usize, recorder: &Recorder) {
    let mut servers = ServerNemesis::new((topology.start)());
    let (urls, proxies): (Vec<_>, Vec<_>) = (0..NODES).map(|node| route(&*servers.store, node)).unzip();
    let start = |(number, url)| Node::start(number, 0, url, number < python_nodes, recorder);
    let mut nodes: Vec<Node> = urls.into_iter().enumerate().map(start).collect();
    let has_led = |node: &Node| {
        let records = recorder.records();
        records
            .iter()
            .any(|record| record.process == node.name && matches!(record.event, Event::Valid { .. }))
    };
    // The checker reports a node that never works.
    if wait_for(WORKLOAD_TIMEOUT, || nodes.iter().all(has_led)) {
        let direct_url = servers.store.url_of(0);
        let has_servers = !servers.store.processes().is_empty();
        let pages = servers.store.pages();
        let network: &[Fault] = match (proxies[0].is_empty(), pages.is_empty()) {
            (true, _) => &[],
            (false, true) => &[Fault::Delay, Fault::Drop, Fault::Reset],
            (false, false) => &[Fault::Delay, Fault::Drop, Fault::Reset, Fault::ProxyPage],
        };
        let nemeses: [(&mut dyn Nemesis, &[Fault]); 3] = [
            (&mut NodeNemesis(&mut nodes), &[Fault::PauseNode, Fault::KillNode]),
            (&mut NetworkNemesis(&proxies, &pages), network),
            (&mut servers, topology.server_faults),
        ];
        let mut seeds = Random(seed);
        let end = after(now(), duration);
        let inject_faults = || {
            thread::scope(|scope| {
                for (nemesis, kinds) in nemeses {
                    let seed = seeds.next();
                    scope.spawn(move || attack(nemesis, kinds, seed, end, recorder));
                }
            })
        };

        if has_servers {
            recorder.record(Event::Expect { goal: Goal::Login, name: "bystander".into() });
            bystander::during(&direct_url, recorder, || {
                inject_faults();
                thread::sleep(LOGIN_WITHIN);
            });
        } else {
            inject_faults();
        }
    }
    servers.track_primary(recorder);

    let processes = nodes.iter().map(|node| (Goal::Process, node.name.as_str()));
    let goals = workload::goals(&servers.store.url_of(0));
    for (goal, name) in processes.chain(goals.map(|(goal, name)| (goal, name as &str))) {
        recorder.record(Event::Expect { goal, name: name.into() });
    }
    if workload::has_placement(&servers.store.url_of(0)) {
        recorder.record(Event::Expect { goal: Goal::Preferred, name: nodes[NODES - 1].name.clone() });
    }
    recorder.record(Event::Healed);
    let give_up = after(now(), WORKLOAD_TIMEOUT);
    while !wait_for(LEASE * 3, || checker::unmet_progress(&recorder.records()).is_empty()) && now() < give_up
    {
        raise_lost_tokens(&servers.store.url_of(0), recorder);
    }
    servers.track_primary(recorder);
    nodes.iter().for_each(|node| node.kill(recorder));
}

/// Does what the documentation asks of an operator after lost writes: raises each token that the resource
/// still rejects, because no running node remembers the highest one.
fn raise_lost_tokens(url: &str, recorder: &Recorder) {
    let mut highest = BTreeMap::new();
    let mut rejected = BTreeMap::new();
    let mut has_lost = false;
    for record in recorder.records().iter() {
        match &record.event {
            Event::Loss { .. } => has_lost = true,
            Event::Accepted { lease, token } => {
                highest.insert(lease.clone(), *token);
                rejected.remove(lease);
            }
            Event::Rejected { lease, .. } => {
                rejected.extend(highest.get(lease).map(|token| (lease.clone(), *token)))
            }
            _ => {}
        }
    }
    for (lease, token) in rejected.into_iter().filter(|_| has_lost) {
        let raise = || -> Result<_, Box<dyn Error>> {
            let simba = wait(Simba::connect(url))??;
            Ok(wait(simba.inspect().raise_token(&lease, FencingToken::new(token).ok_or("no token")?))??)
        };
        recorder.info("raise-token", format!("{lease} above {token}: {:?}", raise()));
    }
}
