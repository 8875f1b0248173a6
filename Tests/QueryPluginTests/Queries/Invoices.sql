-- name: addInvoice :one
INSERT INTO invoice (name, email) VALUES (:name, :email) RETURNING *;

-- name: invoice :optional
SELECT * FROM invoice WHERE id = :id;

-- name: pay :one
UPDATE invoice SET paid = paid + :amount WHERE id = :id RETURNING paid;

-- name: invoiceTotal :one
-- column: total DqliteMoney
SELECT coalesce(sum(price * quantity), 0) AS total FROM line WHERE invoice = :id;

-- name: invoicesWithLines :many
SELECT sqlc.embed(invoice), sqlc.embed(line) FROM invoice LEFT JOIN line ON line.invoice = invoice.id
WHERE invoice.id IN (:ids);

-- name: reversedInvoices :many
-- scan: ok
SELECT paid, email, name, id FROM invoice ORDER BY id;

-- name: bookmarksOfInvoices :many
-- scan: ok
SELECT name, sqlc.embed(bookmark), email FROM invoice LEFT JOIN bookmark ON bookmark.id = invoice.id ORDER BY name;
