package main

import (
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
)

// A tally is the result of a round: all operations that have succeeded, also in a warm-up, and the timed ones' rate.
type tally struct {
	count int64
	rate  float64
}

func parseTally(text string) (result tally, err error) {
	_, err = fmt.Sscan(text, &result.count, &result.rate)
	return result, err
}

// A program runs one round with a number of clients.
type program func(c *cluster, clients int) (tally, error)

// An effect is what each operation stores: the result of each query grows by the step.
type effect struct {
	queries []string
	step    int64
}

var (
	oneOrder        = effect{[]string{"SELECT count(*) FROM sale", "SELECT -sum(stock) FROM product"}, 1}
	oneEntry        = effect{[]string{"SELECT count(*) FROM entry"}, 1}
	thousandEntries = effect{oneEntry.queries, 1000}
)

// remote compares clients in other processes. Our nodes are the program `dqlite` with the default settings.
func (v *versus) remote() {
	v.ours.cluster = cluster{name: "nodes" + v.roundTrip.String(), program: os.Args[1], roundTrip: v.roundTrip}
	v.do(func() error { return v.ours.cluster.start(v.ctx, v.folder) })
	v.execute(v.ours.cluster, append(orderTables("INTEGER"), entryTable("INTEGER")...))
	v.execute(v.theirs.cluster, append(orderTables("BIGSERIAL"), entryTable("BIGSERIAL")...))
	v.execute(v.theirs.cluster, []string{"VACUUM ANALYZE customer, product"})
	if isSelected("c") {
		transaction := v.inPgbench(orderScript("BEGIN;", "COMMIT;"))
		// The statements of a pipeline are one transaction, even without BEGIN.
		pipeline := v.inPgbench(orderScript(`\startpipeline`, `\endpipeline`))
		v.row("Order with `write` in C / pgbench", 16, oneOrder, v.inC("write"), transaction)
		v.row("Optimistic order in C / pgbench", 16, oneOrder, v.inC("optimistic"), transaction)
		v.row("Order as a batch in C / pgbench", 16, oneOrder, v.inC("batch"), transaction)
		v.row("Order as a batch in C / pgbench's pipeline", 16, oneOrder, v.inC("batch"), pipeline)
	}
	if isSelected("go") {
		v.row("Order in Go / lib/pq", 16, oneOrder, v.counted(orders), v.counted(orders))
	}
	if isSelected("inserts") {
		for _, count := range []int{1, 16} {
			v.row("Single inserts in Go / lib/pq", count, oneEntry, v.counted(entries), v.counted(entries))
		}
	}
	if isSelected("python") {
		transaction, batch, many := v.inPython("transaction"), v.inPython("batch"), v.inPython("executemany")
		v.row("Order with `write` in Python / psycopg", 16, oneOrder, v.inPython("write"), transaction)
		v.row("Optimistic order in Python / psycopg", 16, oneOrder, v.inPython("optimistic"), transaction)
		v.row("Order as a batch in Python / psycopg", 16, oneOrder, batch, transaction)
		v.row("Order as a batch in Python / psycopg's pipeline", 16, oneOrder, batch, v.inPython("pipeline"))
		v.row("Select by key in Python / psycopg", 1, effect{}, v.inPython("select"), v.inPython("select"))
		for _, count := range []int{1, 16} {
			v.row("`executemany` of 1,000 rows / psycopg", count, thousandEntries, many, many)
		}
	}
}

func (v *versus) row(title string, count int, stored effect, ours, theirs program) {
	v.compare(fmt.Sprintf("%s, round trips of %g ms", title, v.roundTrip.Seconds()*1000), count,
		v.checked(&v.ours.cluster, ours, count, stored), v.checked(&v.theirs.cluster, theirs, count, stored))
}

// checked returns a side that fails unless the database has stored exactly what the program has counted.
func (v *versus) checked(c *cluster, run program, count int, stored effect) side {
	return func() (float64, error) {
		before, err := stored.totals(c)
		if err != nil {
			return 0, err
		}
		result, err := run(c, count)
		if err != nil {
			return 0, err
		}
		after, err := stored.totals(c)
		for index, total := range after {
			if growth := total - before[index]; growth != result.count*stored.step {
				return 0, fmt.Errorf("after %d operations on %s, %q has grown by %d",
					result.count, c.name, stored.queries[index], growth)
			}
		}
		return result.rate, err
	}
}

func (e effect) totals(c *cluster) ([]int64, error) {
	database, err := sql.Open(c.name, c.source)
	if err != nil {
		return nil, err
	}
	defer database.Close()
	totals := make([]int64, len(e.queries))
	for index, query := range e.queries {
		if err := database.QueryRow(query).Scan(&totals[index]); err != nil {
			return nil, err
		}
	}
	return totals, nil
}

func (v *versus) inC(form string) program { return v.external(*cProgram, form) }

func (v *versus) inPython(operation string) program {
	return v.external(*python, "Benchmarks/Python/remote.py", operation)
}

// external runs a program that prints its tally.
func (v *versus) external(path string, first ...string) program {
	return func(c *cluster, clients int) (tally, error) {
		arguments := append(first, fmt.Sprint(clients), fmt.Sprint(v.length.Seconds()))
		if !c.isPostgres {
			arguments = append(arguments, strings.Join(c.addresses, ","))
		}
		command := exec.CommandContext(v.ctx, path, append(arguments, c.source)...)
		command.Stderr = os.Stderr
		output, err := command.Output()
		if err != nil {
			return tally{}, err
		}
		return parseTally(string(output))
	}
}

func (v *versus) inPgbench(script string) program {
	return func(_ *cluster, clients int) (tally, error) {
		return v.theirs.pgbench(v.ctx, script, clients, v.length)
	}
}

// counted runs a workload in this process.
func (v *versus) counted(work workload) program {
	return func(c *cluster, clients int) (result tally, err error) {
		counting := work
		counting.run = func(s *session) error {
			err := work.run(s)
			if err == nil {
				atomic.AddInt64(&result.count, 1)
			}
			return err
		}
		result.rate, _, err = measure(v.ctx, c, counting, clients, v.length)
		return result, err
	}
}
