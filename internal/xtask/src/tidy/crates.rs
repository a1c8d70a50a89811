//! The rules of ARCHITECTURE.md about dependencies: two crates are pure, and each crate may use only certain
//! others of ours, in exactly its own version.

use serde_json::Value;

use crate::steps::cargo;

/// They can reach no clock, thread or socket. serde only describes their data, and loom only tests them.
const PURE: &[&str] = &["simba-backend", "simba-core"];

const STORES: &[&str] = &["memory", "sql", "redis", "etcd", "zookeeper", "kubernetes", "bucket"];

/// Whether one of our crates may use another, both without `simba-`. Tests may use more.
fn may_use(user: &str, used: &str) -> bool {
    let allowed: &[&str] = match user {
        "core" | "connect" | "tck" => &["backend"],
        "parse" => &["backend", "core"],
        "macros" => &["backend", "parse"],
        "memory" | "sql" | "redis" | "etcd" | "zookeeper" | "observed" => &["backend", "connect"],
        "kubernetes" | "bucket" => &["backend", "connect", "observed"],
        "lease" => &[&["backend", "core", "macros", "parse", "connect"], STORES].concat(),

        // These have no rules of ownership, so they reach the engine only through the library.
        "axum" => &["lease"],
        "cli" => &["lease", "axum", "tck"],
        "python" => &["lease", "parse", "sql", "connect"],
        "sqlx" => &["lease", "backend", "sql"],

        "sim" => &["backend", "core", "memory", "connect"],
        "bench" => &["lease", "backend", "core", "sql", "proxy", "services"],
        "chaos" => &["lease", "proxy", "services"],
        "promises" => &["cli"],
        "xtask" => &["services"],
        _ => &[],
    };
    allowed.contains(&used)
}

pub(crate) fn check() -> Vec<String> {
    let output = match cargo(&["metadata", "--format-version", "1", "--no-deps", "--offline"]).output() {
        Ok(output) => output,
        Err(error) => return vec![format!("cargo metadata cannot be run: {error}")],
    };
    match serde_json::from_slice::<Value>(&output.stdout) {
        Ok(metadata) => judge(&metadata, &|path| std::fs::read_to_string(path).unwrap_or_default()),
        Err(error) => vec![format!("cargo metadata cannot be read: {error}")],
    }
}

fn judge(metadata: &Value, read: &dyn Fn(&str) -> String) -> Vec<String> {
    let mut faults = second_tls_providers(&read("Cargo.lock"));
    let packages = metadata["packages"].as_array().cloned().unwrap_or_default();

    for package in &packages {
        let name = package["name"].as_str().unwrap_or_default();

        for dependency in package["dependencies"].as_array().into_iter().flatten() {
            // Tests of a crate may use what they need.
            if dependency["kind"].as_str() == Some("dev") {
                continue;
            }
            let on = dependency["name"].as_str().unwrap_or_default();
            if let Some(used) = on.strip_prefix("simba-") {
                if !may_use(name.trim_start_matches("simba-"), used) {
                    faults.push(format!("{name} may not depend on {on}; see `may_use` in {}", file!()));
                }
            } else if PURE.contains(&name) && !["serde", "loom"].contains(&on) {
                faults
                    .push(format!("{name} may not depend on {on}: it must reach no clock, thread or socket"));
            }
        }

        faults.extend(inexact_versions(package));
        if name == "simba-lease" {
            faults.extend(unwanted_stores(package));
        }
        if PURE.contains(&name) {
            let serde =
                package["dependencies"].as_array().into_iter().flatten().find(|on| on["name"] == "serde");
            if serde.is_some_and(|serde| serde["optional"] != true || serde["uses_default_features"] != false)
            {
                faults.push(format!("{name} may use serde only behind its feature, and without std"));
            }
            let lib = read(&format!("crates/{name}/src/lib.rs"));
            if !lib.contains("#![no_std]") {
                faults.push(format!("{name} must be no_std: its purity is what the compiler then checks"));
            }
            if lib.contains("extern crate std") && !lib.contains("#[cfg(test)]\nextern crate std") {
                faults.push(format!("{name} may link std in tests only"));
            }
        }
    }

    faults
}

/// Our crates use one another's hidden items, which any release may change.
fn inexact_versions(package: &Value) -> Vec<String> {
    if !package["publish"].is_null() {
        return Vec::new();
    }

    let name = package["name"].as_str().unwrap_or_default();
    let fault = |dependency: &Value| {
        let used = dependency["name"].as_str()?;
        let requirement = dependency["req"].as_str()?;
        let is_inexact =
            used.starts_with("simba-") && dependency["kind"] != "dev" && !requirement.starts_with('=');

        is_inexact.then(|| {
            format!("{name} accepts {used} {requirement}; write version = \"=VERSION\" in Cargo.toml")
        })
    };
    package["dependencies"].as_array().into_iter().flatten().filter_map(fault).collect()
}

/// A program compiles the dependencies of a store only if it enables the store's feature.
fn unwanted_stores(library: &Value) -> Vec<String> {
    const ALWAYS: [&str; 4] = ["simba-backend", "simba-core", "simba-parse", "simba-connect"];
    let dependencies = library["dependencies"].as_array().into_iter().flatten();
    let required = dependencies.filter(|on| on["kind"].is_null() && on["optional"] != true);
    let mut faults: Vec<String> = required
        .filter_map(|on| on["name"].as_str().filter(|on| on.starts_with("simba-") && !ALWAYS.contains(on)))
        .map(|on| format!("simba-lease must depend on {on} only through a feature"))
        .collect();
    if library["features"]["default"].as_array().is_some_and(|features| !features.is_empty()) {
        faults.push("simba-lease must have no default features".to_owned());
    }
    faults
}

/// With two providers `rustls` has no default, and drivers panic at their first connection.
fn second_tls_providers(lock_file: &str) -> Vec<String> {
    let others = ["aws-lc-rs", "native-tls", "openssl-sys"].into_iter();
    others
        .filter(|name| lock_file.contains(&format!("name = \"{name}\"")))
        .map(|name| format!("Cargo.lock has {name}, but ring is the only TLS provider; see `cargo tree --all-features -i {name}`"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(name: &str, dependencies: Value) -> Value {
        serde_json::json!({ "packages": [{ "name": name, "dependencies": dependencies }] })
    }

    #[test]
    fn a_published_crate_needs_exact_versions_of_ours() {
        let faults = |used: &str, requirement: &str| {
            let dependencies = serde_json::json!([{ "name": used, "kind": null, "req": requirement }]);
            judge(&package("simba-cli", dependencies), &|_| String::new()).concat()
        };

        assert_eq!(faults("simba-lease", "=1.2.3"), "");
        assert_eq!(faults("clap", "^1.2.3"), "");
        assert!(faults("simba-lease", "^1.2.3").contains("simba-cli accepts simba-lease ^1.2.3"));
    }

    #[test]
    fn each_check_can_fail() {
        let pure = |_: &str| "#![no_std]\n#[cfg(test)]\nextern crate std;\n".to_owned();
        let dependency = |name: &str| serde_json::json!([{ "name": name, "kind": null, "features": [] }]);
        let faults = |metadata: &Value| judge(metadata, &pure).join("; ");

        assert_eq!(faults(&package("simba-core", dependency("simba-backend"))), "");
        assert_eq!(faults(&package("simba-cli", dependency("rand"))), "");
        for (user, used) in [("simba-core", "rand"), ("simba-cli", "simba-core"), ("new", "simba-lease")] {
            assert!(faults(&package(user, dependency(used))).contains("may not depend on"), "{user}");
        }

        let std = |_: &str| "extern crate std;\n".to_owned();
        let core = package("simba-core", serde_json::json!([]));
        assert!(judge(&core, &std).join("; ").contains("must be no_std"));
        assert!(judge(&core, &std).join("; ").contains("in tests only"));

        let serde = |optional: bool| {
            let serde = serde_json::json!([{ "name": "serde", "optional": optional, "uses_default_features": false }]);
            faults(&package("simba-core", serde))
        };
        assert!(serde(false).contains("only behind its feature"));
        assert_eq!(serde(true), "");

        assert!(
            faults(&package("simba-lease", dependency("simba-kubernetes")))
                .contains("only through a feature")
        );
        let eager = serde_json::json!({ "features": { "default": ["bucket"] } });
        assert_eq!(unwanted_stores(&eager), ["simba-lease must have no default features"]);
        assert!(judge(&Value::Null, &|_| "name = \"aws-lc-rs\"".to_owned())[0].contains("only TLS provider"));
        let dev = serde_json::json!([{ "name": "proptest", "kind": "dev", "features": [] }]);
        assert_eq!(faults(&package("simba-core", dev)), "");
    }
}
