
-- Small records beside the leases, such as a schedule's history and pause. They are an addition: programs
-- that do not know them share the tables. An advisory lock orders a write and a guarded claim, since a
-- missing row cannot be locked.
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

-- Whoever may read or write the claims may do the same with the records. Otherwise that role would ignore
-- pauses.
do $$
declare
    item record;
begin
    for item in
        select a.privilege_type as privilege, case a.grantee when 0 then 'public' else a.grantee::regrole::text end as grantee
        from pg_class c, aclexplode(coalesce(c.relacl, acldefault('r', c.relowner))) a
        where c.oid = 'simba_fire'::regclass and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE')
    loop
        execute format('grant %1$s on simba_record to %2$s; grant execute on function simba_lock_record to %2$s', item.privilege, item.grantee);
    end loop;
end $$;

insert into simba_meta (key, value) values ('records', '1') on conflict do nothing;
