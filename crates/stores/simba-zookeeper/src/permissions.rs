//! The ACLs of the nodes that this library creates.
//!
//! | the URL has | a new node |
//! |---|---|
//! | a user | belongs to that user |
//! | a certificate, and no user | has the permissions of the node that holds all others |
//! | neither | is for everybody |
//!
//! With a certificate the first node, which holds all others, belongs to the certificate's owner (scheme
//! `x509`). So does everything below it then. Earlier versions made that node for everybody, and processes
//! without a certificate may use it still. There the new nodes are for everybody too, until an operator
//! closes the whole tree with `setAcl -R`. An operator may also create that node for several certificates.

use std::sync::Arc;

use zookeeper_client::{Acl, Acls, Permission};

use crate::config::ZooKeeperConfig;

/// The permissions for new nodes.
pub(crate) type Permissions = Arc<[Acl]>;

pub(crate) fn everybody() -> Permissions {
    Arc::from(&*Acls::anyone_all())
}

fn creator() -> Permissions {
    Arc::from(&*Acls::creator_all())
}

/// Whether somebody without a login may delete nodes here.
pub(crate) fn are_open(permissions: &[Acl]) -> bool {
    permissions.iter().any(|acl| acl.scheme() == "world" && acl.permission().has(Permission::DELETE))
}

/// Whether new nodes have the permissions of those above them.
pub(crate) fn are_inherited(config: &ZooKeeperConfig) -> bool {
    config.user.is_none() && config.has_login()
}

/// The permissions before anything is known of the nodes.
pub(crate) fn at_first(config: &ZooKeeperConfig) -> Permissions {
    if config.has_login() { creator() } else { everybody() }
}
