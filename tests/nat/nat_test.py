#!/usr/bin/env python3
"""Two sites behind different NATs share a server over TLS. Only the server accepts connections from outside.

Each site runs its gateway, a camera and its coordinator. One gateway has the cluster address 127.0.0.1, the other a private one.
The cases that wait for timeouts run with TIDELINE_THOROUGH=1, as in `make test-full`.
"""
import contextlib
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import frames
from harness import network
import numpy
import onnx
from harness import BINARY, Node, Service, tideline, wait_for, write_json

PORT = 7411
LOG = []
thorough = unittest.skipUnless("TIDELINE_THOROUGH" in os.environ, "needs TIDELINE_THOROUGH=1")


def log(name, line):
    LOG.append(f"{name}: {line}")


def eventually(what, condition):
    return wait_for(lambda: "\n".join([what, *LOG[-50:]]), condition)


class Machine:
    """A namespace with a folder and a node."""

    def __init__(self, stack, root, name, host, listen, *options):
        self.stack, self.name, self.host, self.folder = stack, name, host, root / name
        self.folder.mkdir()
        self.run("trust", "issue", "../authority", name, "--role", "node", "--out", "node")
        self.node = Node(name, "--trust", "node", "--workers", 1, "--train", root / "data", *options, listen=f"{listen}:{PORT}",
                         log=log, folder=self.folder)
        stack.callback(self.node.close)

    def service(self, name, ready, *arguments):
        service = Service(f"{self.name} {name}", [BINARY, *arguments], ready, log, self.folder)
        self.stack.callback(service.close)
        return service

    def start(self, service):
        with self.host.entered():
            service.start()

    def run(self, *arguments, exit_code=0):
        with self.host.entered():
            return tideline(*arguments, cwd=self.folder, exit_code=exit_code)


class Site(Machine):
    def __init__(self, stack, root, name, router, address, clock):
        super().__init__(stack, root, name, router.inside, address, "--cameras", "cameras.yaml", "--owner", f"{name}-coordinator")
        self.router, self.clock = router, clock
        self.run("trust", "issue", "../authority", f"{name}-coordinator", "--role", "caller", "--out", "caller")
        with self.host.entered():
            cameras = frames.Cameras(("127.0.0.1", 0), clock)
        stack.callback(cameras.close)
        write_json(self.folder / "cameras.yaml", {"door": cameras.url(0)})
        self.cluster = {"version": 2, "source": name,
                        "nodes": [{"name": name, "tier": "edge", "address": f"{address}:{PORT}"},
                                  {"name": "server", "tier": "cloud", "address": f"{network.SERVER}:{PORT}"}],
                        "links": [{"from": name, "to": "server", "bandwidth": "10Mbit/s", "rtt": "1ms", "metered": False}]}
        write_json(self.folder / "site.yaml", self.cluster)
        model = {"name": "detector", "file": "../detector.onnx", "config": "../model.yaml", "input": "../sample.jpg",
                 "profiles": {name: "../gateway.profile.json", "server": "../server.profile.json"}}
        task = {"name": "door", "model": "detector", "source": name, "rate": f"{frames.FPS}/s", "deadline": "10s",
                "frames": {"camera": "door"}}
        write_json(self.folder / "fleet.yaml", {"version": 1, "cluster": "site.yaml", "models": [model], "tasks": [task],
                                                "answers": [{"file": "events.jsonl"}]})
        self.coordinator = self.service("coordinator", "control at", "fleet", "up", "fleet.yaml", "--trust", "caller",
                                        "--page", "off", "--switch-interval", "0.5s")

    def report(self, *arguments, exit_code=0):
        return json.loads(self.run(*arguments, "--trust", "caller", "-o", "json", exit_code=exit_code).stdout)

    def events(self):
        path = self.folder / "events.jsonl"
        lines = path.read_text().splitlines(keepends=True) if path.exists() else []
        return [json.loads(line) for line in lines if line.endswith("\n")]

    def wait_for_event(self):
        """Of a frame that has not been captured yet."""
        frame = self.clock.frame() + 1
        eventually(f"no new event at {self.name}", lambda: any(frames.frame_of(event) >= frame for event in self.events()))

    def task(self):
        return json.loads(self.run("fleet", "status", "fleet.yaml", "-o", "json").stdout)["tasks"][0]

    def wait_for_offloading(self):
        def is_offloaded():
            streams = self.report("status", "site.yaml", exit_code=None)["nodes"][0].get("stream_list", [])
            return [stream["state"] for stream in streams] == ["running"] and "server" in self.task()["nodes"]

        eventually(f"{self.name} does not use the server", is_offloaded)
        self.wait_for_event()


class Nat(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        try:
            internet = network.Internet()
            routers = [network.Router(internet, f"203.0.113.{number}") for number in (1, 2)]
        except (PermissionError, subprocess.CalledProcessError) as error:
            print(f"NOT TESTED: gateways behind NAT need network namespaces and nftables: {error}")
            raise unittest.SkipTest("no network namespaces") from error
        # Lets the server try: it is the router that drops its packets.
        internet.server.run(f"ip route add {network.GATEWAY} via {routers[1].address}")
        stack = cls.enterClassContext(contextlib.ExitStack())
        cls.root = root = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        tideline("trust init", root / "authority")
        (root / "data").mkdir()
        clock = frames.Clock()
        cls.server = Machine(stack, root, "server", internet.server, "0.0.0.0")
        cls.shop = Site(stack, root, "shop", routers[0], "127.0.0.1", clock)
        cls.depot = Site(stack, root, "depot", routers[1], network.GATEWAY, clock)
        cls.sites = (cls.shop, cls.depot)
        for machine in (cls.server, *cls.sites):
            machine.start(machine.node)
        cls.write_model()
        for site in cls.sites:
            site.start(site.coordinator)

    @classmethod
    def write_model(cls):
        """The nodes profile it. The times are then fixed so that the best cut is in the middle, whatever this machine's load."""
        (cls.root / "detector.onnx").write_bytes(frames.detector(False))
        write_json(cls.root / "model.yaml", frames.model_config(False))
        (cls.root / "sample.jpg").write_bytes(frames.jpeg(0, 7))
        cls.shop.run("profile", "../detector.onnx", "--config", "../model.yaml", "--input", "../sample.jpg", "--time", "0.05s",
                     "--cluster", "site.yaml", "--trust", "caller")
        measured, = (cls.shop.folder / "site.yaml.profiles").glob("*server*.json")
        profile = json.loads(measured.read_text())
        for node, first_half in (("gateway", True), ("server", False)):
            for index, block in enumerate(profile["blocks"]):
                block["time_ms"] = 0.05 if (index < len(profile["blocks"]) // 2) == first_half else 5
            profile.update(whole_ms=sum(block["time_ms"] for block in profile["blocks"]), segment_overhead_ms=0)
            write_json(cls.root / f"{node}.profile.json", profile)

    def setUp(self):
        for site in self.sites:
            site.wait_for_offloading()

    def requests_of_server(self):
        return self.shop.report("status", "site.yaml", exit_code=None)["nodes"][1].get("requests_done", 0)

    def assert_server_works(self):
        before = self.requests_of_server()
        eventually("the server gets no requests", lambda: self.requests_of_server() > before)

    def assert_events_are_right(self):
        for site in self.sites:
            site.coordinator.check_alive()
            for event in site.events():
                boxes = [box["label"] for box in event["answer"]["boxes"]]
                self.assertEqual(boxes, [frames.LABELS[box[5]] for box in frames.expected_boxes(0, frames.frame_of(event))])

    def test_both_sites_run_a_split_model(self):
        with self.server.host.entered(), self.assertRaises(TimeoutError):
            socket.create_connection((network.GATEWAY, PORT), timeout=0.2)
        self.assert_server_works()
        self.assert_events_are_right()
        for site in self.sites:
            self.assertNotIn(site.task()["cut"], ("the input", "the output"))
            report = site.report("doctor", "site.yaml", "--no-links")
            self.assertEqual([found for found in report["findings"] if found["check"] not in ("link", "disk")], [])

    @thorough
    def test_links_are_measured(self):
        # The speed, and with it the exit code, depends on this machine's load.
        self.assertIsNotNone(self.depot.report("doctor", "site.yaml", exit_code=None)["links"][0]["rtt_ms"])

    def test_the_server_dies_and_returns(self):
        self.server.node.stop(signal.SIGKILL)
        for site in self.sites:
            site.wait_for_event()
        report = self.shop.report("doctor", "site.yaml", exit_code=5)
        self.assertEqual(report["findings"][0]["subject"], "server")
        self.server.start(self.server.node)
        self.setUp()
        self.assert_server_works()
        self.assert_events_are_right()

    def test_the_routers_forget_their_mappings(self):
        before = {site: set(site.router.mappings()) for site in self.sites}
        self.assertTrue(all(before.values()))
        self.shop.router.flush()
        self.depot.router.renumber("203.0.113.3")
        self.server.host.run(f"ip route replace {network.GATEWAY} via {self.depot.router.address}")
        for site in self.sites:
            site.wait_for_event()
        self.setUp()
        self.assert_server_works()
        self.assert_events_are_right()
        for site in self.sites:
            self.assertFalse(before[site] & set(site.router.mappings()))

    def test_a_link_back_to_the_gateway_is_not_needed(self):
        back = {"from": "server", "to": "shop", "bandwidth": "10Mbit/s", "rtt": "1ms", "metered": False}
        write_json(self.shop.folder / "both.yaml", {**self.shop.cluster, "links": [*self.shop.cluster["links"], back]})
        for destination in ("source", "server"):
            self.shop.run("run", "../detector.onnx", "--config", "../model.yaml", "--input", "../sample.jpg", "-n", "2",
                          "--cluster", "both.yaml", "--profile", "shop=../gateway.profile.json",
                          "--profile", "server=../server.profile.json", "--result-to", destination, "--trust", "caller")
        findings = self.shop.report("doctor", "both.yaml", "--no-links")["findings"]
        self.assertIn("remove the link", next(found["fix"] for found in findings if found["subject"] == "server -> shop"))

    @thorough
    def test_a_node_behind_another_nat_is_refused_with_the_reason(self):
        depot = self.depot.cluster["nodes"][0] | {"address": f"{self.depot.router.address}:{PORT}"}
        onward = {"from": "server", "to": "depot", "bandwidth": "10Mbit/s", "rtt": "1ms", "metered": False}
        write_json(self.shop.folder / "all.yaml", {**self.shop.cluster, "nodes": [*self.shop.cluster["nodes"], depot],
                                                   "links": [*self.shop.cluster["links"], onward]})
        done = self.shop.run("run", "../detector.onnx", "--config", "../model.yaml", "--input", "../sample.jpg", "-n", "1",
                             "--cluster", "all.yaml", "--profile", "../gateway.profile.json", "--result-to", "depot",
                             "--trust", "caller", exit_code=5)
        self.assertIn("NAT", done.stderr)

    @thorough
    @unittest.skipUnless((BINARY.parent / "tideline-train").exists(), "training is not built")
    def test_training_works_unless_a_worker_must_call_the_gateway(self):
        weights = onnx.numpy_helper.from_array(numpy.zeros((2, 2), numpy.float32), "weights")
        x, y = (onnx.helper.make_tensor_value_info(name, onnx.TensorProto.FLOAT, [1, 2]) for name in "xy")
        graph = onnx.helper.make_graph([onnx.helper.make_node("MatMul", ["x", "weights"], ["y"])], "linear", [x], [y], [weights])
        onnx.save(onnx.helper.make_model(graph, ir_version=7, opset_imports=[onnx.helper.make_opsetid("", 13)]),
                  self.root / "linear.onnx")
        (self.root / "data/set").mkdir()
        numpy.save(self.root / "data/set/x.npy", numpy.eye(2, dtype=numpy.float32).repeat(32, axis=0))
        numpy.save(self.root / "data/set/y.npy", numpy.arange(2).repeat(32))

        def train(site, exchange, exit_code):
            write_json(site.folder / "job.yaml",
                       {"version": 1, "model": "../linear.onnx", "data": {"train": "npy:set"}, "workers": [site.name, "server"],
                        "strategy": {"name": "sync-sgd"}, "optimiser": {"name": "sgd", "rate": 0.1}, "rounds": 2,
                        "exchange": exchange})
            return site.run("train", "job.yaml", "--cluster", "site.yaml", "--out", "trained", "--trust", "caller",
                            exit_code=exit_code).stderr

        train(self.shop, "parameter-server", 0)
        self.assertIn("NAT", train(self.shop, "ring", 3))
        self.assertIn("NAT", train(self.depot, "ring", 5))


if __name__ == "__main__":
    unittest.main()
