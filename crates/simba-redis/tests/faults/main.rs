//! What happens to a server, and what the next calls make of it: they work again by themselves.

mod clusters;

mod forgotten;
mod layouts;
mod managed;
mod privileges;
mod queues;
mod replies;
mod rig;
mod sentinel;
mod servers;
#[path = "../stage/mod.rs"]
mod stage;
mod thorough;
mod urls;
mod verification;
