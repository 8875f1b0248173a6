-- name: addBookmark :exec
INSERT INTO bookmark (id, url, created) VALUES (:id, :url, :created);

-- name: bookmark :optional
SELECT * FROM bookmark WHERE id = :id;

-- name: recentBookmarks :many
SELECT * FROM bookmark ORDER BY created DESC LIMIT :count;

-- name: findBookmarks :many
-- The newest bookmarks that pass the filters. A filter that is `nil` is not sent.
SELECT * FROM bookmark
WHERE (:url IS NULL OR url = :url) AND (:before IS NULL OR created < :before)
ORDER BY created DESC LIMIT 20;

-- name: deleteBookmark :execrows
DELETE FROM bookmark WHERE id = :id;
