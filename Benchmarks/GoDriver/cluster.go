package main

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
)

// A cluster has three voters in separate processes. Its name is also that of its driver in database/sql.
type cluster struct {
	name, program string
	// The name with which the driver opens the database.
	source          string
	isC, isPostgres bool
	nodes           []*exec.Cmd
	addresses       []string
	// The time that a link in front of each node adds to a request.
	roundTrip time.Duration
	// Further settings for all nodes.
	variables []string
	// The file with the standard error of all nodes.
	log *os.File
}

func (c *cluster) start(ctx context.Context, folder string) (err error) {
	if c.log, err = os.Create(filepath.Join(folder, c.name+".log")); err != nil {
		return err
	}
	c.source = "benchmark.db"
	var members []client.NodeInfo
	for id := 1; id <= 3; id++ {
		address, err := c.startNode(ctx, strconv.Itoa(id), folder)
		if err != nil {
			return err
		}
		c.addresses = append(c.addresses, address)
		members = append(members, client.NodeInfo{ID: uint64(id), Address: address, Role: client.Voter})
	}
	limited, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	store := client.NewInmemNodeStore()
	if err := store.Set(limited, members); err != nil {
		return err
	}
	leader, err := client.FindLeader(limited, store)
	if err != nil {
		return err
	}
	defer leader.Close()
	for _, member := range members[1:] {
		if err := leader.Add(limited, member); err != nil {
			return err
		}
	}
	dqlite, err := driver.New(store, driver.WithContext(ctx), driver.WithConnectionTimeout(10*time.Second))
	if err != nil {
		return err
	}
	sql.Register(c.name, dqlite)
	return nil
}

// startNode returns the node's address when it is ready. Node 1 starts a cluster, and the others wait to be added.
func (c *cluster) startNode(ctx context.Context, id, folder string) (string, error) {
	address, err := freeAddress()
	if err != nil {
		return "", err
	}
	advertised, err := behindLink(address, c.roundTrip)
	if err != nil {
		return "", err
	}
	directory := filepath.Join(folder, c.name+id)
	arguments := []string{"node", "--id", id, "--address", address, "--advertise", advertised, "--data-dir", directory}
	if c.isC {
		arguments = []string{id, address, directory}
	}
	node := exec.CommandContext(ctx, c.program, arguments...)
	node.Stderr = c.log
	node.Env = append(os.Environ(), c.variables...)
	output, err := node.StdoutPipe()
	if err != nil {
		return "", err
	}
	if err := node.Start(); err != nil {
		return "", err
	}
	c.nodes = append(c.nodes, node)
	if _, err := bufio.NewReader(output).ReadString('\n'); err != nil {
		return "", fmt.Errorf("node %s did not start: %w", id, err)
	}
	return advertised, nil
}

func (c *cluster) stop() {
	for _, node := range c.nodes {
		node.Process.Kill()
		node.Wait()
	}
}

// explain adds the cluster's name and the end of its log to an error.
func (c *cluster) explain(err error) error {
	var log []byte
	if c.log != nil {
		log, _ = os.ReadFile(c.log.Name())
	}
	if len(log) > 2000 {
		log = log[len(log)-2000:]
	}
	return fmt.Errorf("%s: %w\n%s", c.name, err, log)
}
