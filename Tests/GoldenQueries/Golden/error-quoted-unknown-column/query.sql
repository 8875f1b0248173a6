-- name: inCondition :execrows
DELETE FROM "book" WHERE "closed" IS NOT NULL;

-- name: inResult :many
SELECT "id", "nmae" FROM author;

-- name: inOrder :many
SELECT id FROM book ORDER BY "rank";

-- name: inAssignment :exec
UPDATE book SET price = "prize" * 2;

-- name: inFunction :many
SELECT lower("subtitle") FROM book;
