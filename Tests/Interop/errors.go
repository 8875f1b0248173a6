package main

import (
	"context"
	"time"
)

// errorChecks test error codes and messages, and that the connection stays usable after an error.
var errorChecks = []check{
	{"an error keeps its code, and says if its statement has kept rows", func(t *T) {
		conn, done := t.conn("errors.db")
		defer done()
		t.exec(conn, "DROP TABLE IF EXISTS kept; CREATE TABLE kept (a UNIQUE)")
		for _, prefix := range []string{"the statement may have left changes: ", ""} {
			_, err := conn.ExecContext(t.context(), "INSERT OR FAIL INTO kept VALUES (1), (2), (1)")
			t.fails("OR FAIL", err, 2067, "")
			equal(t, "message", err.Error(), prefix+"UNIQUE constraint failed: kept.a")
			equal(t, "rows", t.scalar(conn, "SELECT count(*) FROM kept"), int64(2))
		}
	}},
	{"constraint errors have extended codes", func(t *T) {
		conn, done := t.conn("errors.db")
		defer done()
		t.exec(conn, "DROP TABLE IF EXISTS child; DROP TABLE IF EXISTS parent")
		t.exec(conn, "CREATE TABLE parent (id INTEGER PRIMARY KEY, code TEXT UNIQUE, n INTEGER NOT NULL CHECK (n > 0))")
		t.exec(conn, "CREATE TABLE child (id TEXT PRIMARY KEY, parent INTEGER REFERENCES parent)")
		t.exec(conn, "INSERT INTO parent VALUES (1, 'a', 1)")
		t.exec(conn, "INSERT INTO child VALUES ('x', 1)")
		for _, c := range []struct {
			query string
			code  int
			text  string
		}{
			{"INSERT INTO parent VALUES (2, 'a', 1)", 2067, "UNIQUE constraint failed: parent.code"},
			{"INSERT INTO parent VALUES (1, 'b', 1)", 1555, "UNIQUE constraint failed: parent.id"},
			{"INSERT INTO child VALUES ('x', 1)", 1555, "UNIQUE constraint failed: child.id"},
			{"INSERT INTO parent VALUES (3, 'c', NULL)", 1299, "NOT NULL constraint failed: parent.n"},
			{"INSERT INTO parent VALUES (3, 'c', 0)", 275, "CHECK constraint failed"},
			{"INSERT INTO child VALUES ('y', 99)", 787, "FOREIGN KEY constraint failed"},
			{"DELETE FROM parent WHERE id = 1", 787, "FOREIGN KEY constraint failed"},
		} {
			_, err := conn.ExecContext(t.context(), c.query)
			t.fails(c.query, err, c.code, c.text)
		}
		equal(t, "nothing changed", t.scalar(conn, "SELECT count(*) FROM parent"), int64(1))
	}},
	{"SQL errors have SQLite's code and message", func(t *T) {
		conn, done := t.conn("errors.db")
		defer done()
		_, err := conn.ExecContext(t.context(), "INSERT INTO nowhere VALUES (1)")
		t.fails("table", err, 1, "no such table: nowhere")
		_, err = conn.QueryContext(t.context(), "SELECT absent")
		t.fails("column", err, 1, "no such column: absent")
		t.exec(conn, "SELECT 1")
		equal(t, "connection is usable", t.scalar(conn, "SELECT 1"), int64(1))
	}},
	{"too few arguments are an error", func(t *T) {
		db := t.shelves()
		defer db.Close()
		_, err := db.Exec("UPDATE shelf SET name = ? WHERE id = 1")
		t.fails("UPDATE", err, 25, "too few parameters")
		_, err = db.Query("SELECT * FROM shelf WHERE id = ? AND name = ?", 1)
		t.fails("SELECT", err, 25, "too few parameters")
		equal(t, "name", t.scalar(db, "SELECT name FROM shelf"), "top")
	}},
	{"a request above the limit gets a message", func(t *T) {
		conn, done := t.conn("errors.db")
		defer done()
		_, err := conn.ExecContext(t.context(), "SELECT length(?)", make([]byte, 65<<20))
		t.fails("request", err, 18, "the limit is 67108864")
		equal(t, "connection is usable", t.scalar(conn, "SELECT 1"), int64(1))
	}},
	{"forbidden statements name the reason", func(t *T) {
		conn, done := t.conn("errors.db")
		defer done()
		for query, text := range map[string]string{
			"ATTACH 'other.db' AS other":       "ATTACH",
			"PRAGMA locking_mode = EXCLUSIVE":  "locking_mode",
			"VACUUM INTO '/tmp/interop-no.db'": "",
		} {
			_, err := conn.ExecContext(t.context(), query)
			t.fails(query, err, 23, text)
		}
		equal(t, "connection is usable", t.scalar(conn, "PRAGMA journal_mode"), "wal")
		t.exec(conn, "VACUUM")
	}},
	{"in-memory databases and invalid names are rejected", func(t *T) {
		for _, name := range []string{":memory:", "file:x.db?mode=memory", "../escape.db", "a/b.db", ""} {
			db := t.open(name)
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			if err := db.PingContext(ctx); err == nil {
				t.errorf("%q was opened", name)
			}
			cancel()
			db.Close()
		}
	}},
	{"empty statements fail", func(t *T) {
		db := t.open("errors.db")
		defer db.Close()
		// The error code is 0, which go-dqlite treats as a broken connection, so do not check the error itself.
		for _, query := range []string{"", "  ", "-- nothing"} {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			if _, err := db.QueryContext(ctx, query); err == nil {
				t.errorf("%q succeeded", query)
			}
			cancel()
		}
		equal(t, "connection is usable", t.scalar(db, "SELECT 1"), int64(1))
	}},
	{"a canceled context interrupts a query", func(t *T) {
		db := t.open("errors.db")
		defer db.Close()
		endless := "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c) SELECT count(*) FROM c"
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		defer cancel()
		began := time.Now()
		var count int64
		if err := db.QueryRowContext(ctx, endless).Scan(&count); err == nil {
			t.errorf("an endless query finished")
		}
		if elapsed := time.Since(began); elapsed > 5*time.Second {
			t.errorf("took %v", elapsed)
		}
		equal(t, "connection is usable", t.scalar(db, "SELECT 1"), int64(1))
	}},
	{"a canceled context interrupts a query while its rows are read", func(t *T) {
		conn, done := t.conn("errors.db")
		defer done()
		ctx, cancel := context.WithCancel(context.Background())
		rows, err := conn.QueryContext(ctx,
			"WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c) SELECT i, zeroblob(1000) FROM c")
		t.must(err)
		for i := 0; i < 10; i++ {
			if !rows.Next() {
				t.fatalf("ended after %d rows", i)
			}
		}
		cancel()
		for rows.Next() {
		}
		if rows.Err() == nil {
			t.errorf("an endless result finished")
		}
		rows.Close()
	}},
}
