"""A cold `fleet up` against ffmpeg piped into ONNX Runtime: time to the first event, memory, and used over planned processor time.

    tools/setup cases && build/cases-venv/bin/python bench/camera/startup.py [--model yolov8n.onnx] [--node-reads]

It takes the options and the camera of cost.py. The nodes run already, with empty stores and no profiles. Memory and processor time
are measured once the plan has the full profiles and the camera's cost. Used is all processor time of the nodes and the decoder.
Planned is the task's predicted time at its rate, plus the decoding. The coordinator's own work is in neither.
"""
import argparse
import contextlib
import os
import pathlib
import statistics
import sys
import tempfile
import time
from dataclasses import dataclass
from typing import Any

import cost
from harness import tideline

HEADER = ("| Camera | Model | First event, s | Baseline | Ratio | PSS, MiB | Baseline's PSS | PSS ratio "
          "| Used over planned (range) |\n"
          "|---|---|---|---|---|---|---|---|---|")


@dataclass
class Start:
    seconds: float
    mebibytes: float
    used_over_planned: float = 0


def settled_task(fleet_file: str) -> dict[str, Any]:
    deadline = time.monotonic() + 5 * cost.START_LIMIT_S
    while time.monotonic() < deadline:
        status = tideline("fleet status", fleet_file, "-o", "json").json()
        task: dict[str, Any] = status["tasks"][0]
        if not status["short_profiles"] and task["camera"] and task["camera"]["decode_cores"] > 0:
            return task
        time.sleep(1)
    sys.exit("the plan has not settled")


def start_tideline(options: argparse.Namespace, url: str) -> Start:
    with cost.running_fleet(options, url, "--profile-time", "5") as (nodes, fleet, fleet_file):
        began = time.monotonic()
        cost.await_event([*nodes, fleet])
        first = time.monotonic() - began
        settled_task(fleet_file)
        time.sleep(cost.WARM_UP_S)
        pids = cost.with_descendants([*nodes, fleet])
        workers = [pid for pid in pids if pid != fleet.pid]
        used, began = sum(map(cost.processor_seconds, workers)), time.monotonic()
        time.sleep(options.seconds)
        cores = (sum(map(cost.processor_seconds, workers)) - used) / (time.monotonic() - began)
        task = settled_task(fleet_file)
        planned = task["rate_hz"] * task["predicted_ms"] / 1e3 + task["camera"]["decode_cores"]
        return Start(first, sum(map(cost.pss_mebibytes, pids)), cores / planned)


def start_baseline(options: argparse.Namespace, url: str) -> Start:
    with cost.running_baseline(options, url) as script:
        began = time.monotonic()
        cost.await_event([script])
        first = time.monotonic() - began
        time.sleep(cost.WARM_UP_S)
        return Start(first, sum(map(cost.pss_mebibytes, cost.with_descendants([script]))))


def main() -> None:
    options = cost.parse_options(__doc__)
    name = pathlib.Path(options.model).stem if options.model else "trivial"
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        os.environ.update(XDG_CACHE_HOME=folder, OPENBLAS_NUM_THREADS="1")
        options.model = options.model or cost.write_trivial_model(options.side)
        cost.write_video(options)
        with cost.running_camera() as url:
            rounds = [(start_tideline(options, url), start_baseline(options, url)) for _ in range(options.rounds)]
    cells = ["{}x{}".format(*options.size) + (", read by a node" if options.node_reads else ""), name]
    for figure, digits in (("seconds", 1), ("mebibytes", 0)):
        pairs = [(getattr(ours, figure), getattr(theirs, figure)) for ours, theirs in rounds]
        cells += [f"{statistics.median(side):.{digits}f}" for side in zip(*pairs, strict=True)]
        cells.append(f"{statistics.median(ours / theirs for ours, theirs in pairs):.2f}")
    ratios = [ours.used_over_planned for ours, _ in rounds]
    cells.append(f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})")
    if options.header:
        print(HEADER)
    print(f"| {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
