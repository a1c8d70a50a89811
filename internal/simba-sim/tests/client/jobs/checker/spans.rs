//! Sets of times.

use super::evidence::Span;

/// Spans in order, of which no two touch.
#[derive(Clone, Debug, Default)]
pub(super) struct Spans(Vec<Span>);

impl FromIterator<Span> for Spans {
    fn from_iter<I: IntoIterator<Item = Span>>(spans: I) -> Self {
        let mut sorted: Vec<_> = spans.into_iter().filter(|span| !span.is_empty()).collect();
        sorted.sort_by_key(|span| span.start);

        let mut merged: Vec<Span> = Vec::new();
        for span in sorted {
            match merged.last_mut() {
                Some(last) if span.start <= last.end => last.end = last.end.max(span.end),
                _ => merged.push(span),
            }
        }
        Self(merged)
    }
}

impl Spans {
    pub(super) fn of(span: Span) -> Self {
        [span].into_iter().collect()
    }

    /// These spans, each with an aftermath.
    pub(super) fn prolonged(spans: &[Span], by: u64) -> Self {
        spans.iter().map(|span| span.start..span.end.saturating_add(by)).collect()
    }

    /// The times that at least `count` of these spans contain.
    pub(super) fn covered_by(spans: &[Span], count: usize) -> Self {
        let covered_from = |at: u64| {
            let mut ends: Vec<_> =
                spans.iter().filter(|span| span.contains(&at)).map(|span| span.end).collect();
            ends.sort_unstable();
            Some(at..*ends.iter().rev().nth(count - 1)?)
        };
        spans.iter().filter_map(|span| covered_from(span.start)).collect()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Span> {
        self.0.iter().cloned()
    }

    pub(super) fn containing(&self, moment: u64) -> Option<Span> {
        self.iter().find(|span| span.contains(&moment))
    }

    pub(super) fn and(&self, other: &Self) -> Self {
        self.iter().chain(other.iter()).collect()
    }

    pub(super) fn without(&self, other: &Self) -> Self {
        let mut left = Vec::new();
        for mut span in self.iter() {
            for hole in &other.0 {
                if hole.start < span.end && span.start < hole.end {
                    left.push(span.start..hole.start);
                    span.start = hole.end;
                }
            }
            left.push(span);
        }
        left.into_iter().collect()
    }

    pub(super) fn within(&self, bounds: &Span) -> Self {
        self.iter().map(|span| span.start.max(bounds.start)..span.end.min(bounds.end)).collect()
    }

    /// Both bounds are included.
    pub(super) fn touches(&self, from: u64, to: u64) -> bool {
        self.0.iter().any(|span| span.start <= to && from < span.end)
    }

    pub(super) fn covers(&self, from: u64, to: u64) -> bool {
        self.0.iter().any(|span| span.start <= from && to < span.end)
    }

    /// The end of the first unbroken stretch of this length, from this time on.
    pub(super) fn first_stretch(&self, from: u64, length: u64) -> Option<u64> {
        self.0.iter().find_map(|span| {
            let end = span.start.max(from).saturating_add(length);
            (end <= span.end).then_some(end)
        })
    }
}

#[test]
fn spans_follow_the_rules_of_sets() {
    let list = |spans: &Spans| spans.iter().collect::<Vec<_>>();
    let spans: Spans = [20..30, 0..5, 5..10, 40..40].into_iter().collect();
    assert_eq!(list(&spans), [0..10, 20..30]);

    assert_eq!(list(&spans.without(&[2..4, 8..25].into_iter().collect())), [0..2, 4..8, 25..30]);
    assert_eq!(list(&Spans::covered_by(&[0..10, 5..20, 15..30], 2)), [5..10, 15..20]);
    assert_eq!(spans.first_stretch(4, 8), Some(28));
    assert_eq!(spans.first_stretch(0, 11), None);
}
