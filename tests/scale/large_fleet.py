"""A fleet of any size on real processes with default flags, for scale_test.py and bench/fleet/scale. It needs root.

The coordinator, the server, the broker and each gateway have a network namespace on one switch. Each task is a sensor that its
gateway reads from Mosquitto. The model doubles a number, and its profiles state times that make the planner prefer the server.
"""
import collections
import json
import os
import pathlib
import resource
import socket
import time
from collections.abc import Callable
from typing import Any

import onnx
from harness import BINARY, Service, Workspace, wait_for, write_json
from harness.commands import Program
from harness.network import SERVER, Host, Internet
from onnx import helper

Json = dict[str, Any]
SUBNET = SERVER.rpartition(".")[0]
BROKER = f"{SUBNET}.2"
FIRST_GATEWAY, GATEWAYS_MAX = 20, 200
TIMEOUT_S = 180


def with_times(profile: Json, whole_ms: float) -> Json:
    def cleared(value: Any) -> Any:
        if isinstance(value, dict):
            return {key: 0 if key.endswith("_ms") else cleared(item) for key, item in value.items()}
        return [cleared(item) for item in value] if isinstance(value, list) else value

    result: Json = cleared(profile) | {"whole_ms": whole_ms, "whole_wall_ms": whole_ms}
    for block in result["blocks"]:
        block["time_ms"] = whole_ms / len(result["blocks"])
    return result


def write_fleet(work: Workspace, addresses: dict[str, str], sources: dict[str, str]) -> None:
    """`addresses`: by node, the server among them. `sources`: the gateway of each task."""
    real, folder = onnx.TensorProto.FLOAT, work.folder
    graph = helper.make_graph([helper.make_node("Flatten", ["x"], ["flat"]), helper.make_node("MatMul", ["flat", "w"], ["y"])],
                              "double", [helper.make_tensor_value_info("x", real, [1, 1, 1])],
                              [helper.make_tensor_value_info("y", real, [1, 1])], [helper.make_tensor("w", real, [1, 1], [2])])
    onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 17)], ir_version=8), str(folder / "double.onnx"))
    write_json(folder / "double.yaml", {"input": {"window": {"length": 1, "hop": 1}, "fields": ["x"]}, "values": [{"name": "y"}]})
    work.tideline("profile double.onnx --config double.yaml --time 0.05s --codecs none --out measured.json")
    # At any size the tasks take 60 % of the server.
    for tier, whole_ms in {"edge": 300, "cloud": 6000 / max(100, len(sources))}.items():
        write_json(folder / f"{tier}.json", with_times(json.loads((folder / "measured.json").read_text()), whole_ms))
    tiers = {name: "cloud" if name == "server" else "edge" for name in addresses}
    write_json(folder / "cluster.yaml", {
        "version": 2, "nodes": [{"name": name, "tier": tiers[name], "address": address} for name, address in addresses.items()],
        "links": [{"from": name, "to": "server", "bandwidth": "100Mbit/s", "rtt": "2ms", "metered": False}
                  for name in tiers if name != "server"]})
    write_json(folder / "fleet.yaml", {
        "version": 1, "cluster": "cluster.yaml", "events": [{"file": "events.jsonl"}],
        "models": [{"name": "double", "file": "double.onnx", "config": "double.yaml",
                    "profiles": {name: f"{tier}.json" for name, tier in tiers.items()}}],
        "tasks": [{"name": name, "model": "double", "source": source, "rate": "6/min", "deadline": "30s",
                   "frames": {"node_source": name}} for name, source in sources.items()]})


class LargeFleet:
    """Its processes end with `work`. Raises OSError if namespaces are denied."""

    def __init__(self, work: Workspace, gateways: int, tasks: int, node_program: Program = BINARY) -> None:
        # The broker has a connection for each task.
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        self.work, self.switch = work, Internet()
        self.gateways = [f"gw{number}" for number in range(gateways)]
        self.sources = {f"t{number}": self.gateways[number % gateways] for number in range(tasks)}
        self.sent: list[tuple[str, int]] = []
        self.hosts = {"server": self.switch.server}
        addresses = {name: f"{SUBNET}.{number}" for number, name in enumerate(self.gateways, FIRST_GATEWAY)}
        for name, address in {"coordinator": f"{SUBNET}.1", "broker": BROKER, **addresses}.items():
            self._add_host(name, address)
        listens = {name: f"{address}:7411" for name, address in {**addresses, "server": SERVER}.items()}
        write_fleet(work, listens, self.sources)
        self.services: dict[str, Service] = {
            "broker": work.new_broker("log_type information", "log_type subscribe", listen=f"{BROKER}:1883"),
            "server": work.new_node("server", listen=listens["server"], program=node_program)}
        for name in self.gateways:
            topics = ["submitted", *(task for task, source in self.sources.items() if source == name)]
            write_json(work.folder / f"{name}.yaml", {
                topic: {"mqtt": f"{BROKER}:1883", "topic": topic, "fields": ["x"], "gap": "never", "timeout": "1h"}
                for topic in topics})
            self.services[name] = work.new_node(name, "--cameras", f"{name}.yaml", listen=listens[name], program=node_program)
        self.coordinator = self.services["coordinator"] = work.new_command("fleet up fleet.yaml")

    def _add_host(self, name: str, address: str) -> None:
        host = self.hosts[name] = Host()
        # The router solicitations of all hosts would count as the coordinator's traffic.
        with host.entered():
            if (setting := pathlib.Path("/proc/sys/net/ipv6/conf/default/disable_ipv6")).exists():
                setting.write_text("1")
        self.switch.attach(host, address)

    def wait(self, what: str, condition: Callable[[], object], interval_s: float = 0.25) -> None:
        wait_for(lambda: "\n".join([what, *self.coordinator.lines[-10:]]), condition, TIMEOUT_S, interval_s)

    def start(self, name: str) -> None:
        service, earlier = self.services[name], len(self.services[name].lines)
        with self.hosts[name].entered():
            service.start()

        def has_deployed() -> bool:
            service.check_alive()
            return any("tasks run" in line for line in service.lines[earlier:])

        if service is self.coordinator:
            self.wait("the fleet does not start", has_deployed)

    def start_all(self) -> None:
        for name in self.services:
            self.start(name)
        self.wait("some sensors have no subscriber",
                  lambda: {line.rpartition(" ")[2] for line in self.services["broker"].lines} >= self.sources.keys())

    def status(self) -> Json:
        with socket.socket(socket.AF_UNIX) as control:
            control.settimeout(TIMEOUT_S)
            control.connect(str(self.work.folder / "fleet.yaml.sock"))
            control.sendall(b'{"command": "status"}\n')
            with control.makefile("rb") as reply:
                return dict(json.loads(reply.readline())["result"])

    def places(self, status: Json | None = None) -> collections.Counter[str]:
        """Counts the running tasks as `server` or `gateway`, and the others by state."""
        return collections.Counter(("server" if "server" in task["nodes"] else "gateway") if task["state"] == "running"
                                   else task["state"] for task in (status or self.status())["tasks"])

    def submit(self) -> None:
        self.work.tideline("fleet submit fleet.yaml submitted --camera submitted --model double --rate 6/min --deadline 30s",
                           "--source", self.gateways[-1])

    def send_readings(self, gateway: str = "") -> None:
        """One for each task, or for those of one gateway. Returns when the broker has acknowledged them."""
        with self.hosts["broker"].entered(), socket.create_connection((BROKER, 1883), TIMEOUT_S) as broker:
            def exchange(kind: int, body: bytes) -> None:
                broker.sendall(bytes([kind, len(body)]) + body)
                broker.recv(4)

            exchange(0x10, b"\0\4MQTT\4\2\0\x3c\0\0")
            for task, source in self.sources.items():
                if gateway in ("", source):
                    exchange(0x32, len(task).to_bytes(2) + task.encode() + b'\0\1{"x": %d}' % len(self.sent))
                    self.sent.append((task, 2 * len(self.sent)))

    def lost_and_doubled(self) -> tuple[int, int]:
        """So far. A wrong result counts as both."""
        file = self.work.folder / "events.jsonl"
        events = map(json.loads, file.read_text().split("\n")[:-1] if file.exists() else [])
        results = collections.Counter((event["task"], event["answer"]["values"]["y"]) for event in events)
        return (collections.Counter(self.sent) - results).total(), (results - collections.Counter(self.sent)).total()

    def _proc(self, file: str, label: str) -> list[str]:
        """The words after the last `label` in a file about the coordinator."""
        return pathlib.Path(f"/proc/{self.coordinator.pid}/{file}").read_text().rpartition(label)[2].split()

    def threads(self) -> int:
        return int(self._proc("status", "Threads:")[0])

    def memory_mib(self) -> float:
        return int(self._proc("status", "VmRSS:")[0]) / 1024

    def cpu_s(self) -> float:
        return sum(map(int, self._proc("stat", ")")[11:13])) / os.sysconf("SC_CLK_TCK")

    def connections_opened(self) -> int:
        return int(self._proc("net/snmp", "Tcp:")[4])

    def traffic(self, seconds: float) -> float:
        """Waits, and returns the coordinator's bytes a second for each gateway: both directions, with Ethernet headers."""
        def total() -> int:
            counters = self._proc("net/dev", "wan:")
            return int(counters[0]) + int(counters[8])

        before, began = total(), time.monotonic()
        time.sleep(seconds)
        return (total() - before) / (time.monotonic() - began) / len(self.gateways)
