-- name: booksOfTranslator :many
-- scan: ok
SELECT id FROM book WHERE (NOT :byTranslator OR translator IS :translator) AND (:scope = '3' OR in_print) ORDER BY id;

-- name: authorsOfCountry :many
-- scan: ok
SELECT id FROM author
WHERE (CAST(sqlc.narg(country) AS TEXT) IS NULL OR country = CAST(sqlc.narg(country) AS TEXT))
    AND ((:first IS NULL) OR (id >= :first))
ORDER BY id;
