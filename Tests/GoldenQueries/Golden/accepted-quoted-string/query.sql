-- name: frenchAuthors :many
-- scan: ok
-- accept: quoted
SELECT "name" FROM author WHERE "country" = "France" OR name IN ("1", "it's");
