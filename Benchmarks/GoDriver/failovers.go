package main

import (
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/canonical/go-dqlite/client"
)

var failoverCount = flag.Int("failovers", 0,
	"for --standard, measure nothing, but check TPC-C while this many leaders stop as planned, and as many are killed")

// A load lets one instance run TPC-C until it is told to stop, or is killed.
type load struct {
	isStopping atomic.Bool
	ended      chan error
}

// checkFailovers checks that planned stops cause no error, and that killed leaders lose no acknowledged order.
func (s *standard) checkFailovers(instance string) error {
	ledger := filepath.Join(s.folder, "ledger")
	s.ours.variables = []string{"DQLITE_EARLY_RESPONSES=no", "TPCC_LEDGER=" + ledger}
	s.do(func() error { return os.WriteFile(ledger, nil, 0o600) })
	s.do(func() error { return s.ours.start(s.ctx, instance, s.folder, s.roundTrip) })
	s.load(s.ours.cluster)
	if s.err != nil {
		return s.ours.explain(s.err)
	}
	loads := [3]*load{s.startLoad(0), s.startLoad(1), s.startLoad(2)}
	for round := 0; round < 2**failoverCount; round++ {
		isPlanned := round < *failoverCount
		s.do(func() error { return s.replaceLeader(&loads, isPlanned) })
		s.do(func() error { return s.awaitOrders(ledger) })
		if failures := recorded(ledger, "error"); isPlanned && len(failures) > 0 {
			return fmt.Errorf("planned stops have caused %d errors, such as: %s", len(failures), failures[0])
		}
	}
	for _, load := range loads {
		s.do(load.stop)
	}
	orders := recorded(ledger, "order")
	s.use(s.ours.cluster, func(opened *sql.DB) error { return checkOrders(orders, opened) })
	s.use(s.ours.cluster, func(opened *sql.DB) error { return checkTPCC(s.ours.name, opened) })
	if s.err != nil {
		return s.ours.explain(s.err)
	}
	fmt.Printf("Round trip %s: %d planned stops caused no error, and as many killed leaders %d. ",
		s.roundTrip, *failoverCount, len(recorded(ledger, "error")))
	fmt.Printf("All %d acknowledged orders are stored.\n", len(orders))
	return nil
}

func (s *standard) startLoad(index int) *load {
	started := &load{ended: make(chan error, 1)}
	workers := []worker{{s.ours.commands[index], s.ours.responses[index], s.clients / 3}}
	go func() {
		var err error
		for err == nil && !started.isStopping.Load() {
			_, _, err = runWorkers(workers, "tpcc embedded", 200*time.Millisecond)
		}
		started.ended <- err
	}()
	return started
}

func (l *load) stop() error {
	l.isStopping.Store(true)
	return <-l.ended
}

// replaceLeader ends the process of the leader, and starts it again.
func (s *standard) replaceLeader(loads *[3]*load, isPlanned bool) error {
	index, err := s.findLeader()
	if err != nil {
		return err
	}
	node := s.ours.nodes[index]
	if isPlanned {
		// Like a server, the instance first finishes its own work. It stops at the end of its input.
		if err := loads[index].stop(); err != nil {
			return err
		}
		s.ours.commands[index].(io.Closer).Close()
		if err := node.Wait(); err != nil {
			return err
		}
	} else {
		node.Process.Kill()
		loads[index].stop()
		node.Wait()
	}
	if s.ours.nodes[index], err = s.ours.launch(s.ctx, index, node.Env); err != nil {
		return err
	}
	// A round ends only when the instance serves transactions again.
	workers := []worker{{s.ours.commands[index], s.ours.responses[index], 1}}
	_, _, err = runWorkers(workers, "tpcc embedded", 200*time.Millisecond)
	loads[index] = s.startLoad(index)
	return err
}

func (s *standard) findLeader() (index int, err error) {
	err = eventually(s.ctx, func() error {
		connection, err := client.FindLeader(s.ctx, s.ours.store)
		if err != nil {
			return err
		}
		defer connection.Close()
		leader, err := connection.Leader(s.ctx)
		for index = range s.ours.addresses {
			if err == nil && leader.Address == s.ours.addresses[index] {
				return nil
			}
		}
		return errors.New("no instance leads")
	})
	return index, err
}

func (s *standard) awaitOrders(ledger string) error {
	goal := len(recorded(ledger, "order")) + 100
	return eventually(s.ctx, func() error {
		if len(recorded(ledger, "order")) < goal {
			return errors.New("the instances have stopped committing new orders")
		}
		return nil
	})
}

// recorded returns the lines of a ledger that begin with a word, without that word.
func recorded(ledger, kind string) (lines []string) {
	text, _ := os.ReadFile(ledger)
	for _, line := range strings.Split(string(text), "\n") {
		if strings.HasPrefix(line, kind+" ") {
			lines = append(lines, line[len(kind)+1:])
		}
	}
	return lines
}

// checkOrders returns an error unless each acknowledged order is a row of its own.
func checkOrders(orders []string, database *sql.DB) error {
	rows, err := database.Query(
		"SELECT printf('%d %d %d %d %d', warehouse, district, id, customer, line_count) FROM orders WHERE id > 1000")
	if err != nil {
		return err
	}
	defer rows.Close()
	isStored := map[string]bool{}
	for rows.Next() {
		var order string
		if err := rows.Scan(&order); err != nil {
			return err
		}
		isStored[order] = true
	}
	if err := rows.Err(); err != nil {
		return err
	}
	for _, order := range orders {
		if !isStored[order] {
			return fmt.Errorf("the acknowledged order %q is lost", order)
		}
		delete(isStored, order)
	}
	return nil
}
