package main

import (
	"context"
	"database/sql"
	"fmt"
	"syscall"
	"time"
	"unsafe"
)

const (
	// The name of this measurement in --only.
	keysName = "keys"
	// A transaction has many statements and changes few pages, so that its commit hardly counts.
	counters, statementsPerTransaction = 100, 500
)

// compareKeys prints the leader's CPU time for a prepared SELECT or UPDATE by key in a write transaction.
func compareKeys(ctx context.Context, sides [2]*cluster) error {
	cells, err := inTurns(func(side int) (float64, error) {
		cost, err := costByKey(ctx, sides[side], time.Duration(*seconds*1e9))
		if err != nil {
			return 0, sides[side].explain(err)
		}
		return cost, nil
	})
	if err != nil {
		return fmt.Errorf("%s: %w", keysName, err)
	}
	fmt.Println("| The leader's CPU time | Ours, µs | C, µs | Ours / C | Range |")
	fmt.Println("| --- | ---: | ---: | ---: | ---: |")
	fmt.Printf("| SELECT or UPDATE by key in a transaction | %s |\n", cells)
	return nil
}

// costByKey runs one round, and returns the leader's µs of CPU time for each statement.
func costByKey(ctx context.Context, c *cluster, length time.Duration) (float64, error) {
	database, err := sql.Open(c.name, c.source)
	if err != nil {
		return 0, err
	}
	defer database.Close()
	if err := fill(database, "counter", "value INTEGER, note TEXT", "0, 'counter ' || i", counters); err != nil {
		return 0, err
	}
	before, err := cpuTime(c.nodes[0].Process.Pid)
	if err != nil {
		return 0, err
	}
	count := 0
	for start := time.Now(); time.Since(start) < length; count += statementsPerTransaction {
		if err := updateAndSelect(ctx, database); err != nil {
			return 0, err
		}
	}
	after, err := cpuTime(c.nodes[0].Process.Pid)
	return (after - before).Seconds() * 1e6 / float64(count), err
}

// updateAndSelect runs a transaction in which UPDATEs and SELECTs alternate.
func updateAndSelect(ctx context.Context, database *sql.DB) error {
	transaction, err := database.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer transaction.Rollback()
	update, err := transaction.Prepare("UPDATE counter SET value = ? WHERE id = ?")
	if err != nil {
		return err
	}
	query, err := transaction.Prepare("SELECT value FROM counter WHERE id = ?")
	if err != nil {
		return err
	}
	for pair := 0; pair < statementsPerTransaction/2; pair++ {
		key, found := pair%counters+1, 0
		if _, err := update.Exec(pair, key); err != nil {
			return err
		}
		if err := query.QueryRow(key).Scan(&found); err != nil {
			return err
		}
		if found != pair {
			return fmt.Errorf("counter %d is %d instead of %d", key, found, pair)
		}
	}
	return transaction.Commit()
}

// cpuTime returns the time that all threads of a process have run on Linux.
func cpuTime(process int) (time.Duration, error) {
	// This is the clock that clock_getcpuclockid(3) returns.
	clock := ^process<<3 | 2
	var value syscall.Timespec
	_, _, code := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(clock), uintptr(unsafe.Pointer(&value)), 0)
	if code != 0 {
		return 0, fmt.Errorf("cannot read the CPU time of process %d: %w", process, code)
	}
	return time.Duration(value.Nano()), nil
}
