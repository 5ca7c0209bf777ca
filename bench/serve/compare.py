"""`tideline serve` beside MLServer and the onnxruntime library, with the same models on the same cores. Prints Markdown."""
import argparse
import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator

import load
import numpy as np
import onnxruntime

HERE = pathlib.Path(__file__).resolve().parent
CORES = len(os.sched_getaffinity(0))
CLIENTS = 16
ROUNDS = 4


class Model:
    """A network of the zoo in a folder of its own, with one request and the library's result for it."""

    def __init__(self, binary: str, folder: pathlib.Path, name: str) -> None:
        self.name, self.folder = name, folder / name
        self.folder.mkdir()
        self.file = self.folder / f"{name}.onnx"
        subprocess.run([binary, "zoo", name, "-o", self.file], check=True, capture_output=True)
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = CORES
        self.session = onnxruntime.InferenceSession(self.file, options)
        given = self.session.get_inputs()[0]
        array = np.random.default_rng(1).random(given.shape, np.float32)
        self.feed = {given.name: array}
        self.expected = self.session.run(None, self.feed)[0].ravel()
        path, tensor = f"/v2/models/{name}/infer", {"name": given.name, "shape": given.shape, "datatype": "FP32"}
        text = json.dumps({"inputs": [{**tensor, "data": array.ravel().tolist()}]})
        self.as_json = load.post(path, text.encode(), "Content-Type: application/json")
        head = json.dumps({"inputs": [{**tensor, "parameters": {"binary_data_size": array.nbytes}}]}).encode()
        self.as_binary = load.post(path, head + array.tobytes(), f"Inference-Header-Content-Length: {len(head)}")

    def measure(self, port: int, request: bytes, seconds: float, connections: int) -> load.Outcome:
        outcome = load.run(port, request, seconds, connections)
        assert set(outcome.statuses) == {200}, outcome.statuses
        np.testing.assert_allclose(json.loads(outcome.last_body)["outputs"][0]["data"], self.expected, rtol=1e-3, atol=1e-4)
        return outcome

    def library_latencies_ms(self, seconds: float) -> list[float]:
        times = [time.perf_counter()]
        while times[-1] - times[0] < seconds:
            self.session.run(None, self.feed)
            times.append(time.perf_counter())
        return [(later - earlier) * 1e3 for earlier, later in zip(times, times[1:])]


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


@contextlib.contextmanager
def serving(command: list[str], model: Model, port: int) -> Iterator[subprocess.Popen[bytes]]:
    log = model.folder.parent / f"{port}.log"
    with log.open("w") as output:
        environment = {**os.environ, "PYTHONPATH": str(HERE), "PYTHONDONTWRITEBYTECODE": "1"}
        process = subprocess.Popen(command, cwd=log.parent, env=environment, stdout=output, stderr=output, start_new_session=True)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        deadline = time.monotonic() + 180
        while True:
            with contextlib.suppress(OSError), opener.open(f"http://127.0.0.1:{port}/v2/models/{model.name}/ready", timeout=10):
                break
            if process.poll() is not None or time.monotonic() > deadline:
                sys.exit(f"{command[0]} did not start:\n{log.read_text()}")
            time.sleep(0.2)
        yield process
    finally:
        # MLServer's workers are in its process group.
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def start_tideline(stack: contextlib.ExitStack, binary: str, model: Model) -> tuple[int, int]:
    """With its default settings. Returns its port and its process id."""
    port = free_port()
    command = [binary, "serve", "--models", str(model.folder), "--listen", f"127.0.0.1:{port}"]
    return port, stack.enter_context(serving(command, model, port)).pid


def start_mlserver(stack: contextlib.ExitStack, model: Model, workers: int, threads: int) -> int:
    """Without its debug log and its compression, which cost it time."""
    port = free_port()
    folder = model.folder.parent / f"mlserver-{port}"
    folder.mkdir()
    (folder / "settings.json").write_text(json.dumps({
        "host": "127.0.0.1", "http_port": port, "grpc_port": free_port(), "metrics_port": free_port(), "debug": False,
        "gzip_enabled": False, "parallel_workers": workers}))
    (folder / "model-settings.json").write_text(json.dumps({
        "name": model.name, "implementation": "onnx_runtime.OnnxModel",
        "parameters": {"uri": str(model.file), "extra": {"threads": threads}}}))
    stack.enter_context(serving([str(pathlib.Path(sys.executable).with_name("mlserver")), "start", str(folder)], model, port))
    return port


def throughput(binary: str, model: Model, seconds: float) -> None:
    with contextlib.ExitStack() as stack:
        ports = {"tideline serve": start_tideline(stack, binary, model)[0],
                 "MLServer, no worker processes": start_mlserver(stack, model, 0, 1),
                 f"MLServer, {CORES} workers": start_mlserver(stack, model, CORES, 1)}
        rates: dict[str, list[float]] = {name: [] for name in ports}
        for _ in range(ROUNDS):
            for name, port in ports.items():
                rates[name].append(model.measure(port, model.as_json, seconds / ROUNDS, CLIENTS).rate)
    medians = {name: statistics.median(values) for name, values in rates.items()}
    print(f"## {model.name}, JSON, {CLIENTS} connections\n\n| server | requests/s |\n|---|---|")
    for name, rate in medians.items():
        print(f"| {name} | {rate:.0f} |")
    ours, *theirs = medians.values()
    print(f"\n{ours / max(theirs):.1f} times MLServer's best (goal: at least 2).\n")


def latency(binary: str, model: Model, seconds: float) -> None:
    def over_http(port: int, request: bytes) -> Callable[[float], list[float]]:
        return lambda duration: model.measure(port, request, duration, 1).latencies_ms

    with contextlib.ExitStack() as stack:
        ours, theirs = start_tideline(stack, binary, model)[0], start_mlserver(stack, model, 0, CORES)
        callers = {"onnxruntime": model.library_latencies_ms, "tideline serve, binary": over_http(ours, model.as_binary),
                   "tideline serve, JSON": over_http(ours, model.as_json), "MLServer, JSON": over_http(theirs, model.as_json)}
        times: dict[str, list[float]] = {name: [] for name in callers}
        for _ in range(ROUNDS):
            for name, call in callers.items():
                times[name] += call(seconds / ROUNDS)
    print(f"## {model.name}, one request at a time\n")
    print("| caller | median, ms | times the library (goal: at most 1.1) |\n|---|---|---|")
    for name, values in times.items():
        median = statistics.median(values)
        print(f"| {name} | {median:.1f} | {median / statistics.median(times['onnxruntime']):.2f} |")
    print()


def overload(binary: str, model: Model, seconds: float, overload_seconds: float) -> None:
    def report(phase: str, outcome: load.Outcome, sending_s: float = seconds) -> load.Outcome:
        memory = int(re.findall(r"VmRSS:\s+(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text())[0]) / 1e3
        print(f"| {phase} | {outcome.statuses.total() / sending_s:.1f} | {outcome.rate:.1f} | "
              f"{statistics.median(outcome.latencies_ms):.0f} | {dict(outcome.statuses)} | {memory:.0f} |")
        return outcome

    print(f"## {model.name}, {overload_seconds:.0f} s at ten times its capacity\n")
    print("| phase | sent/s | results/s | median, ms | statuses | memory, MB |\n|---|---|---|---|---|---|")
    with contextlib.ExitStack() as stack:
        port, pid = start_tideline(stack, binary, model)
        model.measure(port, model.as_binary, seconds / ROUNDS, CORES)
        before = report("before", model.measure(port, model.as_binary, seconds, CORES))
        report("overload", load.run(port, model.as_binary, overload_seconds, rate=10 * before.rate), overload_seconds)
        after = report("after", model.measure(port, model.as_binary, seconds, CORES))
    print(f"\nAfterwards {after.rate / before.rate:.2f} times the results/s of before (goal: as before).")


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/serve/run", description=__doc__)
    parser.add_argument("--binary", default="build/release/bin/tideline", type=os.path.abspath)
    parser.add_argument("--seconds", default=8, type=float, help="of each measurement (default: 8)")
    parser.add_argument("--overload-seconds", default=60, type=float, help="(default: 60)")
    arguments = parser.parse_args()
    print(f"# tideline serve on {CORES} cores, which the load generator shares\n")
    with tempfile.TemporaryDirectory() as folder:
        throughput(arguments.binary, Model(arguments.binary, pathlib.Path(folder), "lenet5"), arguments.seconds)
        large = Model(arguments.binary, pathlib.Path(folder), "resnet50")
        latency(arguments.binary, large, arguments.seconds)
        overload(arguments.binary, large, arguments.seconds, arguments.overload_seconds)


if __name__ == "__main__":
    main()
