//! Leases on SQL stores. Each module is one implementation of `simba_backend::Backend`, and documents its
//! promises and limits.
//!
//! | module | feature | store | shared by |
//! |---|---|---|---|
//! | `sqlite` | `sqlite` | a file | the processes of one host |
//! | `mysql` | `mysql` | MariaDB 10.6 or later, MySQL 8.0 or later | every host that reaches the server |
//! | `postgres` | `postgres` | PostgreSQL 14 or later | every host that reaches the server |

#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(any(feature = "postgres", feature = "mysql"))]
mod blockers;
pub mod fence;
#[cfg(any(feature = "sqlite", feature = "postgres", feature = "mysql"))]
mod inventory;
#[cfg(any(feature = "postgres", feature = "mysql"))]
mod keyed;
#[cfg(any(feature = "postgres", feature = "mysql"))]
mod lock_wait;
#[cfg(feature = "mysql")]
pub mod mysql;
#[cfg(any(feature = "sqlite", feature = "postgres", feature = "mysql"))]
mod names;
#[cfg(any(feature = "postgres", feature = "mysql"))]
mod parts;
#[cfg(feature = "postgres")]
pub mod postgres;
mod postgres_schema;
#[cfg(any(feature = "postgres", feature = "mysql"))]
mod server;
#[cfg(all(feature = "sqlite", any(target_os = "linux", target_os = "macos")))]
pub mod sqlite;
pub mod statements;

#[cfg(all(feature = "sqlite", not(any(target_os = "linux", target_os = "macos"))))]
compile_error!(
    "Simba's SQLite store needs Linux or macOS. In a Rust program, replace the feature `sqlite` with another store. On Windows, use WSL \
     for SQLite, the CLI and the Python package."
);
