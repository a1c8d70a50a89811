
-- Small records beside the leases, such as a schedule's history and pause. An advisory lock orders a write
-- and a guarded claim, since a missing row cannot be locked.
create table if not exists simba_record (
    kind    text collate "C" not null,
    name    text collate "C" not null,              -- like the name of its lease
    version bigint not null,
    content bytea not null,                         -- the writer's token or 0, a space, and the text, in UTF-8
    primary key (kind, name)
);

-- Locks a record, and returns whether it has this version. A missing one has 0.
create or replace function simba_lock_record(p_kind text, p_name text, p_version bigint, p_limit_ms int)
returns boolean language plpgsql as $$
declare
    begun text := simba_begin(p_limit_ms);
begin
    perform pg_advisory_xact_lock(hashtextextended(p_kind || ' ' || p_name, 7821402657123));
    return p_version = coalesce((select r.version from simba_record r where r.kind = p_kind and r.name = p_name), 0);
end $$;
