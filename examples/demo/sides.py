"""One side of the comparison: its own nodes and coordinator, taken through the scenario.

The sides differ only in their tasks' `allowed_cuts`. Admission, dispatcher, queues, profiles and inputs are the same.
"""
import json
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

from answers import agree
from costs import Costs
from fleet_files import Cuts, task_keys, write_fleet
from program import Daemon, Program
from samples import Sample, take_samples
from scenario import SERVER, Scenario, Tasks


@dataclass(frozen=True)
class Side:
    name: str
    cuts: Cuts


def sides(fixed_cuts: Cuts) -> list[Side]:
    return [Side("Tideline", {}), Side("whole models", {model: ["none", "all"] for model in fixed_cuts}),
            Side("best fixed cut", fixed_cuts)]


Placement = dict[str, int]  # The cut of each admitted task.


@dataclass(frozen=True)
class Result:
    task: str
    frame_s: float
    latency_ms: float
    is_correct: bool


@dataclass(frozen=True)
class Outcome:
    side: Side
    placements: list[Placement]  # After each arrival, and at the end.
    results: list[Result]
    unanswered: int  # Frames of admitted tasks that were dropped or failed.
    samples: list[Sample]  # Only of a side with a dashboard.


@dataclass
class Trial:
    program: Program
    scenario: Scenario
    costs: Costs
    answers: dict[str, list[Any]]  # Of the unsplit models.
    side: Side
    folder: Path  # An empty one, inside the folder that `measure` has filled.
    on_dashboard: Callable[[str], None] | None = None
    on_sample: Callable[[Sample], None] = lambda _sample: None

    def run(self) -> Outcome:
        self.folder.mkdir(exist_ok=True)
        # After an error the daemons end first, which ends the threads at their next step.
        with ThreadPoolExecutor() as threads, ExitStack() as stack:
            nodes = {name: stack.enter_context(self.program.daemon(self.folder / f"{name}.log", *self.node_command(name)))
                     for name in self.costs.slowdowns}
            addresses = {name: node.wait_for_output(r"listening on (\S+)\n")[1] for name, node in nodes.items()}
            self.write(self.scenario.steps[0], addresses)
            coordinator = stack.enter_context(self.program.daemon(
                self.folder / "coordinator.log", "fleet", "up", "fleet.yaml", "--evictions", "0",
                *(() if self.on_dashboard else ("--dashboard", "off"))))
            dashboard = None
            if self.on_dashboard:
                dashboard = coordinator.wait_for_output(r"(http://\S+)\s")[1]
                self.on_dashboard(dashboard)
            coordinator.wait_for_output("control at")
            self.program.wait_for("the first tasks' models to reach their nodes", self.has_started, 0.5)
            start_unix_s = time.time()
            # A reload can take seconds, which must delay neither of these.
            slowing = threads.submit(self.slow_down, nodes[SERVER])
            sampling = threads.submit(self.watch, dashboard) if dashboard else None
            placements = self.play(addresses)
            slowing.result()
            samples = sampling.result() if sampling else []
            unanswered = sum(task["dropped"] + task["failed"] for task in self.status())
            for daemon in (coordinator, *nodes.values()):
                daemon.check_alive()
        events = map(json.loads, (self.folder / "events.jsonl").read_text().splitlines())
        return Outcome(self.side, placements, [self.result_of(event, start_unix_s) for event in events], unanswered, samples)

    def slow_down(self, server: Daemon) -> None:
        if slow := self.scenario.slowdown:
            self.program.sleep(slow.start_s)
            server.send_line(f"load {1 / slow.speed}")
            self.program.sleep(slow.end_s - slow.start_s)
            server.send_line("load 1")

    def watch(self, dashboard: str) -> list[Sample]:
        samples = []
        for sample in take_samples(self.program, self.scenario, self.costs, dashboard):
            self.on_sample(sample)
            samples.append(sample)
        return samples

    def play(self, addresses: dict[str, str]) -> list[Placement]:
        start, placements = time.monotonic(), []
        for step, tasks in enumerate(self.scenario.steps):
            if step > 0:
                self.program.sleep(start + self.scenario.arrival_s(tasks[-1]) - time.monotonic())
                self.write(tasks, addresses)
                self.program.run(self.folder, "fleet", "reload", "fleet.yaml")
            placements.append(self.placement())
        # The last frames get their whole deadline too.
        self.program.sleep(start + self.scenario.duration_s + self.scenario.deadline_ms / 1000 - time.monotonic())
        return [*placements, self.placement()]

    def node_command(self, name: str) -> list[str]:
        words = ["node", "--name", name, "--listen", "127.0.0.1:0", "--store", name, "--workers", "1",
                 "--slowdown", f"{self.costs.slowdowns[name]:.3f}"]
        if self.scenario.has_steady_nodes:
            words += [f"--slowdown-profile=../{model}.profile.json" for model in self.scenario.models]
        if name == SERVER:
            return [*words, "--emulation-input"] if self.scenario.slowdown else words
        mbit_s = self.scenario.task(name).uplink_mbit_s
        return [*words, "--link", f"{SERVER}=rtt:{self.scenario.rtt_ms:g}ms,bandwidth:{mbit_s:g}Mbit/s"]

    def write(self, tasks: Tasks, addresses: dict[str, str]) -> None:
        keys = [task_keys(self.scenario, task, self.side.cuts) for task in tasks]
        write_fleet(self.folder, self.scenario, self.costs, keys, addresses)

    def status(self) -> list[dict[str, Any]]:
        return list(json.loads(self.program.run(self.folder, "fleet", "status", "fleet.yaml", "-o", "json"))["tasks"])

    def has_started(self) -> bool:
        return all(task["state"] == "refused" or (task["requests"] > 0 and not any("upload" in note for note in task["notes"]))
                   for task in self.status())

    def placement(self) -> Placement:
        return {task["name"]: self.costs.models[task["model"]].cut_named(task["cut"])
                for task in self.status() if task["admitted"]}

    def result_of(self, event: dict[str, Any], start_unix_s: float) -> Result:
        answers = self.answers[self.scenario.task(event["task"]).model]
        return Result(event["task"], datetime.fromisoformat(event["time"]).timestamp() - start_unix_s, event["latency_ms"],
                      agree(event["answer"], answers[event["number"] % len(answers)]))
