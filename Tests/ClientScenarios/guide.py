"""Kills, transfers, or cuts off the leader before each request of the function `sell` in docs/clients.md.

That page has it in C and Go, and this file in Python. Further programs take the number of their sale from an earlier
rowid, an earlier count, or an iterator, or are optimistic.

Usage: guide.py DQLITE [--full] [c=PREFIX] [go=go] [python=INTERPRETER]

PREFIX is where the C library is installed. Without --full, the fault comes only before the commit.

Each program gets the members with the leader first, a link to the leader, and its database. It prints `ready`,
waits for a line, sells one item, and prints the stock that is left, or `-` if it does not learn that. While the
link holds its request, another client sells the same item.
"""

import contextlib
import itertools
import os
import pathlib
import re
import signal
import socket
import struct
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "Tests/Harnesses/Support"))
from clients import PATIENCE  # noqa: E402
from link import Link  # noqa: E402
from local_nodes import local_nodes, wait_until  # noqa: E402

MAIN_IN_C = r"""
#include <stdio.h>
int main(int argc, char **argv) {
    dqlite_client *client;
    struct sale sale = {.number = 1, .item = 1};
    int status = dqlite_client_open(argv[argc - 2], argv[argc - 1], &client);
    if (!status) status = dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 60000);
    if (!status && argv[1][0] == '-') status = dqlite_client_set_session_setup(client, "PRAGMA cache_size = 10");
    if (!status) status = dqlite_client_prepare(client, "%s", &sale.insert);
    if (!status) status = dqlite_client_prepare(client, "%s", &sale.take);
    if (!status) puts("ready"), fflush(stdout), getchar(), status = sell(client, &sale);
    return status ? puts(dqlite_client_error_message(client)) : printf("%%d\n", (int)sale.stock_left) < 0;
}
"""

SELL_IN_PYTHON = """
import dqlite

class SoldOut(Exception):
    pass

def sell(connection: dqlite.Connection, number: int, item: int) -> int:
    def try_sale(transaction: dqlite.Connection) -> int:
        (stock,) = transaction.execute("SELECT stock FROM item WHERE id = ?", [item]).fetchone()
        if stock == 0:
            raise SoldOut
        transaction.execute("UPDATE item SET stock = ? WHERE id = ?", [stock - 1, item])
        transaction.execute("INSERT INTO sale (number, item) VALUES (?, ?)", [number, item])
        return stock - 1

    return connection.write(try_sale, repeatable=True)
"""

MAIN_IN_PYTHON = """
import sys
connection = dqlite.connect(sys.argv[2], sys.argv[3], timeout=60)
connection.execute("SELECT 1").fetchall()
input("ready\\n")
print(sell(connection, 1, 1))
"""

# After EARLIER, the first sale has the number 1. The rowid or the count of a lost attempt would give it another one.
EARLIER = "CREATE TABLE IF NOT EXISTS mark (x); REPLACE INTO mark (rowid) VALUES (6), (7), (8)"
TAKE = "UPDATE item SET stock = stock - 1"
SALES = {
    "rowid": f"INSERT INTO sale VALUES (last_insert_rowid() - 7, 1); {TAKE}",
    "count": f"INSERT INTO sale VALUES (changes() * total_changes() - 8, 1); {TAKE}",
}

COUNTS_IN_C = r"""
#include <dqlite-client.h>
#include <stdio.h>
static int sell(dqlite_client *client, void *sql) { return dqlite_client_exec(client, sql); }
int main(int argc, char **argv) {
    dqlite_client *client;
    int status = dqlite_client_open(argv[argc - 2], argv[argc - 1], &client);
    if (!status) status = dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 60000);
    if (!status) status = dqlite_client_set_session_setup(client, "");
    if (!status) status = dqlite_client_exec(client, argv[1]);
    if (!status) puts("ready"), fflush(stdout), getchar();
    if (!status) status = argv[2][0] == 'B' ? sell(client, argv[2]) :
        dqlite_client_write_repeatable(client, sell, argv[2]);
    return puts(status ? dqlite_client_error_message(client) : "-") < 0;
}
"""

COUNTS_IN_PYTHON = """
import dqlite, sys
_, earlier, sql, _, address, database = sys.argv
connection = dqlite.connect(address, database, timeout=60)
connection.executescript(earlier)
input("ready\\n")
if sql.startswith("BEGIN"):
    connection.executescript(sql)
else:
    connection.write(lambda c: c.executescript(sql), repeatable=True)
print("-")
"""

ITERATOR_IN_PYTHON = f"""
import dqlite
def sell(connection, *row):
    def write(rows):
        connection.write(lambda c: c.executemany("INSERT INTO sale VALUES (?, ?)", rows).execute({TAKE!r}))
    try:
        write(iter([row]))
    except dqlite.OperationalError as error:
        assert error.is_temporary
        write([row])
    return "-"
"""

# A batch has no COMMIT, so a comment marks its request.
OPTIMISTIC_SALE = [
    "SELECT stock FROM item", "INSERT INTO sale VALUES (1, 1)", "UPDATE item SET stock = ? /* COMMIT */"]

OPTIMISTIC_IN_C = r"""
#include <dqlite-client.h>
#include <stdio.h>
static dqlite_client_stmt *query, *insert, *update;
static int sell(dqlite_client *client, dqlite_client_batch *writes, void *left) {
    (void)client;
    int status = dqlite_client_step(query);
    if (status != DQLITE_CLIENT_ROW) return status;
    status = dqlite_client_bind_int64(update, 1, *(int *)left = (int)dqlite_client_column_int64(query, 0) - 1);
    if (!status) status = dqlite_client_batch_add(writes, insert, 1);
    return status ? status : dqlite_client_batch_add(writes, update, 1);
}
int main(int argc, char **argv) {
    dqlite_client *client;
    dqlite_client_batch *writes;
    int left, status = dqlite_client_open(argv[argc - 2], argv[argc - 1], &client);
    if (!status) status = dqlite_client_set_option(client, DQLITE_CLIENT_CALL_TIMEOUT_MS, 60000);
    if (!status) status = dqlite_client_prepare(client, argv[1], &query);
    if (!status) status = dqlite_client_prepare(client, argv[2], &insert);
    if (!status) status = dqlite_client_prepare(client, argv[3], &update);
    if (!status) status = dqlite_client_batch_new(client, &writes);
    if (!status) puts("ready"), fflush(stdout), getchar();
    if (!status) status = dqlite_client_optimistic_repeatable(client, writes, sell, &left);
    return status ? puts(dqlite_client_error_message(client)) : printf("%d\n", left) < 0;
}
"""

OPTIMISTIC_IN_PYTHON = f"""
import dqlite
def sell(connection, *_):
    def try_sale(snapshot, writes):
        query, insert, update = {OPTIMISTIC_SALE}
        (stock,) = snapshot.execute(query).fetchone()
        writes.add(insert)
        writes.add(update, [stock - 1])
        return stock - 1
    return connection.optimistic(try_sale, repeatable=True)[0]
"""

# go-dqlite always connects to the address that the leader advertises.
MAIN_IN_GO = """package main
import ("context"; "database/sql"; "fmt"; "net"; "os"; "strings"; "time")
import ("github.com/canonical/go-dqlite/client"; "github.com/canonical/go-dqlite/driver")
func main() {
    ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
    defer cancel()
    members, nodes, isReady := []client.NodeInfo{}, client.NewInmemNodeStore(), false
    for _, address := range strings.Split(os.Args[1], ",") {
        members = append(members, client.NodeInfo{Address: address})
    }
    nodes.Set(ctx, members)
    dqlite, _ := driver.New(nodes, driver.WithDialFunc(func(ctx context.Context, address string) (net.Conn, error) {
        if !isReady && address == members[0].Address { address = os.Args[2] }
        return client.DefaultDialFunc(ctx, address)
    }))
    sql.Register("dqlite", dqlite)
    db, _ := sql.Open("dqlite", os.Args[3])
    if err := db.PingContext(ctx); err != nil { panic(err) }
    isReady = true
    fmt.Println("ready")
    fmt.Scanln()
    if err := sell(ctx, db, 1, 1); err != nil { panic(err) }
    fmt.Println("-")
}
"""


def example(name):
    guide = (ROOT / "docs/clients.md").read_text()
    (code,) = re.findall(rf"^```\w+\n((?://|#) {re.escape(name)}\n.*?)^```$", guide, re.MULTILINE | re.DOTALL)
    return code


def with_counts(*command):
    """Returns programs that send their sale in a callback, and as a plain call."""
    return {
        f"{name}-{form}": [*command, EARLIER, sql]
        for name, sale in SALES.items() for form, sql in [("write", sale), ("plain", f"BEGIN; {sale}; COMMIT")]}


def build(language, tool):
    """Returns the commands of a language's programs, by their names."""
    if language == "python":
        pathlib.Path("sell.py").write_text(SELL_IN_PYTHON + MAIN_IN_PYTHON)
        return {
            "python": [tool, "sell.py"], "iterator": [tool, "-c", ITERATOR_IN_PYTHON + MAIN_IN_PYTHON],
            "python-optimistic": [tool, "-c", OPTIMISTIC_IN_PYTHON + MAIN_IN_PYTHON],
            **{f"python-{name}": command for name, command in with_counts(tool, "-c", COUNTS_IN_PYTHON).items()}}
    if language == "go":
        pathlib.Path("sell.go").write_text(example("sell.go"))
        pathlib.Path("main.go").write_text(MAIN_IN_GO)
        variables = {"GO111MODULE": "off", "GOFLAGS": "", "GOPATH": "/usr/share/gocode"}
        subprocess.run([tool, "build", "-o", "in-go", "sell.go", "main.go"], env=os.environ | variables, check=True)
        return {"go": ["./in-go"]}
    code = example("sell.c")
    pathlib.Path("sell.c").write_text(code + MAIN_IN_C % tuple(re.findall(r"; +// ([A-Z].*)", code)))
    pathlib.Path("counts.c").write_text(COUNTS_IN_C)
    pathlib.Path("optimistic.c").write_text(OPTIMISTIC_IN_C)
    for name in "sell", "counts", "optimistic":
        subprocess.run(["cc", "-std=c11", "-Wall", "-Wextra", "-Werror", "-pthread", f"-I{tool}/include", f"{name}.c",
                        f"{tool}/lib/libdqlite-client.a", "-lprotobuf-c", "-o", name], check=True)
    return {
        "c": ["./sell"], "session": ["./sell", "--session"], "optimistic": ["./optimistic", *OPTIMISTIC_SALE],
        **with_counts("./counts")}


def leads(node):
    """Asks a node for the leader, in the dqlite encoding."""
    with contextlib.suppress(ConnectionError), socket.create_connection(("127.0.0.1", node.port), PATIENCE) as link:
        link.sendall(struct.pack("<QIB3xQ", 1, 1, 0, 0))
        return node.address.encode() in link.recv(1024)
    return False


class Trial:
    """One run of all programs, each with its own database."""

    def __init__(self, nodes, programs):
        self.nodes, self.programs = nodes, programs

    def command(self, verb, *arguments):
        members = ",".join(node.address for node in self.nodes)
        command = [self.nodes[0].program, *verb.split(), "--members", members, *arguments]
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=PATIENCE)

    def sql(self, database, sql):
        result = self.command("sql", "--format", "csv", database, sql)
        assert result.returncode == 0
        return result.stdout.split()[1:]

    def find_leader(self):
        found = []
        wait_until(lambda: found.extend(
            node for line in self.command("member list").stdout.splitlines() for node in self.nodes
            if "leader" in line and node.address in line) or found)
        return found[0]

    def run(self, fault, text, skips):
        """Returns the names of the programs whose request the fault has preceded."""
        for name in self.programs:
            self.sql(name, """BEGIN; CREATE TABLE IF NOT EXISTS sale (number UNIQUE, item); DELETE FROM sale;
                CREATE TABLE IF NOT EXISTS item (id INTEGER PRIMARY KEY, stock); REPLACE INTO item VALUES (1, 10);
                COMMIT""")
        leader = self.find_leader()
        members = ",".join(node.address for node in sorted(self.nodes, key=lambda node: node is not leader))
        with contextlib.ExitStack() as stack:
            running = {}
            for name, command in self.programs.items():
                link = stack.enter_context(Link(leader.port))
                process = stack.enter_context(subprocess.Popen(
                    [*command, members, link.address, name], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
                stack.callback(process.kill)
                assert (line := process.stdout.readline()) == "ready\n", f"{name}: {line}"
                running[name] = link, process
            for link, process in running.values():
                link.holds, link.skips = text, skips
                print(file=process.stdin, flush=True)
            wait_until(lambda: all(link.held or process.poll() is not None for link, process in running.values()))
            held = [name for name, (link, _) in running.items() if link.held]
            if fault == "kill":
                leader.kill()
            elif fault == "partition":
                self.cut_off(leader, [link for link, _ in running.values()])
            else:
                # An election can make a transfer fail.
                wait_until(lambda: self.command("transfer").returncode == 0)
            for name in held:
                self.sql(name, "BEGIN; INSERT INTO sale VALUES (2, 1); UPDATE item SET stock = stock - 1; END")
            for link, _ in running.values():
                link.release()
            for name, (_, process) in running.items():
                self.judge(name, process.communicate(timeout=2 * PATIENCE)[0].strip(), name in held)
        if fault == "kill":
            leader.start()
        return held

    def cut_off(self, leader, links):
        """Lets the leader run the held requests, and tell its clients that it has lost them. No entry leaves it."""
        others = [node for node in self.nodes if node is not leader]
        for node in others:
            node.send_signal(signal.SIGSTOP)
        for link in links:
            link.release()
        wait_until(lambda: not leads(leader))
        # This drops what has arrived in their sockets.
        for node in others:
            node.kill()
        leader.send_signal(signal.SIGSTOP)
        for node in others:
            node.start(waits=False)
        wait_until(lambda: any(map(leads, others)))
        leader.send_signal(signal.SIGCONT)

    def judge(self, name, answer, has_rival):
        sales = [row.split(",") for row in self.sql(name, "SELECT number, stock FROM sale, item ORDER BY sale.rowid")]
        numbers = [number for number, _ in sales]
        assert sorted(numbers) == ["1", "2"][:1 + has_rival], f"{name} has answered {answer!r}, and left {sales}"
        assert int(sales[0][1]) == 10 - len(sales), f"{name} has left {sales}"
        assert answer in ("-", str(9 - numbers.index("1"))), f"{name} has answered {answer!r} after {sales}"


def main(dqlite, *arguments):
    dqlite = os.path.abspath(dqlite)
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder), local_nodes(dqlite, 3) as nodes:
        programs = {}
        for language, _, tool in (argument.partition("=") for argument in arguments if argument != "--full"):
            programs |= build(language, tool)
        assert programs, __doc__
        for node in nodes:
            joins = ["--join", nodes[0].address] if node is not nodes[0] else []
            node.start("--election-timeout", "800ms", "--heartbeat-interval", "50ms", *joins)
        trial = Trial(nodes, programs)
        for fault in "kill", "transfer", "partition":
            if "--full" not in arguments:
                assert trial.run(fault, b"COMMIT", 0) == list(programs)
                print(f"{fault} before the commit: {', '.join(programs)}")
                continue
            for skips in itertools.count():
                if not (held := trial.run(fault, b"", skips)):
                    break
                print(f"{fault} before request {skips + 1}: {', '.join(held)}", flush=True)
            # Each example sends at least BEGIN, two statements, and COMMIT.
            assert skips >= 4


if __name__ == "__main__":
    main(*sys.argv[1:])
