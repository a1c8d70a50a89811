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

fn entries(directory: PathBuf) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Cargo writes each build of a package, also this test, to `build/PACKAGE/HASH/out`.
fn outputs() -> Vec<PathBuf> {
    let test = env::current_exe().expect("the test program");
    let build = test.ancestors().nth(4).expect("cargo's directory");
    entries(build.to_owned()).flat_map(entries).map(|unit| unit.join("out")).collect()
}

/// The newest build of the library that has the macros.
fn library() -> PathBuf {
    let is_library = |path: &PathBuf| {
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        file.starts_with("libsimba-") && file.ends_with(".rlib")
    };
    let mut libraries: Vec<PathBuf> = outputs().into_iter().flat_map(entries).filter(is_library).collect();
    libraries.sort_by_key(|path| path.metadata().and_then(|found| found.modified()).ok());
    libraries.into_iter().rfind(|path| has_macros(path)).expect("cargo has built the library")
}

/// What the compiler says of a program, without the count at the end.
fn compile(program: &Path) -> String {
    // Too many for a command line on Windows.
    let search = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("refused-{}", std::process::id()));
    let lines = outputs().into_iter().map(|directory| format!("-Ldependency={}\n", directory.display()));
    fs::write(&search, String::from_iter(lines)).expect("the search path is written");

    let output = Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()))
        .args(["--edition=2024", "--crate-type=bin", "--emit=metadata", "--diagnostic-width=140"])
        .arg(format!("@{}", search.display()))
        .arg(format!("--extern=simba={}", library().display()))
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
