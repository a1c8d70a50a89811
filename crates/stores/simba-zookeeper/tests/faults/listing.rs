//! The cost of listing many leases.

use simba_backend::{InspectQuery, LeaseName};
use simba_tck::Shortcuts;

use crate::rig::{PLENTY, Shared, name, open, store, wait};

#[test]
fn a_listing_fetches_the_names_once_and_the_next_one_sees_new_names() {
    let server = Shared::new();
    let node = open(&server.url());
    let names: Vec<_> = (0..400).map(|n| name(&format!("{}-{n:03}", "x".repeat(100)))).collect();
    wait(node.store.try_acquire(node.session, &names, PLENTY)).unwrap();

    let (proxy, url) = server.proxy();
    let reader = store(&url);
    let page = |after: Option<LeaseName>| {
        wait(reader.inspect(&InspectQuery { prefix: String::new(), after, limit: 10 }, PLENTY)).unwrap()
    };

    let mut listed: Vec<LeaseName> = Vec::new();
    while listed.len() < names.len() {
        listed.extend(page(listed.last().cloned()).leases.into_iter().map(|lease| lease.name));
        // A busy store gets new names during a listing.
        node.take(&format!("a-{}", listed.len()), PLENTY).unwrap();
    }

    assert_eq!(listed, names);
    // All names are 43 kB, so 40 pages that each fetch them are 1,700 kB.
    assert!(proxy.counts().to_client < 400_000, "{:?}", proxy.counts());
    assert_eq!(page(None).leases[0].name, name("a-10"));
}
