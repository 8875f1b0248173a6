-- name: booksWithCovers :many
-- scan: ok
SELECT title FROM book WHERE cover IN (:covers);
