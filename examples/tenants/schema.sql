create table tenants (
    slug text primary key,
    address text,
    cron text not null default '0 6 * * *',
    zone text not null default 'UTC',
    -- If it is set, it replaces the cron expression. The drill cannot wait until 06:00.
    every_seconds integer
);

create table invoices (
    slug text,
    planned timestamptz,
    node text not null,
    primary key (slug, planned)
);
