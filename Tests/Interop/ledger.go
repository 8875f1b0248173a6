package main

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/canonical/go-dqlite/driver"
)

// writeInDoubt is the code for a lost leadership that go-dqlite passes on.
const writeInDoubt = 25610

// ledgerCall is what a caller was told about the rows (id, 0) to (id, parts-1).
type ledgerCall struct {
	id, parts int64
	form      string
	err       error
	isAbsent  bool // whether the error means that nothing was committed
}

// ledgerForms are the ways to write. Each has its own goroutine.
var ledgerForms = []string{"exec", "prepared", "returning", "script", "script with COMMIT", "transaction", "timeout"}

// writeToLedger makes one call, and never repeats it.
func writeToLedger(db *sql.DB, prepared *sql.Stmt, form string, id int64) ledgerCall {
	timeout := 30 * time.Second
	if form == "timeout" {
		timeout = time.Duration(1+rand.Intn(40)) * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	call := ledgerCall{id: id, parts: 1, form: form}
	insert := func(part int64) string { return fmt.Sprintf("INSERT INTO ledger VALUES (%d, %d)", id, part) }
	switch form {
	case "exec", "timeout":
		_, call.err = db.ExecContext(ctx, insert(0))
	case "prepared":
		_, call.err = prepared.ExecContext(ctx, id)
	case "returning":
		call.err = db.QueryRowContext(ctx, insert(0)+" RETURNING id").Scan(new(int64))
	case "script":
		script := insert(0)
		for ; call.parts < 20; call.parts++ {
			script += ";" + insert(call.parts)
		}
		_, call.err = db.ExecContext(ctx, script)
		return call
	case "script with COMMIT":
		_, call.err = db.ExecContext(ctx, "BEGIN IMMEDIATE;"+insert(0)+"; COMMIT")
	case "transaction":
		tx, err := db.BeginTx(ctx, nil)
		if err == nil {
			defer tx.Rollback()
			_, err = tx.ExecContext(ctx, insert(0))
		}
		if call.err, call.isAbsent = err, err != nil; err == nil {
			call.err = tx.Commit()
		}
		return call
	}
	// The driver also returns ErrBadConn at a deadline.
	call.isAbsent = form != "timeout" && errors.Is(call.err, sqldriver.ErrBadConn)
	return call
}

// matchLedger lets writers continue after every error while the leader changes, and compares their results with the
// table, which has no key that could reject a second attempt.
func (t *T) matchLedger() {
	db := t.open("ledger.db")
	defer db.Close()
	db.SetMaxIdleConns(len(ledgerForms))
	t.exec(db, "CREATE TABLE ledger (id, part)")
	prepared, err := db.PrepareContext(t.context(), "INSERT INTO ledger VALUES (?, 0)")
	t.must(err)
	var lastID, scripts atomic.Int64
	var writers sync.WaitGroup
	calls := make([][]ledgerCall, len(ledgerForms))
	running, stop := context.WithCancel(context.Background())
	defer stop()
	for index, form := range ledgerForms {
		writers.Add(1)
		go func(index int, form string) {
			defer writers.Done()
			for running.Err() == nil {
				call := writeToLedger(db, prepared, form, lastID.Add(1))
				calls[index] = append(calls[index], call)
				if form == "script" && call.err == nil {
					scripts.Add(1)
				}
			}
		}(index, form)
	}
	transfer := func(leader *node) { t.transfer(leader.id%3 + 1) }
	restart := func(leader *node) { t.stop(leader); t.start(leader.id) }
	faults := []func(*node){t.stallFollowers, transfer, restart}
	for rounds, _ := strconv.Atoi(os.Getenv("LEDGER_ROUNDS")); rounds > 1; rounds-- {
		faults = append(faults, faults[:3]...)
	}
	for _, fault := range faults {
		goal := scripts.Load() + 2
		t.eventually("new writes", func(context.Context) error {
			if scripts.Load() < goal {
				return errors.New("no script has succeeded")
			}
			return nil
		})
		leader, c := t.leader()
		c.Close()
		fault(leader)
	}
	stop()
	writers.Wait()
	t.compareLedger(db, calls)
}

// stallFollowers freezes the followers until the leader has stepped down.
func (t *T) stallFollowers(leader *node) {
	c := t.clientOf(leader)
	defer c.Close()
	for _, n := range t.cluster.nodes {
		if n != leader && n.command != nil {
			t.must(n.command.Process.Signal(syscall.SIGSTOP))
			defer n.command.Process.Signal(syscall.SIGCONT)
		}
	}
	t.eventually("the leader steps down", func(ctx context.Context) error {
		info, err := c.Leader(ctx)
		if err == nil && info.ID == leader.id {
			err = errors.New("it still leads")
		}
		return err
	})
}

func (t *T) compareLedger(db *sql.DB, calls [][]ledgerCall) {
	type count struct{ rows, parts int64 }
	stored := map[int64]count{}
	t.again(func(ctx context.Context) error {
		rows, err := db.QueryContext(ctx, "SELECT id, count(*), count(DISTINCT part) FROM ledger GROUP BY id")
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var id int64
			var c count
			t.must(rows.Scan(&id, &c.rows, &c.parts))
			stored[id] = c
		}
		return rows.Err()
	})
	doubts := 0
	for _, ofWriter := range calls {
		for _, call := range ofWriter {
			c := stored[call.id]
			if c.rows > c.parts || call.err == nil && c.parts != call.parts || call.isAbsent && c.rows > 0 {
				t.errorf("%s %d: %d rows for %d statements, after the error %v", call.form, call.id, c.rows, call.parts, call.err)
			}
			if isInDoubt(call.err) {
				doubts++
				if call.form == "transaction" {
					t.errorf("transaction %d: got %v, want ErrBadConn", call.id, call.err)
				}
			}
		}
	}
	if doubts == 0 {
		t.errorf("no call has failed with the code %d", writeInDoubt)
	}
}

func isInDoubt(err error) bool {
	var failure driver.Error
	return errors.As(err, &failure) && failure.Code == writeInDoubt
}
