//! Which crate may depend on which, and on what from outside: a new edge is a decision, made here.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::steps::cargo;

/// A crate: what of ours it may depend on, and what from outside. Tests may use more.
struct Allowed {
    name: &'static str,
    ours: &'static [&'static str],
    outside: &'static [&'static str],
}

const TABLE: &[Allowed] = &[
    // The contract and the engine: nothing, so that no clock, thread or lock can be reached. serde only
    // describes their data, and only for programs that ask for it.
    Allowed { name: "simba-backend", ours: &[], outside: &["serde"] },
    Allowed { name: "simba-core", ours: &["simba-backend"], outside: &["loom", "serde"] },
    // What the compiler runs and what the program runs read the same text by the same code.
    Allowed {
        name: "simba-schedule",
        ours: &["simba-backend", "simba-core"],
        outside: &["strsim", "croner", "jiff", "thiserror"],
    },
    Allowed {
        name: "simba-macros",
        ours: &["simba-backend", "simba-schedule"],
        outside: &["proc-macro2", "quote", "syn"],
    },
    // What the stores would write alike, each for itself.
    Allowed {
        name: "simba-store",
        ours: &["simba-backend"],
        outside: &[
            "percent-encoding",
            "parking_lot",
            "getrandom",
            "nix",
            "rustix",
            "rustls",
            "rustls-native-certs",
            "rustls-webpki",
            "tokio",
            "tokio-rustls",
            "tracing",
            "x509-cert",
            "form_urlencoded",
            "futures-util",
        ],
    },
    Allowed { name: "simba-memory", ours: &["simba-backend", "simba-store"], outside: &[] },
    Allowed {
        name: "simba-sql",
        ours: &["simba-backend", "simba-store"],
        outside: &[
            "percent-encoding",
            "parking_lot",
            "nix",
            "sysctl",
            "rusqlite",
            "rustix",
            "thiserror",
            "tracing",
            "tokio",
            "tokio-postgres",
            "tokio-postgres-rustls",
            "futures-core",
            "mysql_async",
            "rustls",
            "form_urlencoded",
            "whoami",
        ],
    },
    // The client's locks, the statements of the fenced writers without a driver, and the program's own sqlx.
    Allowed {
        name: "simba-sqlx",
        ours: &["simba-backend", "simba-lease", "simba-sql"],
        outside: &["sqlx", "thiserror"],
    },
    Allowed {
        name: "simba-redis",
        ours: &["simba-backend", "simba-store"],
        outside: &["redis", "futures-core", "tokio", "tracing"],
    },
    Allowed {
        name: "simba-etcd",
        ours: &["simba-backend", "simba-store"],
        outside: &["parking_lot", "tonic", "tonic-prost", "prost", "futures-core", "tokio"],
    },
    Allowed {
        name: "simba-zookeeper",
        ours: &["simba-backend", "simba-store"],
        outside: &["parking_lot", "zookeeper-client", "thiserror", "tokio"],
    },
    Allowed {
        name: "simba-observed",
        ours: &["simba-backend", "simba-store"],
        outside: &["parking_lot", "futures-util", "serde", "serde_json", "tokio", "tracing"],
    },
    Allowed {
        name: "simba-kubernetes",
        ours: &["simba-backend", "simba-observed", "simba-store"],
        outside: &[
            "parking_lot",
            "form_urlencoded",
            "futures-util",
            "http",
            "http-body-util",
            "jiff",
            "k8s-openapi",
            "kube",
            "base64",
            "hyper-rustls",
            "hyper-util",
            "rustls",
            "tower",
            "serde_json",
            "sha2",
            "tokio",
        ],
    },
    Allowed {
        name: "simba-bucket",
        ours: &["simba-backend", "simba-observed", "simba-store"],
        outside: &[
            "parking_lot",
            "async-trait",
            "http-body-util",
            "jiff",
            "object_store",
            "reqwest",
            "rustls",
            "serde_json",
            "tokio",
            "tracing",
        ],
    },
    Allowed {
        name: "simba-tck",
        ours: &["simba-backend"],
        outside: &["parking_lot", "libtest-mimic", "tokio"],
    },
    Allowed {
        name: "simba-lease",
        ours: &[
            "simba-backend",
            "simba-bucket",
            "simba-core",
            "simba-etcd",
            "simba-kubernetes",
            "simba-macros",
            "simba-memory",
            "simba-redis",
            "simba-schedule",
            "simba-sql",
            "simba-store",
            "simba-zookeeper",
        ],
        outside: &[
            "jiff",
            "percent-encoding",
            "tokio",
            "tokio-util",
            "foldhash",
            "forkguard",
            "futures-channel",
            "futures-util",
            "futures-core",
            "tracing",
            "thiserror",
            "rustix",
            "getrandom",
            "metrics",
            "serde",
            "serde_json",
            "sha2",
            "toml",
        ],
    },
    // A service that mounts the routes has axum already.
    Allowed {
        name: "simba-axum",
        ours: &["simba-lease"],
        outside: &[
            "percent-encoding",
            "parking_lot",
            "axum",
            "form_urlencoded",
            "futures-core",
            "getrandom",
            "jiff",
            "serde",
            "serde_json",
            "tokio",
        ],
    },
    Allowed { name: "simba-commit", ours: &[], outside: &[] },
    // The command uses the public libraries alone, and so proves that they are enough; and the fencing kit,
    // for any language.
    Allowed {
        name: "simba-cli",
        ours: &["simba-axum", "simba-commit", "simba-lease", "simba-tck"],
        outside: &[
            "parking_lot",
            "axum",
            "base64",
            "clap",
            "clap_complete",
            "clap_mangen",
            "crossterm",
            "futures-channel",
            "futures-core",
            "futures-util",
            "getrandom",
            "hyper",
            "hyper-util",
            "jiff",
            "quoted_printable",
            "sha2",
            "subtle",
            "serde",
            "serde_json",
            "tokio",
            "rustix",
            "signal-hook",
            "nix",
            "tempfile",
            "toml",
            "tracing",
            "unicode-width",
        ],
    },
    // The binding has no rules of its own, so it cannot reach the engine.
    Allowed {
        name: "simba-python",
        ours: &["simba-lease", "simba-schedule", "simba-sql", "simba-store"],
        outside: &["forkguard", "pyo3", "tokio", "tracing"],
    },
    // simba-store says when a renewal is late.
    Allowed {
        name: "simba-sim",
        ours: &["simba-backend", "simba-core", "simba-memory", "simba-store"],
        outside: &[],
    },
    Allowed {
        name: "simba-bench",
        ours: &["simba-backend", "simba-core", "simba-proxy", "simba-services", "simba-sql", "simba-lease"],
        outside: &["prost", "rustix", "stats_alloc", "tempfile", "tokio", "tonic", "tonic-prost"],
    },
    // Its nodes use the public library alone.
    Allowed {
        name: "simba-chaos",
        ours: &["simba-lease", "simba-proxy", "simba-services"],
        outside: &["clap", "tempfile", "tokio"],
    },
    Allowed { name: "simba-docs", ours: &[], outside: &[] },
    Allowed { name: "simba-promises", ours: &["simba-cli"], outside: &[] },
    Allowed { name: "simba-proxy", ours: &[], outside: &["rustls", "tokio"] },
    Allowed {
        name: "simba-services",
        ours: &[],
        outside: &["base64", "x509-cert", "rcgen", "rustix", "rustls", "serde", "serde_json", "tempfile"],
    },
    Allowed {
        name: "xtask",
        ours: &["simba-services"],
        outside: &[
            "getrandom",
            "idna_adapter",
            "libc",
            "log",
            "memchr",
            "once_cell",
            "ring",
            "rustix",
            "rustls",
            "serde",
            "serde_core",
            "serde_json",
            "subtle",
            "syn",
            "tempfile",
            "toml",
        ],
    },
];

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
    let names: Vec<&str> = packages.iter().filter_map(|package| package["name"].as_str()).collect();
    let table: BTreeMap<_, _> = TABLE.iter().map(|row| (row.name, row)).collect();

    for package in &packages {
        let name = package["name"].as_str().unwrap_or_default();
        let Some(row) = table.get(name) else {
            faults.push(format!(
                "{name} is not in the dependency table; add it in internal/xtask/src/tidy/crates.rs"
            ));
            continue;
        };

        for dependency in package["dependencies"].as_array().into_iter().flatten() {
            // Tests of a crate may use what they need.
            if dependency["kind"].as_str() == Some("dev") {
                continue;
            }
            let on = dependency["name"].as_str().unwrap_or_default();
            let allowed = if names.contains(&on) { row.ours } else { row.outside };
            if !allowed.contains(&on) {
                faults.push(format!("{name} may not depend on {on}: {}", reason(name)));
            }
            let features = dependency["features"].as_array().into_iter().flatten();
            let planted = features.filter_map(Value::as_str).any(|feature| feature == "planted");
            if planted && !name.ends_with("-sim") {
                faults.push(format!("{name} switches planted bugs of {on} on, in a product"));
            }
        }

        if name == "simba-lease" {
            faults.extend(unwanted_stores(package));
        }
        if ["simba-backend", "simba-core"].contains(&name) {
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

/// A program compiles the dependencies of a store only if it enables the store's feature.
fn unwanted_stores(library: &Value) -> Vec<String> {
    const ALWAYS: [&str; 4] = ["simba-backend", "simba-core", "simba-schedule", "simba-store"];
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

fn reason(name: &str) -> &'static str {
    match name {
        "simba-backend" | "simba-core" => {
            "it has no dependencies, so that it can reach no clock, thread or socket"
        }
        "simba-cli" => "it uses the public library alone; what it lacks is missing there",
        _ => "add it to the table in internal/xtask/src/tidy/crates.rs with a reason, if it is worth it",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(name: &str, dependencies: Value) -> Value {
        serde_json::json!({ "packages": [{ "name": name, "dependencies": dependencies }] })
    }

    #[test]
    fn each_check_can_fail() {
        let pure = |_: &str| "#![no_std]\n#[cfg(test)]\nextern crate std;\n".to_owned();
        let dependency = |name: &str| serde_json::json!([{ "name": name, "kind": null, "features": [] }]);
        let faults = |metadata: &Value| judge(metadata, &pure).join("; ");

        assert_eq!(
            faults(&package("simba-core", dependency("simba-backend"))),
            "simba-core may not depend on \
             simba-backend: it has no dependencies, so that it can reach no clock, thread or socket",
            "outside the workspace, a crate of this name is not ours"
        );
        assert!(faults(&package("simba-core", dependency("rand"))).contains("may not depend on rand"));
        assert!(faults(&package("new", dependency("rand"))).contains("not in the dependency table"));
        let planted = serde_json::json!([{ "name": "tokio", "kind": null, "features": ["planted"] }]);
        assert!(faults(&package("simba-lease", planted)).contains("planted bugs"));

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
