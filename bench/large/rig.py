"""Nodes on loopback, commands with their peak memory, and Python's onnxruntime as the reference."""
import contextlib
import itertools
import json
import socket
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy
import onnxruntime
from harness import BINARY, Child, free_port, own_loopback_address
from numpy.typing import NDArray

HOST = own_loopback_address()
TIMEOUT_S = 1800
# A child's peak memory starts at its parent's, so a small process stands between them. The peak includes the child's children.
METER = """import resource, signal, subprocess, sys
child = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *sys.argv[1:]])
signal.signal(signal.SIGTERM, lambda *_: child.terminate())
code, used = child.wait(), resource.getrusage(resource.RUSAGE_CHILDREN)
print("\\n", code, used.ru_utime + used.ru_stime, used.ru_maxrss, file=sys.stderr)"""


@dataclass
class Ended:
    code: int
    seconds: float
    megabytes: float
    out: str
    errors: str

    def json(self) -> Any:
        if self.code != 0:
            raise RuntimeError(f"exit code {self.code}: {self.errors}")
        return json.loads(self.out)


class Metered:
    def __init__(self, *words: object) -> None:
        self.process = Child(sys.executable, "-S", "-c", METER, *words, stderr=subprocess.PIPE)
        self.ended: Ended | None = None

    def wait(self) -> Ended:
        if self.ended is None:
            out, errors = self.process.communicate(timeout=TIMEOUT_S)
            errors, code, seconds, kilobytes = f".{errors}".rsplit(maxsplit=3)
            self.ended = Ended(int(code), float(seconds), int(kilobytes) * 1.024e-3, out, errors[1:])
        return self.ended

    def stop(self) -> Ended:
        self.process.terminate()
        return self.wait()

    def wait_until_ready(self, port: int, path: str = "") -> None:
        deadline = time.monotonic() + 120
        while self.process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError):
                (urllib.request.urlopen(f"http://{HOST}:{port}{path}") if path else socket.create_connection((HOST, port))).close()
                return
            time.sleep(0.05)
        raise RuntimeError(f"not ready: {self.stop().errors}")


def measure(*words: object) -> Ended:
    return Metered(BINARY, *words).wait()


@contextlib.contextmanager
def cluster(folder: Path, count: int, memory: str, *options: str, program: Path = BINARY) -> Iterator[list[Metered]]:
    """A chain of nodes n0, n1 and so on, described in FOLDER/site.yaml."""
    nodes, entries = [], []
    try:
        for i in range(count):
            port = free_port(HOST)
            nodes.append(Metered(program, "node", "--name", f"n{i}", "--listen", f"{HOST}:{port}", "--threads", 1, "--workers", 1,
                                 "--memory", memory, "--store", folder / f"n{i}", *options))
            nodes[-1].wait_until_ready(port)
            entries.append({"name": f"n{i}", "tier": "edge" if i else "device", "address": f"{HOST}:{port}", "memory": memory})
        links = [{"from": a["name"], "to": b["name"], "bandwidth": "1Gbit/s", "rtt": "1ms"} for a, b in itertools.pairwise(entries)]
        (folder / "site.yaml").write_text(json.dumps({"nodes": entries, "links": links}))
        yield nodes
    finally:
        for node in nodes:
            node.stop()


def reference(model: Path, x: NDArray[Any]) -> NDArray[Any]:
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    options.add_session_config_entry("session.disable_prepacking", "1")  # the weights stay mapped
    session = onnxruntime.InferenceSession(model, options)
    return numpy.asarray(session.run(None, {session.get_inputs()[0].name: x})[0])


def run(model: Path, x: NDArray[Any], folder: Path, *options: object) -> Ended:
    """One request on the cluster of that folder."""
    numpy.save(folder / "input.npy", x)
    return measure("run", model, "--cluster", folder / "site.yaml", "--input", folder / "input.npy", "-n", 1, "--warmup", 0,
                   "--save-output", folder / "saved", "-o", "json", *options)


def error_of_run(model: Path, x: NDArray[Any], folder: Path) -> float:
    """Of the last run(), relative to the largest value."""
    expected = reference(model, x)
    return float(numpy.abs(numpy.load(folder / "saved/output0.npy") - expected).max() / numpy.abs(expected).max())
