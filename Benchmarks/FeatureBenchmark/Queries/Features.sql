-- name: accounts :many
-- scan: ok
SELECT * FROM account;

-- name: wideRows :many
-- scan: ok
SELECT * FROM wide;

-- name: line :one
SELECT * FROM line WHERE id = :id;

-- name: invoices :many
-- scan: ok
-- column: lines DqliteChildren<LineRecord>
SELECT id, name, (
    SELECT json_group_array(json_object('id', line.id, 'invoice', line.invoice, 'item', item, 'price', price))
    FROM line WHERE line.invoice = invoice.id) AS lines
FROM invoice;

-- name: tickets :many
-- scan: ok
-- param: sort String
SELECT id, title FROM ticket
ORDER BY CASE WHEN :sort = 'newest' THEN created END DESC, CASE WHEN :sort = 'due' THEN due END, id LIMIT 20;

-- name: ticketsByDueDate :many
-- scan: ok
SELECT id, title FROM ticket ORDER BY due, id LIMIT 20;

-- name: addEvents :execrows
-- values: many
INSERT INTO event (account, kind, amount, note) VALUES (:account, :kind, :amount, :note);
