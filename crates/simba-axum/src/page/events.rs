//! Why the last terms ended, and what else has happened.

use std::sync::Arc;

use super::{Html, layout::Page};
use crate::{
    overview::{Entry, Level, Note, show},
    url_name::readable,
};

impl Page<'_> {
    pub(super) fn events(&self, html: &mut Html) {
        html.raw("<section id='ends'><h2>Why terms ended</h2>");
        self.list(html, "end", &self.overview.ends, "This server has not seen a term end.");
        html.raw("</section><section id='events'><h2>Latest events</h2>");
        self.list(html, "event", &self.overview.events, "This server has not seen any other events.");
        html.raw("</section>");
    }

    fn list(&self, html: &mut Html, kind: &'static str, entries: &[Arc<Entry>], none: &'static str) {
        if entries.is_empty() {
            html.raw("<p class='none'>").raw(none).raw("</p>");
            return;
        }

        html.raw("<ul class='events'>");
        for entry in entries {
            let Note { level, lease, node, token, text, .. } = &entry.note;
            html.raw("<li").attribute("id", format_args!("{kind}-{}", entry.id));
            html.attribute("class", class_of(*level));
            html.raw("><time").attribute("datetime", &entry.time).attribute("title", &entry.time);
            html.element(">", show(entry.age()), " ago</time><span>");

            if let Some(lease) = lease {
                html.element("<strong>", readable(lease), "</strong> ");
            }
            if let Some(node) = node {
                self.label(html, node);
                html.raw(" ");
            }
            html.text(text);
            if let Some(token) = token {
                html.element(" <small>token ", token, "</small>");
            }
            html.raw("</span></li>");
        }
        html.raw("</ul>");
    }
}

pub(super) const fn class_of(level: Level) -> &'static str {
    match level {
        Level::Info => "info",
        Level::Warning => "warning",
        Level::Error => "error",
    }
}
