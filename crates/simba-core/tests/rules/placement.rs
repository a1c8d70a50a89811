//! The stored text of announcements. The simulation of the real client tests the moves.

use simba_backend::{Record, SessionId};
use simba_core::placement::Announcement;

#[test]
fn an_announcement_keeps_its_format_and_ignores_later_additions() {
    let text = format!("offer,,true,false a b\noffer,7,false,true c\nmove,{} a\n", SessionId::new(5));
    let later = format!("zone,east a\n{}", text.replace("true c", "true,heavy c"));

    assert_eq!(Announcement::parse(&later).pages(), [text]);
}

#[test]
fn any_number_of_the_longest_names_fits_into_records() {
    let names: Vec<_> = (0..2_000).map(|number| format!("{number:0128}")).collect();
    let pages = Announcement::parse(&format!("offer,4294967295,false,false {}", names.join(" "))).pages();
    assert!(pages.iter().all(|page| page.len() <= Record::MAX_SIZE));

    let read = pages.iter().flat_map(|page| Announcement::parse(page).offers.into_values().flatten());
    assert!(read.map(|name| name.to_string()).eq(names));
}
