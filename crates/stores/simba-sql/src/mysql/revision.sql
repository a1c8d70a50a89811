
-- A number never goes down. The rows after `revision` keep nodes of 0.1.10 from dropping and creating the
-- procedures.
insert into simba_meta (name, value) values ('schema', '3'), ('revision', '2'), ('keyed_locks', '1'), ('records', '1')
on duplicate key update value = if(name = 'revision', greatest(value + 0, 2), value);
