//! A store's password, from a function of the user.

use std::{io, sync::Arc, time::Duration};

use simba_backend::Failure;

use super::{
    cache::{Credentials, Fetched},
    program::{on_thread, unavailable},
};

/// A password does not say when it expires. The tokens of RDS and ElastiCache last 15 minutes.
const REFRESH: Duration = Duration::from_secs(300);

/// Where the passwords of a store come from. By default that is its URL. Clones share the fetched passwords.
#[derive(Clone, Debug, Default)]
pub struct PasswordSource(Option<Credentials<String>>);

impl PasswordSource {
    /// Takes the passwords from a function, which may block. A line break at the end is not part of a
    /// password.
    pub fn new(fetch: impl Fn() -> io::Result<String> + Send + Sync + 'static) -> Self {
        let fetch = Arc::new(fetch);
        Self(Some(Credentials::new(move |_| {
            let fetch = Arc::clone(&fetch);
            on_thread(move || {
                let value = fetch().and_then(|text| match text.trim_end_matches(['\r', '\n']) {
                    "" => Err(io::Error::other("it is empty")),
                    text if text.contains(['\n', '\0']) => Err(io::Error::other(
                        "it has several lines or a NUL character; deliver only the password",
                    )),
                    text => Ok(text.to_owned()),
                });
                let value = value
                    .map_err(|error| unavailable(format!("cannot get the store's password: {error}")))?;
                Ok(Fetched { value, refresh_in: REFRESH })
            })
        })))
    }

    /// Whether the passwords come from a function.
    #[must_use]
    pub const fn is_set(&self) -> bool {
        self.0.is_some()
    }

    /// The same function without any fetched password, for a store on another runtime or in another process.
    #[must_use]
    pub fn unshared(&self) -> Self {
        Self(self.0.as_ref().map(Credentials::unshared))
    }

    /// Runs a login as [`Credentials::with`] does. It gets `None` if the password of the URL applies.
    ///
    /// # Errors
    /// The failure of the login, or of the function that fetches the password.
    pub async fn log_in<R, F>(&self, login: impl Fn(Option<String>) -> F) -> Result<R, Failure>
    where
        F: Future<Output = Result<R, Failure>>,
    {
        match &self.0 {
            Some(passwords) => Box::pin(passwords.with(|password| login(Some(password.to_string())))).await,
            None => login(None).await,
        }
    }
}
