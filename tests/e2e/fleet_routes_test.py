#!/usr/bin/env python3
"""Fleets on real nodes without the one path through a gateway to a server: one machine, two servers, replicas and pins."""
import io
import json
import pathlib
import signal
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import frames
import numpy
import onnx.parser
from deployment import PORTS, Deployment, Fleet, Task
from harness import BINARY, frozen_costs, own_loopback_address, tideline, wait_for, write_json

NODE_PORTS = PORTS | {"spare": 27416}
CAMERA = 5
# The coordinator multiplies the times of these blocks by the cost of the camera's frames over that of the sample.
RESCALED = ("decode", "resize")
POWER = {"compute": "11W", "transmit": "2W", "receive": "2W", "idle": "1W"}


class FleetRoutes(unittest.TestCase):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.folder = folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.site = site = self.enterContext(Deployment(BINARY, folder, own_loopback_address()))
        site.write_site()
        site.write_model(swapped=False)
        site.write_fleet(Fleet(sinks=("file",), tasks=(Task("door", CAMERA, "coordinator"),)))
        site.add_node("spare", NODE_PORTS["spare"])
        self.fleet = json.loads((folder / "fleet.yaml").read_text())
        self.fleet["models"][0]["profiles"]["spare"] = "server.profile.json"
        self.door = self.fleet["tasks"][0]

    def write(self, tiers):
        nodes = [{"name": name, "tier": tier, "address": f"{self.site.host}:{NODE_PORTS[name]}", "workers": 1, "power": POWER}
                 for name, tier in tiers.items()]
        cluster = {"version": 2, "nodes": nodes, "source": "gateway"}
        for name in list(tiers)[1:]:
            cluster.setdefault("links", []).append({"from": "gateway", "to": name, "bandwidth": "1Gbit/s", "rtt": "0.1ms",
                                                    "metered": False})
        write_json(self.folder / "site.yaml", cluster)
        model = self.fleet["models"][0]
        model["profiles"] = {name: model["profiles"][name] for name in tiers}
        write_json(self.folder / "fleet.yaml", self.fleet)

    def start(self, tiers):
        self.write(tiers)
        for name in (*tiers, "coordinator"):
            self.site.services[name].start()

    def set_time(self, node, total_ms, unchanged=()):
        path = self.folder / f"{node}.profile.json"
        profile = json.loads(path.read_text())
        blocks = [block for block in profile["blocks"] if block["name"] not in unchanged]
        for block in blocks:
            block["time_ms"] = total_ms / len(blocks)
        write_json(path, profile | {"whole_ms": sum(block["time_ms"] for block in profile["blocks"])})

    def wait_for(self, what, condition):
        return wait_for(lambda: "\n".join([what, *self.site.lines[-40:]]), condition)

    def task(self, name):
        return next(task for task in self.site.status()["tasks"] if task["name"] == name)

    def events(self):
        self.site.file.poll()
        return [arrival.event for arrival in list(self.site.arrivals.all) if arrival.event["task"] == "door"]

    def wait_for_events_on(self, *nodes, count=2):
        self.wait_for(f"not on {nodes}", lambda: self.task("door")["nodes"] == list(nodes))
        target = len(self.events()) + count
        self.wait_for(f"no events on {nodes}", lambda: len(self.events()) >= target)

    def check_events(self):
        events = self.events()
        numbers = [frames.frame_of(event) for event in events]
        self.assertEqual(numbers, sorted(numbers))
        for number, event in zip(numbers, events):
            boxes = frames.boxes_of(event)
            self.assertEqual(boxes, frames.expected_boxes(CAMERA, number))

    def test_one_machine_runs_its_camera_beside_an_impossible_task(self):
        self.door["frames"] = {"camera": f"camera-{CAMERA}"}
        self.fleet["tasks"].append({"name": "hasty", "model": "detector", "source": "gateway", "rate": "1/s",
                                    "deadline": "0.1ms"})
        self.start({"gateway": "device"})
        self.wait_for_events_on("gateway")
        self.check_events()
        self.assertEqual(self.task("hasty")["state"], "refused")
        self.assertIn("fastest placement takes", self.task("hasty")["why"])
        plan = tideline("fleet plan fleet.yaml", exit_code=None, cwd=self.folder)
        self.assertEqual(plan.returncode, 4)

    def test_a_dead_servers_task_moves_to_the_other_and_a_pinned_one_waits(self):
        self.set_time("gateway", 200_000)
        self.start({"gateway": "edge", "server": "cloud", "spare": "cloud"})
        (first,) = self.wait_for("not running", lambda: self.task("door")["nodes"])
        (second,) = {"server", "spare"} - {first}
        words = "fleet submit fleet.yaml {0} --model detector --source gateway --rate 1/s --deadline 10s --node {0}"
        detour = tideline(words.format(first), "--via", second, exit_code=None, cwd=self.folder)
        self.assertIn(f"through a node '{second}'", detour.stderr)
        self.site.run(*words.format(first).split())
        self.site.run(*words.format(second).split(), "--via", "[]")
        self.site.services[first].stop(signal.SIGKILL)
        self.wait_for_events_on(second)
        self.assertEqual((self.task(first)["state"], self.task(first)["why"]), ("down", f"node '{first}' cannot be reached"))
        self.site.services["coordinator"].stop(signal.SIGKILL)
        self.site.services[first].start()
        self.site.services["coordinator"].start()
        self.wait_for_events_on(first)
        for node in (first, second):
            self.wait_for(f"not on {node}", lambda node=node: self.task(node)["nodes"] == [node])
        self.check_events()

    def test_standard_input_keeps_its_frames_and_its_state_when_the_server_dies(self):
        onnx.save(onnx.parser.parse_model("""<ir_version: 8, opset_import: ["": 17]>
            total (float[1] x, float[1] before) => (float[1] y, float[1] after) {after = Add(x, before) y = Neg(after)}"""),
                  self.folder / "total.onnx")
        write_json(self.folder / "total.yaml", {"version": 1, "state": [{"input": "before", "output": "after"}]})
        numpy.save(self.folder / "x.npy", numpy.float32([1]))
        self.write({"gateway": "edge", "server": "cloud"})
        del self.door["frames"]
        self.door["node"] = "server"
        write_json(self.folder / "fleet.yaml", self.fleet | {
            "models": [{"name": "detector", "file": "total.onnx", "config": "total.yaml", "input": "x.npy", "frames": "stdin"}],
            "answers": [{"file": "totals.jsonl"}]})
        gateway, server, coordinator = (self.site.services[name] for name in ("gateway", "server", "coordinator"))
        gateway.start()
        server.start()
        pipe = coordinator.start("--profile-time", "0.1s", has_input=True).process.stdin.buffer

        def send(*numbers):
            for number in numbers:
                numpy.save(frame := io.BytesIO(), numpy.float32([number]))
                pipe.write(frame.getvalue())
            pipe.flush()

        def totals():
            file = self.folder / "totals.jsonl"
            lines = file.read_text().split("\n")[:-1] if file.exists() else []
            return [-json.loads(line)["answer"]["outputs"][0]["values"][0] for line in lines]

        send(1, 2)
        self.wait_for("no results", lambda: len(totals()) == 2)
        server.signal(signal.SIGSTOP)
        send(4, 8, 16)
        self.wait_for("no frame is in flight", lambda: self.task("door")["frames"]["read"] >= 4)
        server.stop(signal.SIGKILL)
        self.wait_for("not down", lambda: self.task("door")["state"] == "down")
        server.start()
        self.wait_for("results are missing", lambda: len(totals()) >= 5)
        self.assertEqual(totals(), [1, 3, 7, 15, 31])

    def test_a_dead_server_is_not_called_reachable_when_its_gateway_dies_too(self):
        self.start({"gateway": "edge", "server": "cloud"})
        self.wait_for_events_on("server")
        coordinator = self.site.services["coordinator"]
        for node, news in ("server", "node server cannot be reached"), ("gateway", "the state of node server is unknown"):
            self.site.services[node].stop(signal.SIGKILL)
            self.wait_for(f"no line says: {news}", lambda news=news: news in coordinator.output)
        self.assertNotIn("reachable again", coordinator.output)

    def test_a_power_budget_binds_a_running_fleet(self):
        """The whole task takes over 10/s * 40 ms * 1.05 * 10 W = 4.2 W of the gateway, which has 2.2 W above idle."""
        profile = json.loads((self.folder / "gateway.profile.json").read_text())
        next(block for block in profile["blocks"] if block["name"] not in RESCALED)["time_ms"] += 40
        write_json(self.folder / "gateway.profile.json", profile | {"whole_ms": profile["whole_ms"] + 40})
        self.door["frames"] = {"camera": f"camera-{CAMERA}"}
        self.fleet["power_budget"] = {"gateway": "3.2W"}
        self.start({"gateway": "edge", "server": "cloud"})
        self.wait_for_events_on("server")
        self.assertIn("it has no fall-back plan, because node 'gateway' has a `power_budget`", self.task("door")["notes"])
        words = "fleet submit fleet.yaml more --model detector --source gateway --rate 10/s --deadline 10s --node gateway"
        refused = tideline(words, exit_code=None, cwd=self.folder)
        self.assertIn("over the power budget of gateway", refused.stdout + refused.stderr)

        def check_plan(budget_w):
            """The camera's decoder adds its own load."""
            self.wait_for_events_on("gateway")
            status = self.site.status()
            (power,), (route,) = status["power"], status["tasks"][0]["routes"]
            self.assertEqual(power["budget_w"], budget_w)
            self.assertTrue(1 + 0.42 * route["rate_hz"] <= power["planned_w"] <= budget_w, (route, power))

        self.site.services["server"].stop(signal.SIGKILL)
        check_plan(3.2)
        self.assertRegex(self.site.run("fleet", "status", "fleet.yaml"), r"power +gateway: .* planned of a budget of 3.20? W")
        for budget_w, is_lowered in ((20, False), (3, True)):
            write_json(self.folder / "fleet.yaml", self.fleet | {"power_budget": {"gateway": f"{budget_w}W"}})
            self.assertIn("changed settings: power_budget", self.site.run("fleet", "reload", "fleet.yaml"))
            self.wait_for("wrong rate", lambda wanted=is_lowered: bool(self.task("door")["lowered_rate_hz"]) == wanted)
            check_plan(budget_w)
        self.check_events()

    def use_heavy_model(self):
        """One server carries two thirds of the rate."""
        self.set_time("gateway", 200_000)
        self.set_time("server", 1500 / frames.FPS, unchanged=RESCALED)
        return {"gateway": "edge", "server": "cloud", "spare": "edge"}

    def test_replicas_share_the_frames_and_keep_their_order(self):
        self.start(self.use_heavy_model())
        self.wait_for_events_on("server", "spare", count=8)
        self.assertEqual([route["rate_hz"] for route in self.task("door")["routes"]], [frames.FPS / 2] * 2)
        self.site.services["coordinator"].stop(signal.SIGKILL)
        self.site.services["coordinator"].start()
        self.wait_for_events_on("server", "spare", count=4)
        self.check_events()

    def test_local_fleet_runs_and_simulates_replicas(self):
        del self.door["frames"]
        self.write(self.use_heavy_model())
        words = "local fleet fleet.yaml --duration 1s --links none --verify --simulate --page off -o json"
        trial = json.loads(self.site.run(*words.split()))
        door = trial["tasks"][0]
        self.assertEqual((door["verified"], door["failed"]), (True, 0))
        self.assertGreater(door["simulated"]["requests"], 0)
        used = {link["name"]: link["used_mbit_s"] for link in trial["links"]}
        self.assertGreater(min(used["gateway -> server"], used["gateway -> spare"]), 0)


if __name__ == "__main__":
    unittest.main()
