// Compares three nodes of this project with three of C dqlite, through go-dqlite's driver for database/sql. The two
// clusters use their default settings and take turns. `scripts/benchmark go` builds and runs this program.
//
// With --postgres, it compares our nodes with PostgreSQL instead, as `scripts/benchmark postgres` does. With --leases,
// it compares them with nodes that have `--leases yes`, as `scripts/benchmark leases` does. With --standard, it runs
// the workloads of `scripts/benchmark standard`.
//
// Usage: go-benchmark DQLITE C_DQLITE_NODE [OPTION...]
//
//	go-benchmark DQLITE COPY_BENCHMARK --postgres [OPTION...]
//	go-benchmark DQLITE COPY_BENCHMARK --leases [OPTION...]
//	go-benchmark DQLITE STANDARD_BENCHMARK --standard STANDARD_CLIENT [OPTION...]
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"sort"
	"strings"
	"syscall"
	"time"
)

var (
	only    = flag.String("only", "", "workloads, separated by commas: "+strings.Join(names(), ", ")+" (default all)")
	clients = flag.Int("clients", 0, "number of clients (the default depends on the workload)")
	rounds  = flag.Int("rounds", 9, "number of rounds; the table shows medians")
	seconds = flag.Float64("seconds", 0.7, "length of a round")
	quick   = flag.Bool("quick", false, "run one short round, to check that the benchmark works")

	tenantCount  = flag.Int("tenants", 0, "measure a cluster that grows to this number of databases, at least 2000")
	cProgram     = flag.String("orders", "", "the program of Benchmarks/CClient/orders.c, for --postgres")
	python       = flag.String("python", "", "an interpreter for Benchmarks/Python/remote.py, for --postgres")
	usesPostgres = flag.Bool("postgres", false, "compare with PostgreSQL in: "+strings.Join(versusNames, ", "))
	usesLeases   = flag.Bool("leases", false, "compare with --leases yes in: "+strings.Join(leaseNames, ", "))
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run() error {
	if len(os.Args) < 3 {
		return errors.New("usage: go-benchmark DQLITE C_DQLITE_NODE [OPTION...]")
	}
	if flag.CommandLine.Parse(os.Args[3:]); flag.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q; see --help", flag.Arg(0))
	}
	if *quick {
		*rounds, *seconds = 1, 0.15
	}
	if *rounds < 1 || *seconds <= 0 || *clients < 0 {
		return errors.New("--rounds, --seconds, and --clients must be positive")
	}

	// Syncs cost nothing in /tmp if it is in memory.
	folder, err := os.MkdirTemp("/var/tmp", "go-benchmark-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if *standardClient != "" {
		return compareStandard(ctx, os.Args[2], folder)
	}
	if *usesPostgres {
		return compareWithPostgres(ctx, os.Args[2], folder)
	}
	if *usesLeases {
		return compareWithLeases(ctx, os.Args[1], os.Args[2], folder)
	}
	if *tenantCount > 0 {
		return measureTenants(ctx, os.Args[1], os.Args[2], folder)
	}
	selected, err := selectWorkloads(*only)
	if err != nil {
		return err
	}
	sides := [2]*cluster{{name: "ours", program: os.Args[1]}, {name: "c", program: os.Args[2], isC: true}}
	for _, side := range sides {
		defer side.stop()
		if err := side.start(ctx, folder); err != nil {
			return side.explain(err)
		}
	}

	fmt.Printf("Medians of %d alternating rounds of %g s. The leader's process ID is %d (ours) and %d (C).\n\n",
		*rounds, *seconds, sides[0].nodes[0].Process.Pid, sides[1].nodes[0].Process.Pid)
	// Like the other writes, this runs before the large tables exist.
	if isListed(keysName, *only) {
		if err := compareKeys(ctx, sides); err != nil || len(selected) == 0 {
			return err
		}
		fmt.Println()
	}
	fmt.Println("| Operation | Clients | Ours /s | C /s | Ours / C | Range | p50 ms, ours : C | p99 ms, ours : C |")
	fmt.Println("| --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: |")
	for _, work := range selected {
		counts := work.clients
		if *clients > 0 {
			counts = []int{*clients}
		}
		for _, count := range counts {
			if err := compare(ctx, sides, work, count); err != nil {
				return fmt.Errorf("%s, %d clients: %w", work.name, count, err)
			}
		}
	}
	return nil
}

// compare prints one row.
func compare(ctx context.Context, sides [2]*cluster, work workload, count int) error {
	var p50, p99 [2][]float64
	cells, err := inTurns(func(side int) (float64, error) {
		rate, latencies, err := measure(ctx, sides[side], work, count, time.Duration(*seconds*1e9))
		if err != nil {
			return 0, sides[side].explain(err)
		}
		p50[side] = append(p50[side], median(latencies))
		p99[side] = append(p99[side], percentile(latencies, 99))
		return rate, nil
	})
	if err != nil {
		return err
	}
	fmt.Printf("| %s | %d | %s | %.2f : %.2f | %.2f : %.2f |\n",
		work.title, count, cells, median(p50[0]), median(p50[1]), median(p99[0]), median(p99[1]))
	return nil
}

// inTurns measures the sides 0 and 1 in each round. It returns the cells of a table: the median of each side, the
// median of the rounds' ratios, and their range.
func inTurns(measureSide func(side int) (float64, error)) (string, error) {
	var values [2][]float64
	var ratios []float64
	for round := 0; round < *rounds; round++ {
		// Alternate the order, because each side affects the disk for the next one.
		for _, side := range []int{round % 2, 1 - round%2} {
			value, err := measureSide(side)
			if err != nil {
				return "", err
			}
			values[side] = append(values[side], value)
		}
		ratios = append(ratios, values[0][round]/values[1][round])
	}
	return fmt.Sprintf("%.0f | %.0f | %s", median(values[0]), median(values[1]), ratioCells(ratios)), nil
}

func ratioCells(ratios []float64) string {
	return fmt.Sprintf("%.2f | %.2f to %.2f", median(ratios), percentile(ratios, 0), percentile(ratios, 100))
}

func median(values []float64) float64 { return percentile(values, 50) }

// percentile sorts the values, which must not be empty.
func percentile(values []float64, percent int) float64 {
	sort.Float64s(values)
	if percent == 100 {
		return values[len(values)-1]
	}
	return values[len(values)*percent/100]
}
