//! Finds out what a login would use, if `./simba.toml` names the store.

use std::{
    env,
    fs::File,
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use simba::Destination;

use super::{ownership::Ownership, rule::Login};
use crate::secret::hide_in_url;

pub(super) const NAME: &str = "simba.toml";

/// The settings file in the working directory, which supplies `url` or `url_file`.
#[derive(Clone, Debug)]
pub(super) struct LocalFile {
    pub(super) path: PathBuf,
    pub(super) ownership: Ownership,
    pub(super) password_command: Option<PasswordCommand>,
}

/// The store for which the password command of another source is meant.
#[derive(Clone, Debug)]
pub(super) enum PasswordCommand {
    ForAnyStore,
    /// The one that its file names; `None` if that URL cannot be read.
    For(Option<Destination>),
}

impl LocalFile {
    /// Examines the URL as it is written in this file, or in its `url_file`.
    pub(super) fn login(&self, url: &str, url_file: Option<&Path>) -> Result<Login, String> {
        let is_private = |path: &Path| !self.author_can_read(path).unwrap_or(false);
        let has_private_password = hide_in_url(url) != url && url_file.is_some_and(is_private);

        // These have no login.
        let is_local = |url: String| url.starts_with("sqlite:") || url.starts_with("memory:");
        if simba::usual_url(url).is_ok_and(is_local) {
            return Ok(Login { has_private_password, ..Login::default() });
        }

        // Whether a URL is valid can depend on files, so an invalid one must not get a second chance.
        let Some(destination) = simba::destination(url, None) else {
            let why = simba::store_schema(url).err().map(|why| why.to_string());
            let unknown = "this URL cannot be checked; if you trust it, set SIMBA_URL to it";
            return Err(why.unwrap_or_else(|| unknown.to_owned()));
        };

        let command = self.password_command.as_ref().filter(|_| destination.takes_password);
        let has_password_of_other_store = match command {
            // One more server in the URL would get the password too.
            Some(PasswordCommand::For(meant)) => {
                !meant.as_ref().is_some_and(|meant| destination.is_part_of(meant))
            }
            Some(PasswordCommand::ForAnyStore) | None => false,
        };

        Ok(Login {
            runs_named_plugin: destination.runs_named_plugin,
            outside_credentials: command
                .map(|_| "the output of password_command")
                .or(destination.outside_credentials),
            has_password_of_other_store,
            has_private_password,
        })
    }

    /// Whether the author of this file can know the content of another one anyway.
    fn author_can_read(&self, path: &Path) -> io::Result<bool> {
        let path = path.canonicalize()?;
        let file = File::open(&path)?;
        let ownership = Ownership::of(&file, &path)?;
        if ownership.owner == self.ownership.owner && ownership.is_foreign() {
            return Ok(true);
        }

        // The author has reached the working directory.
        let here = env::current_dir()?;
        let mut directories = path.ancestors().skip(1).take_while(|directory| !here.starts_with(directory));
        let is_open = |directory: &Path| directory.metadata().is_ok_and(|about| about.mode() & 0o001 != 0);

        Ok(ownership.mode & 0o004 != 0 && directories.all(is_open))
    }
}
