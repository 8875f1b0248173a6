-- name: addCity :exec
INSERT INTO city (code, name, area) VALUES (:code, :name, :area);

-- name: cityWithCode :optional
SELECT name, code, area FROM city WHERE code = :code;
