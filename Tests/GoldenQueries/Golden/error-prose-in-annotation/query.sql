-- name: proseAsType :one
-- param: id the ID of the book
SELECT title FROM book WHERE id = :id;

-- name: proseAfterType :one
-- column: title String with the subtitle
SELECT title FROM book WHERE id = :id;

-- name: codeAsType :one
-- param: id Int){}
SELECT title FROM book WHERE id = :id;

-- name: formOfAnotherType :one
-- param: id Int unix-seconds
SELECT title FROM book WHERE id = :id;
