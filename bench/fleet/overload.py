"""What `neighbour` and `slow_server` share: equal gateways behind one server, and their shares of results on time."""
import collections
import contextlib
import dataclasses
import json
import math
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from pathlib import Path
from typing import Any, NamedTuple

from common import task_line, write_fleet
from harness import Node, Service, Workspace, wait_for

SERVER = "server"
Json = dict[str, Any]


class Result(NamedTuple):
    task: str
    frame_unix_s: float
    latency_ms: float


@dataclasses.dataclass(frozen=True)
class Demand:
    """Each gateway has one task of its own name."""

    gateways: Sequence[str]
    important: Sequence[str]  # the tasks of a high priority
    rate_hz: float
    deadline_ms: float

    def on_time(self, results: Iterable[Result], start_unix_s: float, seconds: float) -> dict[str, float]:
        """Each task's share of its wanted frames. Only whole periods count, so that a source's phase does not matter."""
        wanted = max(1, math.floor(seconds * self.rate_hz))
        timely = collections.Counter(task for task, frame_unix_s, latency_ms in results if latency_ms <= self.deadline_ms
                                     and 0 <= frame_unix_s - start_unix_s < wanted / self.rate_hz)
        return {name: timely[name] / wanted for name in self.gateways}


def gateway_names(count: int) -> list[str]:
    return [f"g{number}" for number in range(count)]


@contextlib.contextmanager
def workspace(kept_in: Path | None, name: str) -> Iterator[Workspace]:
    """With `kept_in`, its folder stays there, with the output of all processes in `log`."""
    if kept_in:
        kept_in.mkdir(parents=True, exist_ok=True)
    with Workspace(Path(tempfile.mkdtemp(prefix=f"{name}-", dir=kept_in.resolve())) if kept_in else None) as work:
        try:
            yield work
        finally:
            (work.folder / "log").write_text("\n".join(work.lines) + "\n")


def cluster_of(slowdowns: Mapping[Node, float], mbit_s: float, rtt_ms: float) -> Json:
    return {"version": 2,
            "nodes": [{"name": node.name, "tier": "cloud" if node.name == SERVER else "edge", "address": node.address,
                       "workers": 1, "slowdown": slowdown} for node, slowdown in slowdowns.items()],
            "links": [{"from": node.name, "to": SERVER, "bandwidth": f"{mbit_s:g}Mbit/s", "rtt": f"{rtt_ms:g}ms",
                       "metered": False}
                      for node in slowdowns if node.name != SERVER]}


def start_fleet(work: Workspace, cluster: Json, model: Mapping[str, Path], demand: Demand) -> Service:
    """`model` has the files of an entry of `models`. Returns the coordinator."""
    entry = json.dumps({"name": "model", **model}, default=str)
    tasks = [task_line({"name": name, "model": "model", "source": name, "rate": f"{demand.rate_hz}/s",
                        "deadline": f"{demand.deadline_ms}ms", "drop": "oldest", "tiles": "off",
                        "priority": str(int(name in demand.important))}) for name in demand.gateways]
    write_fleet(work.folder, [json.dumps(cluster)], [f"models: [{entry}]", "events: [{file: events.jsonl}]"], tasks)
    return work.new_command("fleet up fleet.yaml --dashboard off", ready="control at").start()


def wait_for_results(work: Workspace) -> None:
    wait_for(lambda: "\n".join(["not all admitted tasks have results", *work.lines[-10:]]),
             lambda: all(task["state"] == "refused" or task["requests"] > 2 for task in fleet_tasks(work)), interval_s=1)


def fleet_tasks(work: Workspace) -> list[Json]:
    status = work.tideline("fleet status fleet.yaml -o json").json()
    with (work.folder / "status.jsonl").open("a") as file:
        print(json.dumps(status), file=file)
    return list(status["tasks"])


def task_states(work: Workspace) -> dict[str, int]:
    return dict(collections.Counter(f"{task['state']} at {task.get('cut')}" for task in fleet_tasks(work)))


def fleet_results(work: Workspace) -> list[Result]:
    events = map(json.loads, (work.folder / "events.jsonl").read_text().split("\n")[:-1])
    return [Result(event["task"], datetime.fromisoformat(event["time"]).timestamp(), event["latency_ms"])
            for event in events if "answer" in event]


def append_run(file: Path | None, run: Json) -> None:
    if file:
        with file.open("a") as lines:
            lines.write(json.dumps(run) + "\n")


def percent(share: float) -> str:
    # Jitter can move a frame into the next interval.
    return f"{100 * min(share, 1):.1f} %"


def print_table(rows: Sequence[Json]) -> None:
    if rows:
        for cells in (rows[0], ["---"] * len(rows[0]), *(row.values() for row in rows)):
            print("| " + " | ".join(map(str, cells)) + " |")
        print()
