//! The function of a job, and the type beside it.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Error, FnArg, ItemFn, Result, spanned::Spanned};

use crate::attribute::Attribute;

/// A function that can become a job.
pub(crate) struct Function {
    item: ItemFn,
    /// The type of its state, if it has one.
    state: Option<syn::Type>,
}

impl Function {
    /// `first` is the type of its first argument.
    pub(crate) fn parse(tokens: TokenStream, first: &str) -> Result<Self> {
        let item: ItemFn = syn::parse2(tokens)?;
        let signature = &item.sig;
        if !signature.generics.params.is_empty() {
            return Err(Error::new(
                signature.generics.span(),
                "a job cannot have type parameters or lifetimes",
            ));
        }

        let mut types = Vec::new();
        for input in &signature.inputs {
            match input {
                FnArg::Typed(typed) => types.push((*typed.ty).clone()),
                FnArg::Receiver(receiver) => {
                    return Err(Error::new(receiver.span(), "a job must be a function, not a method"));
                }
            }
        }

        let state = match types.len() {
            1 => None,
            2 => types.pop(),
            other => {
                let text =
                    format!("a job takes a {first} and optionally a state; this one takes {other} arguments");
                return Err(Error::new(signature.span(), text));
            }
        };

        Ok(Self { item, state })
    }

    pub(crate) const fn is_async(&self) -> bool {
        self.item.sig.asyncness.is_some()
    }

    pub(crate) fn must_be_async(&self) -> Result<()> {
        if self.is_async() {
            return Ok(());
        }
        Err(Error::new(self.item.sig.fn_token.span(), "a partitioned job must be an async fn"))
    }

    /// Returns the function and the type of the job. A struct with braces is no value, so both can have the
    /// same name, and one import covers both.
    pub(crate) fn with_job(&self, attribute: &Attribute, start: &TokenStream) -> TokenStream {
        let Self { item, state } = self;
        let name = &item.sig.ident;
        let vis = &item.vis;
        let lease = &attribute.name;
        let said = attribute.pairs.iter().map(|pair| {
            let key = &pair.key;
            let value = &pair.value;
            quote!((#key, #value))
        });
        let said = quote!(&[#(#said),*]);
        // If a build leaves out the function, it must leave out the job too.
        let cfgs: Vec<_> = item.attrs.iter().filter(|attribute| attribute.path().is_ident("cfg")).collect();
        let doc = format!("The job {lease:?}, for `simba::jobs!`.");
        let source = match state {
            Some(state) => quote! {
                #(#cfgs)*
                impl ::simba::jobs::Source<#state> for #name {
                    fn job() -> ::simba::jobs::Job<#state> {
                        ::simba::jobs::Job::#start(#lease, #said, |hand, state: #state| #name(hand, state))
                    }
                }
            },
            None => quote! {
                #(#cfgs)*
                impl<S: Clone + Send + Sync + 'static> ::simba::jobs::Source<S> for #name {
                    fn job() -> ::simba::jobs::Job<S> {
                        ::simba::jobs::Job::#start(#lease, #said, |hand, _: S| #name(hand))
                    }
                }
            },
        };
        quote! {
            #item

            #(#cfgs)*
            #[doc = #doc]
            #[allow(non_camel_case_types, dead_code)]
            #[derive(Clone, Copy, Debug)]
            #vis struct #name {}

            #source
        }
    }
}
