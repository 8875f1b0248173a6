"""As much of Kubernetes as the manual uses: kubectl, and the controllers, which act after each of its commands."""

import copy
import itertools
import json
import shutil
import signal
import tempfile
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

import yaml
from manual import Failure, Site, blocks, wait_until
from pods import Claim, Container, Pod, Worker


def merged(old, patch):
    """Applies a strategic merge patch, in which lists of objects are merged by their names."""
    if isinstance(old, dict) and isinstance(patch, dict):
        return {key: value for key, value in (old | {k: merged(old.get(k), patch[k]) for k in patch}).items()
                if value is not None}
    if isinstance(old, list) and patch and all(isinstance(item, dict) and "name" in item for item in old):
        return list(merged({item["name"]: item for item in old}, {item["name"]: item for item in patch}).values())
    return patch


def immutable(spec: dict) -> dict:
    return {key: spec[key] for key in ("serviceName", "podManagementPolicy", "selector", "volumeClaimTemplates")}


def wait_in_vain(options: Sequence[str], subject: str) -> None:
    """Ends a command that waits for something that cannot happen."""
    assert "--timeout" in options, f"kubectl would wait forever for {subject}"
    raise Failure(f"kubectl has timed out, because it waits for {subject}")


class Kubernetes:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.services: list[dict] = []
        self.spec: dict = {}
        self.workers = [Worker() for _ in range(3)]
        self.pods: dict[str, Pod] = {}
        self.claims: dict[str, Claim] = {}
        # Runs each time that a rollout has stopped a pod.
        self.during_rollout: Callable[[], None] = lambda: None
        # Runs after each command that changes something or waits.
        self.after_command: Callable[[], None] = lambda: None
        self.turns = itertools.count()

    def follow(self, script: str) -> None:
        self.site.follow(script, kubectl=self.kubectl)

    def start(self) -> None:
        """Follows the manual up to the first status."""
        secrets, start = blocks("Kubernetes")
        *commands, self.status = start.splitlines()
        self.follow(secrets + "\n".join(commands))
        released = yaml.safe_load(Path(__file__).with_name("released.yaml").read_text())
        assert immutable(self.spec) == released, "an existing StatefulSet would refuse the manifest"

    def kubectl(self, arguments: list[str]) -> None:
        match arguments:
            case ["exec", name, "--", *command]:
                if name not in self.pods or not self.pods[name].can_run:
                    raise Failure(f"kubectl cannot run a command in {name}, which is not running")
                self.publish()
                self.pods[name].container.run(*command)
                return
            case ["create", "secret", "generic", name, *sources]:
                (folder := self.site.folder / "secrets" / name).mkdir(parents=True)
                for source in sources:
                    key, _, path = source.removeprefix("--from-file=").rpartition("=")
                    shutil.copy(self.site.folder / path, folder / (key or Path(path).name))
            case ["apply", "-f", path]:
                self.apply(list(yaml.safe_load_all((self.site.folder / path).read_text())))
            case ["patch", "statefulset", "dqlite", "--patch-file", path] if self.spec:
                self.spec = merged(self.spec, yaml.safe_load((self.site.folder / path).read_text())["spec"])
            case ["patch", "pvc", *names, "--patch", patch]:
                for name in names:
                    self.claims[name].spec = merged(self.claims[name].spec, json.loads(patch)["spec"])
            case ["scale", "statefulset", "dqlite", "--replicas", count] if self.spec:
                self.spec["replicas"] = int(count)
            case ["patch" | "scale", "statefulset", *_] if not self.spec:
                raise Failure("the StatefulSet does not exist")
            case ["rollout", "status", "statefulset/dqlite", *options]:
                self.roll_out(options)
            case ["delete", "pod", "--selector", "app=dqlite", *options]:
                self.delete_pods(list(self.pods), options)
            case ["delete", "pod", name, *options]:
                self.delete_pods([name], options)
            case ["delete", "statefulset", "dqlite", "--cascade=foreground"]:
                self.spec = {}
                self.delete_pods(list(self.pods))
            case ["delete", "statefulset", "dqlite", "--cascade=orphan"]:
                self.spec = {}
            case ["delete", "pvc", *names]:
                for name in (name for name in names if name != "--wait=false"):
                    self.claims[name].is_deleted = True
                self.reconcile()
                if "--wait=false" not in names and any(claim.is_deleted for claim in self.claims.values()):
                    wait_in_vain([], "a claim that a pod uses")
            case _:
                raise NotImplementedError(f"kubectl {' '.join(arguments)}")
        self.reconcile()
        self.after_command()

    def apply(self, objects: list[dict]) -> None:
        self.services = [each for each in objects if each["kind"] == "Service"]
        # Fields that the manifest does not name stay as they are.
        spec = merged(self.spec, next(each for each in objects if each["kind"] == "StatefulSet")["spec"])
        assert spec["podManagementPolicy"] == "Parallel", "only this policy is imitated"
        if self.spec and immutable(spec) != immutable(self.spec):
            raise Failure("Kubernetes refuses this change of a StatefulSet")
        self.spec = spec

    def delete_pods(self, names: list[str], options: Sequence[str] = ()) -> None:
        pods = [self.pods[name] for name in names]
        for pod in pods:
            pod.is_deleted = True
            if "--force" in options:
                assert not pod.can_run, f"a second {pod.name} could start while the first one stops"
                del self.pods[pod.name]
        self.reconcile()
        if left := [pod.name for pod in pods if pod in self.pods.values()]:
            wait_in_vain(options, f"{left} on dead workers")

    def delete_namespace(self) -> None:
        self.spec = {}
        for claim in self.claims.values():
            claim.is_deleted = True
        self.delete_pods(list(self.pods))
        shutil.rmtree(self.site.folder / "secrets")

    def roll_out(self, options: list[str]) -> None:
        """Replaces the outdated pods. Like Kubernetes, this waits only for those that it has already replaced."""
        for name in reversed(self.names):
            if self.pods[name].template != self.spec["template"]:
                self.pods[name].is_deleted = True
                self.remove_deleted()
                self.during_rollout()
                self.reconcile()
            if not self.pods[name].can_run:
                wait_in_vain(options, f"{name}, which cannot run")
            wait_until(lambda: self.pods[name].is_ready)  # noqa: B023

    @property
    def names(self) -> list[str]:
        return [f"dqlite-{number}" for number in range(self.spec.get("replicas", 0))]

    @property
    def running(self) -> dict[str, Container]:
        return {name: pod.container for name, pod in sorted(self.pods.items()) if pod.can_run}

    def add_worker(self) -> None:
        self.workers.append(Worker())
        self.reconcile()

    def kill_workers(self, names: list[str]) -> list[Worker]:
        """Turns off the workers of these pods."""
        for name in names:
            self.pods[name].worker.is_alive = False
            self.pods[name].container.node.kill()
        return [self.pods[name].worker for name in names]

    def start_workers(self, workers: Iterable[Worker]) -> None:
        """Lets workers return with their volumes, and start the pods that they still have."""
        for worker in workers:
            worker.is_alive = True
            for pod in self.pods.values():
                if pod.worker is worker:
                    pod.container = None
        self.reconcile()

    def reconcile(self) -> None:
        if self.spec:
            for name in self.pods.keys() - self.names:
                self.pods[name].is_deleted = True
        self.remove_deleted()
        for name in self.names:
            self.create_pod(name)
        for pod in self.pods.values():
            # The manifest allows one pod on each worker.
            used = [other.worker for other in self.pods.values()]
            if not pod.worker and (free := [each for each in self.workers if each not in used and pod.fits(each)]):
                pod.bind(free[0])
            if pod.can_run and not pod.container:
                pod.container = pod.new_container(self.site)
                pod.container.start(pod.container.command)
        self.publish()

    def remove_deleted(self) -> None:
        """Stops the deleted pods, unless their workers are dead. A claim lasts while a pod on a worker uses it."""
        pods = [pod for pod in self.pods.values() if pod.is_deleted and (pod.can_run or not pod.worker)]
        for pod in pods:
            del self.pods[pod.name]
        stopping = [pod for pod in pods if pod.container]
        for pod in stopping:
            pod.container.node.send_signal(signal.SIGTERM)
        for pod in stopping:
            pod.container.node.process.wait(pod.template["spec"].get("terminationGracePeriodSeconds", 30))
            pod.container.node.wait()
        used = [claim for pod in self.pods.values() if pod.worker for claim in pod.claims.values()]
        self.claims = {name: claim for name, claim in self.claims.items() if not claim.is_deleted or claim in used}
        self.publish()

    def create_pod(self, name: str) -> None:
        """Creates a pod unless it exists, and the claims that it lacks."""
        claims = {}
        for template in self.spec["volumeClaimTemplates"]:
            volume = template["metadata"]["name"]
            if f"{volume}-{name}" not in self.claims:
                folder = Path(tempfile.mkdtemp(prefix=f"{volume}-{name}-", dir=self.site.folder))
                self.claims[f"{volume}-{name}"] = Claim(folder, copy.deepcopy(template["spec"]))
            claims[volume] = self.claims[f"{volume}-{name}"]
        self.pods.setdefault(name, Pod(name, self.spec["template"], claims)).claims = claims

    def publish(self) -> None:
        """Gives the name of each service the addresses of its pods."""
        for service in self.services:
            has_all = service["spec"].get("publishNotReadyAddresses")
            pods = [pod for pod in self.pods.values() if pod.container and (has_all or pod.is_ready)]
            addresses = [pod.container.address for pod in pods]
            if service["spec"].get("clusterIP") == "None":
                self.site.publish(service["metadata"]["name"], addresses)
            else:
                # Such a service has one fixed address, which leads to the next pod each time.
                chosen = [addresses[next(self.turns) % len(addresses)]] if addresses else []
                self.site.publish(service["metadata"]["name"], chosen)
