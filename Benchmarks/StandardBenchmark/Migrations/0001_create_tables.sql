-- Benchmarks/GoDriver creates these tables on all sides, and omits WITHOUT ROWID for PostgreSQL.

-- TPC-C. Amounts are in cents, and taxes and discounts are in hundredths of a percent.
CREATE TABLE warehouse (
    id INTEGER PRIMARY KEY, name TEXT NOT NULL, street1 TEXT NOT NULL, street2 TEXT NOT NULL, city TEXT NOT NULL,
    state TEXT NOT NULL, zip TEXT NOT NULL, tax INTEGER NOT NULL, ytd BIGINT NOT NULL
);
CREATE TABLE district (
    warehouse INTEGER NOT NULL, id INTEGER NOT NULL, name TEXT NOT NULL, street1 TEXT NOT NULL, street2 TEXT NOT NULL,
    city TEXT NOT NULL, state TEXT NOT NULL, zip TEXT NOT NULL, tax INTEGER NOT NULL, ytd BIGINT NOT NULL,
    next_order INTEGER NOT NULL, PRIMARY KEY (warehouse, id)
) WITHOUT ROWID;
CREATE TABLE customer (
    warehouse INTEGER NOT NULL, district INTEGER NOT NULL, id INTEGER NOT NULL, first_name TEXT NOT NULL,
    middle_name TEXT NOT NULL, last_name TEXT NOT NULL, street1 TEXT NOT NULL, street2 TEXT NOT NULL,
    city TEXT NOT NULL, state TEXT NOT NULL, zip TEXT NOT NULL, phone TEXT NOT NULL, since TIMESTAMP NOT NULL,
    credit TEXT NOT NULL, credit_limit BIGINT NOT NULL, discount INTEGER NOT NULL, balance BIGINT NOT NULL,
    ytd_payment BIGINT NOT NULL, payment_count INTEGER NOT NULL, delivery_count INTEGER NOT NULL, notes TEXT NOT NULL,
    PRIMARY KEY (warehouse, district, id)
);
CREATE INDEX customer_name ON customer (warehouse, district, last_name, first_name);
CREATE TABLE history (
    customer_warehouse INTEGER NOT NULL, customer_district INTEGER NOT NULL, customer INTEGER NOT NULL,
    warehouse INTEGER NOT NULL, district INTEGER NOT NULL, paid TIMESTAMP NOT NULL, amount INTEGER NOT NULL,
    notes TEXT NOT NULL
);
CREATE TABLE orders (
    warehouse INTEGER NOT NULL, district INTEGER NOT NULL, id INTEGER NOT NULL, customer INTEGER NOT NULL,
    entered TIMESTAMP NOT NULL, carrier INTEGER, line_count INTEGER NOT NULL, all_local INTEGER NOT NULL,
    PRIMARY KEY (warehouse, district, id)
) WITHOUT ROWID;
CREATE INDEX orders_customer ON orders (warehouse, district, customer, id);
CREATE TABLE new_order (
    warehouse INTEGER NOT NULL, district INTEGER NOT NULL, id INTEGER NOT NULL, PRIMARY KEY (warehouse, district, id)
) WITHOUT ROWID;
CREATE TABLE order_line (
    warehouse INTEGER NOT NULL, district INTEGER NOT NULL, order_id INTEGER NOT NULL, number INTEGER NOT NULL,
    item INTEGER NOT NULL, supplier INTEGER NOT NULL, delivered TIMESTAMP, quantity INTEGER NOT NULL,
    amount INTEGER NOT NULL, label TEXT NOT NULL, PRIMARY KEY (warehouse, district, order_id, number)
) WITHOUT ROWID;
CREATE TABLE item (
    id INTEGER PRIMARY KEY, image INTEGER NOT NULL, name TEXT NOT NULL, price INTEGER NOT NULL, notes TEXT NOT NULL
);
CREATE TABLE stock (
    warehouse INTEGER NOT NULL, item INTEGER NOT NULL, quantity INTEGER NOT NULL, ytd INTEGER NOT NULL,
    order_count INTEGER NOT NULL, remote_count INTEGER NOT NULL,
    -- 24 characters for each of the ten districts.
    labels TEXT NOT NULL, notes TEXT NOT NULL, PRIMARY KEY (warehouse, item)
);

-- The program sysbench expects these names.
CREATE TABLE sbtest1 (id INTEGER PRIMARY KEY, k INTEGER NOT NULL, c CHAR(120) NOT NULL, pad CHAR(60) NOT NULL);
CREATE INDEX k_1 ON sbtest1 (k);

-- The page.
CREATE TABLE article (id INTEGER PRIMARY KEY, related INTEGER NOT NULL, title TEXT NOT NULL);
