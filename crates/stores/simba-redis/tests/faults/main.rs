//! What happens to a server, and what the next calls make of it: they work again by themselves.

mod clusters;
mod failovers;

#[path = "../fixture/mod.rs"]
mod fixture;
mod forgotten;
mod layouts;
mod managed;
mod privileges;
mod queues;
mod replies;
mod restarts;
mod rig;
mod sentinel;
mod servers;
mod thorough;
mod urls;
mod verification;
