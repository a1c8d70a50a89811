//! The setters that the configurations of several stores have.

/// Adds setters to the `impl` of a store's configuration. Each sets the field of the same name.
#[doc(hidden)]
#[macro_export]
macro_rules! config_setters {
    (namespace) => {
        /// Separates the leases from those of other Simba namespaces in the same store.
        #[must_use = "this returns the changed configuration"]
        pub fn namespace(mut self, namespace: ::simba_backend::Namespace) -> Self {
            self.namespace = Some(namespace);
            self
        }
    };
    (password_source) => {
        /// Takes the password from this source instead of the URL.
        pub fn password_source(mut self, source: $crate::credentials::PasswordSource) -> Self {
            self.password_source = source;
            self
        }
    };
    (create) => {
        /// Sets whether the first session creates what the store lacks: its tables, its file or its parent
        /// znodes. By default it does.
        pub const fn create(mut self, create: bool) -> Self {
            self.create = create;
            self
        }
    };
    (terminate) => {
        /// Sets whether the store terminates the connection of a fenced transaction whose term is over, if it
        /// blocks the next owner or a release. By default it does. Otherwise it only names the connection.
        pub const fn terminate(mut self, terminate: bool) -> Self {
            self.terminate = terminate;
            self
        }
    };
    (broadcast) => {
        /// Sets whether waiting clients are notified of releases.
        pub const fn broadcast(mut self, broadcast: bool) -> Self {
            self.broadcast = broadcast;
            self
        }
    };
    ($first:ident, $($others:ident),+) => {
        $crate::config_setters!($first);
        $crate::config_setters!($($others),+);
    };
}
