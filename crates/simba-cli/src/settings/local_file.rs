//! What `./simba.toml` may do when it names the store.
//!
//! Nobody has asked for that file: it may have come with a checkout, or another user may have left it in a
//! shared directory. Its URL could start a program, or send credentials to any server. Ignoring the file
//! would select another store, so such a URL is refused.

use std::{
    env,
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::Path,
};

use nix::unistd::{Group, User, geteuid};
use simba::Destination;

pub(super) const NAME: &str = "simba.toml";

/// The settings file in the working directory, which supplies `url` or `url_file`.
#[derive(Clone, Debug)]
pub(super) struct LocalFile {
    owner: u32,
    /// Whether somebody besides this user and root can have written it.
    is_foreign: bool,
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
    /// Asks the opened file, which nobody can swap meanwhile.
    pub(super) fn of(file: &File) -> io::Result<Self> {
        let link_owner = fs::symlink_metadata(NAME)?.uid();
        let is_foreign = is_foreign(file)? || !is_us_or_root(link_owner);

        Ok(Self { owner: file.metadata()?.uid(), is_foreign, password_command: None })
    }

    /// Checks the URL as it is written in this file, or in its `url_file`.
    pub(super) fn check(&self, url: &str) -> Result<(), String> {
        // These have no login.
        let is_local = |url: String| url.starts_with("sqlite:") || url.starts_with("memory:");
        if simba::usual_url(url).is_ok_and(is_local) {
            return Ok(());
        }

        // Whether a URL is valid can depend on files, so an invalid one must not get a second chance.
        let Some(destination) = simba::destination(url, None) else {
            let why = simba::store_schema(url).err();
            return Err(why.map_or_else(|| refusal("its URL cannot be checked"), |why| why.to_string()));
        };

        if destination.runs_named_plugin {
            return Err(refusal("its kubeconfig would run a credential plugin"));
        }

        let command = self.password_command.as_ref().filter(|_| destination.takes_password);
        let credentials =
            command.map(|_| "the output of password_command").or(destination.outside_credentials);
        if let Some(credentials) = credentials.filter(|_| self.is_foreign) {
            return Err(refusal(&format!(
                "another user can write it, and its store would get {credentials}"
            )));
        }

        // One more server in the URL would get the password too.
        if let Some(PasswordCommand::For(meant)) = command
            && !meant.as_ref().is_some_and(|meant| destination.is_part_of(meant))
        {
            return Err(refusal("it would get the password_command of a file that names another store"));
        }
        Ok(())
    }

    /// Checks a `url_file` that holds a password. The author of this file must be able to know that anyway.
    pub(super) fn check_secret_file(&self, path: &Path) -> Result<(), String> {
        if !self.is_foreign || self.author_can_read(path).unwrap_or(false) {
            return Ok(());
        }
        Err(refusal("another user can write it, and its url_file holds somebody else's password"))
    }

    fn author_can_read(&self, path: &Path) -> io::Result<bool> {
        let path = path.canonicalize()?;
        let file = File::open(&path)?;
        let about = file.metadata()?;
        if about.uid() == self.owner && is_foreign(&file)? {
            return Ok(true);
        }

        // The author has reached the working directory.
        let here = env::current_dir()?;
        let mut directories = path.ancestors().skip(1).take_while(|directory| !here.starts_with(directory));
        let is_open = |directory: &Path| directory.metadata().is_ok_and(|about| about.mode() & 0o001 != 0);

        Ok(about.mode() & 0o004 != 0 && directories.all(is_open))
    }
}

fn refusal(why: &str) -> String {
    format!(
        "cannot use the store of the file in the working directory, because {why}; if you trust that file, pass --config {NAME}, \
         and otherwise name your own with --config"
    )
}

pub(super) fn is_us_or_root(user: u32) -> bool {
    [0, geteuid().as_raw()].contains(&user)
}

fn is_foreign(file: &File) -> io::Result<bool> {
    let about = file.metadata()?;

    // With an ACL, the group's bits stand for further users and groups.
    let has_acl = || rustix::fs::fgetxattr(file, "system.posix_acl_access", &mut [0_u8; 0]).is_ok();
    let group_can_write = about.mode() & 0o020 != 0 && (has_acl() || !is_private_group(about.gid()));
    let all_can_write = about.mode() & 0o002 != 0;

    Ok(!is_us_or_root(about.uid()) || group_can_write || all_can_write)
}

/// Many systems give each user a group of the same name, and a umask that lets this group write.
fn is_private_group(id: u32) -> bool {
    let Ok(Some(user)) = User::from_uid(geteuid()) else { return false };
    let Ok(Some(group)) = Group::from_gid(id.into()) else { return false };

    group.gid == user.gid && group.name == user.name && group.mem.iter().all(|member| *member == user.name)
}
