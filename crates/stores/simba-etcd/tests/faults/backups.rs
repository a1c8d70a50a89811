//! A cluster that was restored from a backup.

use simba_backend::{FencingToken, KeepAlive, Owned, Version};
use simba_services::Etcd;
use simba_tck::Shortcuts;

use crate::rig::{PLENTY, again, grant, name, open, wait, won};

// Guarantee: A restored backup is noticed at the next renewal.
/// A backup takes the revisions back: what was seen later than it is no proof that nothing has changed.
#[test]
fn a_restored_backup_is_seen_by_the_next_keep_alive() {
    let mut server = Etcd::start();
    let node = open(&server.url());
    let first = won(&node, "a");
    server.back_up();

    // Advance the Raft term, which the restore will reset.
    for _ in 0..3 {
        server.kill();
        server.start_again();
    }
    again("a keep-alive", |limit| node.keep_alive(limit));

    let names: Vec<_> = (0..20).map(|n| name(&format!("later-{n}"))).collect();
    wait(node.store.try_acquire(node.session, &names, PLENTY)).unwrap();
    let known = Some(Version(21));
    let kept = wait(node.store.keep_alive(node.session, known, PLENTY)).unwrap();
    std::assert_matches!(kept, KeepAlive::Alive { owned: Owned::Unchanged, .. });

    server.start_from_backup();
    let kept = again("a keep-alive", |limit| wait(node.store.keep_alive(node.session, known, limit)));
    match kept {
        KeepAlive::Alive { owned: Owned::Listed { leases, .. }, .. } => {
            assert_eq!(leases, [grant("a", first)])
        }
        KeepAlive::Expired => {}
        other => panic!("what came after the backup is gone, and it is answered {other:?}"),
    }
}

/// Writes until the revisions are above those that the store knows, as a person should who restores a backup.
fn raise_revisions(server: &Etcd) {
    let other = open(&server.url());
    for _ in 0..15 {
        let token = won(&other, "raised");
        other.release("raised", token, PLENTY).unwrap();
    }
}

/// After the backup was restored, the session owns a lease again that it had released.
#[test]
fn a_restored_backup_whose_revisions_were_raised_is_seen_too() {
    let mut server = Etcd::start();
    let node = open(&server.url());
    let token = won(&node, "a");
    server.back_up();
    node.release("a", token, PLENTY).unwrap();
    let known = Some(Version(2));
    let kept = wait(node.store.keep_alive(node.session, known, PLENTY)).unwrap();
    std::assert_matches!(kept, KeepAlive::Alive { owned: Owned::Unchanged, .. });
    server.start_from_backup();
    raise_revisions(&server);
    let kept = again("a keep-alive", |limit| wait(node.store.keep_alive(node.session, known, limit)));
    let KeepAlive::Alive { owned: Owned::Listed { leases, .. }, .. } = kept else { panic!("{kept:?}") };
    assert_eq!(leases, [grant("a", token)]);
}

/// A person frees one lease. Then the backup from before is restored with raised revisions, and a person
/// frees the other lease. So the session has the version again that its owner knows, with other leases.
#[test]
fn the_same_version_after_a_restored_backup_is_no_proof() {
    let mut server = Etcd::start();
    let node = open(&server.url());
    let tokens = ["a", "b"].map(|lease| FencingToken::new(won(&node, lease)).unwrap());
    server.back_up();

    let force =
        |lease, token| again("a release", |limit| wait(node.store.force_release(&name(lease), token, limit)));
    let renew =
        |known| again("a keep-alive", |limit| wait(node.store.keep_alive(node.session, known, limit)));
    force("a", tokens[0]);
    let heard = renew(Some(Version(2)));
    std::assert_matches!(heard, KeepAlive::Alive { owned: Owned::Listed { version: Version(3), .. }, .. });

    server.start_from_backup();
    raise_revisions(&server);
    force("b", tokens[1]);
    let KeepAlive::Alive { owned, .. } = renew(Some(Version(3))) else { panic!("the session lives") };
    std::assert_matches!(&owned, Owned::Listed { leases, .. } if leases.len() == 1);
}
