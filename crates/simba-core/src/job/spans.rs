//! Sets of scheduled times. A span can hold millions of times, so nothing here lists them without a limit.

use alloc::vec::Vec;
use core::{iter::successors, mem::take, ops::RangeInclusive};

use serde::{Deserialize, Serialize};
use simba_backend::PlannedInstant;

use super::time::{ALWAYS, NEVER, Shift};
use crate::schedule::{self, Expression, has_time};

/// Two times, and those of an expression between them. All have the same label.
///
/// The ends belong to it even if the expression lacks them: a run can outlast an edit, an `after` job has no
/// scheduled times, and the rules of a time zone can change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Row<E, L>", into = "Row<E, L>")]
#[serde(bound(serialize = "E: Clone + Serialize, L: Clone + Serialize"))]
pub struct Span<E, L = ()> {
    /// The first time.
    pub first: PlannedInstant,
    /// The last time.
    pub last: PlannedInstant,
    /// The expression.
    pub when: E,
    /// What is known about these times.
    pub label: L,
}

/// A span as it is stored. The names of its fields would double its size.
type Row<E, L> = (PlannedInstant, PlannedInstant, E, L);

impl<E, L> From<Row<E, L>> for Span<E, L> {
    fn from((first, last, when, label): Row<E, L>) -> Self {
        Self { first, last, when, label }
    }
}

impl<E, L> From<Span<E, L>> for Row<E, L> {
    fn from(span: Span<E, L>) -> Self {
        (span.first, span.last, span.when, span.label)
    }
}

impl<E: Expression> Span<E> {
    /// One time.
    #[must_use]
    pub fn single(time: PlannedInstant, when: &E) -> Self {
        Self { first: time, last: time, when: when.clone(), label: () }
    }

    /// The scheduled times after one time and up to another, if there are any.
    #[must_use]
    pub fn between(when: &E, after: PlannedInstant, until: PlannedInstant) -> Option<Self> {
        let first = when.next_after(after).filter(|first| *first <= until)?;
        let last = when.last_until(until)?.max(first);
        Some(Self { first, last, when: when.clone(), label: () })
    }
}

impl<E: Expression, L: Copy + PartialEq> Span<E, L> {
    /// Its times, newest first.
    pub fn times_back(&self) -> impl Iterator<Item = PlannedInstant> {
        let earlier =
            |time: &PlannedInstant| (*time > self.first).then(|| self.last_until(time.just_before()));
        successors(Some(self.last), earlier)
    }

    /// The number of its times, up to 1,000.
    #[must_use]
    pub fn count(&self) -> u32 {
        self.times_back().zip(1..=schedule::Span::COUNTED).last().map_or(1, |(_, count)| count)
    }

    /// The same times with another label.
    #[must_use]
    pub fn labelled<M>(self, label: M) -> Span<E, M> {
        Span { first: self.first, last: self.last, when: self.when, label }
    }

    /// Its times in a range.
    fn within(&self, low: PlannedInstant, high: PlannedInstant) -> Option<Self> {
        if low > self.last || high < self.first {
            return None;
        }

        let first = if low > self.first { self.first_from(low) } else { self.first };
        let last = if high < self.last { self.last_until(high) } else { self.last };
        (first <= last).then(|| Self { first, last, ..self.clone() })
    }

    fn first_from(&self, time: PlannedInstant) -> PlannedInstant {
        self.when.next_after(time.just_before()).map_or(self.last, |next| next.min(self.last))
    }

    fn last_until(&self, time: PlannedInstant) -> PlannedInstant {
        self.when.last_until(time).map_or(self.first, |last| last.max(self.first))
    }

    /// Whether one span can stand for this one and the `next`.
    fn is_continued_by(&self, next: &Self) -> bool {
        self.label == next.label
            && self.when == next.when
            && self.when.next_after(self.last) == Some(next.first)
            && has_time(&self.when, self.last)
    }
}

/// Spans without a common time, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent, bound(serialize = "E: Clone + Serialize, L: Clone + Serialize"))]
pub struct Spans<E, L = ()>(pub(super) Vec<Span<E, L>>);

impl<E, L> Default for Spans<E, L> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<E, L> Spans<E, L> {
    /// Oldest first.
    pub fn iter(&self) -> core::slice::Iter<'_, Span<E, L>> {
        self.0.iter()
    }

    /// Whether there is no time.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The oldest time.
    #[must_use]
    pub fn first(&self) -> Option<PlannedInstant> {
        self.0.first().map(|span| span.first)
    }

    /// The newest time.
    #[must_use]
    pub fn last(&self) -> Option<PlannedInstant> {
        self.iter().map(|span| span.last).max()
    }
}

impl<E: Expression, L: Copy + PartialEq> Spans<E, L> {
    /// A copy of the times in a range.
    #[must_use]
    pub fn within(&self, range: RangeInclusive<PlannedInstant>) -> Self {
        Self(self.iter().filter_map(|span| span.within(*range.start(), *range.end())).collect())
    }

    /// Removes the times in a range, and returns them.
    pub(super) fn take(&mut self, range: RangeInclusive<PlannedInstant>) -> Self {
        let taken = self.within(range.clone());
        if !taken.is_empty() {
            let before = self.within(ALWAYS..=range.start().just_before());
            let after = self.within(range.end().just_after()..=NEVER);
            *self = before.into_iter().chain(after).collect();
        }
        taken
    }

    /// Removes the times up to this one, and returns them.
    pub(super) fn take_until(&mut self, time: PlannedInstant) -> Self {
        self.take(ALWAYS..=time)
    }

    /// Removes all but the newest times, and returns what it has removed.
    pub(super) fn keep_newest(&mut self, count: u32) -> Self {
        let newest_to_go = self.0.iter().rev().flat_map(Span::times_back).nth(count as usize);
        newest_to_go.map_or_default(|time| self.take_until(time))
    }

    /// Adds times that it lacks.
    pub fn add(&mut self, spans: impl IntoIterator<Item = Span<E, L>>) {
        *self = take(self).into_iter().chain(spans).collect();
    }

    /// The same times with other labels.
    pub(super) fn relabelled<M: Copy + PartialEq>(self, label: impl Fn(L) -> M) -> Spans<E, M> {
        let relabel = |span: Span<E, L>| {
            let label = label(span.label);
            span.labelled(label)
        };
        self.into_iter().map(relabel).collect()
    }
}

impl<E, L> IntoIterator for Spans<E, L> {
    type Item = Span<E, L>;
    type IntoIter = alloc::vec::IntoIter<Span<E, L>>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

/// Sorts the spans, and joins neighbours.
impl<E: Expression, L: Copy + PartialEq> FromIterator<Span<E, L>> for Spans<E, L> {
    fn from_iter<I: IntoIterator<Item = Span<E, L>>>(spans: I) -> Self {
        let mut spans = Vec::from_iter(spans);
        spans.sort_by_key(|span| span.first);
        spans.dedup_by(|next, span| {
            let joins = span.is_continued_by(next);
            if joins {
                span.last = next.last;
            }
            joins
        });
        Self(spans)
    }
}
