#!/usr/bin/env python3
"""`serve --cluster` with a time limit of 1 s under overload, and beside a server that recovers. Prints the results as Markdown.

A gateway and a server are emulated: they sleep for the times of a stand-in model, so the host needs little processor time.
Clients send at a steady rate, and do not wait for each other. It needs the Python of `tools/setup cases`, and nine minutes.
"""
import argparse
import http.client
import json
import math
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import onnx
from harness import Node, Service, Workspace, write_json
from onnx import TensorProto, helper

LAYERS, WHOLE_MS, DEADLINE_S = 10, 50, 1
ON_TIME_GOAL, RECOVERY_GOAL_S = 0.85, 5
BODY = json.dumps({"inputs": [{"name": "x0", "shape": [1, 4], "datatype": "FP32", "data": [1, 2, 3, 4]}]})


class Route(NamedTuple):
    title: str
    gateway_ms: float  # of the whole model
    server_ms: float
    gateway_layers: int
    options: str

    @property
    def capacity_hz(self) -> float:
        share = self.gateway_layers / LAYERS
        return 1000 / max(share * self.gateway_ms, (1 - share) * self.server_ms)


ROUTES = {"slow-gateway": Route("625 + 100 ms", 1250, 200, 5, "--cuts 5 --timeout 1s"),
          "even": Route("300 + 300 ms", 1500, 375, 2, "--cuts 2 --timeout 1s"),
          "slow-server": Route("150 + 450 ms", 1500, 500, 1, "--cuts 1 --timeout 1s"),
          "planned": Route("360 + 360 ms", 900, 600, 4, "--rate 2.7 --deadline 1s"),
          "whole": Route("100 ms on the server", 5000, 100, 0, "--deadline 1s")}


class Reply(NamedTuple):
    sent_s: float  # after the first request
    took_s: float
    status: int


def write_model(work: Workspace) -> None:
    """Writes model.onnx, and a profile by which its layers take equal times."""
    layers = [helper.make_node("Sin", [f"x{n}"], [f"x{n + 1}"], f"layer{n}") for n in range(LAYERS)]
    first, last = ([helper.make_tensor_value_info(f"x{n}", TensorProto.FLOAT, [1, 4])] for n in (0, LAYERS))
    graph = helper.make_graph(layers, "model", first, last)
    onnx.save(helper.make_model(graph, ir_version=8, opset_imports=[helper.make_opsetid("", 17)]), work.folder / "model.onnx")
    work.tideline("profile model.onnx --time 50ms --threads 1 --codecs none --out profile.json")
    profile = json.loads((work.folder / "profile.json").read_text())
    for block in profile["blocks"]:
        block.update(time_ms=WHOLE_MS / LAYERS, spread_ms=0)
    for cut in profile["cuts"]:
        cut.update(start_ms=0, end_ms=0)
    profile.update(whole_ms=WHOLE_MS, whole_wall_ms=WHOLE_MS, whole_spread_ms=0, segment_overhead_ms=0)
    write_json(work.folder / "profile.json", {key: value for key, value in profile.items() if key not in ("speeds", "short")})


def start_site(work: Workspace, gateway_ms: float, server_ms: float, options: str) -> tuple[str, Node]:
    """Returns the address of `serve`, and the server."""
    write_model(work)
    slowdowns = {"gateway": gateway_ms / WHOLE_MS, "server": server_ms / WHOLE_MS}
    nodes = [work.new_node(name, "--workers", 1, "--slowdown", slowdown, "--slowdown-profile", "profile.json",
                           "--emulation-input").start(has_input=True) for name, slowdown in slowdowns.items()]
    write_json(work.folder / "cluster.yaml", {
        "nodes": [{"name": node.name, "tier": tier, "address": node.address, "workers": 1, "slowdown": slowdowns[node.name]}
                  for node, tier in zip(nodes, ("edge", "cloud"), strict=True)],
        "links": [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "1ms"}]})
    line = f"serve model.onnx --cluster cluster.yaml --profile profile.json --listen 127.0.0.1:0 {options}"
    service: Service = work.new_command(line, ready="serving at").start()
    return next(text for text in service.lines if text.startswith("serving at")).split("//")[-1].strip(), nodes[1]


def offer(address: str, rate_hz: float, seconds: float) -> list[Reply]:
    began = time.monotonic()

    def ask() -> Reply:
        sent, connection = time.monotonic(), http.client.HTTPConnection(address, timeout=2 * DEADLINE_S)
        try:
            connection.request("POST", "/v2/models/model/infer", BODY)
            status = connection.getresponse().status
        except OSError:
            status = 0
        finally:
            connection.close()
        return Reply(sent - began, time.monotonic() - sent, status)

    with ThreadPoolExecutor(math.ceil(3 * DEADLINE_S * rate_hz)) as pool:
        pending = []
        for number in range(round(rate_hz * seconds)):
            time.sleep(max(0, began + number / rate_hz - time.monotonic()))
            pending.append(pool.submit(ask))
        return [one.result() for one in pending]


def is_on_time(reply: Reply) -> bool:
    return reply.status == 200 and reply.took_s <= DEADLINE_S


def overload_row(route: Route, loads: list[float], seconds: float) -> str:
    with Workspace() as work:
        address, _ = start_site(work, route.gateway_ms, route.server_ms, route.options)
        shares = [sum(map(is_on_time, offer(address, load * route.capacity_hz, seconds)))
                  / (min(1, load) * route.capacity_hz * seconds) for load in loads]
    cells = " | ".join(f"{share:.2f}" for share in shares)
    return f"| {route.title}, `{route.options}` | {cells} | {'yes' if min(shares) >= ON_TIME_GOAL else 'NO'} |"


def recovery_s(slow_s: float) -> float:
    """From the end of a slowdown until the last lost request. Clients ask for 3 results a second; the gateway can do 1.25."""
    with Workspace() as work, ThreadPoolExecutor(1) as pool:
        address, server = start_site(work, 800, 200, "--deadline 1s")
        server.send_line("load 9")
        replies = pool.submit(offer, address, 3, slow_s + 45)
        time.sleep(slow_s)
        server.send_line("load 1")
        return max((reply.sent_s - slow_s for reply in replies.result() if not is_on_time(reply)), default=0)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--routes", nargs="*", choices=ROUTES, default=list(ROUTES))
    add("--loads", nargs="+", type=float, default=[0.9, 1.3, 2.3, 10], help="over the capacity (default: %(default)s)")
    add("--seconds", type=float, default=20, help="of each load (default: %(default)s)")
    add("--slow-seconds", type=float, default=60, help="before the server recovers; 0: skip that (default: %(default)s)")
    options = parser.parse_args()
    if options.routes:
        print("Results on time, over the capacity or a lower demand:\n")
        print("| Route |", " | ".join(f"Load {load:g}" for load in options.loads), f"| goal {ON_TIME_GOAL} |")
        print("|---" * (len(options.loads) + 2) + "|")
        for name in options.routes:
            print(overload_row(ROUTES[name], options.loads, options.seconds), flush=True)
    if options.slow_seconds > 0:
        print(f"\nAfter a slowdown of {options.slow_seconds:g} s, requests were lost for another "
              f"{recovery_s(options.slow_seconds):.1f} s (goal: {RECOVERY_GOAL_S} s).")


if __name__ == "__main__":
    main()
