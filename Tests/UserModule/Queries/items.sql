-- name: itemName :optional
SELECT name FROM item WHERE id = :id;

-- name: item :one
SELECT * FROM item WHERE id = :id;

-- name: itemsSince :many
-- scan: ok
SELECT name, state FROM item WHERE created >= :start ORDER BY id;

-- name: addItem :exec
INSERT INTO item (name) VALUES (:name);

-- name: sellItem :execrows
UPDATE item SET state = 'sold' WHERE id = :id;

-- name: findItems :many
-- scan: ok
SELECT name FROM item WHERE (:color IS NULL OR color = :color) AND (:states IS NULL OR state IN (:states));
