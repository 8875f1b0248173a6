package main

import (
	"crypto/rand"
	"database/sql"
	"encoding/hex"
	"fmt"
	"time"
)

// The workloads that run on PostgreSQL too. Both databases number the parameters in the order of their first use.
var (
	entries = workload{setUp: nothing, sql: "INSERT INTO entry (account, amount, note) VALUES ($1, $2, $3)",
		run: func(s *session) error { return s.insert(s.statement) }}
	events = workload{setUp: nothing, sql: "INSERT INTO event VALUES ($1, $2, $3, $4, $5)", run: (*session).insertEvent}
)

var password = hex.EncodeToString(randomBytes())

func nothing(*sql.DB) error { return nil }

func randomBytes() []byte {
	bytes := make([]byte, 16)
	if _, err := rand.Read(bytes); err != nil {
		panic(err)
	}
	return bytes
}

func numbers(count int) string {
	return fmt.Sprintf("WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) ", count)
}

// paymentTables are those that `pgbench -i -s 10` creates.
var paymentTables = []string{
	"CREATE TABLE pgbench_accounts (aid INTEGER PRIMARY KEY, bid INT, abalance INT, filler TEXT)",
	"CREATE TABLE pgbench_tellers (tid INTEGER PRIMARY KEY, bid INT, tbalance INT, filler TEXT)",
	"CREATE TABLE pgbench_branches (bid INTEGER PRIMARY KEY, bbalance INT, filler TEXT)",
	"CREATE TABLE pgbench_history (tid INT, bid INT, aid INT, delta INT, mtime TEXT, filler TEXT)",
	numbers(1_000_000) + "INSERT INTO pgbench_accounts SELECT i, (i - 1) / 100000 + 1, 0, printf('%84s', '') FROM n",
	numbers(100) + "INSERT INTO pgbench_tellers SELECT i, (i - 1) / 10 + 1, 0, NULL FROM n",
	numbers(10) + "INSERT INTO pgbench_branches SELECT i, 0, NULL FROM n",
}

func entryTable(key string) []string {
	const columns = "account INT NOT NULL, amount REAL, note TEXT NOT NULL"
	return []string{"CREATE TABLE entry (id " + key + " PRIMARY KEY, " + columns + ")"}
}

// eventTable has a million rows with a random key, and three more indexes.
func eventTable(key, randomKey string) []string {
	return []string{
		"CREATE TABLE event (id " + key + " PRIMARY KEY, account INT, kind INT, time BIGINT, note TEXT)",
		"INSERT INTO event " + numbers(1_000_000) +
			"SELECT " + randomKey + ", i * 997 % 100003, i % 20, i, '" + note + "' FROM n",
		"CREATE INDEX event_account ON event (account)", "CREATE INDEX event_kind ON event (kind, time)",
		"CREATE INDEX event_time ON event (time)",
	}
}

// spareTables have ten columns and two indexes each.
func spareTables(count int) (statements []string) {
	for number := 0; number < count; number++ {
		statements = append(statements, fmt.Sprintf(`CREATE TABLE t%[1]d (id INTEGER PRIMARY KEY, a, b, c, d, e, f, g, h, i);
			CREATE INDEX a%[1]d ON t%[1]d (a); CREATE INDEX b%[1]d ON t%[1]d (b, c)`, number))
	}
	return statements
}

func (s *session) insertEvent() error {
	var key any = randomBytes()
	if s.isPostgres {
		key = hex.EncodeToString(key.([]byte))
	}
	_, err := s.statement.Exec(key, s.random.Intn(100_003), s.random.Intn(20), time.Now().UnixMicro(), note)
	return err
}

// checkBalances fails unless every payment has reached all four tables.
func checkBalances(database *sql.DB) error {
	var accounts, tellers, branches, history int64
	err := database.QueryRow(`SELECT (SELECT sum(abalance) FROM pgbench_accounts),
		(SELECT sum(tbalance) FROM pgbench_tellers), (SELECT sum(bbalance) FROM pgbench_branches),
		(SELECT coalesce(sum(delta), 0) FROM pgbench_history)`).Scan(&accounts, &tellers, &branches, &history)
	if err == nil && (accounts != history || tellers != history || branches != history) {
		return fmt.Errorf("the balances differ: %d, %d, %d, and %d", accounts, tellers, branches, history)
	}
	return err
}
