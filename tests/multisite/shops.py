"""A server and the shops that join it, as real processes: for the test beside this file, tests/stored and bench/sites."""
import contextlib
import json
import shlex
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy
import onnx
from harness import ROOT, Service, free_port, own_loopback_address
from harness.workspace import Launcher
from onnx import numpy_helper

sys.path.append(str(ROOT / "tests/guides"))
import reader_files

Json = dict[str, Any]
QUICK = ("--profile-time", "0.2")


def write_model(path: Path, gain: float = 1, padding_bytes: int = 0) -> None:
    """The stand-in detector of the guides. With a gain of 0 it finds nothing; the padding makes its download longer."""
    reader_files.write_detector(path)
    model = onnx.load(path)
    weights = next(each for each in model.graph.initializer if each.name == "weights")
    weights.CopyFrom(numpy_helper.from_array(numpy_helper.to_array(weights) * numpy.float32(gain), "weights"))
    model.doc_string = numpy.random.default_rng(1).bytes(padding_bytes // 2).hex()
    onnx.save(model, path)


class Shops:
    """The server's folder is `hq`. Each site writes its events to NAME.jsonl."""

    def __init__(self, owner: Launcher, host: str = "") -> None:
        self.owner, self.folder = owner, owner.folder
        self.host = host or own_loopback_address()
        self.ports = (7410, 7411) if host else (free_port(self.host), free_port(self.host))
        self.sites: dict[str, Service] = {}
        # By site: a context in which its processes start, such as a network namespace.
        self.places: dict[str, Callable[[], contextlib.AbstractContextManager[object]]] = {}
        reader_files.write_photo(self.folder / "photo.jpg")

    def place(self, name: str) -> contextlib.AbstractContextManager[object]:
        return self.places.get(name, contextlib.nullcontext)()

    def start(self, name: str, *words: object) -> Service:
        with self.place(name):
            self.sites[name] = self.owner.new_command("watch", *words, "--site", name, *QUICK, name=name).start()
        return self.sites[name]

    def start_server(self, model: str, *options: object) -> None:
        self.start("hq", model, "--events", "hq.jsonl", *options)
        self.wait("the server does not start", lambda: self.status("hq"))

    def invite(self, name: str, *options: object) -> list[str]:
        """Returns the options with which the site joins."""
        with self.place("hq"):
            invited = self.owner.tideline("fleet invite hq", name, "--gateway", "--listen", f"{self.host}:{self.ports[0]}",
                                          "--address", f":{self.ports[1]}", *options, "-o", "json").json()
        (self.folder / f"{name}.token").write_text(invited["token"])
        return [*shlex.split(invited["command"])[4:-1], f"{name}.token"]

    def join(self, name: str, *terms: object) -> None:
        joining = self.invite(name, *terms)
        with self.place(name):
            camera = self.owner.new_camera("http", "photo.jpg").start().address
        self.start(name, f"door={camera}/mjpeg", "--events", f"{name}.jsonl", "--dashboard", "off", *joining)

    def watch(self, *words: object, exit_code: int = 0) -> str:
        """On the server."""
        return str(self.owner.tideline("watch", *words, "--site", "hq", exit_code=exit_code).stderr)

    def status(self, name: str) -> Json:
        """Empty unless it runs."""
        done = self.owner.tideline("fleet status", name, "-o", "json", exit_code=None)
        return json.loads(done.stdout) if done.returncode == 0 else {}

    def rows(self) -> dict[str, Json]:
        return {row["name"]: row for row in self.status("hq").get("sites", [])}

    def rollout(self) -> str:
        return str(self.status("hq").get("rollout", {}).get("state"))

    def events(self, name: str) -> list[Json]:
        path = self.folder / f"{name}.jsonl"
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def hashes(self, name: str) -> list[str]:
        """Of the model versions that have made the site's events, in their order."""
        hashes = [event["model_hash"] for event in self.events(name)]
        return [each for i, each in enumerate(hashes) if hashes[i - 1:i] != [each]]

    def alarms(self) -> list[tuple[str, str, str]]:
        return [(event["site"], alarm["kind"], alarm["type"]) for event in self.events("hq") for alarm in event.get("alarms", [])]

    def wait(self, what: str, condition: Callable[[], object], timeout_s: float = 180) -> None:
        def holds() -> bool:
            for site in self.sites.values():
                site.check_alive()
            return bool(condition())

        self.owner.wait_for(lambda: f"{what}: {self.rows()}", holds, timeout_s)

    def wait_until_all_run(self, model: str) -> None:
        """All sites that have a process."""
        def all_run() -> bool:
            rows = self.rows()
            return all(name in rows and rows[name]["model"].startswith(f"{model} ") and rows[name]["phase"] == "done"
                       and self.hashes(name)[-1:] == [rows[name]["model_hash"]]
                       for name, site in self.sites.items() if name != "hq" and site.process)

        self.wait(f"not all sites run {model}", all_run)
