//! One picture of the screen: which part gets how many lines, and which of its lines are in sight.

use simba_axum::overview::{Overview, show};

use super::{
    parts::{Kind, Part, Texts, part},
    text::{Line, Piece, TextStyle, faint, fit, plain, width, wrap},
};

/// From this width on the leases have a column of their own.
const TWO_COLUMNS: usize = 150;

/// The least for either column.
const COLUMN: usize = 60;

/// The lines of a part are so much further right than its title.
const INDENT: usize = 2;

/// The selected part gets this many lines for each line of another part.
const CHOSEN: usize = 4;

const KEYS: &str = "q quit   Tab next pane   \u{2191} \u{2193} PgUp PgDn scroll";

/// The selected part, and its scroll position.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct View {
    /// The part that the keys move.
    chosen: Kind,
    /// Its first line in sight.
    first: usize,
    /// How many of its lines were in sight, and how many it had.
    seen: usize,
    all: usize,
}

/// A movement of the view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Move {
    Up,
    Down,
    PageUp,
    PageDown,
    First,
    Last,
    NextPart,
    PreviousPart,
}

impl View {
    pub(crate) fn go(&mut self, to: Move, overview: &Overview) {
        let last = self.all.saturating_sub(self.seen);
        let page = self.seen.max(1);
        let first = match to {
            Move::Up => self.first.saturating_sub(1),
            Move::Down => self.first + 1,
            Move::PageUp => self.first.saturating_sub(page),
            Move::PageDown => self.first + page,
            Move::First => 0,
            Move::Last => last,
            Move::NextPart => return self.choose(overview, 1),
            Move::PreviousPart => return self.choose(overview, Kind::ALL.len() - 1),
        };
        self.first = first.min(last);
    }

    /// Chooses the next part that there is, so many steps further in the circle of all.
    fn choose(&mut self, overview: &Overview, step: usize) {
        let mut at = self.chosen as usize;
        loop {
            at = (at + step) % Kind::ALL.len();
            let kind = Kind::ALL[at];
            if kind == self.chosen || part(kind, overview, 80, Texts::Cut).is_some() {
                *self = Self { chosen: kind, ..Self::default() };
                return;
            }
        }
    }
}

/// Draws a screen of this size.
pub(crate) fn frame(
    place: &str,
    overview: &Overview,
    view: &mut View,
    columns: usize,
    rows: usize,
) -> Vec<Line> {
    let mut lines = head(place, overview, columns);
    // Even a very short screen keeps some lines for the data.
    lines.truncate(rows.saturating_sub(4).max(1));
    let top = lines.len();
    let height = rows.saturating_sub(top + 1);

    if part(view.chosen, overview, columns, Texts::Cut).is_none() {
        view.choose(overview, 1);
    }

    if columns >= TWO_COLUMNS && overview.fleet.is_some() {
        // The leases take what they need, and the others the rest.
        let leases = part(Kind::Leases, overview, columns, Texts::Cut);
        let needed = leases.iter().flat_map(|leases| &leases.lines).map(|line| width(line)).max();
        let left = (needed.unwrap_or(0) + INDENT).clamp(COLUMN, columns - COLUMN);

        let is_left = |kind: &Kind| matches!(kind, Kind::Problems | Kind::Leases);
        let (one, two): (Vec<_>, Vec<_>) = Kind::ALL.into_iter().partition(is_left);
        let mut one = column(&one, overview, view, left, height).into_iter();
        let mut two = column(&two, overview, view, columns - left - 3, height).into_iter();
        for _ in 0..height {
            let mut line = fit(one.next().unwrap_or_default(), left);
            line.push(faint(" \u{2502} "));
            line.extend(two.next().unwrap_or_default());
            lines.push(line);
        }
    } else {
        lines.extend(column(&Kind::ALL, overview, view, columns, height));
    }

    if is_old(overview) {
        // Dim stale data, so that nobody takes it for current.
        lines[top..].iter_mut().flatten().for_each(|piece| piece.look = TextStyle::Faint);
    }

    lines.resize(rows.saturating_sub(1), Line::new());
    lines.push(vec![faint(KEYS)]);
    lines.truncate(rows);
    lines.into_iter().map(|line| fit(line, columns)).collect()
}

/// Everything, for a reader that is no terminal.
pub(crate) fn whole(place: &str, overview: &Overview) -> Vec<Line> {
    let mut lines = head(place, overview, usize::from(u16::MAX));
    // Leave out the event lists, which are still empty at the start.
    for kind in Kind::ALL.into_iter().filter(|kind| !matches!(kind, Kind::Ends | Kind::Events)) {
        // The partitions of a group are the only lines without an end of their own.
        let room = if kind == Kind::Groups { 100 } else { usize::from(u16::MAX) };
        if let Some(part) = part(kind, overview, room, Texts::Whole) {
            lines.push(Line::new());
            lines.push(vec![plain(part.title), plain(format_args!(" ({})", part.count))]);
            lines.extend(part.lines);
        }
    }
    lines
}

/// Which store this is, whether all is well, and how old the data are.
fn head(place: &str, overview: &Overview, columns: usize) -> Vec<Line> {
    let alarm = |text: String| {
        let lines = wrap(plain(text).text(), columns).into_iter();
        lines.map(|line| vec![Piece::new(line, TextStyle::Bad)]).collect::<Vec<_>>()
    };

    let mut first = vec![Piece::new("simba ", TextStyle::Strong), plain(place)];
    let mut more = Vec::new();
    let failure = || overview.failure.as_deref().unwrap_or("it is slow or unreachable");

    match &overview.fleet {
        Some(fleet) if !is_old(overview) => {
            let well = match fleet.troubles.len() {
                0 if fleet.blind_spot.is_some() => {
                    let text = fleet.blind_spot.as_deref().unwrap_or_default();
                    more.extend(wrap(plain(text).text(), columns).into_iter().map(|line| vec![faint(line)]));
                    Piece::new("no known problems", TextStyle::Plain)
                }
                0 => Piece::new("no problems", TextStyle::Good),
                1 => Piece::new("1 problem", TextStyle::Bad),
                many => Piece::new(format_args!("{many} problems"), TextStyle::Bad),
            };
            let right = vec![plain("  "), well, plain(format_args!("  as of {}", fleet.clock()))];
            first = fit(first, columns.min(100).saturating_sub(width(&right)));
            first.extend(right);
        }
        Some(fleet) => {
            more = alarm(format!(
                "STALE DATA: the store has not responded since {}, for {}; retrying. {}",
                fleet.clock(),
                show(fleet.age()),
                failure()
            ));
        }
        None => {
            more = alarm(format!(
                "NO DATA: {}; retrying.",
                overview.failure.as_deref().unwrap_or("the store has not responded yet")
            ))
        }
    }

    more.insert(0, first);
    more
}

fn is_old(overview: &Overview) -> bool {
    overview.failure.is_some() || overview.is_late()
}

/// The parts of one column, each with its title.
fn column(kinds: &[Kind], overview: &Overview, view: &mut View, columns: usize, height: usize) -> Vec<Line> {
    let chosen = view.chosen;
    let room = columns.saturating_sub(INDENT);
    let all = |others| -> Vec<(Kind, Part)> {
        let texts = |kind| if kind == chosen { Texts::Whole } else { others };
        kinds.iter().filter_map(|kind| Some((*kind, part(*kind, overview, room, texts(*kind))?))).collect()
    };

    let mut parts = all(Texts::Whole);
    if parts.iter().map(|(_, part)| part.lines.len() + 1).sum::<usize>() > height {
        parts = all(Texts::Cut);
    }
    // On a small screen the titles of the others would leave no room.
    if height < 2 * parts.len() {
        parts.retain(|(kind, _)| *kind == chosen);
    }

    let needs: Vec<usize> = parts.iter().map(|(_, part)| part.lines.len()).collect();
    let at = parts.iter().position(|(kind, _)| *kind == chosen);
    let given = share(height.saturating_sub(parts.len()), &needs, at);

    let mut lines = Vec::new();
    for ((kind, part), room) in parts.into_iter().zip(given) {
        let all = part.lines.len();
        let mut first = 0;
        let mut title = if kind == view.chosen {
            view.first = view.first.min(all.saturating_sub(room));
            view.seen = room;
            view.all = all;
            first = view.first;
            vec![Piece::new(format_args!("> {} ", part.title), TextStyle::Chosen)]
        } else {
            vec![Piece::new(part.title, TextStyle::Strong)]
        };

        title.push(faint(format_args!(" {}", part.count)));
        if room < all {
            let last = first + room;
            title.push(faint(format_args!("  ({} to {last} of {all})", (first + 1).min(last))));
        }
        lines.push(title);

        let shown = part.lines.into_iter().skip(first).take(room);
        lines.extend(shown.map(|line| [vec![plain(" ".repeat(INDENT))], line].concat()));
    }
    lines
}

/// Gives each part its lines, in rounds, until all have what they need or nothing is left. The chosen part
/// gets more in each round.
fn share(mut height: usize, needs: &[usize], chosen: Option<usize>) -> Vec<usize> {
    let mut given = vec![0; needs.len()];
    while height > 0 && given != needs {
        for (at, need) in needs.iter().enumerate() {
            let wish = if chosen == Some(at) { CHOSEN } else { 1 };
            let more = wish.min(need - given[at]).min(height);
            given[at] += more;
            height -= more;
        }
    }
    given
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use simba::testing::Cluster;
    use simba_axum::overview::Observer;

    use super::*;

    fn text(lines: &[Line]) -> String {
        let line = |line: &Line| line.iter().map(Piece::text).collect::<String>() + "\n";
        lines.iter().map(line).collect()
    }

    async fn fleet() -> Overview {
        let cluster = Cluster::new();
        let node = cluster.node("web-1").build().expect("a node");
        let names = (0..40).map(|number| format!("payroll-{number}"));
        let elections = names.map(|name| node.election(&name).expect("a name").start().expect("an election"));
        let elections: Vec<_> = elections.collect();
        cluster.until("it leads", || elections.iter().all(|one| one.is_leader())).await;
        let overview = Observer::new(&node.inspect()).look(Duration::from_secs(60)).await;
        node.close().await;
        overview
    }

    #[tokio::test]
    async fn a_screen_of_any_size_is_filled_and_no_more() {
        let overview = fleet().await;
        for columns in [1, 5, 20, 80, TWO_COLUMNS - 1, TWO_COLUMNS, 300] {
            for rows in (1..30).chain([100]) {
                let lines = frame("memory:", &overview, &mut View::default(), columns, rows);
                assert_eq!(lines.len(), rows, "{columns} x {rows}");
                assert!(lines.iter().all(|line| width(line) == columns), "{columns} x {rows}: {lines:?}");
            }
        }
    }

    #[tokio::test]
    async fn the_keys_reach_every_line_of_every_part() {
        let overview = fleet().await;
        let mut view = View::default();
        let mut seen = text(&frame("memory:", &overview, &mut view, 80, 24));
        assert!(seen.contains("> Leases") && seen.contains("Latest events"), "{seen}");
        assert!(!seen.contains("payroll-9 "), "there is no room for all: {seen}");

        for _ in 0..10 {
            view.go(Move::PageDown, &overview);
            seen += &text(&frame("memory:", &overview, &mut view, 80, 24));
        }
        assert!((0..40).all(|number| seen.contains(&format!("payroll-{number} "))), "{seen}");

        // The times on a screen count down, so two frames are compared by the range in their heading.
        let heading = |view: &mut View| text(&frame("memory:", &overview, view, 80, 24)[1..2]);
        let last = heading(&mut view);
        assert!(last.contains(" to 40 of 40"), "{last}");
        view.go(Move::Last, &overview);
        assert_eq!(heading(&mut view), last);

        view.go(Move::NextPart, &overview);
        assert!(text(&frame("memory:", &overview, &mut view, 80, 24)).contains("> Nodes"));
        (0..3).for_each(|_| view.go(Move::NextPart, &overview));
        assert!(
            text(&frame("memory:", &overview, &mut view, 80, 24)).contains("> Leases"),
            "a circle of four"
        );
    }

    #[test]
    fn lines_go_round_until_all_are_given() {
        assert_eq!(share(15, &[40, 3, 1, 2, 2, 8], Some(0)), [8, 2, 1, 2, 1, 1]);
        assert_eq!(share(100, &[4, 3], None), [4, 3]);
        assert_eq!(share(0, &[4], Some(0)), [0]);
    }
}
