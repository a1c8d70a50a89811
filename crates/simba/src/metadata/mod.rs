//! The small values that Simba keeps under leases of its own, such as the number of a group's partitions.

pub(crate) mod count;
mod parts;
pub(crate) mod register;
