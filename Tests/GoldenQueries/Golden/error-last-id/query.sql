-- name: withoutRowID :lastid
INSERT INTO tag (book, name) VALUES (:book, :name);

-- name: typedAndIgnored :lastid
INSERT OR IGNORE INTO author (name) VALUES (:name);

-- name: typedAndSeveral :lastid
INSERT INTO author (name) VALUES (:first), (:second);
