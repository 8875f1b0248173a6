package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// These paths are relative to the repository.
const (
	standardSchema  = "Benchmarks/StandardBenchmark/Migrations/0001_create_tables.sql"
	standardQueries = "Benchmarks/StandardBenchmark/Queries/Standard.sql"
)

var (
	standardNames = []string{"tpcc", "oltp_read_write", "oltp_read_only", "page", "oltp_point_select"}
	sideNames     = []string{"instances", "leader", "remote", "postgres", "sqlite"}

	standardClient = flag.String("standard", "",
		"with this program of Benchmarks/StandardClient, compare: "+strings.Join(standardNames, ", "))
	sideList  = flag.String("sides", "", "for --standard, any of: "+strings.Join(sideNames, ", ")+" (default all)")
	delayList = flag.String("delays", "0,0.2,1", "for --standard, the round trips of all links in ms")
)

// A contender is one side of the standard workloads.
type contender struct {
	name    string
	clients int
	measure func(work string) (outcome, error)
}

// A standard has the servers and the clients for one round trip.
type standard struct {
	*versus
	clients    int
	contenders []contender
	databases  []cluster
	// The programs of Benchmarks/StandardClient.
	programs cluster
}

func compareStandard(ctx context.Context, instance, folder string) error {
	if err := checkSelection(standardNames); err != nil {
		return err
	}
	if err := checkList("side", *sideList, sideNames); err != nil {
		return err
	}
	var roundTrips []time.Duration
	for _, delay := range strings.Split(*delayList, ",") {
		roundTrip, err := time.ParseDuration(delay + "ms")
		if err != nil || roundTrip < 0 {
			return fmt.Errorf("invalid delay %q; give milliseconds, such as 0.2", delay)
		}
		roundTrips = append(roundTrips, roundTrip)
	}
	if *failoverCount > 0 {
		*only = "tpcc"
	} else {
		printStandardHeader()
	}
	for index, roundTrip := range roundTrips {
		v := &versus{ctx: ctx, length: time.Duration(*seconds * 1e9), roundTrip: roundTrip}
		v.folder = filepath.Join(folder, strconv.Itoa(index))
		v.ours.name = strconv.Itoa(index)
		s := standard{versus: v, clients: 15}
		if *clients > 0 {
			s.clients = *clients
		}
		if err := s.run(instance); err != nil {
			return err
		}
	}
	if isSelected("tpcc") {
		fmt.Println("\nAll databases meet TPC-C's consistency conditions.")
	}
	return nil
}

func printStandardHeader() {
	fmt.Printf("Medians of %d alternating rounds of %g s. Ratios are to PostgreSQL, and times are in ms.\n",
		*rounds, *seconds)
	fmt.Print("The CPU time of a transaction includes all servers and clients, but not the proxy for the links.\n\n")
	fmt.Println("| Workload | Round trip | Side | Clients | Per second | Ratio | Range | p99 | CPU | Proxy |")
	fmt.Println("| --- | ---: | --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: |")
}

func (s *standard) run(instance string) error {
	if err := os.Mkdir(s.folder, 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(s.folder)
	defer s.ours.stop()
	defer s.theirs.stop()
	defer s.programs.stop()
	if *failoverCount > 0 {
		return s.checkFailovers(instance)
	}
	s.addOurs(instance)
	s.addPostgres()
	s.addSQLite()
	for _, work := range standardNames {
		if isSelected(work) {
			s.do(func() error { return s.printRows(work) })
		}
	}
	if isSelected("tpcc") {
		for _, database := range s.databases {
			s.use(database, func(opened *sql.DB) error { return checkTPCC(database.name, opened) })
		}
	}
	for _, database := range s.databases {
		if s.err != nil && database.log != nil {
			s.err = database.explain(s.err)
		}
	}
	return s.err
}

func (s *standard) addOurs(instance string) {
	// The first instance leads. A single client of all instances runs on a follower, as most of them would.
	for _, side := range []struct {
		name, place string
		tasks       [3]int
	}{
		{"instances", "embedded", [3]int{s.clients / 3, (s.clients + 1) / 3, (s.clients + 2) / 3}},
		{"leader", "embedded", [3]int{s.clients, 0, 0}},
		{"remote", "remote", [3]int{0, 0, s.clients}},
	} {
		if side := side; isListed(side.name, *sideList) {
			s.contenders = append(s.contenders, contender{side.name, s.clients, func(work string) (outcome, error) {
				return s.onInstances(work+" "+side.place, side.tasks)
			}})
		}
	}
	if len(s.contenders) > 0 {
		s.ours.variables = []string{"DQLITE_EARLY_RESPONSES=no"}
		s.do(func() error { return s.ours.start(s.ctx, instance, s.folder, s.roundTrip) })
		s.load(s.ours.cluster)
	}
}

// onInstances measures a round with a number of tasks for each instance.
func (s *standard) onInstances(command string, tasks [3]int) (outcome, error) {
	if err := s.ours.makeLeader(s.ctx, 0); err != nil {
		return outcome{}, err
	}
	var workers []worker
	for index, count := range tasks {
		if count > 0 {
			workers = append(workers, worker{s.ours.commands[index], s.ours.responses[index], count})
		}
	}
	return measureWorkers(workers, command, s.length, s.ours.nodes)
}

func (s *standard) addPostgres() {
	if !isListed("postgres", *sideList) {
		return
	}
	s.do(func() error { return s.theirs.start(s.ctx, s.folder, s.roundTrip) })
	s.load(s.theirs.cluster)
	s.execute(s.theirs.cluster, []string{"VACUUM", "CHECKPOINT"})
	s.do(func() error {
		return s.theirs.waitFor(s.ctx, "SELECT min(replay_lsn) >= pg_current_wal_flush_lsn() FROM pg_stat_replication")
	})
	withLibpq := s.startClient("postgres", s.theirs.cluster, s.clients)
	s.contenders = append(s.contenders, contender{"postgres", s.clients, func(work string) (outcome, error) {
		if strings.HasPrefix(work, "oltp_") {
			return s.theirs.sysbench(s.ctx, work, s.clients, s.length)
		}
		return withLibpq(work)
	}})
}

func (s *standard) addSQLite() {
	if isListed("sqlite", *sideList) {
		// The package of go-dqlite's client registers this driver.
		plain := cluster{name: "sqlite3", source: filepath.Join(s.folder, "plain.db")}
		s.load(plain)
		s.contenders = append(s.contenders, contender{"sqlite", 1, s.startClient("sqlite", plain, 1)})
	}
}

// startClient starts Benchmarks/StandardClient, and returns a function that measures a round with it.
func (s *standard) startClient(kind string, database cluster, count int) func(work string) (outcome, error) {
	client := worker{tasks: count}
	processes := database.nodes
	s.do(func() error {
		program, err := client.start(s.ctx, *standardClient, standardQueries, kind, database.source)
		if err == nil {
			s.programs.nodes = append(s.programs.nodes, program)
			processes = append([]*exec.Cmd{program}, processes...)
		}
		return err
	})
	return func(work string) (outcome, error) {
		return measureWorkers([]worker{client}, work+" "+kind, s.length, processes)
	}
}

// load creates all tables, and fills those of the selected workloads.
func (s *standard) load(database cluster) {
	s.databases = append(s.databases, database)
	s.use(database, func(opened *sql.DB) error {
		file, err := os.ReadFile(standardSchema)
		if err != nil {
			return err
		}
		schema := string(file)
		if database.isPostgres {
			schema = strings.ReplaceAll(schema, ") WITHOUT ROWID", ")")
		}
		return execute(opened, schema)
	})
	if isSelected("tpcc") {
		s.execute(database, tpccRows())
	}
	if isSelected("oltp_read_write", "oltp_read_only", "oltp_point_select") {
		s.execute(database, []string{sysbenchRows})
	}
	if isSelected("page") {
		s.execute(database, []string{articleRows})
	}
	s.execute(database, []string{"ANALYZE"})
}

// printRows measures a workload on all sides.
func (s *standard) printRows(work string) error {
	outcomes := map[string][]outcome{}
	for round := 0; round < *rounds; round++ {
		for index := range s.contenders {
			// Alternate the order, because each side affects the disk for the next one.
			if round%2 == 1 {
				index = len(s.contenders) - 1 - index
			}
			side := s.contenders[index]
			result, err := side.measure(work)
			if err != nil {
				return fmt.Errorf("%s on the side %s: %w", work, side.name, err)
			}
			outcomes[side.name] = append(outcomes[side.name], result)
		}
	}
	for _, side := range s.contenders {
		var rates, ratios, p99, cpu, links []float64
		for round, result := range outcomes[side.name] {
			rates = append(rates, result.rate)
			p99 = append(p99, result.p99)
			cpu = append(cpu, result.cpu)
			links = append(links, result.links)
			if theirs := outcomes["postgres"]; theirs != nil && side.name != "postgres" {
				ratios = append(ratios, result.rate/theirs[round].rate)
			}
		}
		ratio := "|"
		if ratios != nil {
			ratio = ratioCells(ratios)
		}
		fmt.Printf("| %s | %g | %s | %d | %.0f | %s | %.3f | %.3f | %.3f |\n", work, s.roundTrip.Seconds()*1000,
			side.name, side.clients, median(rates), ratio, median(p99), median(cpu), median(links))
	}
	return nil
}
