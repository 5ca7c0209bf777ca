#!/usr/bin/env python3
"""A site loses its coordinator, its state or its server: real nodes, coordinators and cameras with numbered frames."""
import json
import pathlib
import shutil
import signal
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import frames
from deployment import Deployment, Fleet, Task
from harness import BINARY, Service, frozen_costs, own_loopback_address, wait_for, write_json


class FailOver(unittest.TestCase):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.site = site = self.enterContext(Deployment(BINARY, self.folder, own_loopback_address()))
        site.write_site()
        site.write_model(swapped=False)
        self.gateway, self.server, self.coordinator = (site.services[name] for name in ("gateway", "server", "coordinator"))
        self.server.start()
        self.gateway.start()

    def wait_for(self, what, condition):
        return wait_for(lambda: "\n".join([what, *self.site.lines[-40:]]), condition)

    def write_fleet(self, *tasks):
        self.site.write_fleet(Fleet(sinks=("file",), tasks=tasks))

    def events(self, file="coordinator/events.jsonl"):
        path = self.folder / file
        lines = path.read_text().splitlines(keepends=True) if path.exists() else []
        return [json.loads(line) for line in lines if line.endswith("\n")]

    def wait_for_more(self, file="coordinator/events.jsonl"):
        """Until a frame that has not been captured yet has its event."""
        frame = self.site.clock.frame() + 1
        self.wait_for(f"no new event in {file}", lambda: any(frames.frame_of(event) >= frame for event in self.events(file)))

    def start_copy(self, name, *options):
        """A coordinator of a copy of the fleet file, with a socket, a state and a sink of its own."""
        fleet = json.loads((self.folder / "fleet.yaml").read_text())
        write_json(self.folder / f"{name}.yaml", {**fleet, "answers": [{"file": f"{name}.jsonl"}]})
        command = [BINARY, "fleet", "up", f"{name}.yaml", "--page", "off", *options]
        service = Service(name, command, "control at", self.site.log, self.folder)
        self.site.callback(service.close)
        service.start()
        return service

    def node(self, name="gateway"):
        """Also while another node is down, which sets the exit code."""
        site = json.loads((self.folder / "site.yaml").read_text())
        only = {"version": 2, "nodes": [node for node in site["nodes"] if node["name"] == name], "links": []}
        write_json(self.folder / "one.yaml", only)
        return json.loads(self.site.run("status", "one.yaml", "-o", "json"))["nodes"][0]

    def wait_for_stream(self, what, condition):
        return self.wait_for(what, lambda: next(filter(condition, self.node()["stream_list"]), None))

    def test_a_second_coordinator_ends_the_first_and_no_other_fleet(self):
        self.write_fleet(Task("hall", 1, "coordinator"))
        self.coordinator.start()
        self.wait_for_more()
        other = self.start_copy("other")
        self.coordinator.signal(signal.SIGSTOP)
        for suffix in ("", "-wal"):
            shutil.copy(self.folder / f"coordinator/fleet.state{suffix}", self.folder / f"second.yaml.state{suffix}")
        second = self.start_copy("second", "--takeover-exit-code", "9")
        # The node has the term on its disk.
        second.signal(signal.SIGSTOP)
        self.gateway.stop(signal.SIGKILL)
        self.gateway.start()
        self.coordinator.signal(signal.SIGCONT)
        self.wait_for("the first coordinator goes on", lambda: self.coordinator.process.poll() is not None)
        self.assertEqual(self.coordinator.process.returncode, 7)
        self.wait_for("no reason is given", lambda: any("another coordinator has taken over" in line for line in self.site.lines))
        second.signal(signal.SIGCONT)
        for service in (second, other):
            self.wait_for_more(f"{service.name}.jsonl")
            service.check_alive()
        self.coordinator.start()
        self.wait_for("the second coordinator goes on", lambda: second.process.poll() is not None)
        self.assertEqual(second.process.returncode, 9)

    def test_a_coordinator_without_the_state_publishes_the_orphans_results(self):
        self.write_fleet(Task("door", 0, "gateway"))
        self.coordinator.start()
        self.wait_for_more()
        self.coordinator.stop(signal.SIGKILL)
        orphan = self.wait_for_stream("no results are stored", lambda stream: stream["results"] >= 5)
        self.assertEqual((orphan["task"], orphan["camera"], orphan["state"]), ("door", "camera-0", "running"))
        # Another state path makes it another owner.
        self.start_copy("second")
        self.wait_for("the orphan stays", lambda: [s["id"] != orphan["id"] for s in self.node()["stream_list"]] == [True])
        self.wait_for_more("second.jsonl")
        run = self.events()[0]["id"].split("-")[0]
        ids = {event["id"] for event in self.events() + self.events("second.jsonl")}
        numbers = sorted(int(each.split("-")[1], 16) for each in ids if each.startswith(f"{run}-"))
        self.assertEqual(numbers, list(range(1, len(numbers) + 1)))
        self.assertGreater(len(numbers), len(self.events()))
        self.site.run("fleet", "down", "second.yaml")
        self.wait_for("the camera is still read", lambda: self.node()["streams"] == 0)

    def test_a_gateway_falls_back_and_returns_without_the_coordinator(self):
        self.write_fleet(Task("door", 0, "gateway"))
        self.coordinator.start()
        self.wait_for_more()
        self.assertIn("server", self.site.status()["tasks"][0]["nodes"])
        self.coordinator.stop(signal.SIGKILL)

        def expect(state):
            stored = self.wait_for_stream(f"the stream is not '{state}'", lambda stream: stream["state"] == state)["results"]
            self.wait_for_stream("no more results", lambda stream: stream["results"] >= stored + 3)

        self.server.signal(signal.SIGSTOP)
        expect("fallback")
        self.server.signal(signal.SIGCONT)
        expect("running")
        self.server.stop(signal.SIGKILL)
        expect("fallback")
        # The stored stream resumes without its server.
        self.gateway.stop(signal.SIGTERM)
        self.gateway.start()
        expect("fallback")
        self.server.start()
        expect("running")
        self.wait_for("the server gets no requests", lambda: self.node("server")["requests_done"] >= 3)
        self.coordinator.start()
        self.wait_for_more()
        self.assertEqual(self.site.status()["tasks"][0]["failed"], 0)


if __name__ == "__main__":
    unittest.main()
