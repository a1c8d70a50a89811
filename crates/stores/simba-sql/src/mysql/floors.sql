
-- The first token floors only name the server. They also show that the procedures know floors.
insert ignore into simba_meta (name, value) values ('floor_0', concat(@@server_id, ' 1'));
