//! The kinds of file systems on Linux.
//!
//! The kernel has a number for each kind of file system. All file systems of programs (FUSE) have the same
//! number, and some others have a number that no document names, so the list of mounts tells their types.

use std::{
    fs,
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::Path,
};

use rustix::fs::{AtFlags, CWD, StatxFlags, major, minor, statfs, statx};

/// By linux/magic.h and the sources of the file systems.
const NETWORK: &[(u64, &str)] = &[
    (0x6969, "NFS"),
    (0x517b, "SMB"),
    (0xff53_4d42, "CIFS"),
    (0xfe53_4d42, "SMB2"),
    (0x564c, "NCP"),
    (0x7375_7245, "Coda"),
    (0x5346_414f, "AFS"),
    (0x6b41_4653, "AFS"),
    (0x0102_1997, "9P"),
    (0x00c3_6400, "Ceph"),
    (0x0bd0_0bd0, "Lustre"),
    (0x4750_4653, "GPFS"),
    (0x7461_636f, "OCFS2"),
    (0x0116_1970, "GFS2"),
    (0x786f_4256, "vboxsf"),
    (0xbacb_acbc, "vmhgfs"),
    (0x7c7c_6673, "prl_fs"),
    (0x1983_0326, "BeeGFS"),
    (0xaad7_aaea, "PanFS"),
    (0x2003_0528, "OrangeFS"),
    (0xbeef_dead, "StorNext"),
    (0x0131_11a8, "Ibrix"),
    (0x6163_6673, "ACFS"),
];

/// Types whose files come from another host, or from the host of this virtual machine. Any other type counts
/// as local, such as that of containers (`fuse.fuse-overlayfs`) or disks (`fuseblk`).
const SHARED: &[&str] = &[
    // The directories that Docker Desktop shares with its virtual machine.
    "fakeowner",
    "virtiofs",
    "beegfs",
    "wekafs",
    "fuse.quobyte",
    "fuse.sshfs",
    "fuse.glusterfs",
    "fuse.ceph",
    "fuse.ceph-fuse",
    "fuse.s3fs",
    "fuse.mount-s3",
    "fuse.mountpoint-s3",
    "fuse.goofys",
    "fuse.gcsfuse",
    "fuse.blobfuse",
    "fuse.blobfuse2",
    "fuse.rclone",
    "fuse.juicefs",
    "fuse.mfs",
    "fuse.moosefs",
    "fuse.lizardfs",
    "fuse.seaweedfs",
    "fuse.davfs",
    "fuse.davfs2",
    "fuse.curlftpfs",
    "fuse.smbnetfs",
    "fuse.fuse-nfs",
    "fuse.gvfsd-fuse",
    "fuse.vmhgfs-fuse",
    "fuse.prl_fsd",
    "fuse.grpcfuse",
    "fuse.osxfs",
];

fn magic(path: &Path) -> Option<u64> {
    // Its type depends on the C library.
    u64::try_from(i128::from(statfs(path).ok()?.f_type) & 0xffff_ffff).ok()
}

/// The name of the path's file system, if other hosts or kernels may share it.
pub(crate) fn network_file_system(path: &Path) -> Option<String> {
    network_name(magic(path)?).or_else(|| shared_mount(path)).map(str::to_owned)
}

/// When the path's file system loses its files.
pub(crate) fn loses_files(path: &Path) -> Option<&'static str> {
    loses_tokens(magic(path)?)
}

fn loses_tokens(magic: u64) -> Option<&'static str> {
    match magic {
        0x0102_1994 | 0x8584_58f6 => Some("the file is on an in-memory file system, and a reboot deletes it"),
        0x794c_7630 => Some("the file is in a container's writable layer, and may be deleted with it"),
        _ => None,
    }
}

fn network_name(magic: u64) -> Option<&'static str> {
    NETWORK.iter().find(|(number, _)| *number == magic).map(|(_, name)| *name)
}

fn shared_mount(path: &Path) -> Option<&'static str> {
    let mounts = fs::read("/proc/self/mountinfo").ok()?;
    let kind = mounted_type(&mounts, &mount_of(path)?)?;
    let shared = SHARED.iter().find(|shared| shared.eq_ignore_ascii_case(kind)).copied()?;
    Some(if shared == "fakeowner" {
        "a directory that Docker Desktop shares with its virtual machine"
    } else {
        shared
    })
}

pub(crate) fn is_mount_point(file: &Path) -> bool {
    let Ok(whole) = file.canonicalize() else { return false };
    let Ok(mounts) = fs::read("/proc/self/mountinfo") else { return false };
    is_mounted(&mounts, whole.as_os_str().as_bytes())
}

/// Whether exactly this path is a mount. The path is the fifth word of a line.
fn is_mounted(mounts: &[u8], path: &[u8]) -> bool {
    let escaped: Vec<u8> = path.iter().flat_map(|byte| escaped(*byte)).collect();
    mounts.split(|byte| *byte == b'\n').any(|line| line.split(|byte| *byte == b' ').nth(4) == Some(&*escaped))
}

/// The byte as the kernel writes it there.
fn escaped(byte: u8) -> Vec<u8> {
    if matches!(byte, b' ' | b'\t' | b'\n' | b'\\') {
        format!("\\{byte:03o}").into_bytes()
    } else {
        vec![byte]
    }
}

/// A word by which the list of mounts names a mount.
#[derive(Debug)]
enum Mount {
    Id(u64),
    /// Kernels before 5.8 report no mount id. A file system on top of another may show the device of the
    /// lower one.
    Device(String),
}

fn mount_of(path: &Path) -> Option<Mount> {
    if let Ok(stat) = statx(CWD, path, AtFlags::empty(), StatxFlags::MNT_ID)
        && stat.stx_mask & StatxFlags::MNT_ID.bits() != 0
    {
        return Some(Mount::Id(stat.stx_mnt_id));
    }
    let device = path.metadata().ok()?.dev();
    Some(Mount::Device(format!("{}:{}", major(device), minor(device))))
}

/// The type of a mounted file system, by the text of `/proc/self/mountinfo`. The id is the first word of a
/// line, and the device the third. The type follows a dash, and any number of optional words may precede the
/// dash. A blank in a path is `\040`.
fn mounted_type<'t>(mounts: &'t [u8], mount: &Mount) -> Option<&'t str> {
    // A path may have any bytes.
    let words = |line: &'t [u8]| {
        line.split(|byte| *byte == b' ').map(|word| str::from_utf8(word).unwrap_or_default())
    };

    let line = mounts.split(|byte| *byte == b'\n').find(|line| match mount {
        Mount::Id(id) => words(line).next().and_then(|word| word.parse().ok()) == Some(*id),
        Mount::Device(device) => words(line).nth(2) == Some(device),
    })?;
    words(line).skip(6).skip_while(|word| *word != "-").nth(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    // Guarantee: Files on network file systems, and files mounted without their directory, are refused.
    #[test]
    fn network_file_systems_are_known_by_their_numbers() {
        assert_eq!(network_name(0x6969), Some("NFS"));
        assert_eq!(network_name(0xff53_4d42), Some("CIFS"));
        assert_eq!(network_name(0x786f_4256), Some("vboxsf"));
        assert_eq!(network_name(0x1983_0326), Some("BeeGFS"));
        assert_eq!(network_name(0xef53), None, "ext4");
    }

    #[test]
    fn a_mount_point_is_matched_by_its_whole_path() {
        let text = b"40 22 8:1 /simba.db /data/a\\040b\\134c.db rw - ext4 /dev/sda1 rw\n41 22 8:1 / /data/d rw - ext4 /dev/sda1 rw\n";
        assert!(is_mounted(text, b"/data/a b\\c.db") && is_mounted(text, b"/data/d"));
        for other in [&b"/data/a"[..], b"/data", b"/data/d/simba.db", b"/"] {
            assert!(!is_mounted(text, other), "{}", other.escape_ascii());
        }
        assert!(is_mounted(&fs::read("/proc/self/mountinfo").unwrap(), b"/proc"), "this machine's own list");
    }

    #[test]
    fn file_systems_of_programs_are_known_by_their_types() {
        let text = b"22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw\n\
                    40 22 0:52 / /mnt/a\\040-\\040b rw,nosuid shared:7 master:2 - fuse.sshfs me@host:/ rw,user_id=0\n\
                    41 22 0:53 / /mnt/- rw - virtiofs shared rw\n\
                    44 22 0:55 / /mnt/b\xfcro rw - fuse.s3fs s3fs rw\n\
                    42 22 0:5 / /mnt/c rw - fuse.fuse-overlayfs fuse-overlayfs rw\n\
                    43 22 8:1 /srv /data rw - fakeowner /run/host_mark/srv rw\n";
        assert_eq!(mounted_type(text, &Mount::Id(43)), Some("fakeowner"), "its device is that of /");
        for (device, kind) in [
            ("8:1", Some("ext4")),
            ("0:52", Some("fuse.sshfs")),
            ("0:53", Some("virtiofs")),
            ("0:5", Some("fuse.fuse-overlayfs")),
            ("0:54", None),
            ("0:55", Some("fuse.s3fs")),
        ] {
            assert_eq!(mounted_type(text, &Mount::Device(device.to_owned())), kind, "{device}");
        }
        // This machine's own list has the same form.
        let own = fs::read("/proc/self/mountinfo").unwrap();
        assert_eq!(mounted_type(&own, &mount_of(Path::new("/proc")).unwrap()), Some("proc"));
        assert!(SHARED.contains(&"fakeowner") && !SHARED.contains(&"fuse.fuse-overlayfs"));
    }

    #[test]
    fn file_systems_that_forget_are_known_by_their_numbers() {
        assert!(loses_tokens(0x0102_1994).is_some_and(|when| when.contains("memory")), "tmpfs");
        assert!(loses_tokens(0x794c_7630).is_some_and(|when| when.contains("container")), "overlay");
        assert_eq!(loses_tokens(0xef53), None, "ext4");
    }
}
