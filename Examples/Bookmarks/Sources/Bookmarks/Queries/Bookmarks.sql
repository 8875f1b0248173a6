-- name: addBookmark :one
-- Adds a bookmark, or changes the title of an existing one. It can therefore be repeated.
INSERT INTO bookmark (url, title, created) VALUES (:url, :title, :created)
ON CONFLICT (url) DO UPDATE SET title = excluded.title
RETURNING *;

-- name: addURL :lastid
INSERT INTO bookmark (url, created) VALUES (:url, CURRENT_TIMESTAMP);

-- name: importBookmarks :execrows
-- values: many
-- Adds many bookmarks, except those that exist.
INSERT INTO bookmark (url, title, created) VALUES (:url, :title, :created) ON CONFLICT (url) DO NOTHING;

-- name: bookmark :optional
SELECT * FROM bookmark WHERE id = :id;

-- name: bookmarks :many
SELECT * FROM bookmark WHERE id IN (:ids) ORDER BY id;

-- name: bookmarkID :one
SELECT id FROM bookmark WHERE url = :url;

-- name: hasBookmark :one
SELECT EXISTS (SELECT * FROM bookmark WHERE url = :url);

-- name: recentBookmarks :many
-- Bookmarks newer than a date, with their number of tags.
SELECT b.id, b.url, b.created, (SELECT count(*) FROM bookmark_tag WHERE bookmark = b.id) AS tags
FROM bookmark b WHERE b.created > :since ORDER BY b.created DESC;

-- name: newestBookmark :optional
SELECT url, max(created) AS created FROM bookmark;

-- name: search :many
-- Finds words in addresses and titles, with the best match first.
SELECT rowid AS id, highlight(bookmark_text, 1, '*', '*') AS title
FROM bookmark_text WHERE bookmark_text MATCH :words ORDER BY rank LIMIT :limit;

-- name: setState :execrows
UPDATE bookmark SET state = :state WHERE id = :id AND state <> :state;

-- name: archiveOldBookmarks :many
UPDATE bookmark SET state = 'archived' WHERE created < :before RETURNING id, coalesce(title, url) AS name;

-- name: setTitle :exec
UPDATE bookmark SET title = :title WHERE id = :id;

-- name: deleteBookmark :execrows
DELETE FROM bookmark WHERE id = :id;

-- name: deleteByURL :optional
DELETE FROM bookmark WHERE url = :url RETURNING title;
