//! `--key`: the NAME of a command is a family of keyed locks, and the command concerns one of them.

use std::{ffi::OsString, os::unix::ffi::OsStrExt};

use clap::Args;
use simba::{ElectionBuilder, Error, Inspector, LeaseName, Simba, inspecting::LeaseRecord};

use crate::exit::Exit;

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct KeyArg {
    /// Use the lock for KEY in the family of keyed locks NAME. KEY can be any string of up to 4096 bytes. A
    /// released keyed lock leaves no data in the store.
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    key: Option<OsString>,
}

impl KeyArg {
    /// Replaces the name of a family by that of its lock, if there is a key.
    pub(crate) fn apply(&self, name: &mut LeaseName) -> Result<(), Exit> {
        if let Some(key) = &self.key {
            *name = simba::keyed::name(name.as_str(), key.as_bytes())?;
        }
        Ok(())
    }

    /// The held keys that the user may mean by a free name to which the key was [applied](Self::apply): those
    /// of the family with this name, or the one whose listed form is the key.
    pub(crate) async fn meant(
        &self,
        inspector: &Inspector,
        name: &LeaseName,
    ) -> Result<Vec<LeaseRecord>, Error> {
        let found = match name.family().zip(self.key.as_ref()) {
            None => inspector.keyed_locks(name.as_str()).await,
            Some((family, key)) => {
                let prefix = format!("{}{family}=", LeaseName::KEYED);
                let key = key.to_string_lossy();
                let listed = [&prefix, key.trim_prefix(&prefix)].concat();
                if listed == name.as_str() {
                    return Ok(Vec::new());
                }
                inspector.who(&listed).await.map(Vec::from_iter)
            }
        };

        // Not every name can be a family, and not every key is a listed form.
        if matches!(found, Err(Error::Name(_))) { Ok(Vec::new()) } else { found }
    }

    /// The election for a name to which the key was [applied](Self::apply).
    pub(crate) fn election(&self, client: &Simba, name: &LeaseName) -> Result<ElectionBuilder, Error> {
        match name.family().zip(self.key.as_ref()) {
            Some((family, key)) => client.keyed_election(family, key.as_bytes()),
            None => client.election(name.as_str()),
        }
    }
}
