-- name: useLabel :lastid
INSERT INTO label (name) VALUES (:name) ON CONFLICT (name) DO UPDATE SET uses = uses + 1;

-- name: useWord :lastid
INSERT INTO word (text) VALUES (:text) ON CONFLICT DO UPDATE SET uses = uses + 1;

-- name: addLabelOrIgnore :lastid
-- accept: lastid
INSERT OR IGNORE INTO label (name) VALUES (:name);

-- name: addLabelOrNothing :lastid
-- accept: lastid
INSERT INTO label (name) VALUES (:name) ON CONFLICT DO NOTHING;

-- name: useRareLabel :lastid
-- accept: lastid
INSERT INTO label (name) VALUES (:name) ON CONFLICT DO UPDATE SET uses = uses + 1 WHERE uses < 2;

-- name: addColor :lastid
-- accept: lastid
INSERT INTO color (name) VALUES (:name);

-- name: addOptionalColor :exec
INSERT INTO color (name) VALUES (:name);
