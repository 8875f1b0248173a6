package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sort"
	"strconv"
	"strings"
	"time"
)

// The time after a workload in which its checkpoints and its restore point are written.
const settling = 11 * time.Second

// A growth measures one cluster while it gets more tenants. After its first error, its methods do nothing.
type growth struct {
	versus
	dqlite string
	// The CPU seconds that the cluster needs in each second without any tenant.
	idleRate float64
}

func measureTenants(ctx context.Context, dqlite, copy, folder string) error {
	g, all := &growth{versus: versus{ctx: ctx, length: time.Duration(*seconds * 1e9)}, dqlite: dqlite}, *tenantCount
	if all < 2000 {
		return errors.New("--tenants must be at least 2000")
	}
	g.ours.variables = []string{"DQLITE_BACKUP_TO=" + folder + "/backup", "DQLITE_CHECKPOINT_IDLE_LIMIT=10s",
		fmt.Sprint("DQLITE_MAXIMUM_DATABASES=", all+1000)}
	defer g.ours.stop()
	g.do(func() error { return g.ours.start(ctx, copy, folder, 0) })
	fmt.Printf("| Measurement | With %d tenants | Baseline | Ratio |\n| --- | ---: | ---: | ---: |\n", all)
	pause := g.failover(1)
	g.idleRate = g.cost(func() float64 { return 1 }) / 1000 / settling.Seconds()
	creation, active := g.cost(g.creating(1, 100)), g.cost(g.writing(100))
	g.cost(g.creating(100, 1000))
	random := g.cost(g.writing(1000))
	g.row("With 1,000: CPU ms of a write to any / with 100", random, active)
	g.row("With 1,000: syncs of a returning node / databases", g.syncsOfReturn(1000, folder), 1000)
	g.row("With 1,000: pause of a failover in ms meanwhile / with one database", g.failoverAtReturn(1000), pause)
	created := 1000
	if all > 5000 {
		created = 4000
		g.cost(g.creating(1000, created))
		g.row("With 4,000: CPU ms of a write to any / with 100", g.cost(g.writing(created)), active)
	}
	g.cost(g.creating(created, all-1000))
	g.row("CPU ms to create one of the last 1,000 / of the first 100", g.cost(g.creating(all-1000, all)), creation)
	g.row("CPU ms of a write to 100 active ones / without the others", g.cost(g.writing(100)), active)
	g.row("CPU ms of a write to any / with 1,000", g.cost(g.writing(all)), random)
	g.row("Peak MiB of the leader / of a follower", g.peakMemory(0), g.peakMemory(1))
	g.row("Pause of a failover in ms / with one database", g.failover(all), pause)
	start := time.Now()
	g.restartLeader(func() error { return os.RemoveAll(folder + "/copy0") })
	replacement := time.Since(start).Seconds()
	start = time.Now()
	g.command("status", "--members", strings.Join(g.ours.addresses, ","))
	status := time.Since(start).Seconds()
	g.ours.stop()
	restore := g.command("restore", "--from", folder+"/backup", "--all", folder+"/restored")
	g.row("CPU s of `import --all` / `restore --all`",
		g.command("import", "--data-dir", folder+"/imported", "--all", folder+"/restored"), restore)
	if g.err != nil {
		return g.ours.explain(g.err)
	}
	fmt.Printf("\nA node with an empty disk can lead after %.0f s. The status takes %.2f s.\n", replacement, status)
	return nil
}

func (g *growth) row(title string, value, baseline float64) {
	if g.err == nil {
		fmt.Printf("| %s | %.1f | %.1f | %.2f |\n", title, value, baseline, value/baseline)
	}
}

func (g *growth) creating(first, end int) func() float64 {
	return g.workload("create", func(index int) string {
		return fmt.Sprintf("%d-%d", first+(end-first)*index/3, first+(end-first)*(index+1)/3)
	})
}

func (g *growth) writing(count int) func() float64 {
	return g.workload("tenants", func(int) string { return fmt.Sprint("0-", count) })
}

func (g *growth) workload(name string, numbers func(index int) string) func() float64 {
	return func() (count float64) {
		g.do(func() (err error) {
			count, err = g.ours.onAll(name, numbers, g.length)
			return err
		})
		return count
	}
}

// cost returns the CPU time of all instances for each request in ms, less what a cluster without tenants needs.
func (g *growth) cost(work func() float64) float64 {
	start, before := time.Now(), g.cpu()
	count := work()
	if g.err == nil {
		time.Sleep(settling)
	}
	return (g.cpu() - before - g.idleRate*time.Since(start).Seconds()) / count * 1000
}

func (g *growth) cpu() (seconds float64) {
	for index := range g.ours.nodes {
		// The times in user and kernel mode, in hundredths of a second.
		seconds += (g.figure(index, "stat", ")", 11) + g.figure(index, "stat", ")", 12)) / 100
	}
	return seconds
}

func (g *growth) peakMemory(index int) float64 { return g.figure(index, "status", "VmHWM:", 0) / 1024 }

// figure returns the number at a position after a mark, in a file that describes the process of an instance.
func (g *growth) figure(index int, file, mark string, position int) (value float64) {
	g.do(func() error {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", g.ours.nodes[index].Process.Pid, file))
		_, rest, isFound := strings.Cut(string(text), mark)
		if !isFound {
			return fmt.Errorf("instance %d has ended: %v", index, err)
		}
		value, err = strconv.ParseFloat(strings.Fields(rest)[position], 64)
		return err
	})
	return value
}

// failover returns the median time in ms from the end of a busy leader to the next write.
func (g *growth) failover(tenants int) float64 {
	write := func(length time.Duration) error {
		_, _, err := g.ours.inSwift("tenants", fmt.Sprint("0-", tenants), 1, length)
		return err
	}
	pauses := make([]float64, 5)
	for round := range pauses {
		g.do(func() error { return write(2 * time.Second) })
		start := time.Now()
		g.restartLeader(func() error {
			defer func() { pauses[round] = time.Since(start).Seconds() * 1000 }()
			return write(0)
		})
	}
	sort.Float64s(pauses)
	return pauses[len(pauses)/2]
}

// restartLeader kills the first instance, and returns when it leads again.
func (g *growth) restartLeader(meanwhile func() error) {
	g.do(func() error {
		old := g.ours.nodes[0]
		old.Process.Kill()
		old.Wait()
		if err := meanwhile(); err != nil {
			return err
		}
		node, err := g.ours.launch(g.ctx, 0, old.Env)
		if err != nil {
			return err
		}
		g.ours.nodes[0] = node
		// A Raft snapshot can take minutes.
		for attempt := 0; ; attempt++ {
			if err := g.ours.makeLeader(g.ctx, 0); err == nil || attempt == 4 {
				return err
			}
		}
	})
}

// command runs the program `dqlite`, and returns its CPU time in seconds.
func (g *growth) command(arguments ...string) (seconds float64) {
	g.do(func() error {
		command := exec.CommandContext(g.ctx, g.dqlite, arguments...)
		if output, err := command.CombinedOutput(); err != nil {
			return fmt.Errorf("dqlite %s: %w: %s", arguments[0], err, output)
		}
		seconds = (command.ProcessState.UserTime() + command.ProcessState.SystemTime()).Seconds()
		return nil
	})
	return seconds
}
