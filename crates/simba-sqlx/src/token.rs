//! A fencing token as a value of sqlx.

use simba_backend::{FencingToken, TokenError};
use sqlx::{Database, Decode, Encode, Type, encode::IsNull, error::BoxDynError};

/// A [`FencingToken`] that you can bind to a statement and read from a row, as a `bigint`.
///
/// ```no_run
/// # #[cfg(feature = "postgres")]
/// # async fn settle(db: &sqlx::PgPool, token: simba_backend::FencingToken) -> sqlx::Result<bool> {
/// let update = sqlx::query(
///     "update ledger set settled = true, fencing_token = $1 where id = 'eu' and fencing_token <= $1",
/// );
/// let is_accepted = update.bind(simba_sqlx::Token(token)).execute(db).await?.rows_affected() == 1;
/// # Ok(is_accepted)
/// # }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub FencingToken);

impl<DB: Database> Type<DB> for Token
where
    i64: Type<DB>,
{
    fn type_info() -> DB::TypeInfo {
        <i64 as Type<DB>>::type_info()
    }

    fn compatible(column: &DB::TypeInfo) -> bool {
        <i64 as Type<DB>>::compatible(column)
    }
}

impl<'q, DB: Database> Encode<'q, DB> for Token
where
    i64: Encode<'q, DB>,
{
    fn encode_by_ref(&self, buffer: &mut DB::ArgumentBuffer) -> Result<IsNull, BoxDynError> {
        <i64 as Encode<'q, DB>>::encode(self.0.as_i64(), buffer)
    }
}

impl<'r, DB: Database> Decode<'r, DB> for Token
where
    i64: Decode<'r, DB>,
{
    fn decode(value: DB::ValueRef<'r>) -> Result<Self, BoxDynError> {
        Ok(Self(FencingToken::from_i64(<i64 as Decode<'r, DB>>::decode(value)?).ok_or(TokenError)?))
    }
}
