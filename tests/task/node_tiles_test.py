#!/usr/bin/env python3
"""Three boards around a hub cut their own cameras' frames into tiles. The boxes of the unsplit model are known for each frame."""
import json
import signal
import subprocess
import unittest

import numpy as np
from harness import Proxy, Service
from node_tasks_test import NODE, SiteTest, frames

BOARDS = ("cam1", "cam2", "cam3")
PORTS = {name: 27421 + index for index, name in enumerate((*BOARDS, "hub"))}
CAMERAS = {"cam1": 5, "cam2": 6}  # each is a task on the board of its name
# One row of a white cell, as a tile has it.
TILE_BYTES = np.ones(frames.CELL, np.float32).tobytes()
ENCODED = b"TLC\x01"  # how a tensor in a codec begins


class NodeTiles(SiteTest):
    def setUp(self):
        super().setUp()
        site = self.site
        site.write_model(swapped=False)
        site.models = [{"name": "net", "file": "detector.onnx", "config": "model.yaml", "input": "sample.jpg",
                        "profiles": "gateway.profile.json"}]
        self.from_coordinator, self.from_nodes = {}, {}
        for name, port in PORTS.items():
            site.add_node(name, port, "--cameras", "cameras.yaml", "--sinks", "sinks.yaml")
            for relays in (self.from_coordinator, self.from_nodes):
                relays[name] = site.enter_context(Proxy(f"{site.host}:{port}"))
        nodes = [{"name": name, "tier": "device" if name in BOARDS else "edge", "address": relay.address}
                 for name, relay in self.from_coordinator.items()]
        links = [{"from": start, "to": end, "bandwidth": "1Gbit/s", "rtt": "0.1ms", "address": self.from_nodes[end].address}
                 for board in BOARDS for start, end in ((board, "hub"), ("hub", board))]
        site.write("site.yaml", {"version": 2, "nodes": nodes, "links": links, "source": "cam1"})
        self.tasks = {board: {"model": "net", "source": board, "frames": {"camera": f"camera-{camera}"}, "rate": "5/s",
                              "tiles": "2x3", "work_stealing": {"nodes": BOARDS, "gateway": "hub"}}
                      for board, camera in CAMERAS.items()}

    def start(self):
        self.site.write_tasks(**self.tasks)
        for name in (*PORTS, "coordinator"):
            self.site.services[name].start()

    def expect(self, condition):
        """Of a new event of each task."""
        for task, before in [(task, len(self.site.events(NODE, task))) for task in self.tasks]:
            self.site.wait_for(lambda task=task: self.site.events(NODE, task)[-1:],
                               lambda task=task, before=before: any(map(condition, self.site.events(NODE, task)[before:])))

    def expect_thief(self, board):
        self.expect(lambda event: board in event["nodes"] and not event.get("missing"))

    def expect_missing(self, board):
        self.expect(lambda event: [missing["node"] for missing in event.get("missing", [])] == [board])

    def assert_results_are_right(self, are_complete=True):
        for task in self.tasks:
            events = self.site.events(NODE, task)
            # A failed frame takes a number too.
            if are_complete:
                self.assertEqual([event["number"] for event in events], list(range(1, len(events) + 1)))
            numbers = [frames.frame_of(event) for event in events]
            self.assertEqual(numbers, sorted(numbers))
            self.assertLessEqual(numbers[-1], self.site.clock.frame())
            for number, event in zip(numbers, events):
                boxes = frames.boxes_of(event)
                self.assertEqual(boxes, frames.expected_boxes(CAMERAS[task], number))
                self.assertEqual((event["nodes"][0], event["nodes"][-1]), (task, "hub"))

    def test_peers_steal_fail_and_return_without_the_coordinator(self):
        site, services = self.site, self.site.services
        self.start()
        self.expect_thief("cam3")
        site.wait_for_task("cam1", lambda task: all(task["work_stealing"][key] > 0 for key in ("own_tiles", "stolen_tiles")))
        site.coordinator.stop(signal.SIGKILL)
        self.expect(lambda event: set(CAMERAS) <= set(event["nodes"]))
        services["cam3"].signal(signal.SIGSTOP)
        for _ in range(3):
            self.expect(lambda event: "cam3" not in event["nodes"])
        services["cam3"].stop(signal.SIGKILL)
        self.expect_missing("cam3")
        services["cam3"].start()
        self.expect_thief("cam3")
        self.assert_results_are_right()

        services["cam1"].stop(signal.SIGTERM)
        services["cam1"].start()
        self.expect_thief("cam3")
        self.assert_results_are_right(are_complete=False)
        site.coordinator.start()
        self.assert_coordinator_agrees("cam2")
        site.wait_for("no tile on the links", lambda: self.from_nodes["cam3"].has_seen(TILE_BYTES))
        self.assertFalse(any(relay.has_seen(TILE_BYTES) for relay in self.from_coordinator.values()))

    def test_the_coordinator_replans_around_a_peer_and_no_frame_fails(self):
        self.start()
        self.expect_thief("cam3")
        thief = self.site.services["cam3"]
        thief.stop(signal.SIGKILL)
        self.site.wait_for_task("cam1", lambda task: task["state"] == "running" and "cam3" not in task["nodes"])
        self.expect(lambda event: "cam3" not in event["nodes"] and not event.get("missing"))
        for segment in (self.folder / "cam3").glob("*.segment"):
            segment.unlink()
        thief.start()
        self.expect_thief("cam3")
        self.assert_results_are_right()

    def test_results_go_to_the_gateway_by_a_direct_link_or_through_the_source(self):
        site = self.site
        cluster = json.loads((self.folder / "site.yaml").read_text())
        direct = self.enterContext(Proxy(f"{site.host}:{PORTS['hub']}"))
        cluster["links"] = [cluster["links"][0] | {"from": start, "to": end, "address": relay.address} for start, end, relay in (
            *(("cam1", end, self.from_nodes[end]) for end in ("cam2", "cam3", "hub")), ("cam2", "hub", direct))]
        site.write("site.yaml", cluster)
        site.run(*"profile detector.onnx --config model.yaml --input sample.jpg --codecs raw+lz4 --time 0.05s --out lz4.json".split())
        site.models[0]["profiles"] = "lz4.json"
        site.services["hub"].command += ["--results", "results"]
        self.tasks = {"cam1": self.tasks["cam1"] | {"codec": "raw+lz4"}}
        self.start()
        self.expect_thief("cam2")
        self.assertIn("cam2 -> hub", site.run("fleet", "plan", "fleet.yaml"))

        def used_links():
            links = json.loads(site.run("fleet", "status", "fleet.yaml", "-o", "json"))["links"]
            return {link["name"] for link in links if link["used_mbit_s"] > 0}

        site.wait_for(used_links, lambda: used_links() == {"cam1 -> cam2", "cam1 -> cam3", "cam1 -> hub", "cam2 -> hub"})
        site.coordinator.stop(signal.SIGKILL)
        self.expect_thief("cam3")
        self.assert_results_are_right()
        self.assertTrue(direct.has_seen(ENCODED))
        self.assertEqual(list((self.folder / "results").iterdir()), [])

    def expect_whole_recording(self, fail, heal):
        site, hub, count = self.site, self.site.services["hub"], 15
        subprocess.run("ffmpeg -v error -f image2pipe -c:v mjpeg -i - -c copy clip.avi".split(), cwd=self.folder, check=True,
                       input=b"".join(frames.jpeg(CAMERAS["cam1"], number) for number in range(count)))
        site.write("cameras.yaml", {"clip": "clip.avi"})
        self.tasks = {"cam1": self.tasks["cam1"] | {"frames": {"camera": "clip"}, "drop": "none"}}
        self.start()
        site.wait_for_events(NODE, "cam1", 1)
        site.coordinator.stop(signal.SIGKILL)
        fail(hub)
        site.wait_for("no outage is logged",
                      lambda: any("frames wait" in line for line in site.lines) or len(site.events(NODE, "cam1")) == count)
        heal(hub)
        self.assertEqual([frames.frame_of(event) for event in site.wait_for_events(NODE, "cam1", count)], list(range(count)))

    def test_a_recording_waits_for_its_gateway_without_the_coordinator(self):
        self.expect_whole_recording(lambda hub: hub.stop(signal.SIGKILL), Service.start)

    def test_admission_refuses_sources_of_both_kinds(self):
        site = self.site
        self.tasks["cam2"] |= {"frames": site.cameras.url(0), "events": [site.sink("file")]}
        site.write_tasks(**self.tasks)
        planned = json.loads(site.run("fleet", "plan", "fleet.yaml", "-o", "json"))["tasks"]
        self.assertIn("the cameras of all or of none", planned[1]["why"])


if __name__ == "__main__":
    unittest.main()
