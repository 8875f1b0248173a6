"""Three machines that follow the manual with systemd or Docker. Both programs are imitated."""

import re
import shlex
from pathlib import Path

from manual import ROOT, Host, Site, blocks, image


class Machine(Host):
    def __init__(self, site: Site, alias: str) -> None:
        paths = "/etc/dqlite", "/var/lib/dqlite", "/var/backups/dqlite"
        super().__init__(site, alias, site.aliases[alias], {path: site.folder / (alias + path) for path in paths})

    def follow(self, script: str) -> None:
        self.site.follow(script, sudo=self.sudo, docker=self.docker)

    def sudo(self, arguments: list[str]) -> None:
        match arguments:
            case ["install", *_]:
                self.run(*shlex.split(re.sub(r" -[og] \w+", "", shlex.join(arguments))))
            case ["dqlite", *_]:
                self.run(*arguments)
            case _:
                raise NotImplementedError(f"sudo {' '.join(arguments)}")

    def docker(self, arguments: list[str]) -> None:
        match arguments:
            case ["build", "-f", path, *_]:
                assert (ROOT / path).exists()
            case ["run", *options, "dqlite"]:
                command, self.variables = image()
                pairs = list(zip(options, options[1:], strict=False))
                for option, value in pairs:
                    if option == "--env":
                        self.set(value)
                    elif option == "--env-file":
                        self.set((self.site.folder / value).read_text())
                assert ("--volume", "/tmp") in pairs, "the container has no temporary directory"
                # A node waits 10 seconds for requests, 1 for their connections, and 5 for the backup.
                assert int(dict(pairs).get("--stop-timeout", 10)) > 16, "Docker would kill a node that is stopping"
                self.start(command)
            case ["exec", "dqlite", *command]:
                self.run(*command)
            case _:
                raise NotImplementedError(f"docker {' '.join(arguments)}")

    def set(self, lines: str) -> None:
        """Sets variables as Docker does, for which the rest of a line is the value."""
        self.variables |= dict(re.findall(r"^(\w+)=(.*)", lines, re.M))

    def start_unit(self) -> None:
        unit = (ROOT / "Examples/Deployment/dqlite.service").read_text()
        self.set(Path(self.local(re.search(r"^EnvironmentFile=-(.*)", unit, re.M)[1])).read_text())
        self.start(shlex.split(re.search(r"^ExecStart=(.*)", unit, re.M)[1]))


def start_machines(site: Site, heading: str) -> list[Machine]:
    """Follows a section of the manual up to its last block, which checks the status."""
    site.aliases = {f"10.0.0.{number}": next(site.addresses) for number in (1, 2, 3)}
    machines = [Machine(site, alias) for alias in site.aliases]
    site.follow(machines[0].local(blocks("Create certificates", "security")[0]))
    for machine in machines:
        settings = blocks("systemd", language="text")[0].replace("ADDRESS=10.0.0.1", f"ADDRESS={machine.name}")
        # The settings file allows a comment after each value.
        (site.folder / "settings").write_text(machine.local(settings).replace("\n", "  # a comment\n"))
        machine.follow(blocks(heading)[0])
        if heading == "systemd":
            machine.start_unit()
    return machines
