//! The terms of an election along a time axis, and as a list with the reasons for their ends.

use std::{collections::BTreeSet, time::Duration};

use super::{Html, events::class_of, layout::Page};
use crate::{
    journal::{Level, Span},
    overview::{Fleet, show},
};

/// The lengths of an axis, in minutes. Fixed steps keep it from rescaling at each refresh.
const STEPS: [u64; 7] = [1, 5, 15, 60, 3 * 60, 6 * 60, 24 * 60];

/// A time axis that ends now, in Unix milliseconds.
#[derive(Clone, Copy)]
pub(super) struct Axis {
    now: u64,
    length: u64,
}

impl Axis {
    /// The shortest axis that shows the ends of these terms, or their starts if none has ended.
    pub(super) fn of<'a>(fleet: &Fleet, spans: impl Iterator<Item = &'a Span> + Clone) -> Self {
        let now = fleet.now.as_millis();
        let first_end = spans.clone().filter_map(|span| Some(span.end.as_ref()?.at)).min();
        let needed = now.saturating_sub(first_end.or(spans.map(|span| span.start).min()).unwrap_or(now));
        let lengths = STEPS.map(|minutes| minutes * 60_000);
        let fits = lengths.into_iter().find(|length| *length >= needed + needed / 8);
        Self { now, length: fits.unwrap_or(lengths[STEPS.len() - 1]) }
    }

    pub(super) fn length(self) -> String {
        show(Duration::from_millis(self.length))
    }

    pub(super) fn ago(self, time: u64) -> String {
        show(Duration::from_millis(self.now.saturating_sub(time)))
    }

    fn percent(self, time: u64) -> f64 {
        100.0 - (self.now.saturating_sub(time).min(self.length) * 1_000 / self.length) as f64 / 10.0
    }
}

impl Page<'_> {
    pub(super) fn node_of<'s>(&'s self, span: &'s Span) -> &'s str {
        span.node.as_deref().or(self.node.as_ref().map(|own| own.node.as_str())).unwrap_or_default()
    }

    /// Draws terms as one band. It is SVG, because the content security policy forbids `style` attributes.
    pub(super) fn band<'s>(
        &self,
        html: &mut Html,
        axis: Axis,
        spans: impl Iterator<Item = &'s Span> + Clone,
    ) {
        html.raw("<svg class='band' aria-hidden='true'>");
        for span in spans.clone() {
            let node = self.node_of(span);
            let from = axis.percent(span.start);
            let to = span.end.as_ref().map_or(100.0, |end| axis.percent(end.at));
            let (colour, letters) = self.class_and_letters(node);

            html.raw("<svg").attribute("class", format_args!("c{colour}"));
            html.attribute("x", format_args!("{:.1}%", from.min(99.4)));
            html.attribute("width", format_args!("{:.1}%", (to - from).max(0.6)));

            let reason = span.end.as_ref().map_or("leads", |end| &end.reason);
            html.element("><title>", format_args!("{node}, token {}: {reason}", span.token), "</title>");
            html.raw("<rect width='100%' height='100%'/>");
            if to - from >= 6.0 {
                html.element(
                    "<text x='6' y='50%'>",
                    if to - from >= 25.0 { node } else { &letters },
                    "</text>",
                );
            }
            html.raw("</svg>");
        }

        for end in spans.filter_map(|span| span.end.as_ref()).filter(|end| end.level == Level::Error) {
            html.raw("<rect class='loss' width='3' height='100%'");
            html.attribute("x", format_args!("{:.1}%", axis.percent(end.at).min(99.0))).raw("/>");
        }
        html.raw("</svg>");
    }

    /// A band for each node, and the terms with the reasons for their ends.
    pub(super) fn terms(&self, html: &mut Html, fleet: &Fleet, name: &str) {
        let Some(spans) = fleet.terms.get(name) else { return };
        let axis = Axis::of(fleet, spans.iter());

        html.raw(
            "<section id='terms'><h2>Terms <small>as observed by this server</small></h2><div class='lanes'>",
        );
        for node in spans.iter().map(|span| self.node_of(span)).collect::<BTreeSet<_>>() {
            self.label(html, node);
            self.band(html, axis, spans.iter().filter(|span| self.node_of(span) == node));
        }
        html.element("<p class='axis'><small>", axis.length(), " ago</small><small>now</small></p></div>");

        html.table("terms", &["Node", "Started", "Duration", "Token", "Why it ended"]);
        for span in spans.iter().rev() {
            html.row(format_args!("term-{}", span.token));
            self.label(html, self.node_of(span));
            html.cell("began").element("", axis.ago(span.start), " ago");
            let end = span.end.as_ref().map_or(axis.now, |end| end.at);
            html.cell("lasted").text(show(Duration::from_millis(end.saturating_sub(span.start))));
            html.cell("token").text(&span.token).cell("why");
            match &span.end {
                Some(end) => html.raw("<span").attribute("class", class_of(end.level)).element(
                    ">",
                    &end.reason,
                    "</span>",
                ),
                None => html.raw("<span class='none'>current term</span>"),
            };
        }
        html.raw("</table></section>");
    }
}
