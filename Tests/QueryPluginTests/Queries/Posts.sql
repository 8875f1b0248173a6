-- name: posts :many
-- param: lastID Int?
SELECT * FROM post
WHERE (:author IS NULL OR author = :author)
    AND (:lastCreated IS NULL OR (created, id) < (:lastCreated, :lastID))
ORDER BY created DESC, id DESC LIMIT 20;

-- name: searchPosts :many
-- scan: ok
-- param: prices Decimal standard
SELECT id FROM post
WHERE (:shelves IS NULL OR shelf IN (:shelves)) AND (score >= :score OR :score IS NULL)
    AND (:price IS NULL OR price > :price) AND (:prices IS NULL OR price + 0 IN (:prices)) AND id <= :last
ORDER BY id;

-- name: deletePosts :execrows
-- scan: ok
DELETE FROM post WHERE (:in IS NULL OR shelf IN (:in)) AND (:in IS NULL OR id > 0) AND author = :author;

-- name: sortedPosts :many
-- param: sort PostOrder?
-- param: lastID Int?
SELECT * FROM post
WHERE (:lastCreated IS NULL OR (created, id) < (:lastCreated, :lastID)) AND (:afterID IS NULL OR id > :afterID)
ORDER BY CASE WHEN :sort = 'newest' THEN created END DESC, CASE WHEN :sort = 'newest' THEN id END DESC,
    CASE WHEN :sort = 'first' THEN id END
LIMIT 20;

-- name: postsByConditions :many
-- scan: ok
-- param: even Bool?
-- param: author Int?
-- param: mode DqliteValue
SELECT id FROM post
WHERE (NOT :even OR id % 2 = 0) AND (:author OR author = 0) AND (:mode <> 'é' OR id > 6) AND id <= 12
ORDER BY CASE WHEN :mode = 'é' THEN id END DESC, CASE WHEN :mode <> 'é' AND NOT :even THEN id % 3 END, id;
