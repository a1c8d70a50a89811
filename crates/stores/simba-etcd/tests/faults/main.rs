//! Faults of members, and of people at their prompt. The next calls work again without help.

mod backups;
mod carriers;
mod clusters;
mod guard;
mod manual_edits;
mod privileges;
mod queues;
mod relays;
mod rig;
mod servers;
mod thorough;
