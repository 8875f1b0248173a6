package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

var leaseNames = []string{"selects", "inserts", "transactions", "instances"}

// The value of --leases on each side. The first one is the default.
var leaseSettings = [2]string{"no", "yes"}

// compareWithLeases measures what the rounds of heartbeats cost that confirm reads.
func compareWithLeases(ctx context.Context, dqlite, copy, folder string) error {
	if err := checkSelection(leaseNames); err != nil {
		return err
	}
	fmt.Printf("Medians of %d alternating rounds of %g s.\n\n", *rounds, *seconds)
	fmt.Println("| Operation | Clients | Default /s | With leases /s | Ratio | Range |")
	fmt.Println("| --- | ---: | ---: | ---: | ---: | ---: |")
	v := &versus{ctx: ctx, folder: folder, length: time.Duration(*seconds * 1e9)}
	if isSelected("selects", "inserts", "transactions") {
		v.leasesInGo(dqlite)
	}
	if isSelected("instances") {
		v.leasesInSwift(copy)
	}
	return v.err
}

func (v *versus) leasesInGo(dqlite string) {
	var sides [2]cluster
	for index, setting := range leaseSettings {
		side := &sides[index]
		side.name = "leases-" + setting
		side.program = dqlite
		side.variables = []string{"DQLITE_LEASES=" + setting}
		defer side.stop()
		v.do(func() error { return side.start(v.ctx, v.folder) })
	}
	for _, row := range []struct {
		name  string
		count int
	}{{"selects", 1}, {"selects", 16}, {"inserts", 1}, {"inserts", 16}, {"transactions", 1}} {
		if works, _ := selectWorkloads(row.name); isSelected(row.name) {
			v.compare(works[0].title+" in Go, loopback", row.count,
				v.goSide(&sides[0], works[0], row.count), v.goSide(&sides[1], works[0], row.count))
		}
	}
}

func (v *versus) leasesInSwift(copy string) {
	var sides [2]copies
	for index, setting := range leaseSettings {
		side, folder := &sides[index], filepath.Join(v.folder, "instances-"+setting)
		side.name = "leases-" + setting + "-"
		side.variables = []string{"DQLITE_LEASES=" + setting}
		defer side.stop()
		v.do(func() error { return os.Mkdir(folder, 0o700) })
		v.do(func() error { return side.start(v.ctx, copy, folder, 200*time.Microsecond) })
		v.use(side.cluster, fillItems)
	}
	// The first instance leads.
	for _, row := range []struct {
		title, work string
		tasks       [3]int
	}{
		{"`DqliteClient`", "select", [3]int{0, 0, 16}},
		{"both followers", "embedded-select", [3]int{0, 8, 8}},
		{"all three instances", "embedded-select", [3]int{5, 5, 6}},
		{"the leader", "embedded-select", [3]int{16, 0, 0}},
	} {
		on := func(c *copies) side {
			return func() (float64, error) {
				return c.onEach(row.work, func(int) string { return c.source }, row.tasks, v.length)
			}
		}
		v.compare("Select a row by key from "+row.title+", 0.2 ms", 16, on(&sides[0]), on(&sides[1]))
	}
}
