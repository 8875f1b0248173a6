"""Tests libdqlite-client and the examples of docs/clients.md. Start this through scripts/test-clients.

Usage: run.py DQLITE [PYTHON]

With PYTHON, an interpreter that has the packages of requirements.txt, it runs the long tests instead: the drivers on
PyPI, the example in Go, and a fault before each request of the examples.
"""

import contextlib
import os
import pathlib
import re
import shlex
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
from types import SimpleNamespace

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "Harnesses/Support"))
from local_nodes import LocalNode, local_nodes, wait_until

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
BINDINGS = ROOT / "Sources/CDqliteProtocol"
CLIENT = ROOT / "Sources/CDqliteClient"
GUIDE = (ROOT / "docs/clients.md").read_text() + (ROOT / "docs/protocol.md").read_text()
WARNINGS = ["-Wall", "-Wextra", "-Werror"]
# Tests that expect no errors need a leader that stays even on a busy machine. Tests that kill it should be fast.
CALM = ["--election-timeout", "30s", "--commit-timeout", "60s"]
QUICK = ["--election-timeout", "400ms", "--heartbeat-interval", "50ms"]
TIME_LIMIT = 300


def run(*command, **environment):
    """Runs a command that must succeed, and returns its output."""
    return subprocess.run(
        command, env=os.environ | environment, stdout=subprocess.PIPE, text=True, check=True, timeout=TIME_LIMIT).stdout


@contextlib.contextmanager
def started(*command):
    """Runs a command with pipes for its input and output, until the end of the block or the time limit."""
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1) as process:
        timer = threading.Timer(TIME_LIMIT, process.kill)
        timer.start()
        try:
            yield process
        finally:
            timer.cancel()
            process.kill()


@contextlib.contextmanager
def running(dqlite, *flags, size=3):
    """Runs a cluster until the end of the block. The flags are for `dqlite node`."""
    with local_nodes(dqlite, size) as nodes:
        for node in nodes:
            # Unlike --members, --join needs no election, so a cluster with a long election timeout forms quickly too.
            node.start(*flags, *(["--join", nodes[0].address] if node is not nodes[0] else []))
        by_address = {node.address: node for node in nodes}
        yield SimpleNamespace(nodes=by_address, addresses=list(by_address), members=",".join(by_address))


def example(name, cluster):
    """Saves the example of the guide whose first line is a comment with this file name."""
    (code,) = re.findall(rf"^```\w+\n((?://|#) {re.escape(name)}\n.*?)^```$", GUIDE, re.MULTILINE | re.DOTALL)
    addresses = {f"127.0.0.1:900{number}": address for number, address in enumerate(cluster.addresses, 1)}
    pathlib.Path(name).write_text(re.sub(r"127\.0\.0\.1:900\d", lambda match: addresses[match[0]], code))
    return name


def build_go(program, *files):
    run("go", "build", "-o", program, *files, GO111MODULE="off", GOFLAGS="", GOPATH="/usr/share/gocode")


def expect(actual, expected):
    assert actual == expected, f"expected {expected!r}, but got {actual!r}"


def disturb(verb: str, node: LocalNode, cluster: SimpleNamespace) -> None:
    """Performs a fault or a repair for `command` of support.h."""
    if verb == "transfer":
        # An election can make a transfer fail.
        command = [node.program, "transfer", "--members", cluster.members]
        wait_until(lambda: subprocess.run(command, stdout=subprocess.DEVNULL, timeout=TIME_LIMIT).returncode == 0)
    elif verb == "freeze":
        node.send_signal(signal.SIGSTOP)
    elif verb in ("freeze-others", "resume-others"):
        for other in set(cluster.nodes.values()) - {node}:
            other.send_signal(signal.SIGSTOP if verb == "freeze-others" else signal.SIGCONT)
    else:
        {"kill": node.kill, "stop": node.stop, "start": node.start}[verb]()


def make_locale():
    """Compiles the locale "comma". It lacks most categories, so localedef exits with 1."""
    pathlib.Path("characters").write_text("CHARMAP\n<U0000>..<U007F> \\x00\nEND CHARMAP\n")
    source = 'LC_NUMERIC\ndecimal_point ","\nthousands_sep "."\ngrouping 3\nEND LC_NUMERIC\n'
    subprocess.run(["localedef", "--quiet", "--force", "--charmap=./characters", "./comma"], input=source, text=True)


def test_with_sanitizers(dqlite):
    make_locale()
    run("clang", "-fuse-ld=lld", "-g", "-O1", "-fsanitize=address,undefined", "-fno-sanitize-recover=all",
        "-pthread", *WARNINGS, "-Wl,--wrap=clock_gettime,--wrap=poll,--wrap=sched_yield",
        f"-I{CLIENT}/include", f"-I{BINDINGS}/include", *CLIENT.glob("*.c"), *HERE.glob("*.c"),
        *BINDINGS.glob("*.c"), "-lprotobuf-c", "-DDQLITE_CLIENT_OPENSSL", "-lssl", "-lcrypto", "-lsqlite3",
        "-o", "tests")
    run("./tests", "mocks")
    run("./tests", "tokens", ROOT / "Tests/DqliteSQLTests/statements.txt")
    parts = [
        ("statements", CALM, 3), ("failover", QUICK, 3),
        ("limits", [*CALM, "--maximum-transaction-duration", "500ms"], 1),
    ]
    for name, flags, size in parts:
        with running(dqlite, *flags, size=size) as cluster, started("./tests", name, cluster.members) as tests:
            for verb, address in map(str.split, tests.stdout):
                disturb(verb, cluster.nodes[address], cluster)
                tests.stdin.write("\n")
            expect(tests.wait(), 0)


def test_scenarios(dqlite):
    command = [sys.executable, "-B", ROOT / "Tests/ClientScenarios/scenarios.py", dqlite]
    run(*command, "c=./tests scenario", "swift=" + shlex.quote(str(ROOT / os.environ["SCENARIO_CLIENT"])))
    # The overload of three programs at once is too much for a small machine.
    run(*command, "session=./tests scenario --session", "renewing=./tests scenario --renewing")


def announced_name(command):
    """Returns the name in a client's handshake, as a proxy sees it. PORT in the command stands for the proxy's port."""
    names = []
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.sni_callback = lambda connection, name, context: names.append(name)
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        proxy.settimeout(TIME_LIMIT)
        with started(*(str(word).replace(":PORT", f":{proxy.getsockname()[1]}") for word in command)):
            while not names:
                with contextlib.suppress(ssl.SSLError, ConnectionError), proxy.accept()[0] as connection:
                    context.wrap_socket(connection, server_side=True)
    return names[0]


def test_tls(dqlite):
    print("TLS")
    run(dqlite, "certificates", "tls", "--nodes", "127.0.0.1,localhost", "--client", "shop,reader")
    run(dqlite, "certificates", "tls", "--nodes", "localhost", "--node-name", "named")
    run(dqlite, "certificates", "other", "--client", "shop")
    pathlib.Path("permissions").write_text("shop write shop\nreader read shop\n")

    def check(expected, address, client="tls/shop", ca="tls/ca.crt", name=""):
        output = run("./tests", "tls", address, f"{client}.crt", f"{client}.key", ca, name, "120000")
        assert expected in output, f"expected {expected!r}, but got {output!r}"

    def files(name):
        return [f"--tls-certificate=tls/{name}.crt", f"--tls-key=tls/{name}.key", "--tls-ca=tls/ca.crt"]

    def flags(name):
        return [*files(name), *CALM]

    with running(dqlite, *flags("named"), "--permissions=permissions", size=2) as cluster:
        # The follower names the leader by an address that the certificate lacks.
        follower = cluster.addresses[1].replace("127.0.0.1", "localhost")
        check("success", follower)
        check("success", cluster.members, name="localhost")
        check("success", cluster.members, name="localhost.")
        check("wrong name", cluster.members)
        check("not authorized", follower, client="tls/reader")
        check("from another authority", cluster.members, ca="other/ca.crt")
        check("unknown ca", cluster.members, client="other/shop", name="localhost")
        check("cannot use missing.crt", follower, client="missing")
    with running(dqlite, size=1) as cluster:
        check("does not use TLS", cluster.members)
    for host, name, announced in [
        ("localhost", "", "localhost"), ("127.0.0.1", "db.example.", "db.example"), ("127.0.0.1", "", None),
    ]:
        in_c = ["./tests", "tls", f"{host}:PORT", "tls/shop.crt", "tls/shop.key", "tls/ca.crt", name, "120000"]
        in_swift = [dqlite, "sql", f"--members={host}:PORT", *files("shop"), "shop", "SELECT 1"]
        expect(announced_name(in_c), announced)
        expect(announced_name(in_swift + [f"--tls-server-name={name}"] * bool(name)), announced)
    with running(dqlite, *flags("node")) as cluster:
        print("secure.go")
        build_go("secure", example("secure.go", cluster))
        expect(run("./secure"), "1\n")
    run("make", "-s", "-C", ROOT, "install-c", f"PREFIX={os.getcwd()}/with-tls", "TLS=openssl",
        CFLAGS=" ".join(["-O2", "-Wpedantic", "-Wconversion", "-Wshadow", *WARNINGS]), PATH="/usr/bin:/bin")
    assert "libssl.so" in run("readelf", "-d", "with-tls/lib/libdqlite-client.so")


def test_installation():
    """Installs the library, and returns the flags for programs that use it."""
    print("installation")
    prefix = pathlib.Path("a prefix").resolve()
    strict = " ".join(["-O2", "-Wpedantic", "-Wconversion", "-Wshadow", *WARNINGS])
    # Swift is not in these folders.
    run("make", "-s", "-C", ROOT, "install-c", f"PREFIX={prefix}", CFLAGS=strict, PATH="/usr/bin:/bin")
    os.environ["PKG_CONFIG_PATH"] = f"{prefix}/lib/pkgconfig"
    flags = [*shlex.split(run("pkg-config", "--cflags", "--libs", "dqlite-client")), f"-Wl,-rpath,{prefix}/lib"]

    (version,) = re.findall(r'define DQLITE_CLIENT_VERSION "(.*)"', (prefix / "include/dqlite-client.h").read_text())
    expect(run("pkg-config", "--modversion", "dqlite-client").strip(), version.partition("-")[0])

    run("protoc", "-I", prefix / "share/libdqlite-client/proto", "--python_out=.", "dqlite/envelope.proto")

    shared = prefix / "lib/libdqlite-client.so"
    declared = re.findall(r"^DQLITE_CLIENT_API [^(;]*?(\w+)\(", (prefix / "include/dqlite-client.h").read_text(), re.M)
    expect(sorted(run("nm", "-D", "--defined-only", "-j", shared).split()), sorted(declared))
    expect([name for name in declared if not name.startswith("dqlite_client_")], [])
    needed = re.findall(r"NEEDED.*\[(.*?)\.so", run("readelf", "-d", shared))
    expect(set(needed) - {"libc", "libpthread"}, {"libprotobuf-c"})
    # The library has no global state: none of its own symbols is in a writable section.
    symbols = run("objdump", "-t", prefix / "lib/libdqlite-client.a")
    expect(re.findall(r" O \.(?:bss|data|data\.rel|data\.rel\.local)\s.*", symbols), [])

    source = "#include <dqlite.h>\n#include <dqlite-client.h>\nint main() { dqlite_client_close(nullptr); }\n"
    pathlib.Path("both.cpp").write_text(source)
    run("clang++", "-std=c++11", "-Wpedantic", *WARNINGS, "both.cpp", *flags, "-ldqlite", "-o", "both")
    run("./both")
    return flags


def test_examples(dqlite, flags):
    print("Examples/C")
    source = ROOT / "Examples/C/visits.c"
    assert len(source.read_text().splitlines()) <= 40
    static = shlex.split(run("pkg-config", "--static", "--cflags", "--libs", "dqlite-client"))
    run("cc", "-std=c11", *WARNINGS, source, "-Wl,-Bstatic", *static, "-Wl,-Bdynamic", "-o", "visits")
    with running(dqlite, *QUICK) as cluster:
        expect(run("./visits", cluster.members, "1").split()[0], "1")
        with started("./visits", cluster.members, "1000000000") as visits:
            first_leader = None
            for number, line in enumerate(visits.stdout, 2):
                total, *_, leader = line.split()
                expect(int(total), number)
                if not first_leader:
                    first_leader = leader
                    cluster.nodes[leader].kill()
                elif leader != first_leader:
                    break
            else:
                raise AssertionError("the example ended before it found another leader")

    print("docs/clients.md")
    with running(dqlite, *CALM) as cluster:
        run("cc", "-std=c11", *WARNINGS, example("notes.c", cluster), *flags, "-o", "notes")
        expect(run("./notes"), "1 hello\n")
        run("cc", "-std=c11", *WARNINGS, example("watch.c", cluster), *flags, "-o", "watch")
        with started("./watch") as watch:
            expect(watch.stdout.readline(), "1 notes\n")
            run("./notes")
            expect(watch.stdout.readline(), "2 notes\n")
        (commands,) = re.findall(r"^```sh\n(mkdir[^`]*protoc [^`]*)```$", GUIDE, re.MULTILINE)
        pathlib.Path("schema").symlink_to(ROOT / "schema")
        run("sh", "-ec", commands)
        expect(run(sys.executable, example("minimal.py", cluster), PYTHONPATH="generated"), "5000050000\n")


def test_faults_in_examples(dqlite, *options):
    """Needs the library of test_installation()."""
    command = [sys.executable, "-B", ROOT / "Tests/ClientScenarios/guide.py", dqlite]
    subprocess.run([*command, f"c={pathlib.Path('a prefix').resolve()}", "go=go", *options], check=True)


def test_retries_in_go(dqlite):
    print("sell.go")
    with running(dqlite, *QUICK) as cluster:
        def sql(text):
            return run(dqlite, "sql", "--members", cluster.members, "--format", "csv", "go", text)

        sql("CREATE TABLE sale (number UNIQUE, item); CREATE TABLE item AS SELECT 1 AS id, 0 AS stock")
        # Each number occurs twice, as after a lost response. The first example opens the database.
        loop = "for n := 2; ; n++ { check(sell(context.Background(), db, n/2, 1)); fmt.Println(n / 2) }"
        notes = pathlib.Path(example("notes.go", cluster))
        notes.write_text(notes.read_text().replace("defer db.Close()", loop))
        build_go("sell", notes, example("sell.go", cluster))
        with started("./sell") as program:
            sold = int(program.stdout.readline())
            # Each pass kills a leader.
            for node in [*cluster.nodes.values()] * 3:
                node.kill()
                goal = int(sql("SELECT count(*) + 3 FROM sale").split()[-1])
                while sold < goal:
                    sold = int(program.stdout.readline())
                node.start()
        counts = sql("SELECT count(*), max(number), (SELECT -stock FROM item) FROM sale").split()[-1].split(",")
        assert len(set(counts)) == 1 and int(counts[0]) >= sold, f"{sold} sales have left the counts {counts}"


def test_other_languages(dqlite, python):
    with running(dqlite, *CALM) as cluster:
        print("notes.go")
        build_go("notes", example("notes.go", cluster))
        expect(run("./notes"), "hello\n")
        print("packages.py")
        run(python, HERE / "packages.py", *cluster.addresses)


def main():
    sys.stdout.reconfigure(line_buffering=True)
    dqlite, *python = map(os.path.abspath, sys.argv[1:])
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        if python:
            test_other_languages(dqlite, python[0])
            test_retries_in_go(dqlite)
            test_installation()
            test_faults_in_examples(dqlite, "--full")
        else:
            test_with_sanitizers(dqlite)
            test_scenarios(dqlite)
            test_tls(dqlite)
            test_examples(dqlite, test_installation())
            test_faults_in_examples(dqlite)


if __name__ == "__main__":
    main()
