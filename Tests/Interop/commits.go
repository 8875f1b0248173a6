package main

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
)

const badBook = "INSERT INTO book VALUES (7)"

// commitChecks test the calls that follow a transaction that could not be committed.
var commitChecks = []check{
	{"writes after a failed transaction are stored", func(t *T) {
		commit := func(calls ...string) func(*sql.DB) error {
			return func(db *sql.DB) error {
				tx, err := db.Begin()
				t.must(err)
				defer tx.Rollback()
				for _, call := range calls {
					t.exec(tx, call)
				}
				return tx.Commit()
			}
		}
		script := func(text string) func(*sql.DB) error {
			return func(db *sql.DB) error {
				_, err := db.Exec(text)
				return err
			}
		}
		const foreignKey = "FOREIGN KEY constraint failed"
		for _, c := range []struct {
			name    string
			fail    func(*sql.DB) error
			message string
		}{
			{"deferred key", commit(badBook), foreignKey},
			{"defer_foreign_keys", commit("PRAGMA defer_foreign_keys = ON; INSERT INTO review VALUES (7)"), foreignKey},
			{"restarted transaction", commit("ROLLBACK; BEGIN IMMEDIATE; " + badBook), foreignKey},
			{"restarted in two calls", commit("ROLLBACK", "BEGIN IMMEDIATE", badBook), foreignKey},
			{"refused script", script("BEGIN; " + badBook + "; COMMIT"), foreignKey},
			{"wrong script", script("BEGIN IMMEDIATE; " + badBook + "; DELETE FROM x; END;"), "no such table: x"},
			{"savepoint", script("SAVEPOINT s; " + badBook + "; RELEASE s"), foreignKey},
			{"missing semicolon", script("BEGIN; " + badBook + " COMMIT"), `near "COMMIT": syntax error`},
			{"misspelled", script("BEGIN; " + badBook + "; COMIT"), `near "COMIT": syntax error`},
			{"two mistakes", script("BEGIN; INSERT INTO review VALUES (7); " + badBook + " COMMIT"), foreignKey},
			{"rehearsal", script("BEGIN; INSERT INTO review VALUES (7); ROLLBACK"), foreignKey},
			{"open quote", script("BEGIN; " + badBook + "; SELECT '; COMMIT;"), `unrecognized token: "'; COMMIT;"`},
		} {
			db, other := t.library(), t.open("commits.db")
			db.SetMaxOpenConns(1)
			insert, err := db.Prepare("INSERT INTO audit VALUES (?)")
			t.must(err)
			if err := c.fail(db); err == nil || err.Error() != c.message {
				t.errorf("%s: got %v, want %q", c.name, err, c.message)
			}
			// The failed connection is idle in its pool, and must not hold the write lock.
			t.exec(other, "INSERT INTO audit VALUES (0)")
			for i := 1; i < 50; i++ {
				_, err := insert.Exec(i)
				t.must(err)
			}
			equal(t, c.name+": stored", t.scalar(other, "SELECT count(*) FROM audit"), int64(50))

			_ = c.fail(db)
			equal(t, c.name+": books", t.scalar(db, "SELECT count(*) FROM book"), int64(0))
			_ = c.fail(db)
			t.must(commit("INSERT INTO audit VALUES (50)")(db))
			equal(t, c.name+": later", t.scalar(other, "SELECT count(*) FROM audit"), int64(51))
			db.Close()
			other.Close()
		}
	}},
	{"ROLLBACK succeeds after a failed COMMIT", func(t *T) {
		conn, done := t.refusedCommit("BEGIN", "COMMIT")
		defer done()
		t.exec(conn, "ROLLBACK")
		t.exec(conn, "INSERT INTO author VALUES (7)")
		equal(t, "books", t.scalar(conn, "SELECT count(*) FROM book"), int64(0))
	}},
	{"a correction after the driver's own requests is an error", func(t *T) {
		conn, done := t.refusedCommit("BEGIN", "COMMIT")
		defer done()
		if _, err := conn.ExecContext(t.context(), "INSERT INTO author VALUES (7)"); !errors.Is(err, driver.ErrBadConn) {
			t.errorf("correction: got %v, want a bad connection", err)
		}
		if _, err := conn.ExecContext(t.context(), "COMMIT"); err == nil {
			t.errorf("the second COMMIT has succeeded")
		}
		db := t.open("commits.db")
		defer db.Close()
		equal(t, "authors", t.scalar(db, "SELECT count(*) FROM author"), int64(0))
	}},
	{"a script's last statement can be corrected", func(t *T) {
		t.library().Close()
		conn, done := t.conn("commits.db")
		defer done()
		_, err := conn.ExecContext(t.context(), "BEGIN IMMEDIATE; INSERT INTO review VALUES (7); -- The end")
		t.fails("INSERT", err, 787, "FOREIGN KEY")
		t.exec(conn, "INSERT INTO author VALUES (7)")
		t.exec(conn, "COMMIT")
		equal(t, "authors", t.scalar(conn, "SELECT count(*) FROM author"), int64(1))
	}},
	{"a transaction of the program's own SQL can be corrected", func(t *T) {
		conn, done := t.refusedCommit("BEGIN IMMEDIATE", "END")
		defer done()
		t.exec(conn, "INSERT INTO author VALUES (7)")
		t.exec(conn, "COMMIT")
		db := t.open("commits.db")
		defer db.Close()
		equal(t, "books", t.scalar(db, "SELECT count(*) FROM book"), int64(1))
	}},
	{"a connection begins its next transaction after a failed COMMIT", func(t *T) {
		conn, done := t.refusedCommit("BEGIN", "COMMIT")
		defer done()
		tx, err := conn.BeginTx(t.context(), nil)
		t.must(err)
		t.exec(tx, "INSERT INTO author VALUES (7)")
		t.must(tx.Commit())
		equal(t, "books", t.scalar(conn, "SELECT count(*) FROM book"), int64(0))
	}},
	{"a pool keeps its settings after a failed script", func(t *T) {
		const inTransaction = "BEGIN; ALTER TABLE shelf ADD name; COMMIT"
		for _, c := range []struct {
			script, refused string
			rollsBack       bool
		}{
			{inTransaction, "", false},
			{inTransaction, "", true},
			{inTransaction, "SELECT 1", true},
			{inTransaction, "DELETE FROM shelf", false},
			{"SAVEPOINT m; ALTER TABLE shelf ADD name; RELEASE m", "ROLLBACK TO m; RELEASE m", false},
		} {
			db := t.shelves()
			t.exec(db, "PRAGMA foreign_keys = OFF")
			_, err := db.Exec(c.script)
			t.fails(c.script, err, 1, "duplicate column name")
			if c.refused != "" {
				_, err := db.Exec(c.refused)
				t.fails(c.refused, err, 516, "send ROLLBACK or BEGIN")
			}
			if c.rollsBack {
				t.exec(db, "ROLLBACK")
			}
			t.exec(db, "BEGIN;"+rebuildShelves+"COMMIT")
			equal(t, c.script+" "+c.refused, t.scalar(db, "SELECT count(*) FROM jar"), int64(1))
			db.Close()
		}
	}},
	{"a pool that has turned foreign keys on again continues after a failed script", func(t *T) {
		db := t.shelves()
		defer db.Close()
		t.exec(db, "PRAGMA foreign_keys = OFF; BEGIN;"+rebuildShelves+"COMMIT; PRAGMA foreign_keys = ON")
		_, err := db.Exec("BEGIN; DELETE FROM jar; ALTER TABLE shelf ADD name; COMMIT")
		t.fails("script", err, 1, "duplicate column name")
		equal(t, "jars", t.scalar(db, "SELECT count(*) FROM jar"), int64(1))
	}},
	{"a migration can turn foreign keys off in its transaction", func(t *T) {
		db := t.shelves()
		defer db.Close()
		tx, err := db.Begin()
		t.must(err)
		t.exec(tx, "PRAGMA foreign_keys = OFF;"+rebuildShelves)
		t.must(tx.Commit())
		equal(t, "jars", t.scalar(db, "SELECT count(*) FROM jar"), int64(1))
		equal(t, "keys", t.scalar(db, "PRAGMA foreign_keys"), int64(1))
	}},
	{"a migration that leaves foreign keys on loses no row", func(t *T) {
		db := t.shelves()
		defer db.Close()
		tx, err := db.Begin()
		t.must(err)
		t.exec(tx, rebuildShelves)
		t.fails("COMMIT", tx.Commit(), 787, "PRAGMA foreign_keys = OFF")
		equal(t, "jars", t.scalar(db, "SELECT count(*) FROM jar"), int64(1))
	}},
	{"a transaction that an error has ended commits nothing more", func(t *T) {
		for _, commits := range []bool{false, true} {
			db := t.shelves()
			tx, err := db.Begin()
			t.must(err)
			for _, id := range []int{2, 1, 3, 4} {
				_, err := tx.Exec("INSERT OR ROLLBACK INTO shelf VALUES (?, 'new')", id)
				equal(t, "success", err == nil, id == 2)
			}
			if commits {
				equal(t, "COMMIT fails", tx.Commit() != nil, true)
			} else {
				equal(t, "ROLLBACK", tx.Rollback(), nil)
			}
			equal(t, "shelves", t.scalar(db, "SELECT count(*) FROM shelf"), int64(1))
			db.Close()
		}
	}},
	{"a failed script leaves no setting behind", func(t *T) {
		const change = `PRAGMA foreign_keys = OFF; PRAGMA case_sensitive_like = ON; PRAGMA secure_delete = OFF;
			PRAGMA busy_timeout = 1; PRAGMA ignore_check_constraints = ON; PRAGMA cache_size = 7;`
		const settings = `SELECT foreign_keys || ('a' LIKE 'A') || secure_delete || ignore_check_constraints || cache_size
			FROM pragma_foreign_keys, pragma_secure_delete, pragma_ignore_check_constraints, pragma_cache_size`
		const fails = "INSERT INTO shelf VALUES (1, 'again');"
		for _, script := range []string{fails, "BEGIN;" + fails + "COMMIT;"} {
			for _, earlier := range []string{"SELECT 1", "PRAGMA cache_size = 99"} {
				db := t.shelves()
				t.exec(db, earlier)
				expected := t.scalar(db, settings)
				for attempt := 0; attempt < 2; attempt++ {
					_, err := db.Exec(change + script + "PRAGMA foreign_keys = ON")
					t.fails(script, err, 1555, "UNIQUE")
					tx, err := db.Begin()
					t.must(err)
					equal(t, script+" settings", t.scalar(tx, settings), expected)
					equal(t, script+" timeout", t.scalar(tx, "PRAGMA busy_timeout"), int64(5000))
					t.must(tx.Rollback())
				}
				if !strings.HasPrefix(earlier, "PRAGMA") {
					_, _ = db.Exec(change + script)
				}
				t.exec(db, "DELETE FROM shelf")
				equal(t, script+" jars", t.scalar(db, "SELECT count(*) FROM jar"), int64(0))
				db.Close()
			}
		}
	}},
	{"a script that Query or Prepare refuses leaves no setting behind", func(t *T) {
		const script = "PRAGMA foreign_keys = OFF; DELETE FROM shelf; PRAGMA foreign_keys = ON"
		for _, call := range []string{"Query", "Prepare"} {
			db := t.shelves()
			var err error
			if call == "Query" {
				_, err = db.Query(script)
			} else {
				_, err = db.Prepare(script)
			}
			t.fails(call, err, 1, "nonempty statement tail")
			t.exec(db, "DELETE FROM shelf")
			equal(t, call+": jars", t.scalar(db, "SELECT count(*) FROM jar"), int64(0))
			db.Close()
		}
	}},
}

const rebuildShelves = `
	CREATE TABLE s2 (id INTEGER PRIMARY KEY, name NOT NULL); INSERT INTO s2 SELECT * FROM shelf;
	DROP TABLE shelf; ALTER TABLE s2 RENAME TO shelf;`

// shelves returns a pool with one connection, and one jar that a foreign key deletes with its shelf.
func (t *T) shelves() *sql.DB {
	db := t.open("commits.db")
	db.SetMaxOpenConns(1)
	t.exec(db, `
		DROP TABLE IF EXISTS jar; DROP TABLE IF EXISTS shelf;
		CREATE TABLE shelf (id INTEGER PRIMARY KEY, name); CREATE TABLE jar (shelf REFERENCES shelf ON DELETE CASCADE);
		INSERT INTO shelf VALUES (1, 'top'); INSERT INTO jar VALUES (1)`)
	return db
}

// library returns a pool for empty tables, of which one has a deferred key and one has an immediate key.
func (t *T) library() *sql.DB {
	db := t.open("commits.db")
	t.exec(db, `
		CREATE TABLE IF NOT EXISTS author (id INTEGER PRIMARY KEY);
		CREATE TABLE IF NOT EXISTS book (author REFERENCES author DEFERRABLE INITIALLY DEFERRED);
		CREATE TABLE IF NOT EXISTS review (author REFERENCES author);
		CREATE TABLE IF NOT EXISTS audit (n);
		DELETE FROM book; DELETE FROM author; DELETE FROM audit`)
	return db
}

// refusedCommit returns a connection whose COMMIT has just failed because of a deferred key.
func (t *T) refusedCommit(begin, commit string) (*sql.Conn, func()) {
	t.library().Close()
	conn, done := t.conn("commits.db")
	t.exec(conn, begin)
	t.exec(conn, badBook)
	_, err := conn.ExecContext(t.context(), commit)
	t.fails(commit, err, 787, "FOREIGN KEY")
	return conn, done
}
