/* name: CreateAuthor :execlastid */
INSERT INTO author (name, country) VALUES (?, ?);

-- name:RenameAuthor :execresult
UPDATE author SET name = sqlc.arg(new_name), country = sqlc.narg('country') WHERE id = @id;

-- name: ListBooks :many
-- scan: ok
SELECT id FROM book
WHERE author IN (sqlc.slice("authors")) AND id NOT IN (sqlc.arg(except))
    AND (sqlc.narg(pages) IS NULL OR pages > @pages);

-- name: SetPages :execrows
UPDATE book SET pages = sqlc.arg(pages) WHERE id = ?1;

-- name: CopyTags :copyfrom
INSERT OR IGNORE INTO tag (book, name) VALUES (?, ?);

-- name: BookWithPeople :optional
SELECT b.title, sqlc.embed(author), b.price, sqlc.embed(t)
FROM book b JOIN author ON author.id = b.author LEFT JOIN author t ON t.id = b.translator WHERE b.id = ?;
