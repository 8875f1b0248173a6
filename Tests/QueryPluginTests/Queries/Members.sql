-- name: members :many
-- scan: ok
SELECT * FROM member;

-- name: visits :many
-- scan: ok
SELECT * FROM visit;

-- name: pairs :many
-- scan: ok
SELECT * FROM pair;

-- name: membersTwice :many
-- scan: ok
SELECT a.id, a.username, b.id FROM member AS a, member AS b WHERE a.id < b.id;

-- name: reversedLines :many
-- scan: ok
SELECT sqlc.embed(r) FROM line JOIN reversed_line AS r USING (price) WHERE price = 499;

-- name: linesOfInvoice :one
-- column: lines DqliteChildren<LineRecord>
SELECT json_group_array(json_object('invoice', invoice, 'price', price, 'quantity', quantity)) AS lines
FROM line WHERE invoice = :id;
