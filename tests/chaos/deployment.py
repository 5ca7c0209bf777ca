"""The system under test: a gateway with cameras, a server, the coordinator and its sinks, all on one loopback address."""
import contextlib
import dataclasses
import json

import certificates
import frames
from harness import Node, Service, tideline, wait_for, write_json
from harness.disks import Disk
from receivers import Arrivals, FileReceiver, HttpReceiver, MqttReceiver

DESTINATIONS = ("file", "mqtt-a", "mqtt-b", "http-a", "http-b")
# Below the range of ephemeral ports, so nothing takes one while its service is down.
PORTS = {"gateway": 27411, "server": 27412, "cameras": 27413, "broker": 27414, "http": 27415, "issuer": 27416}
ROLES = {"gateway": "node", "server": "node", "coordinator": "caller"}


@dataclasses.dataclass(frozen=True)
class Task:
    name: str
    camera: int
    reader: str  # of the camera: "gateway" or "coordinator"
    sinks: tuple = ()  # empty: the fleet's


@dataclasses.dataclass(frozen=True)
class Fleet:
    tasks: tuple
    sinks: tuple
    swapped: bool = False  # the variant of the model and its labels

    def task(self, name):
        return next((task for task in self.tasks if task.name == name), None)

    def destinations(self, name):
        task = self.task(name)
        return set(task.sinks or self.sinks) if task else set()


class Deployment(contextlib.ExitStack):
    """Leaving it ends every process that it started. Paths in its files are relative to `folder`."""

    def __init__(self, binary, folder, host, can_mount=False, has_tls=False):
        super().__init__()
        self.binary, self.folder, self.host = binary, folder, host
        self.clock, self.arrivals, self.lines = frames.Clock(), Arrivals(), []
        # If another run has this address, it has this port too.
        self.http = wait_for(f"{host} is in use", self.bind_http)
        self.callback(self.http.close)
        self.disks = {name: Disk(folder / name, can_mount) for name in ("coordinator", "gateway")}
        self.cameras = frames.Cameras((host, PORTS["cameras"]), self.clock)
        self.broker = MqttReceiver((host, PORTS["broker"]), folder, self.arrivals, self.log)
        self.file = FileReceiver(folder / "coordinator/events.jsonl", self.arrivals)
        for part in (*self.disks.values(), self.cameras, self.broker):
            self.callback(part.close)
        self.services = {}
        self.add_node("gateway", PORTS["gateway"], "--cameras", "cameras.yaml")
        self.add_node("server", PORTS["server"])
        up = [binary, "fleet", "up", "fleet.yaml", "--state", "coordinator/fleet.state", "--page", "off"]
        self.add(Service("coordinator", up, "control at", self.log, folder))
        self.has_tls, self.first_serials = has_tls, {}
        if has_tls:
            for name in ROLES:
                self.services[name].command += ["--trust", f"{name}/trust"]
            serve = [binary, "trust", "serve", "authority", "--listen", self.address("issuer")]
            self.add(Service("issuer", serve, "listening on", self.log, folder))
        self.services["broker"] = self.broker.server

    def add(self, service):
        """It is not started yet."""
        self.services[service.name] = service
        self.callback(service.close)
        return service

    def add_node(self, name, port, *options):
        return self.add(Node(name, *options, listen=f"{self.host}:{port}", program=self.binary, log=self.log, folder=self.folder))

    def bind_http(self):
        try:
            return HttpReceiver((self.host, PORTS["http"]), self.arrivals)
        except OSError:
            return None

    def log(self, name, line):
        self.lines.append(f"[frame {self.clock.frame()}] {name}: {line}")

    def address(self, name):
        return f"{self.host}:{PORTS[name]}"

    def run(self, *arguments, environment=None):
        return tideline(*arguments, program=self.binary, cwd=self.folder, env=environment).stdout

    def status(self):
        return json.loads(self.run("fleet", "status", "fleet.yaml", "-o", "json"))

    def write_site(self):
        nodes = [{"name": name, "tier": tier, "address": f"{self.host}:{PORTS[name]}"}
                 for name, tier in (("gateway", "edge"), ("server", "cloud"))]
        links = [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "0.1ms", "metered": False}]
        write_json(self.folder / "site.yaml", {"version": 2, "nodes": nodes, "links": links, "source": "gateway"})
        write_json(self.folder / "cameras.yaml", {f"camera-{n}": self.cameras.url(n) for n in range(frames.CAMERAS)})
        (self.folder / "sample.jpg").write_bytes(frames.jpeg(0, 7))

    def start_authority(self, renewal_s):
        """All certificates are due for renewal after so many seconds."""
        self.run("trust", "init", "authority")
        for name, role in ROLES.items():
            self.run("trust", "issue", "authority", name, "--role", role, "--out", f"{name}/trust", "--valid",
                     certificates.LIFETIME, "--issuer", self.address("issuer"), environment=certificates.due_in(renewal_s))
            self.first_serials[name] = certificates.stored_serial(self.folder / name / "trust")
        self.services["issuer"].start()

    def wait_for_renewal(self):
        """Until the coordinator has a new certificate, and both nodes present one."""
        caller = self.folder / "coordinator/trust"

        def serial(name):
            if name == "coordinator":
                return certificates.stored_serial(caller)
            return certificates.served_serial(self.address(name), caller)

        for name, first in self.first_serials.items():
            wait_for(f"the certificate of the {name} is not renewed", lambda name=name, first=first: serial(name) != first)

    def model_bytes(self, swapped):
        return frames.detector(swapped)

    def write_model(self, swapped):
        (self.folder / "detector.onnx").write_bytes(self.model_bytes(swapped))
        write_json(self.folder / "model.yaml", frames.model_config(swapped))
        self.write_profiles("", "detector.onnx", "--config", "model.yaml", "--input", "sample.jpg")

    @staticmethod
    def profiles(prefix):
        return {node: f"{prefix}{node}.profile.json" for node in ("gateway", "server")}

    def write_profiles(self, prefix, *model):
        """With fixed times, so that the plan does not depend on this machine's load. The gateway is the slower
        node, and has room for every task when the server is down."""
        files = self.profiles(prefix)
        self.run("profile", *model, "--codecs", "none", "--time", "0.05s", "--out", files["server"])
        profile = json.loads((self.folder / files["server"]).read_text())
        for node, block_ms in (("gateway", 0.5), ("server", 0.05)):
            for block in profile["blocks"]:
                block["time_ms"] = block_ms
            profile.update(whole_ms=block_ms * len(profile["blocks"]), segment_overhead_ms=0)
            write_json(self.folder / files[node], profile)

    def sink(self, destination):
        if destination == "file":
            return {"file": "coordinator/events.jsonl"}
        return (self.broker if destination.startswith("mqtt") else self.http).sink(destination)

    def write_fleet(self, fleet):
        tasks = []
        for task in fleet.tasks:
            source = {"camera": f"camera-{task.camera}"} if task.reader == "gateway" else self.cameras.url(task.camera)
            tasks.append({"name": task.name, "model": "detector", "source": "gateway", "rate": f"{frames.FPS}/s",
                          "deadline": "10s", "frames": source})
            if task.sinks:
                tasks[-1]["answers"] = [self.sink(name) for name in task.sinks]
        model = {"name": "detector", "file": "detector.onnx", "config": "model.yaml", "input": "sample.jpg",
                 "profiles": self.profiles("")}
        write_json(self.folder / "fleet.yaml", {"version": 1, "cluster": "site.yaml", "models": [model],
                                                "answers": [self.sink(name) for name in fleet.sinks], "tasks": tasks})

    def wait_for_frame(self, fleet, frame):
        """Until every destination of every task has an event of this frame or a later one."""
        def behind():
            for service in self.services.values():
                service.check_alive()
            self.file.poll()
            return [f"{task.name} at {destination} (newest: {newest})" for task in fleet.tasks
                    for destination in sorted(fleet.destinations(task.name))
                    if (newest := self.arrivals.newest[destination, task.name]) < frame]

        wait_for(lambda: f"no event from frame {frame} on for {', '.join(behind())}", lambda: not behind())
