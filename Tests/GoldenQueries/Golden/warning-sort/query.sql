-- name: warningSort :many
SELECT title FROM book WHERE author = :author ORDER BY title LIMIT 10;
