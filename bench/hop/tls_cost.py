#!/usr/bin/env -S python3 -B
"""What TLS adds to YOLOX-nano's processor time for a JPEG: tls_cost.py YOLOX_NANO.onnx PHOTO.jpg

It needs root, and the model's .yaml beside it. bench/README.md has the method. The exit code is 1 beyond the goal.
"""
import argparse
import concurrent.futures
import ctypes
import json
import os
import re
import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

import numpy
import onnx
from harness import Failure, Workspace, network, write_json
from onnx import helper, numpy_helper

GOAL = 0.02
HOSTS = {"gateway": "192.0.2.10", "server": "192.0.2.20"}
SHORT = 20


class Cost(NamedTuple):
    ms: float
    request_bytes: float
    result_bytes: float


def processor_seconds(pid: int) -> float:
    clock = ctypes.c_int()
    if error := network.LIBC.clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, os.strerror(error))
    return time.clock_gettime(clock.value)


class Pair:
    """A gateway and a server, each with a network namespace, a home folder and a node."""

    def __init__(self, space: Workspace, name: str, *options: str) -> None:
        self.space, self.name, self.options = space, name, options
        self.switch = network.Internet()
        self.hosts = {machine: network.Host() for machine in HOSTS}
        for machine, host in self.hosts.items():
            self.switch.attach(host, HOSTS[machine])
        write_json(space.folder / f"{name}.yaml", {
            "version": 2, "links": [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "1ms"}],
            "nodes": [{"name": machine, "tier": tier, "address": f"{HOSTS[machine]}:7411"}
                      for machine, tier in zip(HOSTS, ("edge", "cloud"), strict=True)]})
        if not options:
            self.admit()
        self.nodes = []
        for machine, host in self.hosts.items():
            with host.entered():
                self.nodes.append(space.new_node(machine, "--threads", 1, *options, listen=f"{HOSTS[machine]}:7411",
                                                 store=f"{name}-{machine}/store", env=self.home(machine)).start())

    def home(self, machine: str) -> dict[str, str]:
        return {**os.environ, "XDG_STATE_HOME": str(self.space.folder / f"{self.name}-{machine}")}

    def admit(self) -> None:
        with self.hosts["gateway"].entered():
            waiting = self.space.new_command("fleet invite server --listen", HOSTS["gateway"], ready="tljoin1.",
                                             env=self.home("gateway")).start()
        with self.hosts["server"].entered():
            self.space.tideline(re.findall(r"tideline (trust join \S+)", waiting.output)[0], input=waiting.address + "\n",
                                env=self.home("server"))

    def counters(self) -> list[float]:
        seconds = sum(processor_seconds(node.pid) for node in self.nodes)
        link = re.findall(r"wan:(.*)", Path(f"/proc/{self.nodes[1].pid}/net/dev").read_text())[0].split()
        return [1e3 * seconds, int(link[0]), int(link[8])]

    def run(self, model: str, count: int, *options: str) -> list[float]:
        before = self.counters()
        with self.hosts["gateway"].entered():
            caller = self.space.spawn(f"run {model}.onnx --input photo.jpg --cluster {self.name}.yaml --cuts 0 -q -n", count,
                                      "--profile-time", 0.1, *self.options, *options, env=self.home("gateway"),
                                      stdout=subprocess.DEVNULL, log=f"{self.name}.log")
        _, caller.returncode, usage = os.wait4(caller.pid, 0)
        if caller.returncode:
            raise Failure((self.space.folder / f"{self.name}.log").read_text())
        used = [now - then for now, then in zip(self.counters(), before, strict=True)]
        used[0] += 1e3 * (usage.ru_utime + usage.ru_stime)
        return used


def costs_side_by_side(pairs: list[Pair], model: str, count: int) -> list[Cost]:
    """Of one request. Two runs of different length cancel the cost of starting."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        shorts = list(pool.map(lambda pair: pair.run(model, SHORT), pairs))
        longs = list(pool.map(lambda pair: pair.run(model, SHORT + count), pairs))
    return [Cost(*((more - less) / count for less, more in zip(short, long, strict=True)))
            for short, long in zip(shorts, longs, strict=True)]


def write_trivial_model(folder: Path, boxes: int) -> None:
    """Finds so many boxes in any picture."""
    rows = numpy.array([[[0.1, 0.1, 0.9, 0.9, 0.9, n] for n in range(boxes)] or [[0] * 6]], numpy.float32)
    nodes = [helper.make_node("ReduceMin", ["x"], ["least"], keepdims=0), helper.make_node("Sub", ["least", "least"], ["zero"]),
             helper.make_node("Add", ["zero", "rows"], ["y"])]
    x, y = (helper.make_tensor_value_info(name, onnx.TensorProto.FLOAT, shape)
            for name, shape in (("x", (1, 3, 8, 8)), ("y", rows.shape)))
    graph = helper.make_graph(nodes, "trivial", [x], [y], [numpy_helper.from_array(rows, "rows")])
    onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8), folder / "trivial.onnx")
    step = {"boxes": {"format": "detections", "score": 0.5, "relative": True}}
    write_json(folder / "trivial.yaml",
               {"version": 1, "input": {"size": [8, 8], "decode": "scaled"}, "output": {"steps": [step]}})


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("model", type=Path)
    parser.add_argument("photo", type=Path)
    parser.add_argument("--turns", type=int, default=9, choices=range(2, 100), metavar="N")
    arguments = parser.parse_args()
    os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
    with Workspace() as space:
        for source, name in ((arguments.model, "yolox.onnx"), (arguments.model.with_suffix(".yaml"), "yolox.yaml"),
                             (arguments.photo, "photo.jpg")):
            shutil.copyfile(source, space.folder / name)
        tls, plain = Pair(space, "tls"), Pair(space, "plain", "--open-to", "192.0.2.0/24")
        plain.run("yolox", 1, "--events", "events.jsonl")
        write_trivial_model(space.folder, len(json.loads((space.folder / "events.jsonl").read_text())["answer"]["boxes"]))
        # The first turn loads the models.
        turns = [costs_side_by_side([plain], "yolox", 40) + costs_side_by_side([plain, tls], "trivial", 1000)
                 for _ in range(1 + arguments.turns)][1:]
    print("| model and link | processor ms | bytes to the server | bytes back |\n|---|---|---|---|")
    for row, name in enumerate(("YOLOX-nano, plain", "trivial, plain", "trivial, TLS")):
        median = Cost(*map(statistics.median, zip(*(turn[row] for turn in turns), strict=True)))
        print(f"| {name} | {median.ms:.3f} | {median.request_bytes:.0f} | {median.result_bytes:.0f} |")
    shares = [(secure.ms - bare.ms) / yolox.ms for yolox, bare, secure in turns]
    low, share, high = statistics.quantiles(shares)
    print(f"\nTLS adds {share:.2%} (quartiles {low:.2%} and {high:.2%}); the goal is at most {GOAL:.0%}.")
    return int(share > GOAL)


if __name__ == "__main__":
    sys.exit(main())
