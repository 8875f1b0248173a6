package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// The instance that leaves and returns. It neither leads nor runs the workload.
const returning = 1

// syncsOfReturn returns the syncs of a returning node, from its start until its files contain all entries.
func (g *growth) syncsOfReturn(tenants int, folder string) (count float64) {
	tally := folder + "/syncs"
	g.do(func() error { return os.WriteFile(tally, nil, 0o600) })
	g.afterAbsence(tenants, []string{"SLOW_SYNC_TALLY=" + tally}, func() {
		g.awaitReturn(isCurrent)
		g.do(func() error {
			time.Sleep(2 * settling)
			marks, err := os.ReadFile(tally)
			if count = float64(len(marks)); err == nil && count == 0 {
				return errors.New("no sync was counted; SLOW_SYNC_LIBRARY must name slow-sync.so")
			}
			return err
		})
	})
	return count
}

// failoverAtReturn returns the time in ms without writes if the leader ends when a returning node has just got its log.
func (g *growth) failoverAtReturn(tenants int) (pause float64) {
	g.afterAbsence(tenants, nil, func() {
		g.awaitReturn(func(member memberStatus) bool {
			return member.Health == "healthy" || strings.HasSuffix(member.Problem, "entries to apply")
		})
		start := time.Now()
		g.restartLeader(func() error {
			_, _, err := g.ours.inSwift("tenants", fmt.Sprint("0-", tenants), 1, 0)
			pause = time.Since(start).Seconds() * 1000
			return err
		})
	})
	return pause
}

// afterAbsence lets a follower miss ten writes for each tenant, and runs a measurement while its syncs take 5 ms more.
func (g *growth) afterAbsence(tenants int, variables []string, measure func()) {
	if g.err != nil {
		return
	}
	usual := g.ours.nodes[returning].Env
	slow := append(variables, "LD_PRELOAD="+os.Getenv("SLOW_SYNC_LIBRARY"), "SLOW_SYNC_MICROSECONDS=5000")
	g.restartFollower(append(slow, usual...), tenants)
	measure()
	g.restartFollower(usual, 0)
	g.awaitReturn(isCurrent)
}

func (g *growth) restartFollower(variables []string, tenants int) {
	g.do(func() error {
		g.ours.nodes[returning].Process.Kill()
		g.ours.nodes[returning].Wait()
		for missed := 0; missed < 10*tenants; {
			count, _, err := g.ours.inSwift("tenants", fmt.Sprint("0-", tenants), 5, time.Second/4)
			if err != nil {
				return err
			}
			missed += int(count)
		}
		node, err := g.ours.launch(g.ctx, returning, variables)
		if err == nil {
			g.ours.nodes[returning] = node
		}
		return err
	})
}

// A memberStatus is a member in the output of `dqlite status --format json`.
type memberStatus struct {
	Address, Health, Problem, Version string
	Lag                               int
}

func isCurrent(member memberStatus) bool { return member.Health == "healthy" && member.Lag == 0 }

// awaitReturn waits until the returning node responds, and its status meets a condition.
func (g *growth) awaitReturn(condition func(memberStatus) bool) {
	g.do(func() error {
		return eventually(g.ctx, func() error {
			// The command fails while a member is not healthy.
			arguments := []string{"status", "--format", "json", "--members", g.ours.addresses[0]}
			output, _ := exec.CommandContext(g.ctx, g.dqlite, arguments...).Output()
			var status struct{ Members []memberStatus }
			if err := json.Unmarshal(output, &status); err != nil {
				return err
			}
			for _, member := range status.Members {
				if member.Address == g.ours.addresses[returning] && member.Version != "" && condition(member) {
					return nil
				}
			}
			return fmt.Errorf("the returning node does not catch up: %+v", status.Members)
		})
	})
}
