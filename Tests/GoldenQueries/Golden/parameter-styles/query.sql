-- name: styleQuestionMarks :execrows
UPDATE book SET pages = ?, translator = ? WHERE id = ?;

-- name: styleNumbers :execrows
UPDATE book SET pages = ?3, translator = ?2 WHERE id = ?1;

-- name: styleDollars :execrows
UPDATE book SET pages = $3, translator = $1 WHERE id = $2;

-- name: styleNames :execrows
UPDATE book SET pages = @pages, translator = $translator WHERE id = :id;

-- name: styleNumbersAndQuestionMarks :execrows
UPDATE book SET pages = ?2, translator = ? WHERE id = ?01;

-- name: styleNameAndItsNumber :execrows
UPDATE book SET pages = :pages + ?1, translator = ?3 WHERE id = ?2;

-- name: styleNameWithColons :execrows
UPDATE book SET pages = @pages::integer WHERE id = @id;

-- name: styleDollarsWithoutContext :one
SELECT $2 AS "2", $1 AS "1";

-- name: styleNumbersAroundList :execrows
UPDATE book SET pages = ?2 WHERE id IN (:ids) AND price > ?1 AND author <> ?2;

-- name: styleListTwice :many
-- scan: ok
SELECT id FROM book WHERE (author IN (:people) OR translator IN (:people)) AND price > :price;

-- name: styleNumbersInRows :execrows
-- values: many
INSERT INTO loan (id, book, reader) VALUES (?2, ?1, ?2) ON CONFLICT DO UPDATE SET reader = ?3 || ?3;
