"""One side of the comparison: its own nodes and coordinator, taken through the scenario.

The sides differ only in the `node` to which they pin a task. Admission, dispatcher, profiles and inputs are the same.
"""
import json
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

from costs import Costs
from program import Daemon, Program
from scenario import SERVER, Phase, Scenario, Task


@dataclass(frozen=True)
class Side:
    name: str
    pin: Callable[[Task], str | None]


PLANNED = Side("Tideline", lambda _: None)
ON_GATEWAYS = Side("everything on the gateways", lambda task: task.gateway)
ON_SERVER = Side("resized JPEG to the server", lambda task: task.gateway if task.is_private else SERVER)
SIDES = (PLANNED, ON_GATEWAYS, ON_SERVER)


@dataclass(frozen=True)
class Placement:
    cut: int | None  # The number of blocks on the gateway, or None if the task does not run.
    why_not: str = ""
    predicted_ms: float = 0


@dataclass(frozen=True)
class Result:
    task: str
    frame_s: float
    latency_ms: float
    used_server: bool
    answer: str


@dataclass
class Outcome:
    side: str
    placements: dict[str, Placement] = field(default_factory=dict)  # The last ones before the fade.
    results: list[Result] = field(default_factory=list)


def read_result(line: str, start_unix_s: float) -> Result:
    event = json.loads(line)
    answer = event["answer"]
    if "boxes" in answer:
        summary = f"{len(answer['boxes'])} boxes"
    else:
        summary = answer["classes"][0]["label"] if "classes" in answer else answer["text"]
    return Result(event["task"], datetime.fromisoformat(event["time"]).timestamp() - start_unix_s, event["latency_ms"],
                  SERVER in event["nodes"], summary)


@dataclass
class Trial:
    program: Program
    scenario: Scenario
    costs: Costs
    side: Side
    folder: Path  # A new one, inside the folder that `measure` has filled.
    on_dashboard: Callable[[str], None] | None = None
    on_arrival: Callable[[Task, Placement], None] = lambda _task, _placement: None
    on_phase: Callable[[Phase], None] = lambda _phase: None

    def run(self) -> Outcome:
        self.folder.mkdir()
        with ExitStack() as stack:
            nodes = {name: stack.enter_context(self.program.daemon(self.folder / f"{name}.log", *self.node_command(name)))
                     for name in (SERVER, *self.scenario.gateways)}
            self.write_files({name: node.wait_for_output(r"listening on (\S+)\n")[1] for name, node in nodes.items()})
            # The interval is a fifth of the default, so that a plan can follow the fade within the demo's time.
            coordinator = stack.enter_context(self.program.daemon(
                self.folder / "coordinator.log", "fleet", "up", "fleet.yaml", "--switch-interval", "1s",
                *(() if self.on_dashboard else ("--dashboard", "off"))))
            if self.on_dashboard:
                self.on_dashboard(coordinator.wait_for_output(r"(http://\S+)\s")[1])
            coordinator.wait_for_output("control at")
            self.program.wait_for("the first tasks' models to reach their nodes", self.has_started, 0.5)
            outcome, start_unix_s = self.play(nodes[self.scenario.fading_gateway])
            for daemon in (coordinator, *nodes.values()):
                daemon.check_alive()
        outcome.results = [read_result(line, start_unix_s) for line in (self.folder / "events.jsonl").read_text().splitlines()]
        return outcome

    def play(self, fading: Daemon) -> tuple[Outcome, float]:
        outcome = Outcome(self.side.name)
        start, start_unix_s = time.monotonic(), time.time()
        for phase in self.scenario.phases:
            if phase.fading_mbit_s is not None:
                fading.send(self.uplink(phase.fading_mbit_s))
            self.on_phase(phase)
            for task in self.scenario.tasks:
                if phase.begins_s <= task.arrives_s < phase.ends_s:
                    self.program.sleep(start + task.arrives_s - time.monotonic())
                    outcome.placements[task.name] = self.admit(task)
                    self.on_arrival(task, outcome.placements[task.name])
            self.program.sleep(start + phase.ends_s - time.monotonic())
            if phase.fading_mbit_s is None:
                outcome.placements |= self.placements()
        # The last frames get their whole deadline too.
        self.program.sleep(self.scenario.deadline_ms / 1000)
        return outcome, start_unix_s

    def slowdown(self, node: str) -> float:
        return round(self.costs.server_slowdown if node == SERVER else self.costs.gateway_slowdown, 3)

    def uplink(self, mbit_s: float) -> str:
        return f"{SERVER}=rtt:{self.scenario.rtt_ms:g}ms,bandwidth:{mbit_s:g}Mbit/s"

    def node_command(self, name: str) -> list[str]:
        words = ["node", "--name", name, "--listen", "127.0.0.1:0", "--store", name, "--workers", "1",
                 "--slowdown", str(self.slowdown(name))]
        return words if name == SERVER else [*words, "--link", self.uplink(self.scenario.uplink_mbit_s), "--emulation-input"]

    def task_keys(self, task: Task) -> dict[str, str]:
        """They are the keys of a fleet file, and the options of `fleet submit`."""
        keys = {"model": task.model, "source": task.gateway, "rate": "1/s", "deadline": f"{self.scenario.deadline_ms:g}ms",
                "drop": "oldest", "tiles": "off"}
        if task.is_private:
            keys["keep_on_source"] = "input"
        if node := self.side.pin(task):
            keys["node"] = node
        return keys

    def write_files(self, addresses: dict[str, str]) -> None:
        scenario = self.scenario
        cluster = {
            "version": 2,
            "source": scenario.gateways[0],
            "nodes": [{"name": name, "tier": "cloud" if name == SERVER else "edge", "address": address, "workers": 1,
                       "slowdown": self.slowdown(name)} for name, address in addresses.items()],
            "links": [{"from": name, "to": SERVER, "bandwidth": f"{scenario.uplink_mbit_s:g}Mbit/s",
                       "rtt": f"{scenario.rtt_ms:g}ms"} for name in scenario.gateways],
        }
        fleet = {
            "version": 1,
            "cluster": "cluster.yaml",
            "profile_margin": scenario.profile_margin,
            "models": [{"name": name, "file": f"../{name}.onnx", "config": f"../{name}.yaml", "input": f"../{name}.jpg",
                        "profiles": f"../{name}.profile.json"} for name in scenario.models],
            "tasks": [{"name": task.name, **self.task_keys(task)} for task in scenario.tasks if task.arrives_s == 0],
            "events": [{"file": "events.jsonl"}],
        }
        (self.folder / "cluster.yaml").write_text(json.dumps(cluster, indent=2))
        (self.folder / "fleet.yaml").write_text(json.dumps(fleet, indent=2))

    def fleet(self, command: str, *words: str) -> list[dict[str, Any]]:
        """The `tasks` of the command's output."""
        return list(json.loads(self.program.run(self.folder, "fleet", command, "fleet.yaml", *words, "-o", "json"))["tasks"])

    def has_started(self) -> bool:
        return all(task["state"] == "refused" or (task["requests"] > 0 and not any("upload" in note for note in task["notes"]))
                   for task in self.fleet("status"))

    def placements(self) -> dict[str, Placement]:
        return {task["name"]: Placement(self.costs.models[task["model"]].cut_named(task["cut"]), "", task["predicted_ms"])
                if task["admitted"] else Placement(None, task["why"] or task["state"]) for task in self.fleet("status")}

    def admit(self, task: Task) -> Placement:
        if task.arrives_s > 0:
            options = [word for key, value in self.task_keys(task).items() for word in (f"--{key.replace('_', '-')}", value)]
            [reply] = self.fleet("submit", task.name, *options, "--moves", "2")
            if not reply["admitted"]:
                return Placement(None, reply["why"])
        return self.placements()[task.name]
