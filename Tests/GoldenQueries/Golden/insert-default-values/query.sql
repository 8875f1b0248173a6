-- name: insertDefaultValues :exec
-- accept: null
-- The name has no default, so this fails when it runs.
INSERT INTO author DEFAULT VALUES;
