//! Which jobs the overview lists. The query selects them, so that a link or a reload shows the same ones.

use crate::overview::JobState;

/// The filters of the list of jobs, and a page of the result.
#[derive(Clone, Default)]
pub(super) struct Selection {
    /// Empty for all states.
    pub(super) state: String,
    /// Words that must all occur in a job's name, schedule or leader.
    pub(super) filter: String,
    /// Counted from 1. It may be out of range, because jobs come and go.
    pub(super) page: usize,
}

impl Selection {
    pub(super) fn parse(query: &str) -> Self {
        let mut selection = Self::default();
        for (key, value) in form_urlencoded::parse(query.as_bytes()) {
            match &*key {
                "state" => selection.state = value.into_owned(),
                "filter" => selection.filter = value.into_owned(),
                "page" => selection.page = value.parse().unwrap_or_default(),
                _ => {}
            }
        }
        selection
    }

    /// The jobs that pass the filter, in any state.
    pub(super) fn matching<'a>(&self, jobs: &'a [JobState]) -> Vec<&'a JobState> {
        let filter = self.filter.to_lowercase();
        let mut words: Vec<_> = filter.split_whitespace().collect();
        words.sort_unstable();
        words.dedup();

        let has_words = |job: &JobState| {
            let leader = job.leader.as_ref().map(|held| format!("{}/{}", held.owner.node, held.owner.pid));
            let leader = leader.as_deref().unwrap_or("nobody");
            let text = format!("{} {} {leader}", job.name, job.pattern).to_lowercase();
            words.iter().all(|word| text.contains(word))
        };
        jobs.iter().filter(|job| words.is_empty() || has_words(job)).collect()
    }

    /// A link that keeps the filter.
    pub(super) fn link(&self, state: &str, page: usize) -> String {
        let page = if page > 1 { page.to_string() } else { String::new() };
        let pairs = [("state", state), ("filter", &self.filter), ("page", &page)];

        let mut query = form_urlencoded::Serializer::new(String::new());
        query.extend_pairs(pairs.iter().filter(|(_, value)| !value.is_empty()));
        format!("?{}#jobs", query.finish())
    }
}
