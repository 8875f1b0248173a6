-- name: write :execrows
-- scan: ok
DELETE FROM payment WHERE bookmark > :timeout;

-- name: read :one
SELECT 'generated';
