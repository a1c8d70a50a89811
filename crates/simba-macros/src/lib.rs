//! The attributes `scheduled` and `partitioned`. The function stays as it is. Beside it the attribute creates
//! a type with the same name: the job for `simba::jobs!`. The program reads the settings with the same code
//! as the compiler, so a job that compiles also starts.
//!
//! Use them through `simba::scheduled` and `simba::partitioned`. The table in `simba::jobs` lists their keys.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod attribute;
mod function;

use proc_macro::TokenStream;
use quote::quote;
use simba_parse::settings::{PARTITIONED, Partitioned, SCHEDULED, Scheduled};

use attribute::Attribute;
use function::Function;

/// Creates a job from a function that takes a `Tick` and optionally a state:
/// `#[scheduled(lease = "clean-up", every = "60s")]`.
///
/// A function that is not `async` runs on a dedicated thread. The table in `simba::jobs` lists the keys.
/// Invalid settings do not compile, for example an unknown key or time zone, a cron expression that matches
/// no date, or two of `every`, `cron` and `delay`.
#[proc_macro_attribute]
pub fn scheduled(attribute: TokenStream, item: TokenStream) -> TokenStream {
    let expanded = || {
        let function = Function::parse(item.clone().into(), "Tick")?;
        let attribute = Attribute::parse(attribute.into(), "lease", SCHEDULED)?;
        attribute.check(|said| Scheduled::read(said).map(drop))?;
        let start = if function.is_async() { quote!(scheduled) } else { quote!(scheduled_blocking) };
        Ok(function.with_job(&attribute, &start))
    };
    finish(item.clone(), expanded())
}

/// Creates a job from an async function that takes a `Partition` and optionally a state:
/// `#[partitioned(group = "billing", partitions = 64)]`.
///
/// The table in `simba::jobs` lists the keys. Faulty settings do not compile, for example an unknown key, an
/// impossible number of partitions, or a group name that is too long for it.
#[proc_macro_attribute]
pub fn partitioned(attribute: TokenStream, item: TokenStream) -> TokenStream {
    let expanded = || {
        let function = Function::parse(item.clone().into(), "Partition")?;
        function.must_be_async()?;
        let attribute = Attribute::parse(attribute.into(), "group", PARTITIONED)?;
        attribute.check(|said| Partitioned::read(&attribute.name, said).map(drop))?;
        Ok(function.with_job(&attribute, &quote!(partitioned)))
    };
    finish(item.clone(), expanded())
}

/// Returns the function even if its attribute is wrong, so that one fault causes one error.
fn finish(item: TokenStream, expanded: syn::Result<proc_macro2::TokenStream>) -> TokenStream {
    match expanded {
        Ok(tokens) => tokens.into(),
        Err(error) => {
            let mut tokens = item;
            tokens.extend(TokenStream::from(error.into_compile_error()));
            tokens
        }
    }
}
