package main

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// A side measures one round.
type side func() (float64, error)

// A versus compares our cluster with PostgreSQL. After its first error, its methods do nothing.
type versus struct {
	ctx    context.Context
	ours   copies
	theirs postgres
	folder string
	length time.Duration
	err    error
}

var versusNames = []string{
	"closures", "batches", "c", "python", "go", "inserts", "uuids", "selects", "tables", "distant", "mixed",
}

func isSelected(name string) bool {
	return *only == "" || strings.Contains(","+*only+",", ","+name+",")
}

func compareWithPostgres(ctx context.Context, copy, folder string) error {
	for _, name := range strings.FieldsFunc(*only, func(letter rune) bool { return letter == ',' }) {
		if !strings.Contains(","+strings.Join(versusNames, ",")+",", ","+name+",") {
			return fmt.Errorf("invalid workload %q; choose from %s", name, strings.Join(versusNames, ", "))
		}
	}
	fmt.Printf("Medians of %d alternating rounds of %g s.\n\n", *rounds, *seconds)
	fmt.Println("| Comparison | Clients | First | Second | Ratio | Range |\n| --- | ---: | ---: | ---: | ---: | ---: |")
	if *only != "distant" && *only != "mixed" {
		if err := withBoth(ctx, copy, folder, 0, (*versus).nearby); err != nil {
			return err
		}
	}
	if !isSelected("distant") && !isSelected("mixed") {
		return nil
	}
	return withBoth(ctx, copy, folder, time.Millisecond, (*versus).distant)
}

func (v *versus) distant() {
	if isSelected("mixed") {
		v.onAll("Closures on all three instances, 1 in 25 needs the leader / pgbench, round trips of 1 ms", "mixed")
		v.compare("The same / none needs the leader", 15, v.allSide("mixed"), v.allSide("closure"))
	}
	if isSelected("distant") {
		v.onAll("Closures on all three instances / pgbench, round trips of 1 ms", "closure")
		v.inSwift("Batch from a follower / pgbench, round trips of 1 ms", "batch", 0)
		v.inSwift("Optimistic transaction on a follower / pgbench, round trips of 1 ms", "optimistic", 0)
		v.compare("The same / the batch", 16, v.swiftSide("optimistic", 16), v.swiftSide("batch", 16))
	}
}

func withBoth(ctx context.Context, copy, parent string, roundTrip time.Duration, body func(*versus)) error {
	folder := filepath.Join(parent, roundTrip.String())
	v := &versus{ctx: ctx, folder: folder, length: time.Duration(*seconds * 1e9)}
	if err := os.Mkdir(folder, 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	defer v.ours.stop()
	defer v.theirs.stop()
	v.do(func() error { return v.ours.start(ctx, copy, folder, roundTrip) })
	v.do(func() error { return v.theirs.start(ctx, folder, roundTrip) })
	v.do(func() error {
		_, err := v.theirs.run(ctx, "pgbench", append(v.theirs.options, "-i", "-s", "10", "postgres")...)
		return err
	})
	v.execute(v.ours.cluster, paymentTables)
	body(v)
	v.use(v.ours.cluster, checkBalances)
	v.use(v.theirs.cluster, checkBalances)
	if v.err != nil {
		return v.ours.explain(v.theirs.explain(v.err))
	}
	return nil
}

func (v *versus) nearby() {
	if isSelected("closures") {
		v.inSwift("Closure on the leader / pgbench", "closure", embedded)
		v.inSwift("The same without group commit", "waiting-closure", embedded)
		v.onAll("Closures on all three instances / pgbench", "closure")
	}
	if isSelected("batches") {
		v.inSwift("Batch from a follower / pgbench", "batch", 0)
	}
	if isSelected("c") {
		v.inC()
	}
	if isSelected("python") {
		v.inPython()
	}
	if isSelected("tables") {
		v.compareSchemas()
	}
	v.do(func() error { return v.ours.makeLeader(v.ctx, 0) })
	if isSelected("go") {
		v.inGo("pgbench's transaction in Go, with early responses / PostgreSQL", payments, 16)
	}
	if isSelected("inserts") {
		v.execute(v.ours.cluster, entryTable("INTEGER"))
		v.execute(v.theirs.cluster, entryTable("BIGSERIAL"))
		for _, count := range []int{1, 16, 64} {
			v.inGo("Single inserts in Go / PostgreSQL", entries, count)
		}
	}
	if isSelected("selects") {
		selects, _ := selectWorkloads("selects")
		v.use(v.ours.cluster, fillItems)
		inGo := v.goSide(&v.ours.cluster, selects[0], 1)
		v.compare("Selects by key, `DqliteClient` / go-dqlite", 1, v.swiftSide("select", 1), inGo)
		v.compare("The same on the client's event loop", 1, v.swiftSide("select-on-loop", 1), inGo)
	}
	if isSelected("uuids") {
		v.execute(v.ours.cluster, eventTable("BLOB", "randomblob(16)"))
		v.execute(v.theirs.cluster, append(eventTable("UUID", "gen_random_uuid()"), "VACUUM ANALYZE event", "CHECKPOINT"))
		v.inGo("Inserts with a UUID key and three indexes in Go / PostgreSQL", events, 16)
	}
}

func (v *versus) compareSchemas() {
	var sides [2]side
	v.do(func() error { return v.ours.makeLeader(v.ctx, embedded) })
	for index, count := range []int{500, 5} {
		tenant := v.ours.cluster
		tenant.source = fmt.Sprintf("tables%d.db", count)
		v.execute(tenant, append(spareTables(count-4), paymentTables...))
		sides[index] = func() (float64, error) {
			_, cpu, err := v.ours.inSwift("closure", tenant.source, 16, v.length)
			return cpu, err
		}
	}
	v.compare("CPU µs of the leader for a closure, 500 / 5 tables", 16, sides[0], sides[1])
}

func (v *versus) inSwift(title, work string, leader int) {
	v.do(func() error { return v.ours.makeLeader(v.ctx, leader) })
	v.compare(title, 16, v.swiftSide(work, 16), func() (float64, error) { return v.theirs.pgbench(v.ctx, 16, v.length) })
}

// inC uses a cluster of its own, whose nodes have the default settings.
func (v *versus) inC() {
	nodes := &cluster{name: "defaults", program: os.Args[1]}
	defer nodes.stop()
	v.do(func() error { return nodes.start(v.ctx, v.folder) })
	v.execute(*nodes, paymentTables)
	arguments := []string{strings.Join(nodes.addresses, ","), nodes.source, "16", fmt.Sprint(v.length.Seconds())}
	v.compare("`dqlite_client_write` in C / pgbench", 16, v.programSide(nodes, *cProgram, arguments...),
		func() (float64, error) { return v.theirs.pgbench(v.ctx, 16, v.length) })
	v.use(*nodes, checkBalances)
}

func (v *versus) inPython() {
	nodes := &cluster{name: "python", program: os.Args[1]}
	defer nodes.stop()
	v.do(func() error { return nodes.start(v.ctx, v.folder) })
	v.use(*nodes, fillItems)
	v.execute(v.theirs.cluster, []string{
		"CREATE TABLE item (id BIGINT PRIMARY KEY, name TEXT NOT NULL, price DOUBLE PRECISION)",
		fmt.Sprintf("INSERT INTO item SELECT i, 'item ' || i, i / 4.0 FROM generate_series(1, %d) i", items),
		"VACUUM ANALYZE item",
	})
	selects := func(c *cluster, driver string, source ...string) side {
		arguments := []string{"Benchmarks/Python/selects.py", driver, fmt.Sprint(v.length.Seconds()), fmt.Sprint(items)}
		return v.programSide(c, *python, append(arguments, source...)...)
	}
	v.compare("Selects by key in Python / psycopg", 1,
		selects(nodes, "dqlite", strings.Join(nodes.addresses, ","), nodes.source),
		selects(&v.theirs.cluster, "postgres", v.theirs.source))
}

// programSide runs a program that prints its rate.
func (v *versus) programSide(nodes *cluster, program string, arguments ...string) side {
	return func() (float64, error) {
		command := exec.CommandContext(v.ctx, program, arguments...)
		command.Stderr = os.Stderr
		output, err := command.Output()
		if err != nil {
			return 0, nodes.explain(err)
		}
		return strconv.ParseFloat(strings.TrimSpace(string(output)), 64)
	}
}

func (v *versus) onAll(title, work string) {
	v.compare(title, 15, v.allSide(work), func() (float64, error) { return v.theirs.pgbench(v.ctx, 15, v.length) })
}

func (v *versus) allSide(work string) side {
	return func() (float64, error) {
		return v.ours.onAll(work, func(int) string { return v.ours.source }, v.length)
	}
}

func (v *versus) inGo(title string, work workload, count int) {
	v.compare(title, count, v.goSide(&v.ours.cluster, work, count), v.goSide(&v.theirs.cluster, work, count))
}

func (v *versus) swiftSide(work string, tasks int) side {
	return func() (float64, error) {
		rate, _, err := v.ours.inSwift(work, v.ours.source, tasks, v.length)
		return rate, err
	}
}

func (v *versus) goSide(c *cluster, work workload, count int) side {
	return func() (float64, error) {
		rate, _, err := measure(v.ctx, c, work, count, v.length)
		return rate, err
	}
}

// compare prints one row.
func (v *versus) compare(title string, count int, first, second side) {
	v.do(func() error {
		cells, err := inTurns(func(index int) (float64, error) { return []side{first, second}[index]() })
		if err == nil {
			fmt.Printf("| %s | %d | %s |\n", title, count, cells)
		}
		return err
	})
}

func (v *versus) do(step func() error) {
	if v.err == nil {
		v.err = step()
	}
}

func (v *versus) use(c cluster, body func(*sql.DB) error) {
	v.do(func() error {
		database, err := sql.Open(c.name, c.source)
		if err != nil {
			return err
		}
		defer database.Close()
		return body(database)
	})
}

func (v *versus) execute(c cluster, statements []string) {
	v.use(c, func(database *sql.DB) error { return execute(database, statements...) })
}
