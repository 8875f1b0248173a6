-- name: duplicateColumns :many
-- scan: ok
SELECT a.name, tag.name FROM author a JOIN tag ON tag.book = a.id + 1;

-- name: duplicateColumnsOfStar :many
-- scan: ok
SELECT * FROM author JOIN cheap_book ON cheap_book.id = 7 - author.id ORDER BY id;

-- name: starAndAlias :many
-- ORDER BY means the column of the table, not the alias.
-- scan: ok
SELECT *, -price AS price FROM cheap_book ORDER BY price;
