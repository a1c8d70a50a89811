//! macOS and Windows: what Linux can check for them, and what they can test themselves.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
};

use crate::{
    install::conda_programs,
    steps::{Report, builder, cargo},
    suites, toolchain,
};

const MACOS: &str = "aarch64-apple-darwin";
const WINDOWS: &str = "x86_64-pc-windows-msvc";

/// The library's features that need no server.
const WITHOUT_STORES: &str = "--features=memory,cron,macros,metrics,serde";

fn clippy(target: &str, args: &[&str]) -> Command {
    let mut command = cargo(&[
        "check",
        "--locked",
        "--quiet",
        "--keep-going",
        "--target-dir=target/cross",
        "--target",
        target,
    ]);
    suites::lint(command.args(args));

    // Nothing is linked, so the C code of the dependencies needs neither a compiler nor an SDK.
    for tool in ["TARGET_CC", "TARGET_AR"] {
        command.env(tool, concat!(env!("CARGO_MANIFEST_DIR"), "/no-cc"));
    }
    command.env("CRATE_CC_NO_DEFAULTS", "1").env("PYO3_NO_PYTHON", "1");
    command
}

/// Lints everything that macOS and Windows can build, and the workflows that test it there.
pub(crate) fn check(report: &mut Report) {
    let library = [
        "--package=simba-lease",
        "--package=simba-axum",
        "--package=xtask",
        "--lib",
        "--bins",
        "--test=client",
        "--test=history",
    ];
    let macos = ["--package=simba-cli", "--package=simba-python", "--all-features"];
    if toolchain::has_target(report, MACOS) {
        report.run("macOS", clippy(MACOS, &[&library[..], &macos].concat()));
    }

    let stores = "--features=postgres,mysql,redis,etcd,zookeeper,kubernetes-standalone,bucket";
    let windows = |more| clippy(WINDOWS, &[&library[..], &[WITHOUT_STORES, stores, more]].concat());
    if toolchain::has_target(report, WINDOWS) {
        let messages = "--message-format=json-render-diagnostics";
        report.check("Windows", || Vec::from_iter(with_readme(windows(messages)).err()));
        report.check("Windows, SQLite", || Vec::from_iter(points_to_wsl(windows("--features=sqlite")).err()));
    }

    let actionlint = conda_programs("actionlint", &["actionlint"]).map(|programs| {
        let mut command = Command::new(programs.join("actionlint"));
        command
            .args(fs::read_dir(".github/workflows").into_iter().flatten().flatten().map(|file| file.path()));
        command
    });
    report.try_run("workflows", actionlint);
}

/// Runs the check of the library, and then checks the README's first Rust example against its result.
fn with_readme(mut library: Command) -> Result<(), String> {
    const EXAMPLE: &str = "target/cross/readme.rs";
    let run = |command: &mut Command| match command.stderr(Stdio::inherit()).output() {
        Ok(output) if output.status.success() => Ok(output.stdout),
        Ok(_) => Err("the compiler's errors are above".to_owned()),
        Err(error) => Err(format!("cannot run the compiler: {error}")),
    };
    let mut rustc = builder("rustc");
    rustc.args([EXAMPLE, "--edition=2024", "--emit=metadata", "--out-dir=target/cross", "--target", WINDOWS]);
    for message in
        serde_json::Deserializer::from_slice(&run(&mut library)?).into_iter::<serde_json::Value>().flatten()
    {
        let Some(file) = message["filenames"][0].as_str() else { continue };
        rustc.arg(format!("-Ldependency={}", Path::new(file).with_file_name("").display()));
        if let Some(name @ ("simba" | "tokio")) = message["target"]["name"].as_str() {
            rustc.arg(format!("--extern={name}={file}"));
        }
    }
    let readme = fs::read_to_string("README.md").unwrap_or_default();
    let example = readme.split("```").find_map(|block| block.strip_prefix("rust")?.split_once('\n'));
    let (_, example) = example.ok_or("README.md has no Rust example")?;
    fs::write(EXAMPLE, example).map_err(|error| format!("{EXAMPLE}: {error}"))?;
    run(&mut rustc).map(drop)
}

fn points_to_wsl(mut build: Command) -> Result<(), String> {
    let output = build.output().map_err(|error| format!("cannot run cargo: {error}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    if errors.contains("use WSL") && errors.contains("due to 1 previous error") {
        Ok(())
    } else {
        Err(format!("expected one error that points to WSL, but cargo printed:\n{errors}"))
    }
}

/// The tests that need neither a server nor `/proc`.
pub(crate) fn test_host(report: &mut Report) {
    let mut client = cargo(&["test", "--quiet", "--package=simba-lease", "--test=client", "--test=history"]);
    client.arg(WITHOUT_STORES);
    client.args(cfg!(unix).then_some("--features=sqlite")).args(["--", "--skip=thorough"]);
    report.run("client", client);
    if cfg!(unix) {
        report.run(
            "SQLite",
            cargo(&["test", "--quiet", "--package=simba-sql", "--features=sqlite", "--test=tck"]),
        );
        report.run("demo", cargo(&["demo"]));
    }
    report.leave_out("the tests of servers, of supervision and of Python, which need Linux".into());
}
