"""The manual, the shell in which an operator follows it, and the network of the nodes."""

import contextlib
import itertools
import json
import os
import random
import re
import shlex
import shutil
import subprocess
import sys
import textwrap
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "Support"))
from local_nodes import LocalNode, local_nodes, wait_until

ROOT = Path(__file__).resolve().parents[3]
Variables = dict[str, str]


class Failure(Exception):
    """A command has failed."""


def blocks(heading: str, page: str = "deployment", language: str = "sh") -> list[str]:
    """Returns the code blocks between a heading of the manual and the next one."""
    section = re.search(rf"^#+ {heading}\n(.*?)(?=^##|\Z)", (ROOT / f"docs/{page}.md").read_text(), re.M | re.S)
    assert section, f'docs/{page}.md has no heading "{heading}"'
    return [textwrap.dedent(block) for block in re.findall(rf"```{language}\n(.*?)^ *```", section[1], re.M | re.S)]


def image() -> tuple[list[str], Variables]:
    """Returns the command and the variables of the Docker image."""
    text = (ROOT / "Examples/Deployment/Dockerfile").read_text()
    command = [word for line in re.findall(r"^(?:ENTRYPOINT|CMD) (.*)", text, re.M) for word in json.loads(line)]
    return command, dict(re.findall(r"^ENV (\w+)=(.*)", text, re.M))


class Host:
    """A pod, a container, or a machine. Its paths lead to temporary folders, and its ports to reserved ones."""

    def __init__(self, site: "Site", name: str, address: str, mounts: dict[str, Path]) -> None:
        self.site, self.name, self.address, self.mounts = site, name, address, mounts
        self.variables: Variables = {}
        self.node = LocalNode("dqlite", site.folder, site.folder / f"{name}.log", site.ports["9001"])
        for folder in mounts.values():
            folder.mkdir(parents=True, exist_ok=True)

    def local(self, text: str) -> str:
        """Returns a text of the manual with this host's paths. A directory stands for the bucket."""
        words = {path: str(folder) for path, folder in self.mounts.items()}
        words |= {f":{port}": f":{reserved}" for port, reserved in self.site.ports.items()}
        words |= {"s3://my-bucket": str(self.site.bucket), "[::]": self.address, "127.0.0.1": self.address}
        words |= self.site.aliases
        pattern = "|".join(map(re.escape, sorted(words, key=len, reverse=True)))
        return re.sub(pattern, lambda match: words[match[0]], re.sub(r"(?m)^DQLITE_S3_.*\n", "", text))

    def environment(self) -> Variables:
        # A node refuses the settings for S3 beside the directory that stands for the bucket.
        variables = {name: self.local(value) for name, value in self.variables.items() if "DQLITE_S3_" not in name}
        return self.site.variables | {"HOSTNAME": self.name} | variables

    def start(self, command: Sequence[str]) -> None:
        self.site.cleanup.callback(self.node.kill)
        with self.node.log.open("a") as log:
            print(f"--- starts at {self.address}", file=log)
        self.node.launch([self.local(word) for word in command], False, self.environment())

    @property
    def is_running(self) -> bool:
        return self.node.process is not None and self.node.process.poll() is None

    def run(self, *command: str, input: str = "") -> str:
        """Runs a command beside the node, and returns its output."""
        result = subprocess.run(
            [self.local(word) for word in command], input=input, capture_output=True, text=True, timeout=120,
            env=self.environment(), cwd=self.site.folder,
        )
        if result.returncode:
            raise Failure(f"{self.name}: {shlex.join(command)}\n{result.stdout}{result.stderr}")
        return result.stdout


def eventually(body: Callable[[], object], limit: float = 60) -> None:
    """Repeats a command until it succeeds, and otherwise raises its last failure."""
    failures: list[Failure] = []

    def succeeds() -> bool:
        try:
            body()
        except Failure as failure:
            failures.append(failure)
            return False
        return True

    try:
        wait_until(succeeds, limit, pause=0.5)
    except TimeoutError:
        raise failures[-1] from None


class Site:
    """A folder with the examples, in which the commands of the manual run."""

    def __init__(self, program: Path, folder: Path, ports: Sequence[int], cleanup: contextlib.ExitStack) -> None:
        self.folder, self.cleanup, self.bucket = folder, cleanup, folder / "bucket"
        self.ports = dict(zip(("9001", "8080"), ports, strict=True))
        # The addresses in the manual, and those that stand for them.
        self.aliases: dict[str, str] = {}
        # On Linux, all addresses that begin with 127 belong to the loopback interface.
        network = f"127.{random.randrange(1, 255)}.{random.randrange(255)}"
        self.addresses = (f"{network}.{number}" for number in itertools.count(1))
        shutil.copytree(ROOT / "Examples/Deployment", folder / "Examples/Deployment")
        for name in "bin", "hosts", "bucket":
            (folder / name).mkdir()
        (folder / "bin/dqlite").symlink_to(program)
        source, library = Path(__file__).with_name("names.c"), folder / "names.so"
        subprocess.run(["clang", "-shared", "-fPIC", "-o", library, source], check=True)
        self.variables = {
            "PATH": f"{folder}/bin:{os.environ['PATH']}", "LD_PRELOAD": str(library), "RECIPE_HOSTS": f"{folder}/hosts",
        }
        (folder / "s3.env").write_text(blocks("systemd", language="text")[1])

    def publish(self, name: str, addresses: Sequence[str]) -> None:
        (self.folder / "hosts.new").write_text("\n".join(addresses))
        (self.folder / "hosts.new").replace(self.folder / "hosts" / name)

    @contextlib.contextmanager
    def caching(self, name: str) -> Iterator[None]:
        """Lets DNS keep each answer for a name for 30 seconds, beginning with the current one."""
        shutil.copy(self.folder / f"hosts/{name}", self.folder / f"hosts/{name}.answer")
        (flag := self.folder / f"hosts/{name}.cached").touch()
        yield
        flag.unlink()

    def follow(self, script: str, **programs: Callable[[list[str]], object]) -> None:
        """Runs commands of the manual in bash, which passes the calls of the given programs to their functions."""
        # A program whose last argument is "-" finds its input in a file of that name.
        call = 'exec 3<&0; call() { [ "${*: -1}" != - ] || cat >./-; echo "${*@Q}"; read -r s <&3; return "$s"; }\n'
        functions = "".join(f'{name}() {{ call {name} "$@"; }}\n' for name in programs)
        failure = Failure(script)
        with subprocess.Popen(
            ["bash", "-ec", call + functions + 'dqlite() { command dqlite "$@" >/dev/null; }\n' + script], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=1, env=self.variables, cwd=self.folder,
        ) as shell:
            for line in shell.stdout:
                name, *arguments = shlex.split(line)
                try:
                    programs[name](arguments)
                    print(0, file=shell.stdin)
                except Failure as error:
                    failure = error
                    print(1, file=shell.stdin)
        if shell.returncode:
            raise failure


@contextlib.contextmanager
def new_site(program: Path) -> Iterator[Site]:
    """Ends all nodes afterward, and prints their logs after a failure."""
    # These two nodes never start. They reserve the ports, and provide the folder.
    with local_nodes(str(program), 2) as reserved, contextlib.ExitStack() as cleanup:
        site = Site(program, reserved[0].folder, [node.port for node in reserved], cleanup)
        try:
            yield site
        except Exception:
            for log in sorted(site.folder.glob("*.log")):
                print(f"--- {log.stem}", *log.read_text().splitlines()[-25:], sep="\n", file=sys.stderr)
            raise
