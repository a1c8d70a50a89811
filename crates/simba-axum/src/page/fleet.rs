//! The nodes, and how the partitions of a group are spread over them.

use simba::group::GroupRecord;

use super::{Html, layout::Page, nodes::time_left};
use crate::{
    overview::{Fleet, NodeState, show},
    view::count,
};

/// The most partitions in a grid.
const MAX_CELLS: u32 = 1_000;

impl Page<'_> {
    /// One row for each node, since a host may have a process for each lease.
    pub(super) fn nodes_section(&self, html: &mut Html, fleet: &Fleet) {
        html.section("nodes", "Nodes", fleet.nodes.len());
        if fleet.nodes.is_empty() {
            html.raw("<p class='none'>No process holds a lease.</p></section>");
            return;
        }
        html.raw("<ul class='rows filtered'>");
        fleet.nodes.iter().for_each(|node| self.node(html, fleet, node));
        html.raw("</ul></section>");
    }

    fn node(&self, html: &mut Html, fleet: &Fleet, node: &NodeState) {
        let label = &node.label;
        html.raw("<li").attribute("id", format_args!("node-{label}")).raw("><div>");
        self.label(html, label);
        if let Some(left) = node.drained_for {
            html.element("<b class='badge paused'>drained for ", show(left), "</b>");
        }
        time_left(html, fleet, &node.next);
        html.element("</div><small>", count(node.processes, "process", "processes"), "");
        if node.hosts != *label {
            html.element(" on ", &node.hosts, "");
        }
        html.element(", ", count(node.leases, "lease", "leases"), "");
        html.element(", simba ", &node.versions, "</small></li>");
    }

    pub(super) fn groups(&self, html: &mut Html, fleet: &Fleet) {
        if fleet.groups.is_empty() {
            return;
        }
        html.section("groups", "Groups", fleet.groups.len());
        fleet.groups.iter().for_each(|group| self.group(html, group));
        html.raw("</section>");
    }

    pub(super) fn group(&self, html: &mut Html, group: &GroupRecord) {
        html.raw("<div class='group'")
            .attribute("id", format_args!("group-{}-{}", group.name, group.partitions));
        html.raw("><h3>").link("lease", &group.name).raw(" <small>");
        html.text(group.owners.len()).element(
            " of ",
            group.partitions,
            " partitions owned</small></h3><ol class='grid' start='0'>",
        );

        for index in 0..group.partitions.min(MAX_CELLS) {
            let owner = group.owners.get(&index).map(|held| held.owner.node.as_str());
            let (class, letters) = match owner {
                Some(owner) => {
                    let (colour, letters) = self.class_and_letters(owner);
                    (format!("c{colour}"), letters)
                }
                None => ("free".to_owned(), "\u{2013}".to_owned()),
            };
            html.raw("<li").attribute("class", class);
            html.attribute("title", format_args!("{index}: {}", owner.unwrap_or("free")));
            html.element(">", letters, "</li>");
        }
        html.raw("</ol>");

        if group.partitions > MAX_CELLS {
            html.element("<p class='none'>and ", group.partitions - MAX_CELLS, " more</p>");
        }

        html.raw("<p class='legend'>");
        for member in &group.members {
            let owned = group.owners.values().filter(|held| held.owner.node.as_str() == member).count();
            self.label(html.raw("<span>"), member);
            html.element(" <small>", owned, "</small></span> ");
        }
        html.raw("</p></div>");
    }
}
