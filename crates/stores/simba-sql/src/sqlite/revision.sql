
-- A number never goes down.
insert into simba_meta (key, value) values ('schema', '2'), ('revision', '1')
on conflict (key) do update set value = excluded.value where value + 0 < excluded.value + 0;
