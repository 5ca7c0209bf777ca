"""Fleets that lose capacity, at the default switch interval."""
import argparse
import json
import pathlib
import time

from harness import Failure, tideline, wait_for
from testbed import Json, Model, Row, Site

RATE_HZ = 2
OVERLOAD = 2
POLL_S = 0.25
# Deadlines count as met again once none has been missed for this long.
QUIET_S = 4
GIVE_UP_S = 40


def write_fleet(site: Site, model: Model, tasks: int, deadline_ms: int) -> pathlib.Path:
    path = site.folder / "fleet.yaml"
    path.write_text(json.dumps({
        "version": 1, "cluster": site.file.name,
        "models": [{"name": "net", "file": str(model.file), "config": str(model.config), "input": str(model.input),
                    "profiles": str(model.profile)}],
        "tasks": [{"name": "task", "count": tasks, "model": "net", "source": "gateway", "rate": f"{RATE_HZ}/s",
                   "deadline": f"{deadline_ms}ms", "drop": "oldest"}]}))
    return path


def on_time(tasks: list[Json]) -> int:
    return sum(task["requests"] - task["late"] for task in tasks)


class Coordinator:
    def __init__(self, site: Site, fleet: pathlib.Path) -> None:
        self.fleet = fleet
        self.service = site.new_command("fleet up", fleet, "--dashboard", "off", ready="control at")
        self.service.start()
        wait_for("no results", lambda: (tasks := self.running()) and all(task["requests"] > 1 for task in tasks))

    def tasks(self) -> list[Json]:
        return tideline("fleet", "status", self.fleet, "-o", "json", exit_code=tuple(range(9))).json()["tasks"]

    def running(self) -> list[Json]:
        return [task for task in self.tasks() if task["state"] == "running"]

    def goodput(self, seconds: float) -> float:
        before, began = on_time(self.tasks()), time.monotonic()
        time.sleep(seconds)
        return (on_time(self.tasks()) - before) / (time.monotonic() - began)


def slow_gateway(folder: pathlib.Path, model: Model, _: argparse.Namespace) -> list[Row]:
    """Six tasks share a gateway and a mostly idle server. The gateway becomes so slow that its own tasks overload it."""
    count, model_ms = 6, 10
    # The thin uplink makes the planner keep tasks on the gateway.
    slowdowns = {"gateway": model.slowdown(model_ms), "server": model.slowdown(model_ms)}
    with Site(folder / "site", slowdowns, rtt_ms=50, bandwidth="10Mbit/s") as site:
        site.start()
        coordinator = Coordinator(site, write_fleet(site, model, count, deadline_ms=500))
        placement = [task["nodes"] for task in coordinator.running()]
        local = placement.count(["gateway"])
        if len(placement) < count or local == 0:
            raise Failure(f"unsuitable initial placement: {placement}")
        site.set_load("gateway", OVERLOAD * 1e3 / (local * RATE_HZ * model_ms))
        began = last_miss = time.monotonic()
        missed = 0
        while (now := time.monotonic()) < min(last_miss + QUIET_S, began + GIVE_UP_S):
            time.sleep(POLL_S)
            tasks = coordinator.tasks()
            before, missed = missed, sum(task["late"] + task["dropped"] for task in tasks)
            if missed > before or any(task["state"] != "running" or task["lowered_rate_hz"] for task in tasks):
                last_miss = time.monotonic()
        has_recovered = now >= last_miss + QUIET_S
        moved = local - [task["nodes"] for task in coordinator.tasks()].count(["gateway"])
    result = f"after {last_miss - began:.1f} s" if has_recovered else f"not within {GIVE_UP_S} s"
    return [Row("slowed gateway beside an idle server: deadlines met again", f"{result} ({moved} of its {local} tasks moved)",
                "within 10 s", has_recovered and last_miss - began <= 10)]


def goodput(folder: pathlib.Path, model: Model, options: argparse.Namespace) -> list[Row]:
    """One gateway with as many tasks as it admits. Either the demand triples, or the gateway becomes three times slower."""
    seconds = max(4.0, 10 * options.scale)
    with Site(folder / "site", {"gateway": model.slowdown(40)}) as site:
        site.start()
        fleet = write_fleet(site, model, tasks=20, deadline_ms=1500)
        plan = tideline("fleet plan -o json", fleet, exit_code=(0, 4)).json()
        names = [task["name"] for task in plan["tasks"] if task["admitted"]]
        write_fleet(site, model, tasks=len(names), deadline_ms=1500)
        flooded = tideline("local", "fleet", fleet, "--duration", f"{seconds}s", "--links", "transport", "--dashboard", "off",
                           *(f"--overdrive=task-{i + 1}=3" for i in range(len(names))), "-o", "json", exit_code=(0, 8)).json()
        coordinator = Coordinator(site, fleet)
        at_capacity = coordinator.goodput(seconds)
        site.set_load("gateway", 3)
        time.sleep(seconds)
        slowed = coordinator.goodput(seconds)
    ratios = {"three times the demand": on_time(flooded["tasks"]) / seconds / at_capacity,
              "a third of the speed, per unit of speed": 3 * slowed / at_capacity}
    return [Row(f"goodput at {what}", f"{ratio:.2f} of that at capacity ({at_capacity:.1f} results/s, {len(names)} tasks)",
                "at least 0.9", ratio >= 0.9) for what, ratio in ratios.items()]
