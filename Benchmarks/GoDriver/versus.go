package main

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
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
	// The time that the links add to each request, on both sides.
	roundTrip time.Duration
	err       error
}

var (
	nearbyNames  = []string{"closures", "batches", "uuids", "selects", "tables"}
	distantNames = []string{"distant", "mixed"}
	remoteNames  = []string{"c", "python", "go", "inserts"}
	versusNames  = append(append(nearbyNames, distantNames...), remoteNames...)
)

// isSelected reports whether any of the workloads is to run.
func isSelected(names ...string) bool {
	for _, name := range names {
		if isListed(name, *only) {
			return true
		}
	}
	return false
}

// checkSelection returns an error if --only names another workload than these.
func checkSelection(names []string) error { return checkList("workload", *only, names) }

// checkList returns an error if a list with commas has another name than these.
func checkList(kind, list string, names []string) error {
	for _, name := range strings.FieldsFunc(list, func(letter rune) bool { return letter == ',' }) {
		if !isListed(name, strings.Join(names, ",")) {
			return fmt.Errorf("invalid %s %q; choose from %s", kind, name, strings.Join(names, ", "))
		}
	}
	return nil
}

func compareWithPostgres(ctx context.Context, copy, folder string) error {
	if err := checkSelection(versusNames); err != nil {
		return err
	}
	fmt.Printf("Medians of %d alternating rounds of %g s.\n\n", *rounds, *seconds)
	fmt.Println("| Comparison | Clients | First | Second | Ratio | Range |\n| --- | ---: | ---: | ---: | ---: | ---: |")
	parts := []struct {
		names     []string
		roundTrip time.Duration
		body      func(*versus)
	}{
		{nearbyNames, 0, withCopies(copy, (*versus).nearby)},
		{distantNames, time.Millisecond, withCopies(copy, (*versus).distant)},
		{remoteNames, 200 * time.Microsecond, (*versus).remote},
		{remoteNames, time.Millisecond, (*versus).remote},
	}
	for _, part := range parts {
		if isSelected(part.names...) {
			if err := withPostgres(ctx, folder, part.roundTrip, part.body); err != nil {
				return err
			}
		}
	}
	return nil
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

// withPostgres starts PostgreSQL, runs a body that starts our nodes, and stops both.
func withPostgres(ctx context.Context, parent string, roundTrip time.Duration, body func(*versus)) error {
	folder := filepath.Join(parent, roundTrip.String())
	v := &versus{ctx: ctx, folder: folder, length: time.Duration(*seconds * 1e9), roundTrip: roundTrip}
	if err := os.Mkdir(folder, 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	defer v.ours.stop()
	defer v.theirs.stop()
	v.do(func() error { return v.theirs.start(ctx, folder, roundTrip) })
	body(v)
	if v.err != nil {
		return v.ours.explain(v.theirs.explain(v.err))
	}
	return nil
}

// withCopies gives a body three instances, and the tables of pgbench on both sides.
func withCopies(copy string, body func(*versus)) func(*versus) {
	return func(v *versus) {
		v.do(func() error { return v.ours.start(v.ctx, copy, v.folder, v.roundTrip) })
		v.do(func() error {
			_, err := v.theirs.run(v.ctx, "pgbench", append(v.theirs.options, "-i", "-s", "10", "postgres")...)
			return err
		})
		v.execute(v.ours.cluster, paymentTables)
		body(v)
		v.use(v.ours.cluster, checkBalances)
		v.use(v.theirs.cluster, checkBalances)
	}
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
	if isSelected("tables") {
		v.compareSchemas()
	}
	v.do(func() error { return v.ours.makeLeader(v.ctx, 0) })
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
	v.compare(title, 16, v.swiftSide(work, 16), v.pgbenchSide(16))
}

func (v *versus) pgbenchSide(count int) side {
	return func() (float64, error) {
		result, err := v.theirs.pgbench(v.ctx, "", count, v.length)
		return result.rate, err
	}
}

func (v *versus) onAll(title, work string) {
	v.compare(title, 15, v.allSide(work), v.pgbenchSide(15))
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
