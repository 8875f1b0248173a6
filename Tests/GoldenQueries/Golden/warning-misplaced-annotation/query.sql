-- param: id Int32
-- name: misplacedAnnotations :optional
SELECT title FROM book
-- column: title Data
WHERE id = :id;
