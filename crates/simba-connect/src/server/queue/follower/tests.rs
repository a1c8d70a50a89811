//! Seeded histories of followers, against a model of a store with one lease.

use super::*;

const LEASE: &str = "lease";

#[derive(Default)]
struct Client {
    follower: Follower,
    /// `None` before it has listed the queue.
    step: Option<Step>,
    watched: Vec<String>,
    events: Vec<Event>,
    last_notification: Option<(i64, bool)>,
    turns_without_place: u32,
}

#[derive(Default)]
struct Model {
    /// As ZooKeeper: a watch reports one event, and only terms raise the version. Otherwise as etcd.
    is_one_shot: bool,
    revision: i64,
    /// The revision at which the last term began.
    term: i64,
    is_free: bool,
    /// The versions at which the lease was free.
    free_at: Vec<i64>,
    queue: Vec<Place>,
    clients: Vec<(Place, Client)>,
    history: Vec<(String, Event)>,
    random: u64,
}

impl Model {
    fn below(&mut self, bound: usize) -> usize {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.random >> 33) as usize % bound.max(1)
    }

    fn version(&self) -> i64 {
        if self.is_one_shot { self.term } else { self.revision }
    }

    fn rank(&self, own: &Place) -> usize {
        self.queue.partition_point(|place| place.created < own.created)
    }

    fn report(&mut self, key: &str, event: Event) {
        for (_, client) in &mut self.clients {
            client
                .events
                .extend(client.watched.iter().filter(|watched| *watched == key).map(|_| event.clone()));
            client.watched.retain(|watched| !self.is_one_shot || watched != key);
        }
        self.history.push((key.to_owned(), event));
    }

    fn remove(&mut self, place: &Place) {
        if self.queue.contains(place) {
            self.queue.retain(|other| other != place);
            self.report(&place.key, Event::Left(place.key.clone()));
        }
    }

    /// Executes one step of a follower. Returns `false` if it has nothing to do.
    fn run(&mut self, n: usize) -> bool {
        let own = self.clients[n].0.clone();
        let event = self.below(self.clients[n].1.events.len());
        let rank = self.rank(&own);
        let has_place = self.queue.contains(&own);
        let version = self.version();

        let Client { follower, step, watched, events, last_notification, turns_without_place } =
            &mut self.clients[n].1;
        *step = Some(match step.unwrap_or(Step::List) {
            // Like etcd's samples, it may skip the nearest place.
            Step::List => follower.on_list(
                self.queue[..rank].iter().rev().skip(usize::from(rank > 3)).take(2).cloned().collect(),
            ),
            Step::Read => {
                assert!(rank < 2 || !follower.is_at_front(), "a waiter further back watches the lease");
                *watched = follower.ahead().iter().map(|place| place.key.clone()).collect();
                watched.extend(follower.is_at_front().then(|| LEASE.to_owned()));
                watched.extend(self.is_one_shot.then_some(own.key));
                let ahead =
                    follower.ahead().iter().filter(|place| self.queue.contains(place)).cloned().collect();
                follower.on_view(View { ahead, has_place, is_free: self.is_free, version })
            }
            Step::Wait if events.is_empty() => return false,
            Step::Wait => {
                let event = events.remove(event);
                if self.is_one_shot && !matches!(event, Event::Changed) {
                    *watched = Vec::new();
                    *events = vec![Event::Changed];
                }
                follower.on_event(event)
            }
            Step::Notify { version, is_first } => {
                assert!(rank <= usize::from(!is_first), "notified out of turn");
                assert!(self.free_at.contains(&version), "notified of a lease that was held");
                assert_ne!(
                    last_notification.replace((version, is_first)),
                    Some((version, is_first)),
                    "notified twice"
                );
                *turns_without_place += u32::from(is_first && !has_place);
                assert!(*turns_without_place <= 1, "it keeps taking turns without a place");
                Step::Wait
            }
            Step::Rejoin => {
                assert!(!has_place, "it gives up a place that exists");
                return false;
            }
        });

        true
    }

    /// Makes one random change of the store, of a client or of its connection.
    fn change(&mut self) {
        self.revision += 1;
        let n = self.below(self.clients.len());
        let old = self.below(self.history.len());
        let joins = Place { key: self.below(8).to_string(), created: self.revision };

        match (self.below(14), self.clients.get_mut(n)) {
            (0..4, _) if self.queue.iter().all(|place| place.key != joins.key) => {
                self.queue.push(joins.clone());
                self.clients.push((joins, Client::default()));
            }
            (4..8, _) if !self.is_free => {
                self.is_free = true;
                self.report(LEASE, Event::Freed(self.version()));
            }
            // Any session may win, even one without a place in the queue.
            (4..7, _) => {
                self.is_free = false;
                self.term = self.revision;
                if self.is_one_shot {
                    self.report(LEASE, Event::Changed);
                }
            }
            // The first is passed, whether it is dead or slow.
            (7, _) if !self.queue.is_empty() => self.remove(&self.queue[0].clone()),
            // It leaves, or its session expires.
            (8, Some(_)) => {
                let (place, _) = self.clients.remove(n);
                self.remove(&place);
            }
            // It is killed, and its place stays.
            (9, Some(_)) if old.is_multiple_of(2) => drop(self.clients.remove(n)),
            // It reconnects.
            (10, Some((_, client))) => *client = Client::default(),
            // Its events are lost.
            (11, Some((_, client))) => client.events = vec![Event::Changed],
            // An event is late, or comes again.
            (12.., Some((_, client))) => {
                let repeated = self.history.get(old).filter(|(key, _)| client.watched.contains(key));
                client.events.extend(repeated.map(|(_, event)| event.clone()));
            }
            _ => {}
        }

        self.free_at.extend(self.is_free.then_some(self.version()));
    }

    /// Lets all followers finish. Returns how many of them had to be notified.
    fn settle(&mut self) -> usize {
        for n in 0..self.clients.len() {
            assert!((0..1_000).any(|_| !self.run(n)), "it never comes to rest");
        }
        let due = self.clients.iter().filter(|(own, _)| self.is_free && self.rank(own) < 2);
        let check = |(own, client): &&(Place, Client)| {
            let is_first =
                client.last_notification.filter(|(at, _)| *at >= self.term).map(|(_, is_first)| is_first);
            assert!(
                client.step == Some(Step::Rejoin) || is_first == Some(self.rank(own) == 0),
                "a wake-up is lost"
            );
        };
        due.inspect(check).count()
    }
}

// Guarantee: On etcd and ZooKeeper a release notifies the first two waiters, and late or repeated events and
// reconnects lose no wake-up.
#[test]
fn the_first_two_waiters_are_notified_and_no_wake_up_is_lost() {
    let mut checked = 0;
    for seed in 0..2_000 {
        let mut model = Model { is_one_shot: seed % 2 == 0, random: seed, ..Model::default() };
        let history = std::panic::catch_unwind(move || {
            let step = |_| {
                match (model.below(40), model.below(model.clients.len())) {
                    (0, _) => return model.settle(),
                    (16.., n) if n < model.clients.len() => _ = model.run(n),
                    _ => model.change(),
                }
                0
            };
            (0..400).map(step).sum::<usize>()
        });
        checked += history.unwrap_or_else(|_| panic!("with seed {seed}"));
    }
    assert!(checked > 10_000, "only {checked} wake-ups were due");
}
