-- name: eventWithWarnings :optional
SELECT * FROM event WHERE id = :id;

-- name: eventTotal :one
-- column: total Decimal
-- scan: ok
SELECT total(price) AS total FROM event WHERE seconds IS NULL;

-- name: eventTexts :many
SELECT event, typed FROM event_text WHERE event_text MATCH :words;
