//! Every test belongs to a tier.
//!
//! The runner finds all tests that cargo compiles. But it would miss a Rust file that no `mod` declares, or a
//! Python file that the list in `pytest.rs` lacks.

use super::Source;
use crate::{
    lanes::ALONE,
    tiers::{DEFERRED, FIRST_OF_CLI},
};

const LAUNCHER: &str = "python/tests/pytest.rs";

pub(super) fn check(sources: &[Source]) -> Vec<String> {
    let mut faults = python_files(sources);
    faults.extend(django_files(sources));
    faults.extend(rust_files(sources));

    let first: Vec<(&str, &str)> = FIRST_OF_CLI.split(' ').map(|module| ("simba-cli:it", module)).collect();
    faults.extend(lanes(sources, &[ALONE, DEFERRED, &first].concat()));
    faults
}

fn text_of<'a>(sources: &'a [Source], path: &str) -> &'a str {
    sources.iter().find(|source| source.path == path).map_or("", |source| &source.text)
}

/// The files below a directory that pytest and unittest take for tests, with their relative paths.
fn python_tests<'a>(sources: &'a [Source], directory: &str) -> Vec<(&'a str, &'a Source)> {
    let mut found = Vec::new();
    for source in sources {
        let name = source.path.rsplit('/').next().unwrap_or_default();
        if let Some(relative) = source.path.strip_prefix(directory)
            && (name.starts_with("test_") && name.ends_with(".py") || name.ends_with("_test.py"))
        {
            found.push((relative, source));
        }
    }
    found
}

/// The strings of each `&[..]` in the launcher: the arguments for one run of pytest.
fn selections(launcher: &str) -> Vec<Vec<&str>> {
    let lists = launcher.split("&[").skip(1).filter_map(|rest| rest.split(']').next());
    lists.map(|list| list.split('"').skip(1).step_by(2).collect()).collect()
}

fn python_files(sources: &[Source]) -> Vec<String> {
    let selections = selections(text_of(sources, LAUNCHER));
    let mut faults = Vec::new();

    for (file, source) in python_tests(sources, "python/tests/") {
        if file.starts_with("django_project/") {
            continue;
        }

        // Any other option, such as `-k`, may leave tests out.
        let is_run_with = |options: &[&str]| {
            let mut named = selections.iter().filter(|words| words.contains(&file));
            named.any(|words| words.iter().filter(|word| !word.ends_with(".py")).eq(options))
        };

        let path = &source.path;
        if !is_run_with(&[]) {
            faults.push(format!("{path}: no tier runs all of its tests; name the file in {LAUNCHER}"));
        }
        if source.text.contains("mark.thorough") && !is_run_with(&["-m", "thorough"]) {
            faults.push(format!(
                "{path}: no tier runs its thorough tests; name the file with `-m thorough` in {LAUNCHER}"
            ));
        }
    }
    faults
}

/// `manage.py` runs the tests of the Django project, by their module names.
fn django_files(sources: &[Source]) -> Vec<String> {
    const CALLER: &str = "python/tests/test_django.py";
    let mut faults = Vec::new();

    for (file, source) in python_tests(sources, "python/tests/django_project/") {
        let module = file.trim_end_matches(".py").replace('/', ".");
        if !text_of(sources, CALLER).contains(&format!("\"{module}\"")) {
            faults.push(format!("{}: no tier runs its tests; name {module} in {CALLER}", source.path));
        }
    }
    faults
}

fn rust_files(sources: &[Source]) -> Vec<String> {
    let is_test =
        |line: &str| ["#[test]", "#[tokio::test"].iter().any(|start| line.trim_start().starts_with(start));
    let mut faults = Vec::new();

    for source in sources {
        if source.is_rust() && source.text.lines().any(is_test) && !is_compiled(sources, &source.path) {
            faults.push(format!("{}: no tier runs its tests; declare the module with `mod`", source.path));
        }
    }
    faults
}

/// Whether the file is the root of a program, or a file of its parent module declares it.
fn is_compiled(sources: &[Source], path: &str) -> bool {
    let module = path.trim_end_matches(".rs").trim_end_matches("/mod");
    let Some((parent, name)) = module.rsplit_once('/') else { return true };
    let (package, directory) = parent.rsplit_once('/').unwrap_or(("", parent));

    let is_in_package = sources.iter().any(|source| source.path == format!("{package}/Cargo.toml"));
    let has_programs = directory == "bin" || is_in_package && ["tests", "examples"].contains(&directory);
    if ["main", "lib"].contains(&name) || has_programs && !path.ends_with("/mod.rs") {
        return true;
    }

    let declaration = format!("mod {name};");
    let attribute = format!("{}\"", path.rsplit('/').next().unwrap_or_default());
    sources.iter().filter(|source| source.is_rust()).any(|source| {
        // An inline module, as in `mod thorough { mod etcd; }`, declares files one directory further down.
        let is_above = source.path.rsplit_once('/').is_some_and(|(above, _)| parent.starts_with(above));
        let is_path = |line: &str| line.contains("path = ") && line.contains(&attribute);

        is_above && (source.text.contains(&declaration) || source.text.lines().any(is_path))
    })
}

/// A renamed test would leave its lane or its tier without notice.
fn lanes(sources: &[Source], listed: &[(&str, &str)]) -> Vec<String> {
    let mut faults = Vec::new();

    for (program, name) in listed {
        let declarations = [format!("fn {name}("), format!("fn {name}<"), format!("mod {name};")];
        let declares = |source: &Source| declarations.iter().any(|text| source.text.contains(text));

        let target = format!("/tests/{}", program.rsplit(':').next().unwrap_or_default());
        let mut files = sources.iter().filter(|source| source.path.contains(&target));
        if !files.any(|source| name.is_empty() || declares(source)) {
            faults.push(format!("xtask's lanes or tiers: {program} has no test or module {name:?}"));
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sources(files: &[(&str, &str)]) -> Vec<Source> {
        files.iter().map(|(path, text)| Source { path: (*path).into(), text: (*text).into() }).collect()
    }

    #[test]
    fn a_python_file_needs_a_run_for_all_of_its_tests() {
        let faults = |launcher, test| {
            python_files(&sources(&[(LAUNCHER, launcher), ("python/tests/test_a.py", test)])).join("; ")
        };
        let thorough = "@pytest.mark.thorough";

        assert_eq!(faults(r#"run(&["test_b.py", "test_a.py"])"#, ""), "");
        assert!(faults(r#"run(&["test_b.py"]) // test_a.py"#, "").contains("all of its tests"));
        assert!(faults(r#"run(&["test_a.py", "-k", "some"])"#, "").contains("all of its tests"));

        assert_eq!(faults(r#"&["test_a.py"] &["test_a.py", "-m", "thorough"]"#, thorough), "");
        assert!(faults(r#"&["test_a.py"]"#, thorough).contains("its thorough tests"));
    }

    #[test]
    fn a_file_of_the_django_project_needs_a_caller() {
        let faults = |caller| {
            let test = ("python/tests/django_project/shop/test_a.py", "");
            django_files(&sources(&[("python/tests/test_django.py", caller), test])).join("; ")
        };

        assert_eq!(faults(r#"manage("test", "shop.test_a")"#), "");
        assert!(faults(r#"manage("test", "shop.test_a.OneClass")"#).contains("name shop.test_a"));
    }

    #[test]
    fn a_rust_file_needs_a_declaration() {
        let faults = |main, path| {
            let files = [("a/Cargo.toml", ""), ("a/tests/it/main.rs", main), (path, "#[test]")];
            rust_files(&sources(&files)).join("; ")
        };

        assert_eq!(faults("", "a/tests/program.rs"), "");
        assert_eq!(faults("mod b;", "a/tests/it/b.rs"), "");
        assert_eq!(faults("mod b;", "a/tests/it/b/mod.rs"), "");
        assert!(faults("mod c;", "a/tests/it/b.rs").contains("declare the module"));
        assert!(faults("mod b;", "a/tests/other/b.rs").contains("declare the module"));
    }

    #[test]
    fn a_listed_test_must_exist() {
        let sources = sources(&[("a/tests/it/main.rs", "mod b;\nfn c() {}")]);

        assert_eq!(lanes(&sources, &[("a:it", ""), ("a:it", "b"), ("a:it", "c")]), [""; 0]);
        assert_eq!(lanes(&sources, &[("a:it", "d"), ("a:other", "")]).len(), 2);
    }
}
