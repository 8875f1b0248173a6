package main

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"math/rand"
	"time"

	"github.com/canonical/go-dqlite/driver"
)

// The samples of one client in a round.
type samples struct {
	// The number of operations. One that crosses an end of the round counts partially, because a round can have few.
	completed float64
	// In milliseconds. An operation that ends after the round counts here too, so that long waits are not lost.
	latencies []float64
	err       error
}

// measure runs one round after a warm-up, and returns the operations per second and their latencies.
func measure(
	ctx context.Context, c *cluster, work workload, count int, length time.Duration,
) (rate float64, latencies []float64, err error) {
	database, err := sql.Open(c.name, c.source)
	if err != nil {
		return 0, nil, err
	}
	defer database.Close()
	if err := work.setUp(database); err != nil {
		return 0, nil, err
	}
	sessions := make([]session, count)
	for index := range sessions {
		s := &sessions[index]
		s.random = rand.New(rand.NewSource(time.Now().UnixNano() + int64(index)))
		s.prepared, s.isPostgres = map[string]*sql.Stmt{}, c.isPostgres
		if s.connection, err = database.Conn(ctx); err != nil {
			return 0, nil, err
		}
		defer s.connection.Close()
		if s.statement, err = s.connection.PrepareContext(ctx, work.sql); err != nil {
			return 0, nil, err
		}
	}

	begin := time.Now().Add(length / 10)
	results := make(chan samples)
	for index := range sessions {
		go func(s *session) { results <- s.repeat(work, begin, begin.Add(length)) }(&sessions[index])
	}
	for range sessions {
		result := <-results
		rate += result.completed / length.Seconds()
		latencies = append(latencies, result.latencies...)
		if result.err != nil {
			err = result.err
		}
	}
	return rate, latencies, err
}

func (s *session) repeat(work workload, begin, end time.Time) (result samples) {
	for start := time.Now(); result.err == nil && (start.Before(end) || result.latencies == nil); {
		result.err = s.retry(work)
		now := time.Now()
		if now.After(begin) && now.After(start) {
			result.latencies = append(result.latencies, now.Sub(start).Seconds()*1000)
			inside := math.Min(now.Sub(begin).Seconds(), end.Sub(begin).Seconds()) -
				math.Max(start.Sub(begin).Seconds(), 0)
			result.completed += inside / now.Sub(start).Seconds()
		}
		start = now
	}
	return result
}

// retry repeats an operation after SQLITE_BUSY, as users of C dqlite must. It waits as long as cluster-benchmark does.
func (s *session) retry(work workload) error {
	const first, longest = 10 * time.Millisecond, 100 * time.Millisecond
	for limit := first; ; limit *= 2 {
		err := work.run(s)
		if err == nil {
			return nil
		}
		var failure driver.Error
		if !errors.As(err, &failure) || failure.Code&0xff != driver.ErrBusy {
			return err
		}
		if limit > longest {
			limit = longest
		}
		time.Sleep(time.Duration(s.random.Int63n(int64(limit))))
	}
}
