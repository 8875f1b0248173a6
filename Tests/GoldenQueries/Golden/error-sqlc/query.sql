-- name: unknownMacro :one
SELECT title FROM book WHERE id = sqlc.agr(id);

-- name: macroWithTwoNames :one
SELECT title FROM book WHERE id = sqlc.arg(id, other);

-- name: sliceAmongValues :many
SELECT title FROM book WHERE id IN (1, sqlc.slice(ids));

-- name: mistakeAfterMacro :one
SELECT title FROM book WHERE id = sqlc.arg('id') AND titel = 'a';

-- name: batch :batchexec
DELETE FROM book WHERE id = ?;
