package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os/exec"
	"strings"
	"time"
)

// The numbers of rows are also in Benchmarks/StandardBenchmark and Benchmarks/StandardClient.
var (
	sysbenchRows = "INSERT INTO sbtest1 " + series("i", 100_000) +
		fmt.Sprintf("SELECT i, i * i %% 99991 + 1, %s, %s FROM i", digitGroups(10), digitGroups(5))
	articleRows = "INSERT INTO article " + series("i", 100_000) +
		"SELECT i, i * 48271 % 100000 + 1, 'The title of article ' || i FROM i"
)

// digitGroups returns an expression for scattered groups of 11 digits with hyphens between them.
func digitGroups(count int) string {
	groups := make([]string, count)
	for index := range groups {
		groups[index] = fmt.Sprintf("(i * %d %% 89999999999 + 10000000000)", 55_623_058_987+index*7_777_777_777)
	}
	return strings.Join(groups, " || '-' || ")
}

// sysbench runs a workload with prepared statements, for whole seconds. It reports after a warm-up, and after the
// round. Its connections are open at both times, so that the CPU time includes neither their start nor their end.
func (p *postgres) sysbench(ctx context.Context, work string, clients int, length time.Duration) (outcome, error) {
	host, port, _ := net.SplitHostPort(p.addresses[0])
	whole := math.Ceil(length.Seconds())
	command := exec.CommandContext(ctx, "sysbench", work, "--db-driver=pgsql", "--pgsql-host="+host,
		"--pgsql-port="+port, "--pgsql-user=postgres", "--pgsql-db=postgres", "--table-size=100000",
		"--rand-type=uniform", "--percentile=99", fmt.Sprint("--threads=", clients), fmt.Sprint("--time=", whole+10),
		fmt.Sprint("--report-checkpoints=1,", whole+1), "run")
	output, _ := command.StdoutPipe()
	command.Stderr = p.log
	if err := command.Start(); err != nil {
		return outcome{}, err
	}
	defer command.Wait()
	defer command.Process.Kill()

	var result outcome
	var usages []usage
	var count float64
	for lines := bufio.NewScanner(output); lines.Scan(); {
		line := strings.TrimSpace(lines.Text())
		fmt.Fprintln(p.log, line)
		if strings.Contains(line, "Checkpoint report") {
			usages = append(usages, usageOf(append([]*exec.Cmd{command}, p.nodes...)))
		}
		if len(usages) < 2 {
			continue
		}
		fmt.Sscanf(line, "transactions: %f (%f per sec.)", &count, &result.rate)
		if _, err := fmt.Sscanf(line, "99th percentile: %f", &result.p99); err == nil && count > 0 {
			result.usage = usages[1].since(usages[0], count)
			return result, nil
		}
	}
	return outcome{}, errors.New("sysbench has failed")
}
