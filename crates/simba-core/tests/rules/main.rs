//! The rules of the engine. Each test drives one engine, advances its time, and answers its calls.

mod adoption;
mod batches;
mod call_queue;
mod callbacks;
mod candidates;
mod deadline;
mod flow;
mod groups;
mod handover;
mod history;
mod inquiries;
mod placement;
mod progress;
mod quarantine;
mod queues;
mod rig;
mod sessions;
mod succession;
mod takeover;
mod timing;
mod waiting;
