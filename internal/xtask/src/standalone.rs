//! Type-checks each published crate by itself.
//!
//! Cargo unifies the features of all packages in one build. So a crate that forgets to enable a feature of a
//! dependency compiles in the workspace, and fails for its users.

use crate::{
    package,
    steps::{Report, cargo, say},
    suites,
};

/// Checks each crate with its default features.
pub(crate) fn check_crates(report: &mut Report) {
    report.check("each crate alone", || {
        let crates = match package::published() {
            Ok(metadata) => metadata.packages,
            Err(fault) => return vec![fault],
        };

        let mut faults = Vec::new();
        for package in &crates {
            // The CLI's features only select stores of the library, whose crates have their own turn.
            let features: &[&str] =
                if package.name == "simba-cli" { &["--no-default-features"] } else { &[] };
            faults.extend(check(&package.name, features).err());
        }
        faults
    });
}

/// Checks each crate without features, and with each single one.
pub(crate) fn check_features(report: &mut Report) {
    report.check("each feature alone", || {
        let crates = match package::published() {
            Ok(metadata) => metadata.packages,
            Err(fault) => return vec![fault],
        };

        let mut faults = Vec::new();
        for package in &crates {
            faults.extend(check(&package.name, &["--no-default-features"]).err());
            for feature in package.features.keys().filter(|feature| needs_check(&package.name, feature)) {
                faults.extend(check(&package.name, &["--no-default-features", "--features", feature]).err());
            }
        }
        faults
    });
}

/// Whether a feature selects code that no other check compiles.
fn needs_check(package: &str, feature: &str) -> bool {
    if package == "simba-cli" {
        // Its other features select tests, or stores of the library, which have their own turn.
        return feature == "sqlite";
    }

    !matches!(feature, "default" | "server-tests")
}

fn check(package: &str, features: &[&str]) -> Result<(), String> {
    // In its own directory it does not wait for the build of the tests.
    let mut command = cargo(&["check", "--quiet", "--target-dir=target/standalone", "--package", package]);
    suites::lean(command.args(features));

    // Without its feature `standalone`, the Kubernetes store leaves this choice to the program.
    if matches!((package, features), ("simba-kubernetes", [_]) | ("simba-lease", [.., "kubernetes"])) {
        command.env("K8S_OPENAPI_ENABLED_VERSION", "1.33");
    }

    let arguments = [&[package], features].concat().join(" ");
    say!("checking {arguments}");

    let output = command.output().map_err(|error| format!("cannot run cargo: {error}"))?;
    if output.status.success() {
        return Ok(());
    }

    let errors = String::from_utf8_lossy(&output.stderr);
    Err(format!("{errors}{package} does not compile by itself; to repeat: cargo check -p {arguments}"))
}
