package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

var usesWrites = flag.Bool("writes", false, "compare Swift's write with and without repeatable")

// compareWrites measures pgbench's transaction in Swift's `write`, with and without `repeatable`.
func compareWrites(ctx context.Context, copy, folder string) error {
	fmt.Printf("Medians of %d alternating rounds of %g s.\n\n", *rounds, *seconds)
	fmt.Println("| Comparison | Clients | First | Second | Ratio | Range |\n| --- | ---: | ---: | ---: | ---: | ---: |")
	for _, roundTrip := range []time.Duration{0, time.Millisecond} {
		err := withInstances(ctx, copy, filepath.Join(folder, roundTrip.String()), roundTrip, (*versus).writes)
		if err != nil {
			return err
		}
	}
	return nil
}

// withInstances gives a body three instances with the tables of pgbench, of which the embedded one leads.
func withInstances(ctx context.Context, copy, folder string, roundTrip time.Duration, body func(*versus)) error {
	v := &versus{ctx: ctx, folder: folder, length: time.Duration(*seconds * 1e9), roundTrip: roundTrip}
	if err := os.Mkdir(folder, 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	defer v.ours.stop()
	v.ours.name = filepath.Base(folder)
	v.do(func() error { return v.ours.start(ctx, copy, folder, roundTrip) })
	v.execute(v.ours.cluster, paymentTables)
	v.do(func() error { return v.ours.makeLeader(ctx, embedded) })
	if v.err == nil {
		body(v)
	}
	v.use(v.ours.cluster, checkBalances)
	if v.err != nil {
		return v.ours.explain(v.err)
	}
	return nil
}

// writes prints the rows for one round trip.
func (v *versus) writes() {
	title := func(place string) string {
		return fmt.Sprintf("%s, round trips of %s: default / repeatable", place, v.roundTrip)
	}
	if v.roundTrip == 0 {
		v.compare(title("On the leader"), 16, v.swiftSide("once", 16), v.swiftSide("closure", 16))
	}
	v.compare(title("On three instances"), 15, v.allSide("once"), v.allSide("closure"))
	// The remote client must not share a process with the leader.
	v.do(func() error { return v.ours.makeLeader(v.ctx, 0) })
	v.compare(title("In a remote client"), 16, v.swiftSide("remote-once", 16), v.swiftSide("remote-closure", 16))
}
