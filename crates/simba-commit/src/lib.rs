//! Finds the commit for `simba --version` at compile time. Internal to `simba-cli`.
//!
//! A build script would recompile its whole package after each commit. A macro recompiles only the crate that
//! calls it.

mod commit;

use std::{env, path::Path};

use proc_macro::TokenStream;

/// Expands to the version of `simba-cli` and its commit, such as `"0.1.1 (46197e70c)"`.
///
/// If the commit is unknown, as in a source archive, it expands to the version alone.
#[proc_macro]
pub fn version(_: TokenStream) -> TokenStream {
    let version = env::var("CARGO_PKG_VERSION").unwrap_or_default();
    let commit = env::var_os("CARGO_MANIFEST_DIR").and_then(|package| commit::find(Path::new(&package)));
    let code = match commit {
        None => format!("{version:?}"),
        Some(commit) => {
            // Cargo compiles the caller again when an included file changes.
            let paths = commit.watched.iter().filter_map(|path| path.to_str());
            let includes: Vec<_> =
                paths.map(|path| format!("const _: &[u8] = include_bytes!({path:?});")).collect();
            format!("{{ {} \"{version} ({})\" }}", includes.concat(), commit.id)
        }
    };
    code.parse().expect("the expansion is valid Rust")
}
