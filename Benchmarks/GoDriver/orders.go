package main

import (
	"context"
	"fmt"
	"strings"
)

// An order reads a customer and a product, updates that product, and inserts a sale, whose ID it returns. The programs
// for C and Python have the same four statements.
const (
	readCustomer  = "SELECT name FROM customer WHERE id = $1"
	readProduct   = "SELECT price, stock FROM product WHERE id = $1"
	updateProduct = "UPDATE product SET stock = stock - 1 WHERE id = $1"
	insertSale    = "INSERT INTO sale (customer, product) VALUES ($1, $2) RETURNING id"

	// The number of customers, and of products.
	orderRows = 10_000
)

var orders = workload{setUp: nothing, sql: insertSale, run: (*session).order}

func orderTables(key string) []string {
	return []string{
		"CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT NOT NULL)",
		"CREATE TABLE product (id INTEGER PRIMARY KEY, price INT NOT NULL, stock INT NOT NULL)",
		"CREATE TABLE sale (id " + key + " PRIMARY KEY, customer INT NOT NULL, product INT NOT NULL)",
		numbers(orderRows) + "INSERT INTO customer SELECT i, 'customer ' || i FROM n",
		numbers(orderRows) + "INSERT INTO product SELECT i, i % 997, 1000000 FROM n",
	}
}

// orderScript returns an order for pgbench, between two commands.
func orderScript(first, last string) string {
	statements := []string{
		strings.Replace(readCustomer, "$1", ":customer", 1),
		strings.NewReplacer("$1", ":product").Replace(readProduct + ";\n" + updateProduct),
		strings.NewReplacer("$1", ":customer", "$2", ":product").Replace(insertSale),
	}
	keys := fmt.Sprintf("\\set customer random(1, %[1]d)\n\\set product random(1, %[1]d)\n", orderRows)
	return keys + first + "\n" + strings.Join(statements, ";\n") + ";\n" + last + "\n"
}

func (s *session) order() (err error) {
	customer, product := s.random.Intn(orderRows)+1, s.random.Intn(orderRows)+1
	step := func(text string, values []any, results ...any) {
		if err == nil {
			err = s.execute(text, values, results)
		}
	}
	var name string
	var price, stock, id int64
	if s.isPostgres {
		step("BEGIN", nil)
	} else {
		// After a plain BEGIN, the UPDATE would fail whenever another order has committed since the first read.
		step("BEGIN IMMEDIATE", nil)
	}
	step(readCustomer, []any{customer}, &name)
	step(readProduct, []any{product}, &price, &stock)
	step(updateProduct, []any{product})
	step(insertSale, []any{customer, product}, &id)
	step("COMMIT", nil)
	if err != nil {
		s.execute("ROLLBACK", nil, nil)
	}
	return err
}

// execute runs a statement, which it prepares once. In a sql.Tx, database/sql would prepare it each time.
func (s *session) execute(text string, values, results []any) (err error) {
	if s.prepared[text] == nil {
		if s.prepared[text], err = s.connection.PrepareContext(context.Background(), text); err != nil {
			return err
		}
	}
	if len(results) > 0 {
		return s.prepared[text].QueryRow(values...).Scan(results...)
	}
	_, err = s.prepared[text].Exec(values...)
	return err
}
