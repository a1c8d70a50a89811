//! The arguments of the attributes.

use proc_macro2::{Span, TokenStream};
use simba_backend::LeaseName;
use simba_parse::settings::{Fault, Said};
use syn::{Error, Lit, Meta, Result, Token, parse::Parser, punctuated::Punctuated, spanned::Spanned};

/// One `key = value`.
pub(crate) struct Pair {
    pub(crate) key: String,
    pub(crate) value: String,
    span: Span,
}

/// The name of the lease or group, and the settings.
pub(crate) struct Attribute {
    pub(crate) name: String,
    pub(crate) pairs: Vec<Pair>,
}

impl Attribute {
    /// `name_key` is `lease` or `group`.
    pub(crate) fn parse(tokens: TokenStream, name_key: &str, known: &[&str]) -> Result<Self> {
        let parsed = Punctuated::<Meta, Token![,]>::parse_terminated.parse2(tokens)?;
        let mut pairs = Vec::new();
        for meta in parsed {
            pairs.push(pair(&meta)?);
        }
        let missing = || {
            let text = format!("{name_key} = \"NAME\" is missing; the other keys are {}", known.join(", "));
            Error::new(Span::call_site(), text)
        };
        let place = pairs.iter().position(|pair| pair.key == name_key).ok_or_else(missing)?;
        let name = pairs.remove(place);
        LeaseName::new(&name.value).map_err(|error| Error::new(name.span, error.to_string()))?;
        Ok(Self { name: name.value, pairs })
    }

    /// Reports all faults, each at its place.
    pub(crate) fn check(
        &self,
        read: impl FnOnce(&[Said<'_>]) -> std::result::Result<(), Vec<Fault>>,
    ) -> Result<()> {
        let said: Vec<Said<'_>> =
            self.pairs.iter().map(|pair| (pair.key.as_str(), pair.value.as_str())).collect();
        let faults = match read(&said) {
            Ok(()) => return Ok(()),
            Err(faults) => faults,
        };

        let error = |fault: Fault| {
            let span =
                fault.at.and_then(|at| self.pairs.get(at)).map_or_else(Span::call_site, |pair| pair.span);
            Error::new(span, fault.text)
        };
        let all = faults.into_iter().map(error).reduce(|mut all, next| {
            all.combine(next);
            all
        });
        all.map_or(Ok(()), Err)
    }
}

fn pair(meta: &Meta) -> Result<Pair> {
    let key = |path: &syn::Path| {
        path.get_ident()
            .map(ToString::to_string)
            .ok_or_else(|| Error::new(path.span(), "a key must be one word"))
    };

    match meta {
        Meta::Path(path) => Ok(Pair { key: key(path)?, value: "true".into(), span: path.span() }),
        Meta::NameValue(pair) => {
            let value = match &pair.value {
                syn::Expr::Lit(literal) => match &literal.lit {
                    Lit::Str(text) => text.value(),
                    Lit::Bool(value) => value.value.to_string(),
                    Lit::Int(number) => number.base10_digits().to_owned(),
                    other => {
                        return Err(Error::new(
                            other.span(),
                            "a value must be a string, a number, true or false",
                        ));
                    }
                },
                other => {
                    return Err(Error::new(
                        other.span(),
                        "write the value itself here, not a constant or an expression",
                    ));
                }
            };
            Ok(Pair { key: key(&pair.path)?, value, span: pair.value.span() })
        }
        Meta::List(list) => Err(Error::new(list.span(), "write it as key = \"value\"")),
    }
}
