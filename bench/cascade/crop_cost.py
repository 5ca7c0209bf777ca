#!/usr/bin/env python3
"""The caller's processor time for a second model: decoding a frame of 1920 x 1080 pixels, and cropping and sending four boxes.

Usage: crop_cost.py TIDELINE. The nodes are other processes, so the models' own time is not counted. Two runs of different length
cancel the cost of starting.
"""
import json
import os
import resource
import sys
import tempfile
from pathlib import Path

import numpy
import onnx
import onnx.helper
import onnx.numpy_helper
from harness import THIRD_PARTY, local_cluster, run
from PIL import Image

SHORT, LONG = 10, 160
# Each is 384 x 216 pixels.
BOXES = [[0.05 + 0.22 * n, 0.4, 0.25 + 0.22 * n, 0.6, 0.9, 0] for n in range(4)]
SITE = """version: 2
nodes: [{name: gateway, tier: edge, address: "127.0.0.1:1"}, {name: server, tier: cloud, address: "127.0.0.1:2"}]
links: [{from: gateway, to: server, bandwidth: 1Gbit/s, rtt: 0.1ms}]
source: gateway
"""


def write_model(folder: Path, name: str, rows: list[list[float]], output: object) -> None:
    """A model whose output is always `rows`."""
    make = onnx.helper
    nodes = [make.make_node("ReduceMin", ["x"], ["least"], keepdims=0), make.make_node("Mul", ["least", "zero"], ["none"]),
             make.make_node("Add", ["none", "rows"], ["y"])]
    constants = [onnx.numpy_helper.from_array(numpy.array(0, numpy.float32), "zero"),
                 onnx.numpy_helper.from_array(numpy.array([rows], numpy.float32), "rows")]
    graph = make.make_graph(nodes, name, [make.make_tensor_value_info("x", onnx.TensorProto.FLOAT, [1, 3, 32, 32])],
                            [make.make_tensor_value_info("y", onnx.TensorProto.FLOAT, [1, len(rows), len(rows[0])])], constants)
    onnx.save(make.make_model(graph, opset_imports=[make.make_opsetid("", 13)], ir_version=8), folder / f"{name}.onnx")
    config = {"version": 1, "input": {"size": [32, 32], "decode": "scaled"}, "output": {"steps": [output]}}
    (folder / f"{name}.yaml").write_text(json.dumps(config))


def run_seconds(command: list[str], folder: Path) -> float:
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    run(*command, cwd=folder)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def measure(binary: str, folder: Path) -> None:
    run = [binary, "run", "first.onnx", "--config", "first.yaml", "--cluster", "up.yaml", "--input", "frame.jpg", "--cuts", "3",
           "--quiet", "--events", os.devnull]
    print("| second model | caller's ms per frame |\n|---|---|")
    for name, options in (("none", []), ("decoded on the source (pixels)", ["--then", "second.onnx", "--then-cuts", "3"]),
                          ("on another node (JPEG)", ["--then", "second.onnx", "--then-cuts", "0"])):
        short, long = (run_seconds([*run, *options, "-n", str(count)], folder) for count in (SHORT, LONG))
        print(f"| {name} | {1e3 * (long - short) / (LONG - SHORT):.1f} |")


def main() -> None:
    binary = str(Path(sys.argv[1]).resolve())
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        Image.open(THIRD_PARTY / "photos/china.jpg").resize((1920, 1080), Image.BICUBIC).save(folder / "frame.jpg", quality=88)
        write_model(folder, "first", BOXES, {"boxes": {"format": "detections", "score": 0.1, "relative": True}})
        write_model(folder, "second", [[0.9, 0.1]], {"topk": {"k": 1}})
        (folder / "site.yaml").write_text(SITE)
        with local_cluster("site.yaml", "--links", "none", "--out", "up.yaml", program=binary, cwd=folder):
            measure(binary, folder)


if __name__ == "__main__":
    main()
