#!/usr/bin/env python3
"""A task that no cut admits runs in tiles on real nodes, and has the events of the unsplit model while nodes fail and return."""
import json
import pathlib
import signal
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import frames
from deployment import PORTS, Deployment, Fleet, Task
from harness import BINARY, frozen_costs, own_loopback_address, tideline, wait_for, write_json

BOARD_PORTS = {"left": 27416, "right": 27417}
CAMERA = 5


class FleetTiles(unittest.TestCase):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.folder = folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.site = site = self.enterContext(Deployment(BINARY, folder, own_loopback_address()))
        site.write_site()
        site.write_model(swapped=False)
        site.write_fleet(Fleet(sinks=("file",), tasks=(Task("door", CAMERA, "coordinator"),)))
        for name, port in BOARD_PORTS.items():
            site.add_node(name, port)
        tiers = {"gateway": "edge", "server": "cloud", "left": "device", "right": "device"}
        nodes = [{"name": name, "tier": tier, "address": f"{site.host}:{(PORTS | BOARD_PORTS)[name]}"}
                 for name, tier in tiers.items()]
        links = [{"from": "gateway", "to": name, "bandwidth": "0.1kbit/s" if name == "server" else "1Gbit/s", "rtt": "0.1ms"}
                 for name in ("server", *BOARD_PORTS)]
        write_json(folder / "site.yaml", {"version": 2, "nodes": nodes, "links": links, "source": "gateway"})
        # One node is too slow for four requests a second, and two are enough.
        profile = json.loads((folder / "gateway.profile.json").read_text())
        next(block for block in profile["blocks"] if block["name"].startswith("AveragePool"))["time_ms"] = 270
        write_json(folder / "profile.json", profile)
        self.fleet = json.loads((folder / "fleet.yaml").read_text())
        self.fleet["models"][0]["profiles"] = "profile.json"
        self.fleet["tasks"][0]["rate"] = "4/s"
        write_json(folder / "fleet.yaml", self.fleet)

    def wait_for(self, what, condition):
        return wait_for(lambda: "\n".join([what, *self.site.lines[-40:]]), condition)

    def wait_for_door(self, what, condition):
        return self.wait_for(what, lambda: condition(door := self.site.status()["tasks"][0]) and door)

    def events(self):
        self.site.file.poll()
        return [arrival.event for arrival in list(self.site.arrivals.all)]

    def wait_for_events_on(self, board):
        door = self.wait_for_door(f"not on {board}", lambda door: door["state"] == "running" and board in door["nodes"])
        self.assertEqual(door["nodes"], ["gateway", board])
        self.assertRegex(door["tiles"], r"^\d+x\d+$")
        target = len(self.events()) + 3
        self.wait_for(f"no events on {board}", lambda: len(self.events()) >= target)

    def test_events_equal_the_unsplit_model_while_tile_nodes_fail(self):
        services = self.site.services
        planned = json.loads(self.site.run("fleet", "plan", "fleet.yaml", "-o", "json"))["tasks"][0]
        first = planned["nodes"][-1]
        (spare,) = set(BOARD_PORTS) - {first}
        for name in ("gateway", "server", *BOARD_PORTS, "coordinator"):
            services[name].start()
        self.wait_for_events_on(first)
        self.assertIn(f"in {planned['tiles']} tiles", self.site.run("fleet", "status", "fleet.yaml"))

        # It would fit on the idle gateway.
        words = "fleet submit fleet.yaml late --model detector --source gateway --rate 1/min --deadline 1s"
        refused = tideline(words, exit_code=None, cwd=self.folder)
        self.assertIn("is used by task 'door' for its tiles", refused.stdout + refused.stderr)

        services[first].stop(signal.SIGKILL)
        self.wait_for_events_on(spare)
        services["coordinator"].stop(signal.SIGKILL)
        services["coordinator"].start()
        self.wait_for_events_on(spare)
        services[spare].stop(signal.SIGKILL)
        self.wait_for_door("not slower on the gateway", lambda door: door["nodes"] == ["gateway"] and door["lowered_rate_hz"])
        services[first].start()
        self.wait_for_events_on(first)

        numbers = [frames.frame_of(event) for event in self.events()]
        self.assertEqual(numbers, sorted(numbers))
        self.assertLessEqual(numbers[-1], self.site.clock.frame())
        for number, event in zip(numbers, self.events()):
            boxes = frames.boxes_of(event)
            self.assertEqual(boxes, frames.expected_boxes(CAMERA, number))

    def test_local_fleet_runs_tiles_and_does_not_simulate_them(self):
        del self.fleet["tasks"][0]["frames"]
        self.fleet["tasks"][0]["tiles"] = "2x2"
        write_json(self.folder / "fleet.yaml", self.fleet)
        words = "local fleet fleet.yaml --duration 1s --links none --verify --simulate --page off -o json"
        trial = json.loads(self.site.run(*words.split()))
        door = trial["tasks"][0]
        self.assertEqual((door["tiles"], door["verified"], door["failed"], door["simulated"]), ("2x2", True, 0, None))
        self.assertGreater(door["requests"], 0)
        self.assertNotIn("simulated", trial)


if __name__ == "__main__":
    unittest.main()
