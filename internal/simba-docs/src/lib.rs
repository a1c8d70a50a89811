//! The Rust examples of the README and the pages, compiled as examples of this crate. It has nothing else.

/// Includes a page, so that its examples are tested.
macro_rules! pages {
    ($($name:ident: $path:literal)+) => {
        $(#[cfg(doctest)]
        #[doc = include_str!(concat!("../../../", $path))]
        struct $name;)+
    };
}

pages! {
    Readme: "README.md"
    CustomStore: "docs/stores/custom.md"
    Fencing: "docs/guides/fencing.md"
    Locks: "docs/guides/locks.md"
    Rust: "docs/rust.md"
    RustReference: "docs/reference/rust.md"
    Testing: "docs/guides/testing.md"
}
