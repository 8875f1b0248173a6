package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	_ "github.com/lib/pq"
)

// A postgres is a primary and two standbys. A commit waits until it is synced on the primary and on either standby.
type postgres struct {
	cluster
	programs string
	// The options with which the programs of PostgreSQL reach the primary, as clients and standbys do.
	options []string
	// The folder of the servers' files, and the user who owns them, or nil for the current one.
	folder string
	owner  *syscall.Credential
}

func (p *postgres) start(ctx context.Context, folder string, roundTrip time.Duration) (err error) {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(found) == 0 {
		return errors.New("the comparison needs Debian's package postgresql")
	}
	p.name, p.programs, p.isPostgres = "postgres", found[len(found)-1], true
	if p.log, err = os.Create(filepath.Join(folder, "postgres.log")); err != nil {
		return err
	}
	// The owner may have no access to the benchmark's own folder.
	if p.folder, err = os.MkdirTemp("/var/tmp", "go-benchmark-postgres-"); err != nil {
		return err
	}
	// Without a password, any user of this machine could run commands as the benchmark's user.
	secret := filepath.Join(p.folder, "password")
	os.Setenv("PGPASSWORD", password)
	if err := os.WriteFile(secret, []byte(password), 0o600); err != nil {
		return err
	}
	if err := p.chooseOwner(p.folder, secret); err != nil {
		return err
	}
	primary := filepath.Join(p.folder, "primary")
	// Without a locale, PostgreSQL compares texts by their bytes, as SQLite does.
	options := []string{"-D", primary, "-U", "postgres", "-A", "scram-sha-256", "--pwfile", secret, "--no-locale"}
	if _, err := p.run(ctx, "initdb", options...); err != nil {
		return err
	}
	address, err := p.startServer(primary, "-c", "synchronous_standby_names=ANY 1 (*)")
	if err != nil {
		return err
	}
	if address, err = behindLink(address, roundTrip); err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(address)
	p.addresses = []string{address}
	p.options = []string{"-h", host, "-p", port, "-U", "postgres"}
	p.source = fmt.Sprintf("host=%s port=%s user=postgres sslmode=disable", host, port)
	if err := p.waitFor(ctx, "SELECT true"); err != nil {
		return err
	}
	for _, name := range []string{"standby1", "standby2"} {
		standby := filepath.Join(p.folder, name)
		if _, err := p.run(ctx, "pg_basebackup", append(p.options, "-D", standby, "-R", "-c", "fast")...); err != nil {
			return err
		}
		if _, err := p.startServer(standby); err != nil {
			return err
		}
	}
	return p.waitFor(ctx, "SELECT count(*) = 2 FROM pg_stat_replication WHERE sync_state = 'quorum'")
}

// chooseOwner gives files to the user nobody if this program runs as root, because PostgreSQL needs another user.
func (p *postgres) chooseOwner(paths ...string) error {
	if os.Getuid() != 0 {
		return nil
	}
	nobody, err := user.Lookup("nobody")
	if err != nil {
		return err
	}
	id, _ := strconv.Atoi(nobody.Uid)
	group, _ := strconv.Atoi(nobody.Gid)
	p.owner = &syscall.Credential{Uid: uint32(id), Gid: uint32(group)}
	for _, path := range paths {
		if err := os.Chown(path, id, group); err != nil {
			return err
		}
	}
	return nil
}

// command prepares a program of PostgreSQL to run as the owner of the files.
func (p *postgres) command(ctx context.Context, program string, arguments ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, filepath.Join(p.programs, program), arguments...)
	command.Dir = p.folder
	command.Stderr = p.log
	command.SysProcAttr = &syscall.SysProcAttr{Credential: p.owner}
	return command
}

func (p *postgres) startServer(directory string, options ...string) (string, error) {
	address, err := freeAddress()
	if err != nil {
		return "", err
	}
	host, port, _ := net.SplitHostPort(address)
	options = append(options, "-D", directory, "-h", host, "-p", port, "-k", "")
	server := p.command(context.Background(), "postgres", options...)
	if err := server.Start(); err != nil {
		return "", err
	}
	p.nodes = append(p.nodes, server)
	return address, nil
}

// stop lets each server end its own processes at once, and removes the files.
func (p *postgres) stop() {
	for _, server := range p.nodes {
		server.Process.Signal(syscall.SIGQUIT)
		server.Wait()
	}
	os.RemoveAll(p.folder)
}

func (p *postgres) waitFor(ctx context.Context, condition string) error {
	database, err := sql.Open(p.name, p.source)
	if err != nil {
		return err
	}
	defer database.Close()
	return eventually(ctx, func() error {
		holds := false
		if err := database.QueryRow(condition).Scan(&holds); err != nil || holds {
			return err
		}
		return errors.New("not true: " + condition)
	})
}

func (p *postgres) run(ctx context.Context, program string, arguments ...string) ([]byte, error) {
	return p.command(ctx, program, arguments...).Output()
}

// pgbench runs a script with prepared statements, for whole seconds. Without a script, it runs its own transaction.
func (p *postgres) pgbench(ctx context.Context, script string, clients int, length time.Duration) (tally, error) {
	whole := strconv.Itoa(int((length + time.Second - 1) / time.Second))
	options := append(p.options, "-n", "-M", "prepared", "-c", strconv.Itoa(clients), "-T", whole)
	if script != "" {
		options = append(options, "-f", "-")
	}
	command := p.command(ctx, "pgbench", append(options, "postgres")...)
	command.Stdin = strings.NewReader(script)
	output, err := command.Output()
	found := regexp.MustCompile(`(?s)actually processed: (\d+).*tps = ([\d.]+)`).FindStringSubmatch(string(output))
	if err != nil || found == nil {
		return tally{}, fmt.Errorf("pgbench has failed: %v", err)
	}
	return parseTally(found[1] + " " + found[2])
}
