package main

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
)

// The copies are three instances of Benchmarks/CopyBenchmark, with early responses.
type copies struct {
	cluster
	store     client.NodeStore
	commands  [3]io.Writer
	responses [3]*bufio.Reader
}

// The instance that runs a workload alone.
const embedded = 2

func (c *copies) start(ctx context.Context, copy, folder string, roundTrip time.Duration) (err error) {
	c.name, c.source, c.store = c.name+"copies"+roundTrip.String(), "benchmark.db", client.NewInmemNodeStore()
	if c.log, err = os.Create(filepath.Join(folder, "copies.log")); err != nil {
		return err
	}
	own, members := make([]string, 3), make([]client.NodeInfo, 3)
	for index := range own {
		if own[index], err = freeAddress(); err != nil {
			return err
		}
		if members[index].Address, err = behindLink(own[index], roundTrip); err != nil {
			return err
		}
		c.addresses = append(c.addresses, members[index].Address)
	}
	c.program = copy
	for index, address := range own {
		variables := append(os.Environ(), "DQLITE_ADDRESS="+address, "DQLITE_ADVERTISE="+c.addresses[index],
			"DQLITE_MEMBERS="+strings.Join(c.addresses, ","), "DQLITE_EARLY_RESPONSES=yes",
			fmt.Sprintf("DQLITE_DATA=%s/copy%d", folder, index))
		node, err := c.launch(ctx, index, append(variables, c.variables...))
		if err != nil {
			return err
		}
		c.nodes = append(c.nodes, node)
	}
	if err := c.store.Set(ctx, members); err != nil {
		return err
	}
	opener, err := driver.New(c.store, driver.WithContext(ctx), driver.WithConnectionTimeout(10*time.Second))
	if err != nil {
		return err
	}
	sql.Register(c.name, opener)
	return c.makeLeader(ctx, 0)
}

func (c *copies) launch(ctx context.Context, index int, variables []string) (*exec.Cmd, error) {
	node := exec.CommandContext(ctx, c.program)
	c.commands[index], _ = node.StdinPipe()
	output, _ := node.StdoutPipe()
	c.responses[index], node.Stderr, node.Env = bufio.NewReader(output), c.log, variables
	return node, node.Start()
}

func (c *copies) makeLeader(ctx context.Context, index int) error {
	return eventually(ctx, func() error {
		limited, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		connection, err := client.FindLeader(limited, c.store)
		if err != nil {
			return err
		}
		defer connection.Close()
		leader, err := connection.Leader(limited)
		if err != nil || leader.Address == c.addresses[index] {
			return err
		}
		members, err := connection.Cluster(limited)
		for _, member := range members {
			if member.Address == c.addresses[index] {
				err = connection.Transfer(limited, member.ID)
			}
		}
		if err == nil {
			err = errors.New("another node leads")
		}
		return err
	})
}

// inSwift lets the third copy run a workload. It returns the rate, and its own µs of CPU time for each operation.
func (c *copies) inSwift(work, database string, tasks int, length time.Duration) (rate, cpu float64, err error) {
	if _, err := fmt.Fprintln(c.commands[embedded], work, database, tasks, length.Seconds()); err != nil {
		return 0, 0, err
	}
	_, err = fmt.Fscanln(c.responses[embedded], &rate, &cpu)
	return rate, cpu, err
}

// onAll lets all instances run a workload at once, each with five tasks. It returns the sum of their results.
func (c *copies) onAll(work string, database func(index int) string, length time.Duration) (float64, error) {
	return c.onEach(work, database, [3]int{5, 5, 5}, length)
}

// onEach does the same with a number of tasks for each instance.
func (c *copies) onEach(
	work string, database func(index int) string, tasks [3]int, length time.Duration,
) (sum float64, err error) {
	for index, commands := range c.commands {
		if tasks[index] == 0 {
			continue
		}
		if _, err := fmt.Fprintln(commands, work, database(index), tasks[index], length.Seconds()); err != nil {
			return 0, err
		}
	}
	for index, responses := range c.responses {
		if tasks[index] == 0 {
			continue
		}
		var result, cpu float64
		if _, err := fmt.Fscanln(responses, &result, &cpu); err != nil {
			return 0, err
		}
		sum += result
	}
	return sum, nil
}

// eventually repeats an attempt until it succeeds, for at most a minute.
func eventually(ctx context.Context, attempt func() error) error {
	for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if err := attempt(); err == nil || ctx.Err() != nil || time.Now().After(end) {
			return err
		}
	}
}
