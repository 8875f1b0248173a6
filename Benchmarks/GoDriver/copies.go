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

// The copies are two nodes with early responses, and a third one inside Benchmarks/CopyBenchmark.
type copies struct {
	cluster
	store     client.NodeStore
	addresses []string
	commands  io.Writer
	responses *bufio.Reader
}

const embedded = 2

func (c *copies) start(ctx context.Context, dqlite, copy, folder string, roundTrip time.Duration) (err error) {
	c.name, c.source, c.store = "copies"+roundTrip.String(), "benchmark.db", client.NewInmemNodeStore()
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
	for index, address := range own {
		node := exec.CommandContext(ctx, dqlite, "node")
		if index == embedded {
			node = exec.CommandContext(ctx, copy)
			c.commands, _ = node.StdinPipe()
			output, _ := node.StdoutPipe()
			c.responses = bufio.NewReader(output)
		}
		node.Stderr = c.log
		node.Env = append(os.Environ(), "DQLITE_ADDRESS="+address, "DQLITE_ADVERTISE="+c.addresses[index],
			"DQLITE_MEMBERS="+strings.Join(c.addresses, ","), "DQLITE_EARLY_RESPONSES=yes",
			fmt.Sprintf("DQLITE_DATA=%s/copy%d", folder, index))
		if err := node.Start(); err != nil {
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
	if _, err := fmt.Fprintln(c.commands, work, database, tasks, length.Seconds()); err != nil {
		return 0, 0, err
	}
	_, err = fmt.Fscanln(c.responses, &rate, &cpu)
	return rate, cpu, err
}

// eventually repeats an attempt until it succeeds, for at most a minute.
func eventually(ctx context.Context, attempt func() error) error {
	for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if err := attempt(); err == nil || ctx.Err() != nil || time.Now().After(end) {
			return err
		}
	}
}
