package main

import (
	"database/sql"
	"fmt"
	"strings"
)

// series returns a WITH clause. For each pair of a name and a count, it has a table with the numbers from 1 to the
// count, in a column of the same name.
func series(pairs ...any) string {
	var tables []string
	for index := 0; index < len(pairs); index += 2 {
		tables = append(tables, fmt.Sprintf(
			"%[1]s (%[1]s) AS (SELECT CAST(1 AS BIGINT) UNION ALL SELECT %[1]s + 1 FROM %[1]s WHERE %[1]s < %[2]d)",
			pairs[index], pairs[index+1]))
	}
	return "WITH RECURSIVE " + strings.Join(tables, ", ") + " "
}

// letters returns an expression for a text whose length is in a range, and depends on the column i.
func letters(shortest, longest int) string {
	return fmt.Sprintf("substr('%s', CAST(i %% 26 + 1 AS INTEGER), CAST(%d + i * 7919 %% %d AS INTEGER))",
		strings.Repeat("abcdefghijklmnopqrstuvwxyz", longest/26+2), shortest, longest-shortest+1)
}

// lastName returns an expression for the name of a number, by clause 4.3.2.3.
func lastName(number string) string {
	cases := ""
	for digit, syllable := range strings.Fields("BAR OUGHT ABLE PRI PRES ESE ANTI CALLY ATION EING") {
		cases += fmt.Sprintf(" WHEN %d THEN '%s'", digit, syllable)
	}
	return fmt.Sprintf("CASE %[1]s / 100%[2]s END || CASE %[1]s / 10 %% 10%[2]s END || CASE %[1]s %% 10%[2]s END",
		number, cases)
}

// tpccRows returns statements for SQLite and PostgreSQL that fill 4 warehouses by clause 4.3.3.1, but with a third of
// the items, customers, and orders. Arithmetic replaces the random values, so that all sides have the same rows. The
// numbers of rows are also in Benchmarks/StandardBenchmark and Benchmarks/StandardClient.
func tpccRows() []string {
	address := strings.Repeat(letters(10, 20)+", ", 3) + "'ST', '123411111'"
	each := func(table string, count int, values string) string {
		return "INSERT INTO " + table + " " + series("w", 4, "d", 10, "i", count) +
			"SELECT " + values + " FROM w, d, i ORDER BY w, d, i"
	}
	return []string{
		"INSERT INTO warehouse " + series("i", 4) +
			"SELECT i, " + letters(6, 10) + ", " + address + ", i * 397, 10000000 FROM i",
		"INSERT INTO district " + series("w", 4, "i", 10) +
			"SELECT w, i, " + letters(6, 10) + ", " + address + ", i * 197, 1000000, 1001 FROM w, i",
		"INSERT INTO item " + series("i", 33_333) +
			"SELECT i, i % 10000 + 1, " + letters(14, 24) + ", i * 7919 % 9901 + 100, " + letters(26, 50) + " FROM i",
		"INSERT INTO stock " + series("w", 4, "i", 33_333) + "SELECT w, i, (i + w) * 7919 % 91 + 10, 0, 0, 0, " +
			letters(240, 240) + ", " + letters(26, 50) + " FROM w, i ORDER BY w, i",
		each("customer", 1000, "w, d, i, "+letters(8, 16)+", 'OE', "+lastName("i % 333")+", "+address+
			", '0123456789012345', CURRENT_TIMESTAMP, CASE WHEN i % 10 = 3 THEN 'BC' ELSE 'GC' END, 5000000, "+
			"i * 7919 % 5001, -1000, 1000, 1, 0, "+letters(300, 500)),
		each("history", 1000, "w, d, i, w, d, CURRENT_TIMESTAMP, 1000, "+letters(12, 24)),
		each("orders", 1000, "w, d, i, i * 7919 % 1000 + 1, CURRENT_TIMESTAMP, "+
			"CASE WHEN i <= 700 THEN i % 10 + 1 END, (i + d) * 7919 % 11 + 5, 1"),
		each("new_order", 300, "w, d, i + 700"),
		"INSERT INTO order_line " + series("i", 15) + `SELECT warehouse, district, id, i,
			((district * 1000 + id) * 15 + i) * 7919 % 33333 + 1, warehouse, CASE WHEN id <= 700 THEN entered END, 5,
			CASE WHEN id <= 700 THEN 0 ELSE (id * 15 + i) * 7919 % 999999 + 1 END, ` + letters(24, 24) + `
			FROM orders JOIN i ON i <= line_count ORDER BY warehouse, district, id, i`,
	}
}

// A condition has queries that return the same columns: a key, and then a value. For each key, the sum must be zero.
type condition struct {
	number  int
	key     string
	queries []string
}

const (
	byWarehouse = "w"
	byDistrict  = "w, d"
	byOrder     = "w, d, o"
	byCustomer  = "w, d, c"

	deliveredAmounts = `warehouse, district, customer, -amount FROM order_line JOIN
		(SELECT warehouse, district, id AS order_id, customer FROM orders) AS o USING (warehouse, district, order_id)
		WHERE delivered IS NOT NULL AND amount > 0`
	perDistrict = " GROUP BY warehouse, district"
	perOrder    = " GROUP BY warehouse, district, order_id"
)

// The conditions of clause 3.3.2. Number 11 is missing, because it holds only before the first delivery.
var conditions = []condition{
	{1, byWarehouse, []string{"id, ytd FROM warehouse", "warehouse, -ytd FROM district"}},
	{2, byDistrict, []string{
		"warehouse, id, 1 - next_order FROM district", "warehouse, district, max(id) FROM orders" + perDistrict}},
	{2, byDistrict, []string{
		"warehouse, id, 1 - next_order FROM district", "warehouse, district, max(id) FROM new_order" + perDistrict}},
	{3, byDistrict, []string{"warehouse, district, max(id) - min(id) + 1 - count(*) FROM new_order" + perDistrict}},
	{4, byDistrict, []string{
		"warehouse, district, line_count FROM orders", "warehouse, district, -count(*) FROM order_line" + perDistrict}},
	{5, byOrder, []string{
		"warehouse, district, id, 1 FROM orders WHERE carrier IS NULL", "warehouse, district, id, -1 FROM new_order"}},
	{6, byOrder, []string{
		"warehouse, district, id, line_count FROM orders",
		"warehouse, district, order_id, -count(*) FROM order_line" + perOrder}},
	{7, byOrder, []string{
		"warehouse, district, id, line_count FROM orders WHERE carrier IS NOT NULL",
		"warehouse, district, order_id, -count(delivered) FROM order_line" + perOrder}},
	{8, byWarehouse, []string{"id, ytd FROM warehouse", "warehouse, -amount FROM history"}},
	{9, byDistrict, []string{"warehouse, id, ytd FROM district", "warehouse, district, -amount FROM history"}},
	{10, byCustomer, []string{
		"warehouse, district, id, balance FROM customer", deliveredAmounts,
		"customer_warehouse, customer_district, customer, amount FROM history"}},
	{12, byCustomer, []string{"warehouse, district, id, balance + ytd_payment FROM customer", deliveredAmounts}},
}

func checkTPCC(name string, database *sql.DB) error {
	for _, c := range conditions {
		var violations int
		query := fmt.Sprintf(`WITH terms (%[1]s, term) AS (SELECT %[2]s)
			SELECT count(*) FROM (SELECT 1 FROM terms GROUP BY %[1]s HAVING sum(term) <> 0) AS violations`,
			c.key, strings.Join(c.queries, " UNION ALL SELECT "))
		if err := database.QueryRow(query).Scan(&violations); err != nil {
			return err
		}
		if violations > 0 {
			return fmt.Errorf("%s violates TPC-C's consistency condition %d in %d places", name, c.number, violations)
		}
	}
	return nil
}
