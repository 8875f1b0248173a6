package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

var (
	usesWrites  = flag.Bool("writes", false, "compare Swift's write with and without repeatable")
	earlierCopy = flag.String("earlier", "", "the copy-benchmark of an earlier release, for --writes")
)

// compareWrites measures pgbench's transaction in Swift's `write`, with and without `repeatable`. An earlier release
// runs only the workload "closure", which is repeatable, and has none for a remote client.
func compareWrites(ctx context.Context, copy, folder string) error {
	fmt.Printf("Medians of %d alternating rounds of %g s.\n\n", *rounds, *seconds)
	fmt.Println("| Comparison | Clients | First | Second | Ratio | Range |\n| --- | ---: | ---: | ---: | ---: | ---: |")
	for _, roundTrip := range []time.Duration{0, time.Millisecond} {
		err := withInstances(ctx, copy, filepath.Join(folder, "now"+roundTrip.String()), roundTrip, func(v *versus) {
			if *earlierCopy == "" {
				v.writes(nil)
				return
			}
			v.do(func() error {
				own := filepath.Join(folder, "earlier"+roundTrip.String())
				return withInstances(ctx, *earlierCopy, own, roundTrip, v.writes)
			})
		})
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

// writes prints the rows for one round trip. Without an earlier release, the parameter is nil.
func (v *versus) writes(earlier *versus) {
	title := func(place, sides string) string {
		return fmt.Sprintf("%s, round trips of %s: %s", place, v.roundTrip, sides)
	}
	const once, repeatable = "default / repeatable", "repeatable / earlier release"
	if v.roundTrip == 0 {
		v.compare(title("On the leader", once), 16, v.swiftSide("once", 16), v.swiftSide("closure", 16))
		if earlier != nil {
			v.compare(title("On the leader", repeatable), 16, v.swiftSide("closure", 16), earlier.swiftSide("closure", 16))
		}
	}
	v.compare(title("On three instances", once), 15, v.allSide("once"), v.allSide("closure"))
	if earlier != nil {
		v.compare(title("On three instances", repeatable), 15, v.allSide("closure"), earlier.allSide("closure"))
	}
	// The remote client must not share a process with the leader.
	v.do(func() error { return v.ours.makeLeader(v.ctx, 0) })
	v.compare(title("In a remote client", once), 16, v.swiftSide("remote-once", 16), v.swiftSide("remote-closure", 16))
}
