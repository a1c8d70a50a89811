//! The command's standard input. It travels through the control socket, which takes its place in the guard.

use std::{
    fs::File,
    io::{self, IoSlice, IoSliceMut},
    mem::MaybeUninit,
    os::{
        fd::{AsFd, OwnedFd},
        unix::net::UnixStream,
    },
};

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};

/// What a command gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stdin {
    /// That of this process.
    Pass,
    Null,
}

/// Sends it to the guard.
pub(super) fn send_stdin(control: &UnixStream, stdin: Stdin) -> io::Result<()> {
    let fd = match stdin {
        Stdin::Pass => io::stdin().as_fd().try_clone_to_owned()?,
        Stdin::Null => OwnedFd::from(File::open("/dev/null")?),
    };
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut message = SendAncillaryBuffer::new(&mut space);
    let fds = [fd.as_fd()];
    if !message.push(SendAncillaryMessage::ScmRights(&fds)) {
        return Err(io::Error::other("cannot pass the file descriptor of standard input"));
    }
    sendmsg(control, &[IoSlice::new(b"!")], &mut message, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// Receives it from the keeper. The descriptor comes with the first byte.
pub(super) fn receive_stdin(keeper: &UnixStream) -> io::Result<OwnedFd> {
    let mut byte = [0];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(keeper, &mut [IoSliceMut::new(&mut byte)], &mut control, RecvFlags::CMSG_CLOEXEC)?;
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(mut fds) = message
            && let Some(fd) = fds.next()
        {
            return Ok(fd);
        }
    }
    Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the parent simba process exited unexpectedly"))
}
