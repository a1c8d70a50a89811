//! Faults of servers, and of people at their prompt. The next calls work again without help.

mod ensembles;
mod grants;
mod listing;
mod manual_edits;
mod privileges;
mod promises;
mod queues;
mod rig;
mod room;
mod servers;
mod thorough;
