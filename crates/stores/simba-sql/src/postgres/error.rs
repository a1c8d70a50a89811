//! Why a statement has no result.

use tokio_postgres::error::{DbError, SqlState};

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// An error of the server or of the connection.
    #[error(transparent)]
    Driver(#[from] tokio_postgres::Error),
    /// The statement may or may not have run. Its connection is closed.
    #[error("received the reply to another statement")]
    ForeignReply,
}

impl Error {
    pub(crate) fn as_db_error(&self) -> Option<&DbError> {
        match self {
            Self::Driver(error) => error.as_db_error(),
            Self::ForeignReply => None,
        }
    }

    pub(crate) fn code(&self) -> Option<&SqlState> {
        self.as_db_error().map(DbError::code)
    }
}
