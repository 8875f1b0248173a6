"""As much of Kubernetes as the manual uses. A pod is a process that gets a new address at each start."""

import copy
import http.client
import shutil
import signal
from collections.abc import Callable
from pathlib import Path

import yaml
from manual import Failure, Host, Site, blocks, image, wait_until


def merged(old, patch):
    """Applies a strategic merge patch, in which lists of objects are merged by their names."""
    if isinstance(old, dict) and isinstance(patch, dict):
        return {key: value for key, value in (old | {k: merged(old.get(k), patch[k]) for k in patch}).items()
                if value is not None}
    if isinstance(old, list) and patch and all(isinstance(item, dict) and "name" in item for item in old):
        return list(merged({item["name"]: item for item in old}, {item["name"]: item for item in patch}).values())
    return patch


class Pod(Host):
    def __init__(self, site: Site, name: str, template: dict, volume: Callable[[str], Path]) -> None:
        self.template, self.container = copy.deepcopy(template), template["spec"]["containers"][0]
        mounts = {mount["mountPath"]: volume(mount["name"]) for mount in self.container["volumeMounts"]}
        assert "/tmp" in mounts, "the container has no temporary directory"
        super().__init__(site, name, next(site.addresses), mounts)
        command, self.variables = image()
        for entry in self.container["env"]:
            value = entry.get("value") or {"status.podIP": self.address}[entry["valueFrom"]["fieldRef"]["fieldPath"]]
            for other, text in self.variables.items():
                value = value.replace(f"$({other})", text)
            self.variables[entry["name"]] = value
        self.start(self.container.get("command", command))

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

    @property
    def is_ready(self) -> bool:
        assert self.is_running, f"{self.name} has exited"
        probe = self.container.get("readinessProbe")
        return not probe or self.get(probe["httpGet"]["path"]) is not None


class Kubernetes:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.services: list[dict] = []
        self.spec: dict = {}
        self.pods: dict[str, Pod] = {}
        # The pods that no worker can run.
        self.pending: set[str] = set()
        # Runs each time that a rollout has stopped a pod.
        self.meanwhile: Callable[[], None] = lambda: None

    def follow(self, script: str) -> None:
        self.site.follow(script, kubectl=self.kubectl)

    def start(self) -> None:
        """Follows the manual up to the first status."""
        secrets, start = blocks("Kubernetes")
        *commands, self.status = start.splitlines()
        self.follow(secrets + "\n".join(commands))

    def kubectl(self, arguments: list[str]) -> None:
        match arguments:
            case ["create", "secret", "generic", name, *sources]:
                (folder := self.site.folder / "secrets" / name).mkdir(parents=True)
                for source in sources:
                    key, _, path = source.removeprefix("--from-file=").rpartition("=")
                    shutil.copy(self.site.folder / path, folder / (key or Path(path).name))
            case ["apply", "-f", path]:
                objects = list(yaml.safe_load_all((self.site.folder / path).read_text()))
                self.services = [each for each in objects if each["kind"] == "Service"]
                # Fields that the manifest does not name stay as they are.
                self.spec = merged(self.spec, next(each for each in objects if each["kind"] == "StatefulSet")["spec"])
                assert self.spec["podManagementPolicy"] == "Parallel", "only this policy is imitated"
            case ["patch", "statefulset", "dqlite", "--patch-file", path]:
                self.spec = merged(self.spec, yaml.safe_load((self.site.folder / path).read_text())["spec"])
            case ["rollout", "status", "statefulset/dqlite", *_]:
                self.roll_out()
            case ["exec", name, "--", *command]:
                self.publish()
                self.pods[name].run(*command)
            case ["delete", "pod", "--selector", "app=dqlite"]:
                self.stop(*self.pods)
            case ["delete", "pod", name]:
                self.stop(name)
            case ["delete", "statefulset", "dqlite", "--cascade=foreground"]:
                self.stop(*self.pods)
                self.spec = {}
            case ["delete", "pvc", *names]:
                for name in (name for name in names if name != "--wait=false"):
                    # A claim lasts as long as its pod.
                    pod = name.partition("-")[2]
                    assert pod not in self.pods or "--wait=false" in names, f"kubectl would wait for {pod} forever"
                    self.stop(pod)
                    shutil.rmtree(self.site.folder / "claims" / name)
            case _:
                raise NotImplementedError(f"kubectl {' '.join(arguments)}")
        self.schedule()

    @property
    def names(self) -> list[str]:
        return [f"dqlite-{number}" for number in range(self.spec.get("replicas", 0))]

    def new_pod(self, name: str, claims: str = "claims") -> Pod:
        def volume(volume: str) -> Path:
            if any(claim["metadata"]["name"] == volume for claim in self.spec["volumeClaimTemplates"]):
                return self.site.folder / claims / f"{volume}-{name}"
            source = next(each for each in self.spec["template"]["spec"]["volumes"] if each["name"] == volume)
            folder = f"secrets/{source['secret']['secretName']}" if "secret" in source else f"{volume}-{name}"
            return self.site.folder / folder

        return Pod(self.site, name, self.spec["template"], volume)

    def schedule(self) -> None:
        """Creates the missing pods, and deletes those above the number of replicas."""
        self.stop(*self.pods.keys() - self.names)
        for name in self.names:
            if name not in self.pods and name not in self.pending:
                self.pods[name] = self.new_pod(name)
        self.publish()

    def roll_out(self) -> None:
        """Replaces the outdated pods. Like Kubernetes, this waits only for those that it has already replaced."""
        for name in reversed(self.names):
            if name in self.pods and self.pods[name].template != self.spec["template"]:
                self.stop(name)
                self.meanwhile()
                self.schedule()
            if name in self.pods:
                wait_until(lambda: self.pods[name].is_ready)  # noqa: B023
        if self.pending:
            raise Failure(f"the rollout has timed out, because it waits for {self.pending}")

    def stop(self, *names: str, number: int = signal.SIGTERM) -> None:
        pods = [self.pods.pop(name) for name in names if name in self.pods]
        for pod in pods:
            pod.node.send_signal(number)
        for pod in pods:
            pod.node.process.wait(pod.template["spec"].get("terminationGracePeriodSeconds", 30))
            pod.node.wait()
        self.publish()

    def publish(self) -> None:
        """Gives the name of each service the addresses of its pods."""
        for service in self.services:
            has_all = service["spec"].get("publishNotReadyAddresses")
            pods = [pod for pod in self.pods.values() if has_all or pod.is_ready]
            self.site.publish(service["metadata"]["name"], [pod.address for pod in pods])
