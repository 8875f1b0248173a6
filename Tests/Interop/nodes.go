package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/canonical/go-dqlite/client"
)

// node is a node that runs in its own process and keeps its address across restarts.
type node struct {
	id      uint64
	address string
	command *exec.Cmd // nil if the node is not running
}

// cluster is the state that the cluster checks share.
type cluster struct {
	binary    string
	directory string
	nodes     []*node
}

// node returns the node with the ID. It creates the node if necessary but does not start it.
func (c *cluster) node(id uint64) *node {
	for _, n := range c.nodes {
		if n.id == id {
			return n
		}
	}
	n := &node{id: id, address: fmt.Sprintf("127.0.0.1:%d", reservedPort())}
	c.nodes = append(c.nodes, n)
	return n
}

// infos returns the IDs and addresses of all running nodes.
func (c *cluster) infos() []client.NodeInfo {
	var infos []client.NodeInfo
	for _, n := range c.nodes {
		if n.command != nil {
			infos = append(infos, client.NodeInfo{ID: n.id, Address: n.address})
		}
	}
	return infos
}

// start starts a node and waits until it is ready.
func (t *T) start(id uint64, arguments ...string) *node {
	n := t.cluster.node(id)
	directory := filepath.Join(t.cluster.directory, fmt.Sprint(id))
	command := exec.Command(t.cluster.binary, append([]string{
		"node", "--id", fmt.Sprint(id), "--address", n.address, "--data-dir", directory}, arguments...)...)
	command.Stderr = os.Stderr
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	output, err := command.StdoutPipe()
	t.must(err)
	t.must(command.Start())
	n.command = command
	line := make(chan string, 1)
	go func() {
		text, _ := bufio.NewReader(output).ReadString('\n')
		line <- text
	}()
	select {
	case text := <-line:
		if !strings.HasPrefix(text, "READY ") {
			n.kill()
			t.fatalf("node %d printed %q", id, text)
		}
	case <-time.After(60 * time.Second):
		n.kill()
		t.fatalf("node %d was not ready after a minute", id)
	}
	return n
}

// kill kills a node with SIGKILL.
func (n *node) kill() {
	if n.command == nil {
		return
	}
	n.command.Process.Kill()
	n.command.Wait()
	n.command = nil
}

// stop sends SIGTERM to the given nodes and waits until they have exited.
func (t *T) stop(nodes ...*node) {
	for _, n := range nodes {
		if n.command != nil {
			n.command.Process.Signal(syscall.SIGTERM)
		}
	}
	for _, n := range nodes {
		if n.command == nil {
			continue
		}
		timer := time.AfterFunc(60*time.Second, func() { n.command.Process.Kill() })
		if err := n.command.Wait(); err != nil {
			t.errorf("node %d: %v", n.id, err)
		}
		timer.Stop()
		n.command = nil
	}
}

func (c *cluster) killAll() {
	for _, n := range c.nodes {
		n.kill()
	}
}

// leader returns the leader and a client that is connected to it.
func (t *T) leader() (*node, *client.Client) {
	c, err := client.FindLeader(t.context(), t.store())
	t.must(err)
	info, err := c.Leader(t.context())
	t.must(err)
	return t.cluster.node(info.ID), c
}

// followers returns all running nodes except the leader.
func (t *T) followers() []*node {
	leader, c := t.leader()
	c.Close()
	var followers []*node
	for _, n := range t.cluster.nodes {
		if n != leader && n.command != nil {
			followers = append(followers, n)
		}
	}
	return followers
}

// clientOf returns a client that is connected to the node, which need not be the leader.
func (t *T) clientOf(n *node) *client.Client {
	c, err := client.New(t.context(), n.address)
	t.must(err)
	return c
}

// eventually repeats a check until it succeeds, and fails after 30 seconds.
func (t *T) eventually(what string, isSo func(ctx context.Context) error) {
	deadline := time.Now().Add(30 * time.Second)
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		err := isSo(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.fatalf("%s: %s: failed for 30 seconds: %v", caller(), what, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// reservedPort returns a port that no other program can use while this one runs, because a socket that never listens is
// bound to it.
func reservedPort() int {
	descriptor, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err == nil {
		err = syscall.Bind(descriptor, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}})
	}
	if err == nil {
		// With SO_REUSEADDR on both sockets, Linux allows the node to listen on the port.
		err = syscall.SetsockoptInt(descriptor, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	}
	if err != nil {
		panic(err)
	}
	address, err := syscall.Getsockname(descriptor)
	if err != nil {
		panic(err)
	}
	return address.(*syscall.SockaddrInet4).Port
}
