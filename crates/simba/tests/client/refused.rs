//! Attributes that must not compile, with what the compiler says of them. The library is the one that cargo
//! has built for this test.
//!
//! After a change of the messages, `SIMBA_ACCEPT=1 cargo test -p simba-lease --features macros,cron --test
//! client refused` writes the new ones.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

/// Other commands build the library without macros into the same directory. A library names the crates that
/// it uses.
fn has_macros(library: &Path) -> bool {
    fs::read(library).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains("simba_macros"))
}

/// The newest library of this name beside the test program that has the macros.
fn library(directory: &Path, name: &str) -> PathBuf {
    let entries = fs::read_dir(directory).expect("the directory of the test program").flatten();
    let libraries = entries.filter(|entry| {
        let file = entry.file_name().into_string().unwrap_or_default();
        file.strip_prefix(name).is_some_and(|rest| rest.starts_with('-')) && file.ends_with(".rlib")
    });
    let mut libraries: Vec<PathBuf> = libraries.map(|entry| entry.path()).collect();
    libraries.sort_by_key(|path| path.metadata().and_then(|found| found.modified()).ok());
    libraries.into_iter().rfind(|path| has_macros(path)).expect("cargo has built the library")
}

/// What the compiler says of a program, without the count at the end.
fn compile(program: &Path) -> String {
    let test = env::current_exe().expect("the test program");
    let directory = test.parent().expect("its directory");
    let output = Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()))
        .args(["--edition=2024", "--crate-type=bin", "--emit=metadata", "--diagnostic-width=140", "-L"])
        .arg(format!("dependency={}", directory.display()))
        .arg("--extern")
        .arg(format!("simba={}", library(directory, "libsimba").display()))
        .arg("--out-dir")
        .arg(env!("CARGO_TARGET_TMPDIR"))
        // The messages quote this path, and must be the same on Windows.
        .arg(program.display().to_string().replace('\\', "/"))
        // The messages are others where unstable options are allowed.
        .env_remove("RUSTC_BOOTSTRAP")
        .output()
        .expect("the compiler runs");
    assert!(!output.status.success(), "{} compiles", program.display());
    let said = String::from_utf8(output.stderr).expect("a text");
    let (said, _count) = said.split_once("error: aborting").expect("errors");
    said.trim_end().to_owned() + "\n"
}

#[test]
fn wrong_attributes_do_not_compile() {
    let programs = fs::read_dir("tests/refused").expect("the programs").flatten().map(|entry| entry.path());
    let programs = programs.filter(|path| path.extension().is_some_and(|extension| extension == "rs"));
    let mut compiled = 0;
    for program in programs {
        let said = compile(&program);
        let expected = program.with_extension("stderr");
        if env::var_os("SIMBA_ACCEPT").is_some() {
            fs::write(&expected, &said).expect("the messages are written");
        }
        assert_eq!(said, fs::read_to_string(&expected).expect("the messages"), "{}", program.display());
        compiled += 1;
    }
    assert_eq!(compiled, 3);
}
