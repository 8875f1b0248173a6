// Selects rows by key with go-dqlite, and prints the selects per second. It calls the driver directly, because
// database/sql would add work that the C client does not do.
//
// Usage: selects ADDRESS COUNT
package main

import (
	"context"
	sqldriver "database/sql/driver"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	ctx := context.Background()
	count, err := strconv.ParseInt(os.Args[2], 10, 64)
	check(err)
	nodes := client.NewInmemNodeStore()
	check(nodes.Set(ctx, []client.NodeInfo{{Address: os.Args[1]}}))
	dqlite, err := driver.New(nodes)
	check(err)
	connection, err := dqlite.Open("benchmark")
	check(err)
	statement, err := connection.Prepare("SELECT id, name FROM item WHERE id = ?")
	check(err)

	row := make([]sqldriver.Value, 2)
	start := time.Now()
	for index := int64(0); index < count; index++ {
		key := index*7919%10000 + 1
		parameters := []sqldriver.NamedValue{{Ordinal: 1, Value: key}}
		rows, err := statement.(sqldriver.StmtQueryContext).QueryContext(ctx, parameters)
		check(err)
		check(rows.Next(row))
		if row[0].(int64) != key || len(row[1].(string)) != 100 {
			panic("wrong result")
		}
		check(rows.Close())
	}
	fmt.Println(float64(count) / time.Since(start).Seconds())
}
