"""Pods, and the workers and volumes that decide where they can run."""

import copy
import http.client
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from manual import Host, Site, image


@dataclass(eq=False)
class Worker:
    is_alive: bool = True
    is_cordoned: bool = False


@dataclass
class Claim:
    """Its volume stays on the worker of its first pod, like a local disk with `WaitForFirstConsumer`."""

    folder: Path
    spec: dict
    worker: Worker | None = None
    is_deleted: bool = False


class Container(Host):
    """A process that gets a new address at each start."""

    def __init__(self, site: Site, name: str, template: dict, volume: Callable[[str], Path]) -> None:
        self.spec = template["spec"]["containers"][0]
        mounts = {mount["mountPath"]: volume(mount["name"]) for mount in self.spec["volumeMounts"]}
        assert "/tmp" in mounts, "the container has no temporary directory"
        super().__init__(site, name, next(site.addresses), mounts)
        command, self.variables = image()
        self.command = self.spec.get("command", command)
        for entry in self.spec["env"]:
            value = entry.get("value") or {"status.podIP": self.address}[entry["valueFrom"]["fieldRef"]["fieldPath"]]
            for other, text in self.variables.items():
                value = value.replace(f"$({other})", text)
            self.variables[entry["name"]] = value

    def get(self, path: str) -> str | None:
        """Returns the text at a path of the pod's HTTP port, or None unless its status is 200."""
        connection = http.client.HTTPConnection(self.address, self.site.ports["8080"], timeout=2)
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.read().decode() if response.status == 200 else None
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()


class Pod:
    """A pod is pending until it has a worker. On a dead worker, it keeps its address, and cannot finish terminating."""

    def __init__(self, name: str, template: dict, claims: dict[str, Claim]) -> None:
        self.name, self.template, self.claims = name, copy.deepcopy(template), claims
        self.worker: Worker | None = None
        self.container: Container | None = None
        self.is_deleted = False

    @property
    def can_run(self) -> bool:
        return self.worker is not None and self.worker.is_alive

    @property
    def is_ready(self) -> bool:
        if not self.can_run:
            return False
        assert self.container.is_running, f"{self.name} has exited"
        probe = self.container.spec.get("readinessProbe")
        return not probe or self.container.get(probe["httpGet"]["path"]) is not None

    def fits(self, worker: Worker) -> bool:
        is_open = worker.is_alive and not worker.is_cordoned
        return is_open and all(claim.worker in (None, worker) for claim in self.claims.values())

    def bind(self, worker: Worker) -> None:
        self.worker = worker
        for claim in self.claims.values():
            claim.worker = worker

    def new_container(self, site: Site) -> Container:
        def volume(name: str) -> Path:
            if name in self.claims:
                return self.claims[name].folder
            source = next(each for each in self.template["spec"]["volumes"] if each["name"] == name)
            folder = f"secrets/{source['secret']['secretName']}" if "secret" in source else f"{name}-{self.name}"
            return site.folder / folder

        return Container(site, self.name, self.template, volume)
