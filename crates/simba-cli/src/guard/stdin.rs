//! The command's standard input. It travels through the sockets that take its place in the guard and in
//! `__exec`.

use std::{
    fs::File,
    io::{self, IoSlice, IoSliceMut, Write},
    mem::MaybeUninit,
    os::{
        fd::{AsFd, OwnedFd},
        unix::net::UnixStream,
    },
    sync::Arc,
    thread,
};

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};

/// The standard input of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stdin {
    /// That of this process.
    Pass,
    Null,
    Bytes(Arc<[u8]>),
}

/// Sends it to the guard.
pub(super) fn send_stdin(control: &UnixStream, stdin: &Stdin) -> io::Result<()> {
    let fd = match stdin {
        Stdin::Pass => io::stdin().as_fd().try_clone_to_owned()?,
        Stdin::Null => OwnedFd::from(File::open("/dev/null")?),
        Stdin::Bytes(bytes) => {
            // A temporary file would fail on a full disk, just when there is something to report.
            let (reader, mut writer) = io::pipe()?;
            let bytes = Arc::clone(bytes);
            // The command need not read its input.
            thread::Builder::new()
                .name("simba-input".to_owned())
                .spawn(move || writer.write_all(&bytes).ok())?;
            reader.into()
        }
    };
    send_descriptor(control, &fd)
}

/// A closed socket is an error and no signal, because Rust programs ignore SIGPIPE.
pub(super) fn send_descriptor(control: &UnixStream, fd: &OwnedFd) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut message = SendAncillaryBuffer::new(&mut space);
    let fds = [fd.as_fd()];
    if !message.push(SendAncillaryMessage::ScmRights(&fds)) {
        return Err(io::Error::other("cannot pass a file descriptor"));
    }
    sendmsg(control, &[IoSlice::new(b"!")], &mut message, SendFlags::empty())?;
    Ok(())
}

/// Receives a descriptor from the parent. It comes with one byte.
pub(super) fn receive_descriptor(parent: &UnixStream) -> io::Result<OwnedFd> {
    let mut byte = [0];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(parent, &mut [IoSliceMut::new(&mut byte)], &mut control, RecvFlags::empty())?;
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(mut fds) = message
            && let Some(fd) = fds.next()
        {
            // Unlike the received descriptor, a clone is closed by an `exec`.
            return fd.try_clone();
        }
    }
    Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the parent simba process exited unexpectedly"))
}
