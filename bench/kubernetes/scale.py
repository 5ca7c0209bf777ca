#!/usr/bin/env python3
"""The operator at the scale of Li, Ota and Dong, 1,000 tasks on 90 edge nodes, beside a tenth of that.

    make package && tools/setup kubernetes && bench/kubernetes/scale.py [--size TASKS,NODES]...

It needs root, and uses the cluster of tests/kubernetes. Every node is a real process from the image, with TLS; none is simulated.
The tasks send one small image to a tiny detector, and publish their events to a broker. The clock starts with the first
coordinator, when all nodes and resources exist, and stops when every Task is `running`. An idle period follows, and then one more
Task. Exit code 1: a goal is missed, or a Task is invalid or stuck.
"""
import argparse
import collections
import contextlib
import dataclasses
import json
import pathlib
import sys
import time

import yaml

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tests/kubernetes"))
from cluster import EXAMPLE, Cluster, Release  # noqa: E402
from control_plane import enter_namespaces  # noqa: E402

import frames  # noqa: E402
from harness import ROOT, Failure

PERIOD_S = 30
PODS_S = 500
# The run fails if no further Task has started for this long.
STUCK_S = 180
# Listing all Tasks is expensive, so only the Fleet is polled in between.
LIST_PERIOD_S = 10


@dataclasses.dataclass
class Run:
    tasks: int
    nodes: int
    # By name. Each must grow at most linearly.
    figures: dict[str, float]
    idle_writes: collections.Counter[str]
    silent_tasks: int


def wait_until_running(release: Release, tasks: int) -> None:
    most, progress_at, listed_at = 0, time.monotonic(), time.monotonic()
    while True:
        time.sleep(0.2)
        if release.cluster.kubelet.faults:
            raise Failure("\n".join(release.cluster.kubelet.faults))
        fleet = release.get("Fleet", "site").get("status", {})
        if fleet.get("running") != tasks and time.monotonic() - listed_at < LIST_PERIOD_S:
            continue
        statuses = [task.get("status", {}) for task in release.api("GET", f"{release.resources}/tasks")["items"]]
        listed_at = time.monotonic()
        states = collections.Counter(status.get("state", "without a status") for status in statuses)
        print(dict(states), file=sys.stderr)
        if states["running"] == tasks:
            return
        if states["running"] > most:
            most, progress_at = states["running"], listed_at
        if states["invalid"] or fleet.get("state") == "invalid" or listed_at - progress_at > STUCK_S:
            reasons = collections.Counter(status["reason"] for status in statuses if "reason" in status)
            raise Failure(f"{most} of {tasks} tasks run. Fleet: {fleet.get('reason')}. Tasks: {reasons.most_common(3)}")


def measure(cluster: Cluster, release: Release, tasks: int, nodes: int) -> Run:
    cluster.add_gateways(nodes)
    values = {"edge": {"workers": 1}, "cloud": {"connections": min(8256, 4 * (tasks + nodes) + 16)}}
    release.install({**values, "operator": {"replicas": 0}})
    fleet = next(yaml.safe_load_all((EXAMPLE / "fleet.yaml").read_text()))["spec"]
    fleet["models"][0].update(files=[{"name": "sample.jpg", **cluster.web.publish("sample.jpg", frames.jpeg(0, 0))}],
                              input="sample.jpg")
    names = [f"task-{tasks}-{number}" for number in range(tasks)]
    specs = [{"fleet": "site", "model": "objects", "source": f"gw{number % nodes + 1}", "rate": f"{60 / PERIOD_S:g}/min",
              "deadline": "10s"} for number in range(tasks)]
    items = [release.resource("Task", name, **spec) for name, spec in zip(names, specs, strict=True)]
    items.append(release.resource("Fleet", "site", **fleet))
    release.kubectl("create", "--validate=false", "--filename=-",
                    input=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    # The gateways and one cloud node.
    release.wait_for("some pods are not ready",
                     lambda: sum(bool(pod.reported and pod.reported[0]) for pod in release.pods()) == nodes + 1, PODS_S)
    print(f"{nodes} nodes and {tasks} tasks wait for a coordinator", file=sys.stderr)

    release.install(values, "upgrade")
    release.wait_for("no coordinator starts", lambda: release.pods("operator"))
    began = time.monotonic()

    def cpu_seconds() -> float:
        return sum(pod.container.cpu_seconds() for pod in release.pods("operator"))

    wait_until_running(release, tasks)
    figures = {"Time to converge, s": time.monotonic() - began, "Coordinators' CPU time until then, s": cpu_seconds()}
    # Full profiles are measured in the background, and may still move tasks.
    time.sleep(PERIOD_S)
    writes, cpu_before, seen = release.writes(), cpu_seconds(), len(cluster.arrivals.all)
    figures["API writes other than the Lease"] = writes.total() - writes["leases"]
    idle_s = 1.5 * PERIOD_S
    time.sleep(idle_s)
    figures["Coordinators' CPU afterwards, % of a core"] = 100 * (cpu_seconds() - cpu_before) / idle_s
    leader = release.leader("site")
    for pod in sorted(release.pods("operator"), key=lambda each: each is not leader):
        figures[f"Peak memory of the {'leader' if pod is leader else 'standby'}, MiB"] = pod.container.status("VmHWM") / 1024
    figures["Threads of the leader"] = leader.container.status("Threads")
    silent = set(names) - {arrival.route for arrival in cluster.arrivals.all[seen:]}
    idle_writes = release.writes() - writes

    began = time.monotonic()
    release.create("Task", "added", **specs[0])
    release.wait_for_state("Task", "added", "running")
    figures["Time to add one task, s"] = time.monotonic() - began
    return Run(tasks, nodes, figures, idle_writes, len(silent))


def report(runs: list[Run]) -> list[str]:
    """Prints a table. Returns the missed goals."""
    first, last = runs[0], runs[-1]
    print("| | " + " | ".join(f"{run.tasks} tasks, {run.nodes} nodes" for run in runs) + " | Growth |")
    print("|---" * (len(runs) + 2) + "|")
    missed = []
    for name, value in first.figures.items():
        growth = last.figures[name] / value
        print(f"| {name} | " + " | ".join(f"{run.figures[name]:.1f}".removesuffix(".0") for run in runs) + f" | {growth:.1f} |")
        if growth > last.tasks / first.tasks:
            missed.append(f"{name}: grows faster than the number of tasks")
    print("| Writes while idle | " + " | ".join(", ".join(f"{count} {kind}" for kind, count in run.idle_writes.items())
                                                for run in runs) + " | |")
    missed += [f"{run.tasks} idle tasks write more than the Lease" for run in runs if set(run.idle_writes) != {"leases"}]
    missed += [f"{run.silent_tasks} of {run.tasks} tasks have published no event" for run in runs if run.silent_tasks]
    return missed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--size", action="append", metavar="TASKS,NODES", help="default: 100,9 and 1000,90")
    sizes = sorted((tuple(map(int, size.split(","))) for size in parser.parse_args().size or ("100,9", "1000,90")),
                   key=lambda size: size[1])
    enter_namespaces()
    runs = []
    with Cluster(ROOT / "build/kubernetes-scale.log", gateways=0) as cluster:
        for tasks, nodes in sizes:
            with contextlib.closing(Release(cluster, f"scale-{tasks}-{nodes}")) as release:
                runs.append(measure(cluster, release, tasks, nodes))
            print(runs[-1], file=sys.stderr)
    missed = report(runs)
    for goal in missed:
        print(f"MISSED: {goal}")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
