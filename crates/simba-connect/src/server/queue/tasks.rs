//! Runs one task for each place in a queue.

use std::{
    collections::{HashMap, HashSet},
    fmt,
    future::{Future, pending},
    hash::Hash,
};

use tokio::task::{AbortHandle, JoinSet};

/// Follows queues, with one task for each place.
#[derive(Debug)]
pub struct Followers<P, E> {
    running: HashMap<P, AbortHandle>,
    tasks: JoinSet<E>,
}

impl<P, E> Default for Followers<P, E> {
    fn default() -> Self {
        Self { running: HashMap::new(), tasks: JoinSet::new() }
    }
}

impl<P: Clone + Eq + Hash + fmt::Debug, E: Send + 'static> Followers<P, E> {
    /// Follows these places, and no others.
    pub fn follow<F>(&mut self, places: Vec<P>, follower: impl Fn(P) -> F)
    where
        F: Future<Output = E> + Send + 'static,
    {
        let places: HashSet<P> = places.into_iter().collect();
        self.running.retain(|place, task| {
            let stays = places.contains(place);
            if !stays {
                task.abort();
            }
            stays
        });
        for place in places {
            if !self.running.contains_key(&place) {
                let task = self.tasks.spawn(follower(place.clone()));
                self.running.insert(place, task);
            }
        }
    }

    /// Waits until one of the tasks ends by itself. Returns `Err` with the text of its panic.
    ///
    /// # Errors
    /// A text, if it has panicked.
    pub async fn ended(&mut self) -> Result<E, String> {
        while let Some(ended) = self.tasks.join_next().await {
            match ended {
                Ok(ended) => return Ok(ended),
                Err(error) if error.is_panic() => return Err(error.to_string()),
                // Its place was given up.
                Err(_) => {}
            }
        }
        pending().await
    }
}
