-- Benchmarks/StandardClient runs the same statements on PostgreSQL and plain SQLite, and finds them by their names.

-- name: warehouseTax :one
SELECT tax FROM warehouse WHERE id = :warehouse;

-- name: takeOrderNumber :one
UPDATE district SET next_order = next_order + 1 WHERE warehouse = :warehouse AND id = :district
RETURNING next_order, tax;

-- name: customerTerms :one
SELECT discount, last_name, credit FROM customer
WHERE warehouse = :warehouse AND district = :district AND id = :customer;

-- name: addOrder :exec
INSERT INTO orders (warehouse, district, id, customer, entered, line_count, all_local)
VALUES (:warehouse, :district, :order, :customer, CURRENT_TIMESTAMP, :lineCount, :allLocal);

-- name: addNewOrder :exec
INSERT INTO new_order (warehouse, district, id) VALUES (:warehouse, :district, :order);

-- name: item :optional
SELECT price, name, notes FROM item WHERE id = :item;

-- name: stockForUpdate :one
-- param: start Int
-- column: label String!
SELECT quantity, substr(labels, :start, 24) AS label, notes FROM stock WHERE warehouse = :warehouse AND item = :item;

-- name: takeStock :exec
UPDATE stock
SET quantity = :rest, ytd = ytd + :quantity, order_count = order_count + 1, remote_count = remote_count + :remote
WHERE warehouse = :warehouse AND item = :item;

-- name: addOrderLine :exec
INSERT INTO order_line (warehouse, district, order_id, number, item, supplier, quantity, amount, label)
VALUES (:warehouse, :district, :order, :number, :item, :supplier, :quantity, :amount, :label);

-- name: payWarehouse :one
UPDATE warehouse SET ytd = ytd + :amount WHERE id = :warehouse RETURNING name, street1, street2, city, state, zip;

-- name: payDistrict :one
UPDATE district SET ytd = ytd + :amount WHERE warehouse = :warehouse AND id = :district
RETURNING name, street1, street2, city, state, zip;

-- name: customersNamed :many
SELECT id FROM customer WHERE warehouse = :warehouse AND district = :district AND last_name = :name ORDER BY first_name;

-- name: chargeCustomer :one
UPDATE customer SET balance = balance - :amount, ytd_payment = ytd_payment + :amount, payment_count = payment_count + 1
WHERE warehouse = :warehouse AND district = :district AND id = :customer
RETURNING credit, first_name, middle_name, last_name, street1, street2, city, state, zip, phone, since, credit_limit,
    discount, balance;

-- name: noteBadCredit :one
-- param: note String
UPDATE customer SET notes = substr(:note || notes, 1, 500)
WHERE warehouse = :warehouse AND district = :district AND id = :customer RETURNING substr(notes, 1, 200) AS notes;

-- name: addHistory :exec
INSERT INTO history (customer_warehouse, customer_district, customer, warehouse, district, paid, amount, notes)
VALUES (:customerWarehouse, :customerDistrict, :customer, :warehouse, :district, CURRENT_TIMESTAMP, :amount, :notes);

-- name: customerBalance :one
SELECT balance, first_name, middle_name, last_name FROM customer
WHERE warehouse = :warehouse AND district = :district AND id = :customer;

-- name: lastOrder :one
SELECT id, entered, carrier FROM orders WHERE warehouse = :warehouse AND district = :district AND customer = :customer
ORDER BY id DESC LIMIT 1;

-- name: orderLines :many
SELECT item, supplier, quantity, amount, delivered FROM order_line
WHERE warehouse = :warehouse AND district = :district AND order_id = :order;

-- name: oldestNewOrderForUpdate :optional
SELECT id FROM new_order WHERE warehouse = :warehouse AND district = :district ORDER BY id LIMIT 1;

-- name: removeNewOrder :exec
DELETE FROM new_order WHERE warehouse = :warehouse AND district = :district AND id = :order;

-- name: setCarrier :one
UPDATE orders SET carrier = :carrier WHERE warehouse = :warehouse AND district = :district AND id = :order
RETURNING customer;

-- name: deliverLines :exec
UPDATE order_line SET delivered = CURRENT_TIMESTAMP
WHERE warehouse = :warehouse AND district = :district AND order_id = :order;

-- name: orderTotal :one
SELECT coalesce(sum(amount), 0) AS total FROM order_line
WHERE warehouse = :warehouse AND district = :district AND order_id = :order;

-- name: creditCustomer :exec
UPDATE customer SET balance = balance + :amount, delivery_count = delivery_count + 1
WHERE warehouse = :warehouse AND district = :district AND id = :customer;

-- name: nextOrderNumber :one
SELECT next_order FROM district WHERE warehouse = :warehouse AND id = :district;

-- name: countLowStock :one
SELECT count(DISTINCT stock.item) AS items
FROM order_line JOIN stock ON stock.warehouse = order_line.warehouse AND stock.item = order_line.item
WHERE order_line.warehouse = :warehouse AND district = :district AND order_id BETWEEN :first AND :last
    AND stock.quantity < :threshold;

-- name: point :optional
SELECT c FROM sbtest1 WHERE id = :id;

-- name: simpleRange :many
SELECT c FROM sbtest1 WHERE id BETWEEN :first AND :last;

-- name: sumOfRange :one
SELECT sum(k) AS total FROM sbtest1 WHERE id BETWEEN :first AND :last;

-- name: orderedRange :many
SELECT c FROM sbtest1 WHERE id BETWEEN :first AND :last ORDER BY c;

-- name: distinctRange :many
SELECT DISTINCT c FROM sbtest1 WHERE id BETWEEN :first AND :last ORDER BY c;

-- name: updateIndexed :exec
UPDATE sbtest1 SET k = k + 1 WHERE id = :id;

-- name: updateUnindexed :exec
UPDATE sbtest1 SET c = :c WHERE id = :id;

-- name: removeRow :exec
DELETE FROM sbtest1 WHERE id = :id;

-- name: addRow :exec
INSERT INTO sbtest1 (id, k, c, pad) VALUES (:id, :k, :c, :pad);

-- name: article :one
SELECT related, title FROM article WHERE id = :id;
