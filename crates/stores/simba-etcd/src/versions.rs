//! Versions of etcd with known faults.

/// The major, minor and patch number of a version, without any build suffix.
pub(crate) fn numbers(version: &str) -> Option<(u32, u32, u32)> {
    let plain = version.split(['-', '+']).next()?;
    let mut parts = plain.split('.').map(|part| part.parse().ok());
    let numbers = (parts.next()??, parts.next()??, parts.next()??);
    parts.next().is_none().then_some(numbers)
}

/// The fault for which Simba refuses a cluster (etcd's issue 15247). A leader whose disk hangs may be
/// replaced without learning of it, and then revokes leases that its successor has renewed. One member alone
/// is never replaced.
pub(crate) fn fault_of_leases(version: &str) -> Option<&'static str> {
    let fixed = match numbers(version)? {
        (3, 4, patch) => patch >= 31,
        (3, 5, patch) => patch >= 13,
        (major, minor, _) => (major, minor) >= (3, 6),
    };
    (!fixed).then_some("a replaced leader revokes leases that its successor has renewed")
}

/// Other faults. This library avoids them, or they cost no more than a renewal.
pub(crate) fn other_faults(version: &str) -> Vec<&'static str> {
    let Some(numbers) = numbers(version) else { return Vec::new() };
    let before = |fixes: [u32; 3]| match numbers {
        (3, 4, patch) => patch < fixes[0],
        (3, 5, patch) => patch < fixes[1],
        (3, 6, patch) => patch < fixes[2],
        (major, minor, _) => (major, minor) < (3, 4),
    };

    let mut found = Vec::new();
    if before([38, 23, 5]) {
        found.push("a keep-alive of a revoked lease may succeed; Simba does not count it");
    }
    if before([42, 28, 9]) {
        found.push(
            "a read after a pause of the member may return stale data; Simba bases no decision on a read",
        );
    }
    if matches!(numbers, (3, 5, 0..=2)) {
        found.push("the members' data may be inconsistent after one was killed under load");
    }

    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_at_their_edges() {
        for (version, safe) in [
            ("3.3.27", false),
            ("3.4.23", false),
            ("3.4.30", false),
            ("3.4.31", true),
            ("3.5.12", false),
            ("3.5.13", true),
            ("3.6.0", true),
            ("3.5.13-k3s1", true),
            ("3.6.0-alpha.0", true),
            ("4.0.0", true),
            ("2.3.8", false),
        ] {
            assert_eq!(fault_of_leases(version).is_none(), safe, "{version}");
        }
        assert_eq!(fault_of_leases("unknown"), None);
        assert_eq!(other_faults("3.4.23").len(), 2);
        assert_eq!(other_faults("3.5.1").len(), 3);
        assert_eq!(other_faults("3.6.9").len(), 0);
    }
}
