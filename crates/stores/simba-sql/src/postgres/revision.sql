
-- A number never goes down. The rows after `revision` keep nodes of 0.1.10 from installing their functions
-- over these. The first floors only name the server.
insert into simba_meta (key, value) values ('floor_0', '{0, 0, 0}'::bigint[] || coalesce(simba_server(), '{0, 0}'))
on conflict do nothing;
insert into simba_meta as m (key, value) values
    ('schema', '3'), ('revision', '2'),
    ('key_counts', '1'), ('key_functions', '2'), ('records', '1'), ('queues', '1'), ('queue_functions', '7')
on conflict (key) do update set value = excluded.value where m.value::int < excluded.value::int;
