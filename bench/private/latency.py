#!/usr/bin/env python3
"""Latency of private inference, preprocessing included, beside its prediction.

All three links of examples/clusters/private.yaml are shaped. Exit code 1 if a median is above the goal of 1 s, a result differs
from fixed-point inference in the clear, or the counted bytes differ from the plan's.
"""
import argparse
import sys
import tempfile
from pathlib import Path
from typing import Any

from harness import tideline

CLUSTER = str(Path(__file__).resolve().parents[2] / "examples/clusters/private.yaml")
NETWORKS = ["lenet5", "lenet5-caffe", "lenet-300-100"]
GOAL_MS = 1000


def measure(program: str, model: str, requests: int) -> bool:
    common = [model, "--private", "--cluster", CLUSTER, "-o", "json"]
    plan: dict[str, Any] = tideline("plan", *common, program=program).json()["private"]
    run: dict[str, Any] = tideline("local", "run", *common, "--verify", "--warmup", "1", "-n", str(requests),
                                   program=program).json()
    counted, latency = run["private"]["counted"], run["latency_ms"]
    print(f"| `{Path(model).stem}` | {counted['rounds']} | {(counted['to_server_bytes'] + counted['from_server_bytes']) / 1e6:.2f} MB "
          f"| {(counted['device_material_bytes'] + counted['server_material_bytes']) / 1e6:.2f} MB | {plan['latency_ms']:.0f} ms "
          f"| {latency['median']:.0f} ms | {latency['p90']:.0f} ms | {run['max_abs_diff']:.1e} |", flush=True)
    return bool(latency["median"] <= GOAL_MS) and all(plan[key] == value for key, value in counted.items())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tideline")
    parser.add_argument("models", nargs="*", help=f"ONNX files (default: the zoo's {', '.join(NETWORKS)})")
    parser.add_argument("-n", "--requests", type=int, default=20)
    arguments = parser.parse_args()
    print("| network | rounds | device and server | from the dealer | predicted | median | p90 | difference from float |")
    print("|---" * 8 + "|")
    with tempfile.TemporaryDirectory() as folder:
        models: list[str] = list(arguments.models)
        for network in [] if models else NETWORKS:
            models.append(f"{folder}/{network}.onnx")
            tideline("zoo", network, "-o", models[-1], program=arguments.tideline)
        results = [measure(arguments.tideline, model, arguments.requests) for model in models]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
