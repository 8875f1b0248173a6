-- name: booksWithPages :many
-- scan: ok
SELECT id FROM book WHERE pages IS NOT DISTINCT FROM :pages;

-- name: changeBook :exec
UPDATE book SET title = coalesce(CAST(:title AS TEXT), upper(:fallback), title), pages = ifnull((:pages), pages)
WHERE id = :id;

-- name: booksOfOptionalAuthor :many
-- scan: ok
SELECT id FROM book WHERE CAST(:author AS INTEGER) IS NULL OR author = :author ORDER BY id;

-- name: pagesOrNull :many
-- A parameter that can be NULL makes this result optional.
SELECT :pages AS pages FROM book WHERE id = 1 AND pages IS DISTINCT FROM :pages;
