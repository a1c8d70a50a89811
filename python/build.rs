//! Links the module on macOS. Refuses Windows with one message, before the compiler reports each missing
//! system call.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system == "macos") {
        // The interpreter supplies its symbols. maturin would say so, but `cargo xtask dist` builds without
        // it.
        println!("cargo::rustc-link-arg-cdylib=-Wl,-undefined,dynamic_lookup");
    }
    if std::env::var_os("CARGO_CFG_UNIX").is_none() {
        println!(
            "cargo::error=Simba's Python package needs Linux or macOS. On Windows, install it inside WSL (`wsl --install`)."
        );
    }
}
