-- name: addBookmark :exec
INSERT INTO bookmark (id, url, created) VALUES (:id, :url, :created);

-- name: bookmark :optional
SELECT * FROM bookmark WHERE id = :id;

-- name: recentBookmarks :many
SELECT * FROM bookmark ORDER BY created DESC LIMIT :count;

-- name: deleteBookmark :execrows
DELETE FROM bookmark WHERE id = :id;
