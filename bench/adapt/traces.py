"""Replays of traces with `local run`: latency against an oracle, and the time to fail over."""
import argparse
import concurrent.futures
import copy
import csv
import json
import math
import pathlib
import re
import statistics

from harness import ROOT, Failure, tideline
from testbed import Json, Model, Row

TRACES = ROOT / "examples" / "traces"
PHASE_INTERVALS = 10
DEFAULT_INTERVAL_S = 5
# The traces were written for a model of this duration on one core: the demo's detector.
TRACE_MODEL_MS = 22


def scaled(quantity: str, factor: float) -> str:
    """'20ms' and 0.5 give '10ms'."""
    return re.sub(r"^[\d.]+", lambda number: f"{float(number[0]) * factor:.6g}", quantity)


def faster_link(link: Json, speed: float) -> Json:
    factors = {"bandwidth": speed, "rtt": 1 / speed}
    return {key: scaled(value, factors[key]) if key in factors else value for key, value in link.items()}


def read_site(model: Model, speed: float) -> Json:
    """The traces' cluster, `speed` times as fast. Its file has one flow mapping per node and link."""
    entries = [{key: value.strip('"') for key, value in re.findall(r"(\w+): ([^,}]+)", line)}
               for line in (TRACES / "cluster.yaml").read_text().splitlines() if line.startswith("  - {")]
    return {"nodes": [node | {"threads": 1, "slowdown": model.slowdown(float(node["slowdown"]) * TRACE_MODEL_MS / speed)}
                      for node in entries if "name" in node],
            "links": [faster_link(link, speed) for link in entries if "from" in link]}


def write_trace(path: pathlib.Path, events: list[Json]) -> None:
    with path.open("w", newline="") as file:
        writer = csv.DictWriter(file, list(events[0]))
        writer.writeheader()
        writer.writerows(events)


def best_splits(folder: pathlib.Path, model: Model, site: Json, phases: list[list[Json]]) -> list[pathlib.Path]:
    """Plan files of the planner's choice for each phase, where that is a split."""
    now = copy.deepcopy(site)
    files: dict[str, pathlib.Path] = {}
    for number, events in enumerate(phases):
        for event in events:
            for link in now["links"]:
                if event["target"] == f"{link['from']}->{link['to']}":
                    link.update({key: event[key] for key in ("bandwidth", "rtt") if event.get(key)})
            for node, idle in zip(now["nodes"], site["nodes"]):
                if event["target"] == node["name"] and event.get("load"):
                    node["slowdown"] = idle["slowdown"] * float(event["load"])
        cluster, plan = folder / "phase.yaml", folder / f"phase{number}.plan.json"
        cluster.write_text(json.dumps(now))
        tideline("plan", *model.words, "--cluster", cluster, "--tiles", "off", "--plan-out", plan)
        segments = json.loads(plan.read_text())["segments"]
        if len(segments) > 1:
            files.setdefault(json.dumps(segments), plan)
    return list(files.values())


def mean_latency(timeline: list[Json]) -> float:
    """Over time: requests run back to back, so each is weighted by its duration. Otherwise slow ones would hardly count."""
    latencies = [result["latency_ms"] for result in timeline]
    return sum(latency**2 for latency in latencies) / sum(latencies) if latencies else math.inf


def within(timeline: list[Json], start_ms: float, end_ms: float) -> list[Json]:
    return [result for result in timeline if result["at_ms"] - result["latency_ms"] >= start_ms and result["at_ms"] <= end_ms]


def replay(trace: pathlib.Path, folder: pathlib.Path, model: Model, interval_s: float) -> Row:
    folder.mkdir()
    speed, phase_s = DEFAULT_INTERVAL_S / interval_s, PHASE_INTERVALS * interval_s
    site = read_site(model, speed)
    by_time: dict[str, list[Json]] = {"0s": []}
    for event in csv.DictReader(line for line in trace.read_text().splitlines() if not line.startswith("#")):
        by_time.setdefault(event["time"], []).append(faster_link(event, speed))
    phases = list(by_time.values())
    write_trace(folder / "trace.csv", [event | {"time": i * phase_s} for i, events in enumerate(phases) for event in events])
    (folder / "site.yaml").write_text(json.dumps(site))
    plans = [*(node["name"] for node in site["nodes"]), *best_splits(folder, model, site, phases)]
    report = tideline("local", "run", folder / "site.yaml", *model.words, "--trace", folder / "trace.csv", "--adapt",
                      "--switch-interval", f"{interval_s}s", "--duration", f"{len(phases) * phase_s}s",
                      *(f"--compare={plan}" for plan in plans), "-o", "json").json()
    # By plan and phase; infinite where a plan has no results.
    static = [[mean_latency(within(plan["timeline"], i * phase_s * 1e3, (i + 1) * phase_s * 1e3)) for i in range(len(phases))]
              for plan in report["compared"]]
    adaptive = mean_latency(report["timeline"])
    oracle = statistics.fmean(map(min, zip(*static)))
    best = min(map(statistics.fmean, static))
    return Row(f"mean latency, {trace.stem}",
               f"{adaptive / oracle:.2f} of the oracle's, {adaptive / best:.2f} of the best of {len(plans)} static plans "
               f"({adaptive:.1f} ms, {len(report['switches'])} switches)",
               "at most 1.10 and 1.03", adaptive <= 1.1 * oracle and adaptive <= 1.03 * best)


def latency(folder: pathlib.Path, model: Model, options: argparse.Namespace) -> list[Row]:
    """Each phase lasts ten switch intervals. Nodes and links are sped up by as much as the interval is below its default."""
    traces = [TRACES / f"{name}.csv" for name in options.trace] if options.trace else sorted(TRACES.glob("*.csv"))
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        return list(pool.map(lambda trace: replay(trace, folder / trace.stem, model, options.switch_interval), traces))


def recovery(folder: pathlib.Path, model: Model, options: argparse.Namespace) -> list[Row]:
    """From a kill of the server to the next result, less the standby plan's median latency."""
    # The pause outlasts the longest hold-down of a flapping link, eight intervals.
    interval_ms, down_ms, period_ms = 100, 1200, 4500
    kills = [1000 + i * period_ms for i in range(math.ceil(12 * options.scale))]
    write_trace(folder / "trace.csv", [{"time": f"{at + after}ms", "target": "server", "state": state}
                                       for at in kills for after, state in ((0, "down"), (down_ms, "up"))])
    (folder / "site.yaml").write_text(json.dumps(read_site(model, speed=4)))
    report = tideline("local", "run", folder / "site.yaml", *model.words, "--trace", folder / "trace.csv", "--adapt",
                      "--switch-interval", f"{interval_ms}ms", "--duration", f"{kills[-1] + down_ms}ms", "-o", "json").json()
    delays = []
    for kill in kills:
        moves = [move["at_ms"] for move in report["switches"]
                 if kill <= move["at_ms"] < kill + down_ms and "server" in move["from"]]
        # A result that had already left the server is not a recovery.
        after = [result["at_ms"] for result in report["timeline"] if moves and result["at_ms"] > moves[0]]
        standby = within(report["timeline"], after[0], kill + down_ms) if after else []
        if standby:
            delays.append(after[0] - kill - statistics.median(result["latency_ms"] for result in standby))
    if not delays:
        raise Failure(f"no kill was followed by results of a standby plan ({len(report['switches'])} switches)")
    median = statistics.median(delays)
    return [Row("kill to next result, beyond the request's own time",
                f"median {median:.1f} ms, at most {max(delays):.1f} ms ({len(delays)} of {len(kills)} kills hit the active plan)",
                "median under 100 ms", median < 100)]
