"""The recipes for Kubernetes, each in the situation that it is for."""

import contextlib
import datetime
import re
import shutil
import time
from pathlib import Path

from ledger import Ledger
from manual import Failure, Site, blocks, eventually, wait_until
from pods import Claim, Pod
from stateful_set import Kubernetes

RECIPES = [
    "start", "rollout", "resize", "enlarge", "lost-volume", "dead-worker", "move", "restore", "second-restore",
    "restore-in-outage", "lost-workers", "lost-namespace", "lost-majority", "recover-in-outage", "scale-to-zero",
    "scale-in-outage",
]


class Cluster:
    """The cluster of the Kubernetes manifest. Each public method but `run` is a recipe."""

    def __init__(self, site: Site) -> None:
        self.site, self.kubernetes = site, Kubernetes(site)
        self.manifest = site.folder / "Examples/Deployment/kubernetes.yaml"
        self.ledger = Ledger(site, "dqlite:9001", self.kubernetes.publish)
        self.kubernetes.during_rollout = self.ledger.write
        # The pods that a move has left behind, with their volumes.
        self.moved: list[Pod] = []
        # The ID and the data directory of each cluster that a restore or a recovery has replaced.
        self.replaced: list[tuple[str, str]] = []

    def run(self, recipes: list[str]) -> None:
        self.kubernetes.start()
        self.ledger.write()
        self._check_status()
        self.kubernetes.after_command = self.ledger.try_to_write
        with self.site.caching("dqlite-nodes"):
            for recipe in recipes:
                getattr(self, recipe.replace("-", "_"))()
                self._check_status()
        # With old addresses in DNS, the nodes would not find each other in time for the election that this provokes.
        self._staggered_stop()
        self._check_status()

    def _follow(self, script: str) -> None:
        """Follows the manual with the first running pod in the place of dqlite-0."""
        pod = next(iter(self.kubernetes.running), "dqlite-0")
        self.kubernetes.follow(script.replace("exec dqlite-0", f"exec {pod}"))

    def _check_status(self) -> None:
        eventually(lambda: self._follow(self.kubernetes.status), limit=120)
        pods = self.kubernetes.running
        assert list(pods) == self.kubernetes.names, f"the status succeeds, although only {list(pods)} run"
        wait_until(lambda: all(pod.is_ready for pod in self.kubernetes.pods.values()))
        # The service leads to each pod once.
        for _ in pods:
            self.ledger.check()
        members = self.ledger.status()["members"]
        expected = sorted((pod.local(f"{pod.address}:9001"), "voter") for pod in pods.values())
        assert sorted((member["address"], member["role"]) for member in members) == expected, members
        for pod in pods.values():
            alarms = re.findall(r"^dqlite_node_has_(?:problem|security_warning)\S* (\S+)", pod.get("/metrics"), re.M)
            assert list(map(float, alarms)) == [0, 0], f"the metrics of {pod.name} raise an alarm"

    def _check_incomplete(self) -> None:
        """Checks that the cluster serves while a pod is pending, and that its status fails."""
        assert not all(pod.worker for pod in self.kubernetes.pods.values()), "no pod is pending"
        wait_until(lambda: any(pod.is_ready for pod in self.kubernetes.pods.values()))
        self.ledger.write()
        self.ledger.check()
        # This name has no old addresses, for which any status would fail.
        with contextlib.suppress(Failure):
            self._follow(self.kubernetes.status.replace("dqlite-nodes:", "dqlite:"))
            raise AssertionError("the status succeeds, although a pod is pending")

    def _check_all_serve(self) -> None:
        """Writes through each pod as soon as all are ready, which would split the rows between two clusters."""
        wait_until(lambda: all(pod.is_ready for pod in self.kubernetes.pods.values()))
        for step in self.ledger.write, self.ledger.check:
            for _ in self.kubernetes.pods:
                step()
        self._check_status()

    def _staggered_stop(self) -> None:
        left = []

        def start(names: list[str]) -> None:
            self.kubernetes.start_workers(self.kubernetes.pods[name].worker for name in names)
            while self.moved:
                left.append(container := self.moved.pop().new_container(self.site))
                container.start(container.command)

        names = {pod.address: name for name, pod in self.kubernetes.running.items()}
        self.ledger.staggered_stop(names, self.kubernetes.kill_workers, start)
        for container in left:
            wait_until(lambda: not container.is_running, limit=60)  # noqa: B023
            assert "is retired" in container.node.log.read_text()

    def _edit(self, pattern: str, replacement: str) -> None:
        text, count = re.subn(pattern, replacement, self.manifest.read_text())
        assert count, f"the manifest lacks {pattern}"
        self.manifest.write_text(text)

    def _set_size(self, size: int) -> None:
        self._edit(r'(replicas: |DQLITE_MEMBER_COUNT, value: ")\d+', rf"\g<1>{size}")

    def _replace_volume(self, name: str) -> None:
        self._follow(blocks("Replace a volume")[0].replace("dqlite-2", name))

    def _wait_for_members(self) -> None:
        wait_until(lambda: all(member.get("lag") == 0 for member in self.ledger.status()["members"]), pause=0.5)

    def _wait_for_backup(self) -> str:
        """Returns the ID of the cluster when its backup has all rows."""
        self.ledger.wait_for_backup()
        return self.ledger.status()["cluster"]

    @property
    def _directory(self) -> str:
        return re.search(r'DQLITE_DATA, value: "/var/lib/dqlite/(.*)"', self.manifest.read_text())[1]

    def _stop_nodes(self, cluster: str) -> None:
        self.replaced.append((cluster, self._directory))
        self._edit(r'(DQLITE_DATA, value: "[^"]*)', r"\1-2")
        self._follow(blocks("Stop the nodes")[0])
        self._block_old_directory()

    def _block_old_directory(self) -> None:
        """Like an operator's shell, this continues after a pod that cannot run."""
        self._follow("set +e\n" + blocks("Stop the nodes")[1].replace("OLD", self.replaced[-1][1]) + "true")

    def _check_earlier_manifest(self) -> None:
        """Checks that no pod can start the old cluster, or an empty one in its place."""
        for pod in self.kubernetes.running.values():
            data = f"DQLITE_DATA=/var/lib/dqlite/{self.replaced[-1][1]}"
            # The running node has the pod's address and its ports.
            places = [f"DQLITE_{name}={next(self.site.addresses)}:9001" for name in ("ADDRESS", "ADVERTISE")]
            try:
                pod.run("env", "-u", "DQLITE_HTTP", data, *places, "timeout", "60", *pod.command)
            except Failure as failure:
                assert "Not a directory" in str(failure), failure
            else:
                raise AssertionError(f"{pod.name} starts with the earlier manifest")

    def _restore(self, cluster: str, options: str = "") -> None:
        listing, restore, start, _ = blocks("Restore the cluster")
        self._follow(listing + restore.replace("CLUSTER", f"{cluster} {options}") + start)

    def _recover(self) -> None:
        recover = blocks("Recover from a lost majority")[0].replace("OLD", self.replaced[-1][1])
        self._follow(recover + blocks("Restore the cluster")[-2])

    def _check_old_directories(self) -> None:
        """Checks that all pods still have the data from before the first restore."""
        for pod in self.kubernetes.pods.values():
            assert (pod.claims["data"].folder / f"{self.replaced[0][1]}.kept/identity").exists()

    def _clean_up(self) -> None:
        self._block_old_directory()
        self._check_earlier_manifest()
        self._check_all_serve()
        current = self.ledger.status()["cluster"]
        while self.replaced:
            cluster, directory = self.replaced.pop()
            assert cluster != current
            self._follow(blocks("Restore the cluster")[-1].replace("CLUSTER", cluster).replace("OLD", directory))
        for name, claim in self.kubernetes.claims.items():
            rest = {path.name for path in claim.folder.iterdir() if path.is_dir()}
            rest -= {self._directory, f"cluster-{current}"}
            assert not rest, f"{name} still has {rest}"

    def start(self) -> None:
        """Every cluster begins with this recipe."""

    def rollout(self) -> None:
        self._edit(r"image: \S+", r"\g<0>.1")
        dead = self.kubernetes.kill_workers(["dqlite-0"])
        before = dict(self.kubernetes.pods)
        with contextlib.suppress(Failure):
            self._follow(blocks("Roll out a change")[0])
        assert self.kubernetes.pods == before, "the rollout has stopped a second pod"
        self.kubernetes.start_workers(dead)
        self._follow(blocks("Roll out a change")[0])
        assert all(self.kubernetes.pods[name] is not pod for name, pod in before.items())

    def resize(self) -> None:
        self.kubernetes.add_worker()
        self.kubernetes.add_worker()
        self._set_size(5)
        self._follow(blocks("Roll out a change")[0])
        self._check_status()
        self._replace_volume("dqlite-0")
        self._check_status()
        remove, apply = blocks("Add or remove pods")
        self._follow(remove)
        self._set_size(3)
        self._follow(apply)

    def enlarge(self) -> None:
        before = dict(self.kubernetes.pods)
        self._edit("storage: 10Gi", "storage: 30Gi")
        self._follow(blocks("Enlarge the volumes")[0])
        assert self.kubernetes.pods == before, "a pod has restarted"
        for template in self.kubernetes.spec["volumeClaimTemplates"]:
            assert all(pod.claims[template["metadata"]["name"]].spec == template["spec"] for pod in before.values())

    def _scale_to_zero(self, seconds: int = 0) -> str:
        """Stops dqlite-2 before a write, and the others after a time. Returns the command that starts all again."""
        down, up = blocks("Scale to zero and back")[0].splitlines()
        self._follow(down.replace("--replicas 0", "--replicas 2"))
        self.ledger.write()
        time.sleep(seconds)
        self._follow(down)
        assert not self.kubernetes.pods
        return up

    def scale_to_zero(self) -> None:
        self._follow(self._scale_to_zero())

    def scale_in_outage(self) -> None:
        worker = self.kubernetes.pods["dqlite-1"].worker
        # After a shutdown within 15 seconds, any majority would work.
        up = self._scale_to_zero(seconds=17)
        worker.is_alive = False
        self._follow(up)

        def check_advice() -> None:
            try:
                self._follow(self.kubernetes.status)
            except Failure as failure:
                if "dqlite resume" not in str(failure):
                    raise
            else:
                raise AssertionError("the status succeeds, although the cluster must wait")

        eventually(check_advice, limit=120)
        eventually(lambda: self._follow(blocks("Scale to zero and back")[1]))
        self._check_incomplete()
        self._replace_volume("dqlite-1")
        self.kubernetes.add_worker()
        self._check_all_serve()

    def lost_volume(self) -> None:
        self.kubernetes.add_worker()
        self.kubernetes.pods["dqlite-2"].worker.is_cordoned = True
        for name in self.kubernetes.names:
            self._replace_volume(name)
            self._check_status()
            self.ledger.write()

    def dead_worker(self) -> None:
        # The first pod waits for a new worker, and the second one for its own.
        first = self.kubernetes.kill_workers(["dqlite-0"])
        self._replace_volume("dqlite-0")
        self._check_incomplete()
        self.kubernetes.add_worker()
        self._check_all_serve()
        second = self.kubernetes.kill_workers(["dqlite-2"])
        self._replace_volume("dqlite-2")
        self._check_incomplete()
        self.kubernetes.start_workers(second)
        self.kubernetes.start_workers(first)
        self._check_all_serve()

    def move(self) -> None:
        pod = self.kubernetes.pods["dqlite-0"]
        pod.is_deleted = True
        self.kubernetes.remove_deleted()
        copies = {
            name: Claim(Path(shutil.copytree(claim.folder, f"{claim.folder}-left")), claim.spec)
            for name, claim in pod.claims.items()
        }
        self.moved.append(Pod(pod.name, pod.template, copies))
        self.kubernetes.reconcile()

    def restore(self) -> None:
        cluster = self.ledger.status()["cluster"]
        self._stop_nodes(cluster)
        self._restore(cluster)
        self._clean_up()

    def second_restore(self) -> None:
        cluster, count = self._wait_for_backup(), self.ledger.count
        stored = self.ledger.status()["continuous_backup"]["stored_milliseconds"]
        time = datetime.datetime.fromtimestamp(stored // 1000 + 1, datetime.UTC)
        wait_until(lambda: datetime.datetime.now(datetime.UTC) > time)
        self.ledger.write()
        self._stop_nodes(cluster)
        self._restore(cluster)
        self._check_all_serve()
        self._stop_nodes(self.ledger.status()["cluster"])
        self.ledger.count = count
        self.ledger.is_in_doubt = False
        self._restore(cluster, f"--time {time:%Y-%m-%dT%H:%M:%SZ}")
        self._check_old_directories()
        self._clean_up()

    def restore_in_outage(self) -> None:
        cluster = self._wait_for_backup()
        dead = self.kubernetes.kill_workers(["dqlite-0", "dqlite-1"])
        self._stop_nodes(cluster)
        self._restore(cluster)
        self._check_incomplete()
        self.kubernetes.start_workers(dead)
        self._block_old_directory()
        self._check_old_directories()
        self._clean_up()

    def lost_workers(self) -> None:
        cluster = self._wait_for_backup()
        dead = self.kubernetes.kill_workers(self.kubernetes.names)
        self._stop_nodes(cluster)
        for _ in dead:
            self.kubernetes.add_worker()
        self._replace_volume("dqlite-0")
        self._restore(cluster)
        self._check_incomplete()
        self._replace_volume("dqlite-1")
        self._check_incomplete()
        self.kubernetes.start_workers(dead)
        self._clean_up()

    def lost_namespace(self) -> None:
        cluster = self._wait_for_backup()
        self.kubernetes.delete_namespace()
        self._follow(re.sub(r"^dqlite certificates.*", "", blocks("Kubernetes")[0]))
        self._stop_nodes(cluster)
        self._restore(cluster)
        self._clean_up()

    def lost_majority(self) -> None:
        self._wait_for_members()
        cluster = self.ledger.status()["cluster"]
        lost = ["dqlite-1", "dqlite-2"]
        dead = self.kubernetes.kill_workers(lost)
        folders = [self.kubernetes.claims[f"data-{name}"].folder for name in lost]
        for folder in folders:
            shutil.rmtree(folder)
        self.kubernetes.start_workers(dead)
        wait_until(lambda: all((folder / self._directory / "identity").exists() for folder in folders))
        self._stop_nodes(cluster)
        self._recover()
        self._clean_up()
        self._replace_volume("dqlite-0")

    def recover_in_outage(self) -> None:
        self._wait_for_members()
        cluster = self.ledger.status()["cluster"]
        dead = self.kubernetes.kill_workers(["dqlite-0", "dqlite-2"])
        self._stop_nodes(cluster)
        self._recover()
        self._check_incomplete()
        # All three start together, while DNS has an answer without any of them.
        dead += self.kubernetes.kill_workers(["dqlite-1"])
        self.kubernetes.start_workers(dead)
        self._clean_up()
