-- name: contextOfPage :many
-- scan: ok
SELECT id FROM book WHERE title NOT LIKE '%' || ? || '%' ORDER BY id LIMIT ? OFFSET ?;

-- name: contextOfLimitWithComma :many
SELECT id FROM book ORDER BY id LIMIT ?, ?;

-- name: contextOfFunctions :many
-- scan: ok
SELECT substr(title, ?) AS rest, ? AS label FROM book WHERE lower(title) <> lower(?) AND price * 2 BETWEEN ? AND ?;

-- name: contextOfAggregate :many
-- scan: ok
SELECT author FROM book GROUP BY author HAVING count(*) >= ?;

-- name: contextOfAssignments :exec
UPDATE book SET price = price + ?, title = upper(?) WHERE id = ?;

-- name: contextOfInsert :exec
INSERT INTO author (name, country) VALUES (trim(?), upper(?));

-- name: contextWithAnnotation :many
-- param: limit Int32
SELECT id FROM book ORDER BY id LIMIT ?;
