//! The statements that read and advance the [sequence of keyed tokens](super::sequence).

/// The sequence's value; null if it is missing or not for this user.
const DRAWN: &str = "(select coalesce(pg_sequence_last_value(s), 0) from to_regclass('simba_keyed_token') s \
                     where has_sequence_privilege(s, 'usage'))";

/// How far a repair goes beyond twice the recorded value, for the tokens of the last renew interval.
const HEADROOM: i64 = 10_000_000;

/// Selects the sequence's value, and one that it has had. Older versions record none. But a held key or the
/// row of a family that nobody has raised still shows that a new sequence is not the first one.
pub(crate) fn values() -> String {
    format!(
        "select drawn, coalesce((select max(value::bigint) from simba_meta where key like 'keyed_tokens%'), case when drawn = 0 then \
            (select max(token) from simba_lease where strpos(name, '~') > 0 and (token = 1 or strpos(name, '=') > 0)) end, 0) as reached \
         from (select {DRAWN} as drawn offset 0) d"
    )
}

/// Advances a sequence that went back.
pub(crate) fn advance() -> String {
    format!(
        "select setval('simba_keyed_token', 2 * reached + {HEADROOM}) from ({}) v where drawn < reached",
        values()
    )
}
