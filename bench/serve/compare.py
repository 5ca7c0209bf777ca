"""`tideline serve` at its defaults beside peer.py at its best setting, with the same models on the same cores. Prints Markdown.

Every setting of the peer runs in every round. A row shows the one with the highest rate. About three minutes.
"""
import argparse
import contextlib
import dataclasses
import itertools
import json
import os
import pathlib
import re
import statistics
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator

import load
import numpy as np
import onnxruntime
from harness import Service, free_port, tideline, wait_for

HERE = pathlib.Path(__file__).resolve().parent
CORES = len(os.sched_getaffinity(0))
ROUNDS = 3
CONNECTIONS = {"lenet5": (16,), "mobilenet-v2": (1, 4), "resnet50": (1,)}
# Worker processes, and the engine's threads in each.
PEER_SETTINGS = sorted({(1, 1), (1, CORES), (CORES, 1)})


class Model:
    """A network of the zoo in a folder of its own, with one request and the library's result for it."""

    def __init__(self, binary: str, folder: pathlib.Path, name: str) -> None:
        self.name, self.folder = name, folder / name
        self.folder.mkdir()
        self.file = self.folder / f"{name}.onnx"
        tideline("zoo", name, "-o", self.file, program=binary)
        session = onnxruntime.InferenceSession(self.file)
        given = session.get_inputs()[0]
        array = np.random.default_rng(1).random(given.shape, np.float32)
        self.expected = session.run(None, {given.name: array})[0].ravel()
        path, tensor = f"/v2/models/{name}/infer", {"name": given.name, "shape": given.shape, "datatype": "FP32"}
        text = json.dumps({"inputs": [{**tensor, "data": array.ravel().tolist()}]})
        self.as_json = load.post(path, text.encode(), "Content-Type: application/json")
        head = json.dumps({"inputs": [{**tensor, "parameters": {"binary_data_size": array.nbytes}}]}).encode()
        self.as_binary = load.post(path, head + array.tobytes(), f"Inference-Header-Content-Length: {len(head)}")

    def measure(self, ports: tuple[int, ...], request: bytes, seconds: float, connections: int) -> load.Outcome:
        outcome = load.run(ports, request, seconds, connections)
        assert set(outcome.statuses) == {200}, outcome.statuses
        np.testing.assert_allclose(json.loads(outcome.last_body)["outputs"][0]["data"], self.expected, rtol=1e-3, atol=1e-4)
        return outcome


@dataclasses.dataclass(frozen=True)
class Server:
    setting: str
    pids: tuple[int, ...]
    ports: tuple[int, ...]

    def processor_s(self) -> float:
        return sum(time.clock_gettime((~pid << 3) | 2) for pid in self.pids)  # as clock_getcpuclockid()


@contextlib.contextmanager
def serving(command: list[str], model: Model, port: int) -> Iterator[int]:
    """Yields the process id once the model is ready."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def is_ready() -> bool:
        server.check_alive()
        with contextlib.suppress(OSError), opener.open(f"http://127.0.0.1:{port}/v2/models/{model.name}/ready", timeout=10):
            return True
        return False

    with Service(command[0], command, folder=model.folder.parent) as server:
        wait_for(lambda: server.output, is_ready, 180)
        yield server.pid


def start_tideline(stack: contextlib.ExitStack, binary: str, model: Model) -> Server:
    port = free_port()
    command = [binary, "serve", "--models", str(model.folder), "--listen", f"127.0.0.1:{port}"]
    return Server("default", (stack.enter_context(serving(command, model, port)),), (port,))


def start_peer(stack: contextlib.ExitStack, model: Model, workers: int, threads: int) -> Server:
    """Each worker has its own port: on a shared one, a single worker often accepts all of a few connections."""
    pids, ports = [], []
    for _ in range(workers):
        ports.append(port := free_port())
        command = [sys.executable, str(HERE / "peer.py"), str(model.file), str(threads), str(port)]
        pids.append(stack.enter_context(serving(command, model, port)))
    return Server(f"{workers} x {threads}", tuple(pids), tuple(ports))


def contest(model: Model, servers: list[Server], request: bytes, connections: int, seconds: float) -> str:
    """The cells of a row. The first server is Tideline."""
    rounds: dict[Server, list[tuple[float, float, float]]] = {server: [] for server in servers}
    for server in servers:
        model.measure(server.ports, request, seconds / 10, connections)
    for server in servers * ROUNDS:
        time.sleep(0.1)  # the previous server's engine threads may still spin
        before = server.processor_s()
        outcome = model.measure(server.ports, request, seconds / ROUNDS, connections)
        used_ms = 1e3 * (server.processor_s() - before) / outcome.statuses[200]
        rounds[server].append((outcome.rate, statistics.median(outcome.latencies_ms), used_ms))
    medians = {server: [statistics.median(column) for column in zip(*rows)] for server, rows in rounds.items()}
    ours, *peers = servers
    best = max(peers, key=lambda peer: medians[peer][0])
    ratios = [own[0] / other[0] for own, other in zip(rounds[ours], rounds[best])]
    rate, latency, used = (" / ".join(f"{value:,.0f}" if value >= 100 else f"{value:.3g}" for value in pair)
                           for pair in zip(medians[ours], medians[best]))
    least = min(medians[peer][2] for peer in peers)
    return f"{best.setting} | {rate} | {min(ratios):.2f} to {max(ratios):.2f} | {latency} | {used} ({least:.3g})"


def compare(binary: str, model: Model, seconds: float) -> None:
    with contextlib.ExitStack() as stack:
        servers = [start_tideline(stack, binary, model), *(start_peer(stack, model, *setting) for setting in PEER_SETTINGS)]
        for connections in CONNECTIONS[model.name]:
            useful = [server for server in servers if len(server.ports) <= connections]
            for form, request in ("JSON", model.as_json), ("binary", model.as_binary):
                print(f"| {model.name}, {form} | {connections} | {contest(model, useful, request, connections, seconds)} |")


def overload(binary: str, model: Model, seconds: float, overload_seconds: float) -> None:
    def report(phase: str, outcome: load.Outcome, sending_s: float = seconds) -> load.Outcome:
        memory = int(re.findall(r"VmRSS:\s+(\d+)", pathlib.Path(f"/proc/{server.pids[0]}/status").read_text())[0]) / 1e3
        print(f"| {phase} | {outcome.statuses.total() / sending_s:.1f} | {outcome.rate:.1f} | "
              f"{statistics.median(outcome.latencies_ms):.0f} | {', '.join(map(str, sorted(outcome.statuses)))} | {memory:.0f} |")
        return outcome

    print(f"\n| `serve` with {model.name} | Sent/s | Results/s | Median, ms | Statuses | Memory, MB |\n{'|---' * 6}|")
    with contextlib.ExitStack() as stack:
        server = start_tideline(stack, binary, model)
        model.measure(server.ports, model.as_binary, seconds / ROUNDS, CORES)
        before = report("Before", model.measure(server.ports, model.as_binary, seconds, CORES))
        report(f"{overload_seconds:g} s at ten times that rate",
               load.run(server.ports, model.as_binary, overload_seconds, arrivals=itertools.count(0, 0.1 / before.rate)),
               overload_seconds)
        report("After", model.measure(server.ports, model.as_binary, seconds, CORES))


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/serve/run", description=__doc__)
    parser.add_argument("--binary", default="build/release/bin/tideline", type=os.path.abspath)
    parser.add_argument("--seconds", default=4, type=float, help="of each measurement (default: 4)")
    parser.add_argument("--overload-seconds", default=20, type=float, help="(default: 20)")
    arguments = parser.parse_args()
    print("| Request | Connections | Peer's workers x threads | Requests/s | Ratio in the rounds | Median, ms "
          f"| Processor ms a request (peer's least) |\n{'|---' * 7}|")
    with tempfile.TemporaryDirectory() as folder:
        models = [Model(arguments.binary, pathlib.Path(folder), name) for name in CONNECTIONS]
        for model in models:
            compare(arguments.binary, model, arguments.seconds)
        overload(arguments.binary, models[-1], arguments.seconds, arguments.overload_seconds)


if __name__ == "__main__":
    main()
