//! The verbs.
//!
//! | verbs | file |
//! |---|---|
//! | `run` | `run.rs`, `result_file.rs` for `--result-file`, and `once` for `--once` |
//! | `lead`, `every`, `cron`, `join`, `check` | a file each, `absence.rs` for `join`, and `cron_plan.rs` for `cron --plan` |
//! | `jobs`, `history`, `trigger`, `mark-done`, `health` | a file each |
//! | `cancel`, `pause`, `resume`, `retire` | `manage.rs` |
//! | `pause`, `resume` and `trigger` with `--prefix` | `prefix`, and `rounds.rs` for concurrent calls |
//! | `step-down`, `drain` | `handover.rs`, and `holders.rs` for the processes that could not be asked |
//! | `status`, `who`, `wait`, `watch`, `nodes` | a file each, and `leases.rs` for what they share |
//! | `groups`, `resize` | `groups.rs`, and `slots.rs` for semaphores |
//! | `force-release`, `evict`, `schema` | a file each, and `confirm.rs` for their question |
//! | `tokens` | `tokens.rs`, and `raise_parts.rs` for groups and semaphores |
//! | `doctor`, `config`, `fence-test` | a file each |
//! | `top` | `top.rs`, and `screen` for its lines |
//! | `serve` | `serve.rs`, and `http` for the server |
//! | `completions`, `man` | `manual.rs` |

pub(crate) mod check;
pub(crate) mod config;
mod confirm;
pub(crate) mod cron;
pub(crate) mod cron_plan;
pub(crate) mod doctor;
pub(crate) mod every;
pub(crate) mod evict;
pub(crate) mod fence_test;
pub(crate) mod force_release;
pub(crate) mod groups;
pub(crate) mod handover;
pub(crate) mod health;
pub(crate) mod history;
mod holders;
pub(crate) mod jobs;
pub(crate) mod join;
pub(crate) mod lead;
mod leases;
pub(crate) mod manage;
pub(crate) mod manual;
pub(crate) mod mark_done;
pub(crate) mod nodes;
mod owed;
pub(crate) mod prefix;
mod raise_parts;
mod repair;
pub(crate) mod resize;
pub(crate) mod result_file;
mod rounds;
pub(crate) mod run;
pub(crate) mod schema;
pub(crate) mod serve;
pub(crate) mod status;
pub(crate) mod tokens;
pub(crate) mod top;
pub(crate) mod trigger;
pub(crate) mod wait;
pub(crate) mod watch;
pub(crate) mod who;
