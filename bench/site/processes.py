"""One run of one side: its cameras, its link, its processes, and the events that they print."""
import abc
import contextlib
import dataclasses
import datetime
import json
import os
import re
import sys
import time
from pathlib import Path

import yaml
from cameras import Cameras, Scene, camera_url
from cpu_wait import CpuWait
from harness import Child, tideline, wait_for
from link import Capacity, Lane, relay
from setting import (CAMERA_HZ, DEADLINE_S, DOWNLINK_KBIT, ONE_THREAD, PORT, RTT_S, SERVER_IP, SERVER_WORKERS, Json, Options,
                     background)

# A fit is not awaited: a detector needs none for its video.
STILL_PREPARING = re.compile("upload(ing|ed|s)")


@dataclasses.dataclass(frozen=True)
class Result:
    latency_s: float
    variant: str
    boxes: list[Json]
    is_followed: bool


class Processes(contextlib.ExitStack, abc.ABC):
    """Processes on both ends of a link. Its times are seconds from `zero`."""

    def __init__(self, folder: Path, capacity: Capacity, zero: float, congestion: str = "cubic") -> None:
        super().__init__()
        self.folder, self.uplink, self.zero, self.congestion = folder, Lane(capacity), zero, congestion
        self.processes: dict[str, Child] = {}
        self.log: list[str] = []

    @abc.abstractmethod
    def add_event(self, event: Json) -> None:
        """Takes each line of JSON that a process prints."""

    def now(self) -> float:
        return time.time() - self.zero

    def start(self, name: str, *words: object, ready: str = "") -> None:
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder), "TMPDIR": str(self.folder)}
        reader, writer = os.pipe()
        process = self.enter_context(Child(*words, cwd=self.folder, stdout=writer, stderr=writer, start_new_session=True,
                                           env=environment | ONE_THREAD))
        os.close(writer)
        self.processes[name] = process
        background(self.read, name, reader)
        if ready:
            wait_for(name, lambda: any(f" {name}: " in line and ready in line for line in self.log))

    def read(self, name: str, pipe: int) -> None:
        with open(pipe) as lines, open(self.folder / "log.txt", "a", buffering=1) as file:
            for line in lines:
                if line.startswith("{"):
                    self.add_event(json.loads(line))
                else:
                    self.log.append(entry := f"{self.now():7.1f} {name}: {line}")
                    file.write(entry)

    def start_server(self, *words: object) -> None:
        self.start("namespace", "unshare", "-n", "sh", "-c", "echo ready; exec sleep infinity", ready="ready")
        far_pid = self.processes["namespace"].pid
        self.enter_context(relay(self.uplink, self.zero, far_pid, self.congestion))
        self.start("server", "nsenter", "-n", "-t", far_pid, *words, ready="listening on")


class Run(Processes):
    """The cameras, the link and the processes of one side. Its times are seconds from the end of the warm-up."""

    def __init__(self, options: Options, scene: Scene, folder: Path, capacity: Capacity, warm_up_s: int) -> None:
        super().__init__(folder, capacity, time.time() + warm_up_s, options.congestion)
        self.options, self.scene, self.warm_up_s = options, scene, warm_up_s
        self.results: dict[tuple[int, int], Result] = {}  # by camera and tick
        self.counts_followed = True
        self.cameras = self.enter_context(Cameras(scene, options.cameras, self.zero))
        background(self.cameras.serve_forever)
        self.callback(self.cameras.shutdown)
        self.cpu_wait = CpuWait()
        self.callback(self.cpu_wait.stop)

    def start(self, name: str, *words: object, ready: str = "") -> None:
        super().start(name, *words, ready=ready)
        if name in ("server", "gateway"):
            self.cpu_wait.add(self.processes[name].pid)

    def add_event(self, event: Json) -> None:
        camera = int(event["task"].removeprefix("camera"))
        tick = self.cameras.tick_at(camera, datetime.datetime.fromisoformat(event["time"]).timestamp())
        latency_s = time.time() - self.cameras.time_of(camera, tick)
        result = Result(latency_s, event.get("variant", "exact"), event["answer"]["boxes"], bool(event.get("followed")))
        if self.counts_followed or not result.is_followed:
            self.results.setdefault((camera, tick), result)

    def start_script(self, side: str) -> None:
        shared = ("scene", "model", "work", "cameras", "slowdown", "kbit", "crf")
        script = [sys.executable, "-B", Path(__file__).resolve().with_name("trial.py"),
                  *(f"--{key}={getattr(self.options, key)}" for key in shared)]
        self.start_server(*script, "--role", "server")
        self.start("gateway", *script, "--role", side)

    def start_tideline(self, follows: bool = True) -> None:
        options, near, far = self.options, f"127.0.0.1:{PORT}", f"{SERVER_IP}:{PORT}"
        nodes = [{"name": "gateway", "tier": "edge", "address": near, "workers": 1, "slowdown": options.slowdown},
                 {"name": "server", "tier": "cloud", "address": far, "workers": SERVER_WORKERS}]
        link = {"from": "gateway", "to": "server", "bandwidth": f"{options.stated_kbit or options.kbit}kbit/s",
                "bandwidth_back": f"{DOWNLINK_KBIT}kbit/s", "rtt": f"{RTT_S}s"}
        tasks = [{"name": f"camera{camera}", "model": "objects", "source": "gateway", "frames": camera_url(camera),
                  "rate": f"{CAMERA_HZ}/s", "deadline": f"{DEADLINE_S}s", "max_loss": options.max_loss,
                  "following": "on" if follows else "off"}
                 for camera in range(options.cameras)]
        cluster = {"version": 2, "source": "gateway", "nodes": nodes, "links": [link]}
        (self.folder / "site.yaml").write_text(yaml.safe_dump(cluster))
        (self.folder / "fleet.yaml").write_text(yaml.safe_dump({
            "version": 1, "cluster": "site.yaml", "models": [{"name": "objects", "file": str(options.model)}], "tasks": tasks,
            "events": [{"file": "-"}]}))
        node = [options.program, "node", "--name"]
        self.start_server(*node, "server", "--store", "server", "--listen", far, "--workers", SERVER_WORKERS)
        self.start("gateway", *node, "gateway", "--store", "gateway", "--listen", near, "--workers", 1,
                   "--slowdown", options.slowdown, ready="listening on")
        self.start("fleet", options.program, "fleet", "up", "fleet.yaml", "--dashboard", "off", *options.fleet_words.split())

    def check_alive(self) -> None:
        for name, process in self.processes.items():
            if process.poll() is not None:
                sys.exit(f"{name} has ended:\n{''.join(self.log[-5:])}")

    def status(self) -> Json:
        self.check_alive()
        done = tideline("fleet status fleet.yaml -o json", program=self.options.program, exit_code=None, cwd=self.folder)
        status: Json = {"at": round(self.now(), 1), **json.loads(done.stdout or "{}")}
        with open(self.folder / "status.jsonl", "a") as file:
            print(json.dumps(status), file=file)
        return status

    def is_preparing(self) -> bool:
        status = self.status()
        if not (tasks := status.get("tasks")) or status["short_profiles"]:
            return True
        return any(STILL_PREPARING.search(f"{task.get('notes')} {task.get('why')}") for task in tasks)
