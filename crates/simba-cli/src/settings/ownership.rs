//! Who can write a settings file.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::Path,
};

use nix::unistd::{Group, User, getegid, geteuid};

/// The owner and the mode of a file. The default stands for a source that only this user controls.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Ownership {
    pub(super) owner: u32,
    /// Whether the owner is neither this user nor root.
    pub(super) has_other_owner: bool,
    /// Whether the file is reached through a symbolic link of such an owner.
    pub(super) has_other_link: bool,
    /// Whether the group's bits of the mode apply to anybody besides this user and root.
    pub(super) has_shared_group: bool,
    pub(super) mode: u32,
}

impl Ownership {
    /// Asks the opened file, which nobody can swap meanwhile.
    pub(super) fn of(file: &File, path: &Path) -> io::Result<Self> {
        let about = file.metadata()?;

        // With an ACL, the group's bits stand for further users and groups.
        let has_acl = || rustix::fs::fgetxattr(file, "system.posix_acl_access", &mut [0_u8; 0]).is_ok();
        // A lookup of the group may ask a server, so it is made only if the answer matters.
        let group_can_write = about.mode() & 0o020 != 0;

        Ok(Self {
            owner: about.uid(),
            has_other_owner: !is_us_or_root(about.uid()),
            has_other_link: !is_us_or_root(fs::symlink_metadata(path)?.uid()),
            has_shared_group: group_can_write && (has_acl() || !is_private_group(about.gid())),
            mode: about.mode(),
        })
    }

    /// Whether somebody besides this user and root can have written the file.
    pub(super) const fn is_foreign(&self) -> bool {
        let group_can_write = self.mode & 0o020 != 0 && self.has_shared_group;
        let all_can_write = self.mode & 0o002 != 0;

        self.has_other_owner || self.has_other_link || group_can_write || all_can_write
    }

    /// Whether the file belongs to this user or root, and only its owner can write it.
    pub(super) const fn is_protected(&self) -> bool {
        !self.has_other_owner && self.mode & 0o022 == 0
    }
}

fn is_us_or_root(user: u32) -> bool {
    [0, geteuid().as_raw()].contains(&user)
}

/// Whether a group holds nobody besides this user and root. Many systems give each user a group of the same
/// name, and a umask that lets it write. An image that is built there keeps that mode.
fn is_private_group(id: u32) -> bool {
    let Ok(group) = Group::from_gid(id.into()) else { return false };
    let Some(group) = group else {
        // A container often runs with IDs that have no names.
        return id == 0 || id == getegid().as_raw();
    };

    let user = User::from_uid(geteuid()).ok().flatten();
    let is_user = |name: &String| user.as_ref().is_some_and(|user| user.name == *name);
    let is_users_own = is_user(&group.name) && user.as_ref().is_some_and(|user| user.gid == group.gid);

    (id == 0 || is_users_own) && group.mem.iter().all(|member| member == "root" || is_user(member))
}
