//! Batches of all kinds, and lists that are read during changes: C8, C10.

use simba_backend::{Acquired, FencingToken, Grant, LeaseName, Outcome};

use super::{Case, LEASE, Node, Shared, case, name};
use crate::{Verdict, ensure, ensure_eq};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C10", a_thousand_names_of_every_kind),
        case!("C10", a_thousand_releases_of_every_kind),
        case!("C10", a_batch_of_released_names_changes_hands),
        case!("C10", a_name_given_twice_is_one_lease),
        case!("C10", an_empty_batch_of_a_dead_session_is_answered_so),
        case!("C8", every_list_fits_its_version),
    ]
}

fn numbered(stem: &str, count: usize) -> Vec<LeaseName> {
    (0..count).map(|n| name(&format!("{stem}-{n:04}"))).collect()
}

async fn a_thousand_names_of_every_kind(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let names = numbered("job", 1_000);

    let own: Vec<_> = names.iter().step_by(3).cloned().collect();
    let theirs: Vec<_> = names.iter().skip(1).step_by(3).cloned().collect();
    let tokens = a.win_all(&own).await?;
    b.win_all(&theirs).await?;

    let (step, outcomes) = a.judged(&names).await?;
    for (n, outcome) in outcomes.iter().enumerate() {
        let right = match (n % 3, outcome) {
            (0, Outcome::Won { token }) => tokens[n / 3] == *token,
            (1, Outcome::Held(_)) | (2, Outcome::Won { .. }) => true,
            _ => false,
        };
        ensure!(
            right,
            "expected the outcome for job-{n:04}, which was {}, got {outcome:?}",
            ["its own", "another's", "free"][n % 3]
        );
    }

    ensure!(
        step.after.0 - step.before.0 == 333,
        "expected the version to rise by the 333 leases won, got {step:?}"
    );
    let (_, list) = a.owned().await?;
    ensure!(list.len() == 667, "expected 667 leases in the list, got {}", list.len());
    Ok(())
}

async fn a_thousand_releases_of_every_kind(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let mine = numbered("mine", 600);
    let theirs = numbered("theirs", 390);
    let tokens = a.win_all(&mine).await?;
    let others = b.win_all(&theirs).await?;

    let mut grants = Vec::new();
    for (n, (name, token)) in mine.iter().zip(&tokens).enumerate() {
        let wrong = token.next().ok_or("the tokens are used up")?;
        grants.push(Grant { name: name.clone(), token: if n % 2 == 0 { *token } else { wrong } });
    }
    grants
        .extend(theirs.iter().zip(&others).map(|(name, token)| Grant { name: name.clone(), token: *token }));
    grants.extend(numbered("never", 10).into_iter().map(|name| Grant { name, token: tokens[0] }));

    let raised = a.release_all(&grants).await?;
    ensure!(raised == 300, "expected the version to rise by the 300 matching releases, got {raised}");

    let (_, left) = a.owned().await?;
    let expected = mine.iter().zip(&tokens).skip(1).step_by(2).map(|(n, t)| (n.to_string(), t.get()));
    ensure!(
        left == expected.collect::<Vec<_>>(),
        "expected only the leases with a wrong token to remain, got {} leases that differ from them",
        left.len()
    );
    let (_, list) = b.owned().await?;
    ensure!(list.len() == 390, "expected another session to keep its 390 leases, got {}", list.len());
    Ok(())
}

/// The most common batch: short locks that are taken repeatedly.
async fn a_batch_of_released_names_changes_hands(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let names = numbered("job", 20);
    let with = |tokens: &[FencingToken]| -> Vec<Grant> {
        names.iter().zip(tokens).map(|(name, token)| Grant { name: name.clone(), token: *token }).collect()
    };

    let old = a.win_all(&names).await?;
    ensure_eq!(a.release_all(&with(&old)).await?, 20, "the rise of the version after 20 releases");

    let new = b.win_all(&names).await?;
    ensure!(old.iter().zip(&new).all(|(old, new)| old < new), "expected tokens above {old:?}, got {new:?}");

    for (node, tokens, whose) in [(&a, &new, "another session's leases"), (&b, &old, "former terms")] {
        let raised = node.release_all(&with(tokens)).await?;
        ensure!(raised == 0, "expected no rise of the version after releasing {whose}, got {raised}");
    }
    let (_, owned) = b.owned().await?;
    ensure!(owned.len() == 20, "expected all 20 leases to remain, got {}", owned.len());

    ensure_eq!(b.release_all(&with(&new)).await?, 20, "the rise of the version after 20 releases");
    Ok(())
}

async fn a_name_given_twice_is_one_lease(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let (step, outcomes) = a.judged(&["x", "y", "x"].map(name)).await?;
    let Outcome::Won { token } = outcomes[0] else {
        return Err(format!("expected Won for the free lease x, got {outcomes:?}"));
    };
    ensure!(outcomes[2] == outcomes[0], "expected equal outcomes for a repeated name, got {outcomes:?}");
    ensure!(
        step.after.0 - step.before.0 == 2,
        "expected the version to rise by 2 for two leases under three names, got {step:?}"
    );
    let grant = Grant { name: name("x"), token };
    let raised = a.release_all(&[grant.clone(), grant]).await?;
    ensure!(
        raised == 1,
        "expected the version to rise by 1 for a lease released twice in a batch, got {raised}"
    );
    Ok(())
}

async fn an_empty_batch_of_a_dead_session_is_answered_so(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    a.close().await?;
    let got = a.acquire_all(&[]).await?;
    ensure!(got == Acquired::Expired, "expected Expired for an empty batch of a closed session, got {got:?}");
    Ok(())
}

/// A list that is read at another point than its version hides a loss until the next change.
async fn every_list_fits_its_version(store: Shared) -> Verdict {
    let first = Node::lasting(&store, "a").await?;
    for round in 0..30 {
        let node = first.again(LEASE * 100).await?;

        let acquiring = node.clone();
        let acquired = tokio::spawn(async move {
            for batch in 0..4 {
                acquiring.win_all(&numbered(&format!("r{round}-{batch}"), 4)).await?;
                tokio::task::yield_now().await;
            }
            Ok::<_, String>(())
        });

        let readers: Vec<_> = (0..3)
            .map(|_| {
                let node = node.clone();
                tokio::spawn(async move {
                    for _ in 0..4 {
                        // Leases are only added, so the version equals their number.
                        let (version, list) = node.owned().await?;
                        ensure!(
                            version.0 == list.len() as u64,
                            "expected the version to equal the {} leases won, got {version:?}",
                            list.len()
                        );
                        tokio::task::yield_now().await;
                    }
                    Ok(())
                })
            })
            .collect();

        for reader in readers {
            reader.await.map_err(|e| e.to_string())?.map_err(|e| format!("round {round}: {e}"))?;
        }
        acquired.await.map_err(|e| e.to_string())??;
        node.close().await?;
    }
    Ok(())
}
