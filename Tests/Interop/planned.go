package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// shortTransaction inserts one row, with a pause before each request that stands for the network.
func shortTransaction(db *sql.DB, isPrepared bool) error {
	const insert = "INSERT INTO visit VALUES (1)"
	tx, err := db.Begin()
	if err != nil {
		return fmt.Errorf("Begin: %w", err)
	}
	defer tx.Rollback()
	time.Sleep(time.Millisecond)
	if isPrepared {
		var statement *sql.Stmt
		if statement, err = tx.Prepare(insert); err == nil {
			time.Sleep(time.Millisecond)
			_, err = statement.Exec()
		}
	} else {
		_, err = tx.Exec(insert)
	}
	if err != nil {
		return fmt.Errorf("INSERT: %w", err)
	}
	time.Sleep(time.Millisecond)
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("Commit: %w", err)
	}
	return nil
}

// changeAsPlanned transfers the leadership and restarts the leader, while writers that repeat nothing compete for the
// write lock.
func (t *T) changeAsPlanned() {
	db := t.open("planned.db")
	defer db.Close()
	writes := []func() error{
		func() error { return shortTransaction(db, false) },
		func() error { return shortTransaction(db, false) },
		func() error { return shortTransaction(db, true) },
		func() error { _, err := db.Exec("INSERT INTO visit VALUES (2)"); return err },
	}
	t.exec(db, "CREATE TABLE visit (a)")
	var successes atomic.Int64
	var writers sync.WaitGroup
	failures := make([][]error, len(writes))
	running, stop := context.WithCancel(context.Background())
	defer stop()
	for index := range writes {
		writers.Add(1)
		go func(index int) {
			defer writers.Done()
			for running.Err() == nil {
				if err := writes[index](); err != nil {
					failures[index] = append(failures[index], err)
				} else {
					successes.Add(1)
				}
			}
		}(index)
	}
	rounds, _ := strconv.Atoi(os.Getenv("LEDGER_ROUNDS"))
	for round := 0; round < 4 || round < 2*rounds; round++ {
		goal := successes.Load() + 20
		t.eventually("new writes", func(context.Context) error {
			if successes.Load() < goal {
				return errors.New("too few have succeeded")
			}
			return nil
		})
		leader, c := t.leader()
		c.Close()
		if round%2 == 0 {
			t.transfer(leader.id%3 + 1)
		} else {
			t.stop(leader)
			t.start(leader.id)
		}
	}
	stop()
	writers.Wait()
	for index, ofWriter := range failures {
		for _, err := range ofWriter {
			t.errorf("writer %d: %v", index, err)
		}
	}
	equal(t, "rows", t.scalar(db, "SELECT count(*) FROM visit"), successes.Load())
}
