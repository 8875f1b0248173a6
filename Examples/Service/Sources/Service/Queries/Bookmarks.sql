-- record: bookmark

-- name: recentBookmarks :many
SELECT * FROM bookmark ORDER BY created DESC LIMIT :count;

-- name: findBookmarks :many
-- A page of bookmarks in the chosen order. A filter that is `nil` is not sent.
-- The next page starts after the last row: at `before` and `id` for the newest, or at `after` for the order by URL.
-- param: sort BookmarkOrder
-- param: id Int?
SELECT * FROM bookmark
WHERE (:url IS NULL OR url = :url)
    AND (:before IS NULL OR (created, id) < (:before, :id))
    AND (:after IS NULL OR url > :after)
ORDER BY CASE WHEN :sort = 'newest' THEN created END DESC, CASE WHEN :sort = 'url' THEN url END, id DESC
LIMIT 20;
