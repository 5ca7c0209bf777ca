"""The scenario as a cluster file and a fleet file."""
import json
from pathlib import Path
from typing import Any

from costs import Costs
from scenario import SERVER, Scenario, Task

Cuts = dict[str, list[int | str]]  # The `allowed_cuts` of each model's tasks. Without an entry they take any.


def task_keys(scenario: Scenario, task: Task, cuts: Cuts) -> dict[str, Any]:
    keys = {"name": task.name, "model": task.model, "source": task.name, "rate": f"{1 / scenario.period_s:g}/s",
            "deadline": f"{scenario.deadline_ms:g}ms", "drop": "oldest", "tiles": "off"}
    return {**keys, "allowed_cuts": cuts[task.model]} if task.model in cuts else keys


def write_fleet(folder: Path, scenario: Scenario, costs: Costs, tasks: list[dict[str, Any]],
                addresses: dict[str, str] | None = None) -> None:
    """`folder` is inside the one that `measure` has filled. `fleet plan` and `local fleet` need no addresses."""
    cluster = {
        "version": 2,
        "nodes": [{"name": name, "tier": "cloud" if name == SERVER else "edge", "workers": 1, "slowdown": slowdown,
                   "address": addresses[name] if addresses else f"127.0.0.1:{port}"}
                  for port, (name, slowdown) in enumerate(costs.slowdowns.items(), 7600)],
        "links": [{"from": task.name, "to": SERVER, "bandwidth": f"{task.uplink_mbit_s:g}Mbit/s", "rtt": f"{scenario.rtt_ms:g}ms",
                   "metered": False}
                  for task in scenario.tasks],
    }
    fleet = {
        "version": 1,
        "cluster": "cluster.yaml",
        "profile_margin": scenario.profile_margin,
        "models": [{"name": name, "file": f"../{name}.onnx", "config": f"../{name}.yaml", "input": f"../{name}",
                    "profiles": f"../{name}.profile.json"} for name in scenario.models],
        "tasks": tasks,
        "events": [{"file": "events.jsonl"}],
    }
    folder.mkdir(exist_ok=True)
    (folder / "cluster.yaml").write_text(json.dumps(cluster, indent=2))
    (folder / "fleet.yaml").write_text(json.dumps(fleet, indent=2))
