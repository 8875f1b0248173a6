// Does the same as overload.c with go-dqlite, which hangs up at the deadline.
//
// Usage: overload ADDRESS CONNECTIONS RATE SECONDS SQL
package main

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	rate, seconds := must(strconv.ParseFloat(os.Args[3], 64)), must(strconv.ParseFloat(os.Args[4], 64))
	nodes := client.NewInmemNodeStore()
	must(0, nodes.Set(context.Background(), []client.NodeInfo{{Address: os.Args[1]}}))
	sql.Register("dqlite", must(driver.New(nodes)))
	db := must(sql.Open("dqlite", "benchmark"))
	db.SetMaxIdleConns(must(strconv.Atoi(os.Args[2])))

	var successes int64
	start := time.Now()
	for call := 0.0; call < rate*seconds; call++ {
		time.Sleep(time.Duration(call/rate*1e9) - time.Since(start))
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
			defer cancel()
			if _, err := db.ExecContext(ctx, os.Args[5]); err == nil && time.Since(start).Seconds() >= seconds/2 {
				atomic.AddInt64(&successes, 1)
			}
		}()
	}
	fmt.Println(float64(atomic.LoadInt64(&successes)) / (seconds / 2))
}
