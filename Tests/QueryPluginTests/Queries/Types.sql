-- name: addSample :one
-- row: Sample
INSERT INTO sample VALUES (:id, :upper, :grdb, :go, :iso, :script, :day, :seconds, :milliseconds, :real, :julian)
RETURNING *;

-- name: findSample :optional
SELECT id FROM sample
WHERE id IN (:ids) AND upper = :upper AND grdb = :grdb AND go = :go AND iso = :iso AND script = :script AND day = :day
    AND seconds IN (:seconds) AND milliseconds = :milliseconds AND real = :real AND julian = :julian;

-- name: addSamples :exec
-- values: many
INSERT INTO sample (id, seconds) VALUES (:id, :seconds);

-- name: sampleTimes :many
-- scan: ok
SELECT seconds FROM sample ORDER BY seconds;

-- name: sampleTime :optional
SELECT seconds FROM sample WHERE id = :id;

-- name: newestSampleTime :one
-- scan: ok
SELECT max(seconds) FROM sample;

-- name: nextDay :one
-- param: time Date unix-seconds
-- column: next Date! unix-seconds
SELECT :time + 86400 AS next;

-- name: addNote :one
INSERT INTO note (sample, details, color) VALUES (:sample, :details, :color) RETURNING sample, details, color;

-- name: addDraft :one
INSERT INTO note (sample, draft) VALUES (:sample, :draft) RETURNING sample, draft;

-- name: addSecret :one
INSERT INTO note (sample, secret) VALUES (:sample, :secret) RETURNING sample, secret;

-- name: colors :many
-- scan: ok
SELECT rowid, color FROM note;

-- name: addReceipt :lastid
INSERT INTO receipt (bookmark) VALUES (:bookmark);

-- name: addRefund :one
INSERT INTO refund (receipt) VALUES (:receipt) RETURNING receipt;

-- name: payments :many
SELECT day, amount FROM payment WHERE bookmark = :bookmark;

-- name: addBudget :exec
INSERT INTO budget (spent, cents) VALUES (:spent, :cents);

-- name: budgetsWithin :many
-- scan: ok
-- param: limit Decimal standard
SELECT cents FROM budget WHERE spent + 10 <= :limit ORDER BY cents;

-- name: compareForms :one
-- param: amount Decimal
-- param: limit Decimal?
-- param: amounts Decimal
-- param: id UUID
-- param: ids [UUID] json
-- param: at Date
-- param: json String
-- scan: ok
SELECT 3 + 4 < :amount AS less, 3 + 4 = :limit AS equal, 3 + 4 IN (:amounts) AS listed, :json ->> 'id' = :id AS same,
    :json ->> 'at' > :at AS later, (SELECT count(*) FROM account WHERE id IN (SELECT value FROM json_each(:ids))) AS found;
