-- name: booksInOrder :many
-- scan: ok
-- param: sort String
SELECT id, title FROM book WHERE (:author IS NULL OR author = :author)
ORDER BY CASE WHEN :sort = '2' THEN added END DESC, CASE WHEN :sort = '3' THEN pages END NULLS LAST, id LIMIT 4;

-- name: booksInDirection :many
SELECT id FROM book ORDER BY CASE WHEN :newest THEN added END DESC, CASE WHEN NOT :newest THEN added END LIMIT 3;

-- name: loansByReader :many
-- scan: ok
-- CASE drops the collation of the column.
SELECT id FROM loan ORDER BY CASE WHEN :byReader THEN reader END, id;

-- name: booksByColumnOrAlias :many
-- scan: ok
-- param: flag Int?
-- Inside CASE, `price` is the column, and 2 is a constant.
SELECT id, -price AS price FROM book ORDER BY CASE WHEN :flag THEN 2 END, CASE WHEN :flag THEN price END, id;
