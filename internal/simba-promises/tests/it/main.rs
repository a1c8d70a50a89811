//! What worked with a landed version works with this one, and what it has stored opens. See
//! `docs/reference/compatibility.md`.
//!
//! The tests cover each commit in `commits.txt`. What `data/COMMIT` and `programs` expect of a commit never
//! changes. To add a commit, append it to that list and write:
//!
//! | file | content |
//! |---|---|
//! | `data/COMMIT/flags.txt` | the commands and flags that it added |
//! | `data/COMMIT/command.txt`, `command-redis.txt` | transcripts of what it added: exit codes, JSON fields, settings, HTTP endpoints, metrics |
//! | `data/COMMIT/jobs.toml` | a jobs file with the keys that it added, which its transcript runs |
//! | a dump of each store in `data/COMMIT` | what its command wrote under `populate.sh`. On ZooKeeper, begin above zxid 100 |
//! | `data/COMMIT/stored.json` | what it reports about each of these stores, and the highest resource version on Kubernetes |
//! | a module in `programs` | programs that use the Rust API that it added |
//! | `data/COMMIT/python.txt` | the output of `tests/python/interface.py` with its Python package |
//! | `data/COMMIT/program.py` | a program that uses the Python API that it added |

mod command;
mod old;
mod programs;
mod python_nodes;
mod rolling_upgrade;
mod shell;
mod side_by_side;
mod stored;
