//! The promises of `docs/reference/compatibility.md`: the last release's documented interfaces keep working,
//! a rolling upgrade from it works, and the data of every release opens whole.
//!
//! `commits.txt` lists the releases. What `data/COMMIT` says about a release never changes: a deliberate
//! break gets a file in `breaks`, as [`breaks`] describes. To add a release, append its commit to the list,
//! and write these files in `data/COMMIT`:
//!
//! | file | content |
//! |---|---|
//! | `flags.txt` | the commands and flags that it added |
//! | `command.txt`, `command-redis.txt` | transcripts of what it added: exit codes, JSON fields, settings, HTTP endpoints, metrics |
//! | `jobs.toml` | a jobs file with the keys that it added, if its transcript runs one |
//! | `python.txt` | the output of `tests/python/interface.py` with its Python package. Delete that of the release before |
//! | a dump of each store, in `stores.tar.gz` | what its command wrote under `populate.sh`. On ZooKeeper, begin above zxid 100 |
//! | `stored.json`, in the same archive | what it reports about each of these stores, and the highest resource version on Kubernetes |
//! | `reports.json`, in the same archive | its JSON about each job, as `stored/reports.rs` describes |
//!
//! The new release has all breaks up to then. Apply their edits to `data`, and delete their files.

mod breaks;
mod command;
mod old;
mod python_nodes;
mod rolling_upgrade;
mod settings;
mod shell;
mod side_by_side;
mod stored;
