-- Queries/Bookmarks.sql
-- name: recentBookmarks :many
-- Bookmarks newer than a date.
SELECT id, url, created FROM bookmark WHERE created > :since ORDER BY created DESC;

-- name: addBookmark :lastid
INSERT INTO bookmark (url, tags) VALUES (:url, :tags);

-- name: bookmarkPage :many
-- scan: ok
SELECT url FROM bookmark WHERE url LIKE ? ORDER BY url LIMIT ? OFFSET ?;

-- name: markBookmarks :execrows
UPDATE bookmark SET state = :state WHERE id IN (:ids);

-- name: addPayments :exec
-- values: many
INSERT INTO payment (bookmark, day, amount) VALUES (:bookmark, :day, :amount);

-- name: findBookmarks :many
SELECT url FROM bookmark
WHERE (:since IS NULL OR created > :since) AND (:ids IS NULL OR id IN (:ids));

-- name: sortedBookmarks :many
SELECT url FROM bookmark
ORDER BY CASE WHEN :sort = 'newest' THEN created END DESC, CASE WHEN :sort = 'url' THEN url END
LIMIT 20;

/* name: ListPayments :many */
SELECT sqlc.embed(bookmark), payment.amount FROM payment JOIN bookmark ON bookmark.id = payment.bookmark
WHERE bookmark.id IN (sqlc.slice(ids)) AND (sqlc.narg(day) IS NULL OR payment.day = @day);
