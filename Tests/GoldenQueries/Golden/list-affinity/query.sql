-- name: booksWithNumericTitles :many
-- param: titles Int
-- scan: ok
SELECT id FROM book WHERE title IN (:titles);

-- name: booksWithOtherPrices :many
-- scan: ok
SELECT id FROM book WHERE price NOT IN (:prices);
