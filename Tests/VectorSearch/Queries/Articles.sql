-- name: addArticle :lastid
INSERT INTO article (title) VALUES (:title);

-- name: titlesMatching :many
-- scan: ok
SELECT title FROM article WHERE title REGEXP :pattern ORDER BY title;

-- name: longestTitle :one
-- scan: ok
SELECT longest(title) FROM article;

-- name: addEmbedding :exec
-- param: id Int
-- param: json String
INSERT INTO embedding (rowid, vector, note) VALUES (:id, vec_f32(:json), 'note');

-- name: nearestArticles :many
-- param: json String
-- param: count Int
-- scan: ok
SELECT article.id, distance FROM embedding JOIN article ON article.id = embedding.rowid
WHERE vector MATCH vec_f32(:json) AND k = :count
ORDER BY distance;
