-- name: execWithColumns :exec
SELECT title FROM book WHERE id = 1;

-- name: execWithReturning :execrows
UPDATE book SET pages = :pages WHERE author = :author RETURNING id;
