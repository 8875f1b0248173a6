package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// An outcome is the result of a round of a standard workload.
type outcome struct {
	rate float64
	// In milliseconds.
	p99 float64
	// For one transaction.
	usage
}

// A usage has the milliseconds of CPU time of all processes of a side, and of this program, which delays the links.
type usage struct{ cpu, links float64 }

// A worker is a process of Benchmarks/StandardBenchmark or Benchmarks/StandardClient.
type worker struct {
	commands  io.Writer
	responses *bufio.Reader
	tasks     int
}

// A histogram counts latencies, as in Benchmarks/StandardBenchmark/Latencies.swift.
type histogram [1000]int

func (w *worker) start(ctx context.Context, path string, arguments ...string) (*exec.Cmd, error) {
	program := exec.CommandContext(ctx, path, arguments...)
	output, _ := program.StdoutPipe()
	w.commands, _ = program.StdinPipe()
	w.responses = bufio.NewReader(output)
	program.Stderr = os.Stderr
	return program, program.Start()
}

// measureWorkers runs one round after a warm-up.
func measureWorkers(workers []worker, command string, length time.Duration, processes []*exec.Cmd) (outcome, error) {
	if _, _, err := runWorkers(workers, command, length/4); err != nil {
		return outcome{}, err
	}
	before := usageOf(processes)
	latencies, passed, err := runWorkers(workers, command, length)
	if err != nil {
		return outcome{}, err
	}
	count := float64(latencies.total())
	return outcome{count / passed, latencies.p99(), usageOf(processes).since(before, count)}, nil
}

// runWorkers returns the latencies of all workers, and the seconds that the slowest one has needed.
func runWorkers(workers []worker, command string, length time.Duration) (sum histogram, longest float64, err error) {
	for _, w := range workers {
		if _, err := fmt.Fprintln(w.commands, command, w.tasks, length.Seconds()); err != nil {
			return sum, 0, err
		}
	}
	for _, w := range workers {
		line, err := w.responses.ReadString('\n')
		words := strings.Fields(line)
		if err != nil || len(words) != 1+len(sum) {
			return sum, 0, fmt.Errorf("a client has failed: %v", err)
		}
		passed, _ := strconv.ParseFloat(words[0], 64)
		longest = math.Max(longest, passed)
		for bucket, word := range words[1:] {
			count, _ := strconv.Atoi(word)
			sum[bucket] += count
		}
	}
	return sum, longest, nil
}

func (h *histogram) total() (sum int) {
	for _, count := range h {
		sum += count
	}
	return sum
}

// p99 returns the middle of the bucket with the 99th percentile, in milliseconds.
func (h *histogram) p99() float64 {
	bucket := len(h) - 1
	for slower := h.total() / 100; slower >= h[bucket]; bucket-- {
		slower -= h[bucket]
	}
	return math.Exp((float64(bucket)+0.5)/40) / 1e6
}

func usageOf(processes []*exec.Cmd) usage {
	var own syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &own)
	return usage{processorTime(processes), float64(own.Utime.Nano()+own.Stime.Nano()) / 1e6}
}

// since returns the growth for each of a number of transactions.
func (u usage) since(before usage, count float64) usage {
	return usage{(u.cpu - before.cpu) / count, (u.links - before.links) / count}
}

// processorTime returns the milliseconds of CPU time of some processes and their children, also those that have ended.
func processorTime(processes []*exec.Cmd) (sum float64) {
	isCounted := map[string]bool{}
	for _, process := range processes {
		isCounted[strconv.Itoa(process.Process.Pid)] = true
	}
	paths, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range paths {
		status, err := os.ReadFile(path)
		if err != nil {
			continue
		}
		// After the program's name come its state, its parent, and later four times in hundredths of a second.
		fields := strings.Fields(string(status[strings.LastIndex(string(status), ")")+1:]))
		if len(fields) > 15 && (isCounted[filepath.Base(filepath.Dir(path))] || isCounted[fields[1]]) {
			for _, field := range fields[11:15] {
				ticks, _ := strconv.ParseFloat(field, 64)
				sum += ticks * 10
			}
		}
	}
	return sum
}
