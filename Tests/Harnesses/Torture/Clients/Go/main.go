// Runs the deferred transactions of the torture test through go-dqlite. DeferredClient.swift describes the arguments,
// the requests, and the responses.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
)

type request struct {
	Reads       []int
	List, Value int
	Interposes  bool
}

type response struct {
	Outcome string  `json:"outcome"`
	Lists   [][]int `json:"lists"`
	Code    int     `json:"code"`
}

func read(ctx context.Context, tx *sql.Tx, list int) ([]int, error) {
	rows, err := tx.QueryContext(ctx, "SELECT value FROM item WHERE list = ? ORDER BY id", list)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	values := []int{}
	for rows.Next() {
		var value int
		if err := rows.Scan(&value); err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, rows.Err()
}

func transact(db *sql.DB, in request, out *response) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	for _, list := range in.Reads {
		values, err := read(ctx, tx, list)
		if err != nil {
			return err
		}
		out.Lists = append(out.Lists, values)
	}
	if in.Interposes {
		if _, err := db.ExecContext(ctx, fmt.Sprintf("PRAGMA user_version = %d", in.Value)); err != nil {
			return err
		}
	}
	if _, err := tx.ExecContext(ctx, "INSERT INTO item (list, value) VALUES (?, ?)", in.List, in.Value); err != nil {
		return err
	}
	out.Outcome = "unknown"
	return tx.Commit()
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func dialer() client.DialFunc {
	if os.Getenv("DQLITE_TLS_CA") == "" {
		return client.DefaultDialFunc
	}
	certificate, err := tls.LoadX509KeyPair(os.Getenv("DQLITE_TLS_CERTIFICATE"), os.Getenv("DQLITE_TLS_KEY"))
	must(err)
	authority, err := os.ReadFile(os.Getenv("DQLITE_TLS_CA"))
	must(err)
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority)
	return client.DialFuncWithTLS(client.DefaultDialFunc, config)
}

func main() {
	var nodes []client.NodeInfo
	for _, address := range strings.Split(os.Args[1], ",") {
		nodes = append(nodes, client.NodeInfo{Address: address})
	}
	store := client.NewInmemNodeStore()
	must(store.Set(context.Background(), nodes))
	dqlite, err := driver.New(store, driver.WithDialFunc(dialer()))
	must(err)
	sql.Register("dqlite", dqlite)
	db, err := sql.Open("dqlite", os.Args[2])
	must(err)
	for requests, responses := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout); requests.More(); {
		var in request
		must(requests.Decode(&in))
		out := response{Outcome: "failed", Lists: [][]int{}}
		var failure driver.Error
		if err := transact(db, in, &out); err == nil {
			out.Outcome = "acknowledged"
		} else if errors.As(err, &failure) {
			out.Code = failure.Code
		}
		must(responses.Encode(out))
	}
}
