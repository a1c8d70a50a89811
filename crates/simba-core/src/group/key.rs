//! The partition of a key.

/// Returns the partition of a key. It is the same in every version and language.
///
/// The hash is the 64-bit FNV-1a of the bytes, followed by the 64-bit finalizer of `MurmurHash3`. The
/// partition is the hash modulo the number of partitions.
///
/// | key | hash | of 64 |
/// |---|---|---|
/// | (empty) | `efd01f60ba992926` | 38 |
/// | `a` | `82a2a958a9bece5b` | 27 |
/// | `customer-42` | `e5c7993df9de03b9` | 57 |
/// | eight bytes `ff` | `6a92c0228678c02e` | 46 |
///
/// # Panics
/// If there are no partitions.
///
/// ```
/// use simba_core::group::partition_of;
///
/// assert!(partition_of(b"customer-42", 64) < 64);
/// assert_eq!(partition_of(b"customer-42", 1), 0);
/// ```
#[must_use]
pub fn partition_of(key: &[u8], partitions: u32) -> u32 {
    u32::try_from(key_hash(key) % u64::from(partitions)).unwrap_or(0)
}

/// The hash of a key; see [`partition_of`].
#[must_use]
pub fn key_hash(key: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
    let mut hash = key.iter().fold(0xcbf2_9ce4_8422_2325, step);
    hash = (hash ^ hash >> 33).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ hash >> 33).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ hash >> 33
}
