package main

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand"
	"strings"
)

const (
	items    = 100_000
	blobs    = 16
	blobSize = 1 << 20
)

// A workload is an operation that clients repeat during a round.
type workload struct {
	name, title string
	clients     []int
	// Runs before each round.
	setUp func(*sql.DB) error
	// The statement that each client prepares.
	sql string
	run func(*session) error
}

// A session is a client's connection with its prepared statement.
type session struct {
	connection *sql.Conn
	statement  *sql.Stmt
	random     *rand.Rand
	// Further statements, by their SQL.
	prepared   map[string]*sql.Stmt
	isPostgres bool
}

const insertEntry = "INSERT INTO entry (account, amount, note) VALUES (?, ?, ?)"

var note = strings.Repeat("a note of seventy-two bytes. ", 3)[:72]

// The writes come first, because each snapshot of C dqlite would also copy the tables that the reads need.
var workloads = []workload{
	{"inserts", "Insert a row", []int{1, 16, 64}, emptyEntries, insertEntry,
		func(s *session) error { return s.insert(s.statement) }},
	{"transactions", "Transaction of 100 INSERTs", []int{1}, emptyEntries, insertEntry, (*session).transaction},
	// Use two parameters per row, because C dqlite 1.11 accepts at most 255 in a request.
	{"bulk", "One INSERT with 100 rows", []int{1}, emptyEntries,
		"INSERT INTO entry (account, note) VALUES (?, ?)" + strings.Repeat(", (?, ?)", 99), (*session).bulk},
	{"selects", "Select a row by key", []int{1, 64}, fillItems, "SELECT id, name, price FROM item WHERE id = ?",
		func(s *session) error { return s.readItems(1) }},
	{"rows", "Read 100 rows", []int{1}, fillItems, "SELECT id, name, price FROM item WHERE id >= ? LIMIT 100",
		func(s *session) error { return s.readItems(100) }},
	{"blobs", "Read a 1 MiB blob", []int{1}, fillBlobs, "SELECT data FROM blob WHERE id = ?", (*session).readBlob},
}

func names() (names []string) {
	for _, work := range workloads {
		names = append(names, work.name)
	}
	return append(names, keysName)
}

func isListed(name, list string) bool {
	return list == "" || strings.Contains(","+list+",", ","+name+",")
}

// selectWorkloads returns the workloads in a list with commas, or all of them if the list is empty.
func selectWorkloads(list string) (selected []workload, err error) {
	if list == "" {
		return workloads, nil
	}
	for _, work := range workloads {
		if isListed(work.name, list) {
			selected = append(selected, work)
		}
	}
	count := len(selected)
	if isListed(keysName, list) {
		count++
	}
	if count != strings.Count(list, ",")+1 {
		return nil, fmt.Errorf("invalid workloads %q; choose from %s", list, strings.Join(names(), ", "))
	}
	return selected, nil
}

func execute(database *sql.DB, statements ...string) error {
	for _, statement := range statements {
		if _, err := database.Exec(statement); err != nil {
			return err
		}
	}
	return nil
}

func emptyEntries(database *sql.DB) error {
	return execute(database, `CREATE TABLE IF NOT EXISTS entry (
		id INTEGER PRIMARY KEY, account INTEGER NOT NULL, amount REAL, note TEXT NOT NULL)`, "DELETE FROM entry")
}

// fill creates a table, unless it exists, and inserts the values for each number i from 1 to count.
func fill(database *sql.DB, table, columns, values string, count int) error {
	var found int
	err := database.QueryRow("SELECT count(*) FROM sqlite_master WHERE name = ?", table).Scan(&found)
	if err != nil || found > 0 {
		return err
	}
	return execute(database, fmt.Sprintf("CREATE TABLE %s (id INTEGER PRIMARY KEY, %s)", table, columns), fmt.Sprintf(
		"INSERT INTO %s WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT %d) SELECT i, %s FROM n",
		table, count, values))
}

func fillItems(database *sql.DB) error {
	return fill(database, "item", "name TEXT NOT NULL, price REAL", "'item ' || i, i / 4.0", items)
}

func fillBlobs(database *sql.DB) error {
	return fill(database, "blob", "data BLOB NOT NULL", fmt.Sprintf("randomblob(%d)", blobSize), blobs)
}

func (s *session) insert(statement *sql.Stmt) error {
	_, err := statement.Exec(s.random.Intn(1_000_003), float64(s.random.Intn(9973))/4, note)
	return err
}

func (s *session) transaction() error {
	transaction, err := s.connection.BeginTx(context.Background(), nil)
	if err != nil {
		return err
	}
	defer transaction.Rollback()
	statement := transaction.Stmt(s.statement)
	for row := 0; row < 100; row++ {
		if err := s.insert(statement); err != nil {
			return err
		}
	}
	return transaction.Commit()
}

func (s *session) bulk() error {
	values := make([]any, 0, 200)
	for row := 0; row < 100; row++ {
		values = append(values, s.random.Intn(1_000_003), note)
	}
	_, err := s.statement.Exec(values...)
	return err
}

func (s *session) readItems(count int) error {
	first := s.random.Intn(items-count) + 1
	rows, err := s.statement.Query(first)
	if err != nil {
		return err
	}
	defer rows.Close()
	var (
		id    int64
		name  string
		price float64
	)
	for rows.Next() {
		if err := rows.Scan(&id, &name, &price); err != nil {
			return err
		}
	}
	if last := int64(first + count - 1); rows.Err() == nil && id != last {
		return fmt.Errorf("the last row is %d instead of %d", id, last)
	}
	return rows.Err()
}

func (s *session) readBlob() error {
	var blob []byte
	err := s.statement.QueryRow(s.random.Intn(blobs) + 1).Scan(&blob)
	if err == nil && len(blob) != blobSize {
		return fmt.Errorf("the blob has %d bytes instead of %d", len(blob), blobSize)
	}
	return err
}
