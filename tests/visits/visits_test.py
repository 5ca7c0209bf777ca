#!/usr/bin/env python3
"""Visits through real nodes, a coordinator and mosquitto. The scene has a person who stays, and a car that the test parks."""
import datetime
import json
import pathlib
import signal
import sys
import tempfile
import unittest
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import frames
import jsonschema
from deployment import Deployment, Fleet, Task
from harness import BINARY, ROOT, frozen_costs, own_loopback_address, tideline, wait_for, write_json
from PIL import Image

EVENT_SCHEMA = jsonschema.Draft202012Validator(json.loads((ROOT / "docs/formats/event.schema.json").read_text()))
# The car stands at x = 0.11, the person at 0.25.
DRIVE = [[0, 0], [0.15, 0], [0.15, 1], [0, 1]]
YARD = [[0.2, 0], [1, 0], [1, 1], [0.2, 1]]
# The destination and task of: the coordinator's camera; a node's camera; that node's own sink.
PATHS = (("file", "hall"), ("file", "door"), ("http-a", "door"))


class Visits(unittest.TestCase):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.site = site = self.enterContext(Deployment(BINARY, self.folder, own_loopback_address()))
        site.write_site()
        site.write_model(swapped=False)
        site.write_fleet(Fleet(sinks=(), tasks=(Task("door", 0, "gateway"), Task("hall", 0, "coordinator"))))
        self.fleet = json.loads((self.folder / "fleet.yaml").read_text())
        self.has_car, jpeg = False, frames.jpeg
        # Cells that the detector ignores make each frame new.
        self.enterContext(mock.patch.object(frames, "jpeg", lambda _, number: jpeg(number % 2048 * frames.CAMERAS, self.has_car)))

    def wait_for(self, what, condition):
        return wait_for(lambda: "\n".join([what(), *self.site.lines[-40:]]), condition)

    def events(self, destination, task):
        self.site.file.poll()
        first_copies = {}
        for arrival in list(self.site.arrivals.all):
            if arrival.destination == destination and arrival.event["task"] == task:
                first_copies.setdefault(arrival.event["id"], arrival.event)
        return list(first_copies.values())

    def expect(self, path, label, *expected):
        """Waits until the visits of that label have had these further events, and no others."""
        history = self.history.setdefault((path, label), [])
        history += expected

        def seen():
            visits = [event["visit"] for event in self.events(*path) if event["visit"]["label"] == label]
            return [f"{visit.get('reason', 'enter')} {visit['zone']}" for visit in visits]

        self.wait_for(lambda: f"{path} has {seen()}, not {history}", lambda: len(seen()) >= len(history))
        self.assertEqual(seen(), history, path)

    def expect_everywhere(self, label, *expected):
        for path in PATHS:
            self.expect(path, label, *expected)

    def expect_cars(self, count):
        def state():
            return json.loads(self.site.broker.other_topics.get("mqtt-a/hall/zones", "{}")).get("drive")

        self.wait_for(lambda: f"the state is {state()}", lambda: state() == {"count": count, "classes": {"car": count}})

    def test_a_fleet(self):
        site, self.history = self.site, {}
        gateway, server, coordinator = (site.services[name] for name in ("gateway", "server", "coordinator"))
        door, hall = self.fleet["tasks"]
        file = {**site.sink("file"), "visits": True}
        door.update(zones={"drive": DRIVE, "yard": {"points": YARD, "min_stay": "1s"}}, answers=[file, {"node_sink": "hook", "visits": True}])
        hall.update(zones=door["zones"], answers=[file, {"pictures": "cars", "visits": True, "zones": ["drive"]},
                                                  {**site.sink("mqtt-a"), "home_assistant": True, "classes": ["car"]},
                                                  {**site.sink("http-a"), "visits": True}])
        write_json(self.folder / "fleet.yaml", self.fleet)
        jsonschema.validate(self.fleet, json.loads((ROOT / "docs/formats/fleet.schema.json").read_text()))
        write_json(self.folder / "sinks.yaml", {"hook": site.sink("http-a")})
        site.broker.start()
        server.start()
        gateway.start("--sinks", "sinks.yaml")
        coordinator.start()
        self.expect_everywhere("person", "enter yard")
        for path in PATHS:
            enter = self.events(*path)[0]
            seen, start = (datetime.datetime.fromisoformat(time) for time in (enter["time"], enter["visit"]["start"]))
            self.assertGreaterEqual(seen - start, datetime.timedelta(seconds=1), path)
        self.expect_cars(0)
        self.has_car = True
        self.expect_everywhere("car", "enter drive")
        self.expect_cars(1)
        self.assertEqual(self.events("http-a", "door"), self.events("file", "door"))

        # Neither a plan switch nor a reload starts a second visit.
        self.assertIn("server", self.events("file", "hall")[-1]["nodes"])
        server.stop(signal.SIGKILL)
        self.wait_for(lambda: "no fail-over", lambda: self.events("mqtt-a", "hall")[-1]["nodes"] == ["gateway"])
        door["zones"] = hall["zones"] = {"drive": [[0, 0], [0.16, 0], [0.16, 1], [0, 1]], "lawn": YARD}
        hall["answers"][-1] = {**site.sink("http-b"), "visits": True, "classes": ["car"]}
        write_json(self.folder / "fleet.yaml", self.fleet)
        site.run("fleet", "reload", "fleet.yaml")
        self.expect_everywhere("person", "zone_removed yard", "enter lawn")
        self.expect(("http-a", "hall"), "car", "enter drive", "stopped drive")
        self.expect(("http-b", "hall"), "car", "enter drive")
        self.has_car = False
        self.expect_everywhere("car", "lost drive")
        self.expect(("http-b", "hall"), "car", "lost drive")
        self.expect_cars(0)
        entities = {topic.split("/")[3] for topic, payload in list(site.broker.other_topics.items())
                    if "/zone_" in topic and payload}
        self.assertGreaterEqual(entities, {f"zone_{zone}{label}_{kind}" for zone in ("drive", "lawn") for label in ("", "_car")
                                           for kind in ("occupancy", "count")})
        self.wait_for(lambda: "no snapshots", lambda: len(list((self.folder / "cars").glob("*.jpg"))) == 2)
        with Image.open(next((self.folder / "cars").glob("*-leave.jpg"))) as snapshot:
            self.assertEqual(snapshot.size, (frames.WIDTH, frames.HEIGHT))

        # After a crash of either process, its visits get their leaves.
        coordinator.stop(signal.SIGKILL)
        gateway.stop(signal.SIGKILL)
        gateway.start("--sinks", "sinks.yaml")
        server.start()
        coordinator.start()
        self.expect_everywhere("person", "crash lawn", "enter lawn")

        site.run("fleet", "remove", "fleet.yaml", "door")
        for path in PATHS[1:]:
            self.expect(path, "person", "stopped lawn")
        coordinator.stop(signal.SIGTERM)
        self.expect(PATHS[0], "person", "stopped lawn")
        self.assertEqual(list(self.folder.glob("coordinator/*.visits")), [])
        for path in PATHS:
            events = self.events(*path)
            self.assertEqual(*(sorted(event["visit"]["id"] for event in events if event["visit"]["type"] == kind)
                               for kind in ("enter", "leave")))
            for event in events:
                EVENT_SCHEMA.validate(event)
        frame = self.events("mqtt-a", "hall")[-1]
        EVENT_SCHEMA.validate(frame)
        self.assertEqual([box["zones"] for box in frame["answer"]["boxes"]], [["drive"]])

    def test_run(self):
        self.has_car = True
        self.site.run("local", "run", "site.yaml", "detector.onnx", "--config", "model.yaml", "--profile", "server.profile.json",
                      "--input", self.site.cameras.url(0), "-n", "8", "--zone", "drive=0,0,0.15,0,0.15,1,0,1",
                      "--events", "{file: visits.jsonl, visits: true}", "--events", "all.jsonl")
        visits, results = ([json.loads(line) for line in (self.folder / name).read_text().splitlines()]
                           for name in ("visits.jsonl", "all.jsonl"))
        self.assertEqual([(event["visit"]["type"], event["visit"]["label"], event["visit"]["track"]) for event in visits],
                         [("enter", "car", 2), ("leave", "car", 2)])
        self.assertEqual([[box["track"] for box in event["answer"]["boxes"]] for event in results], [[1, 2]] * 8)
        self.assertEqual(results[-1]["zones"], {"drive": {"car": 1}})

    def test_settings_that_cannot_work_are_refused(self):
        def refusal(*arguments):
            done = tideline(*arguments, exit_code=None, cwd=self.folder)
            self.assertEqual(done.returncode, 3, done.stderr)
            return done.stderr

        def of_fleet(answers=(), **task):
            tasks = [{**self.fleet["tasks"][0], **task}]
            write_json(self.folder / "fleet.yaml", {**self.fleet, "answers": answers, "tasks": tasks})
            return refusal("config", "validate", "fleet.yaml")

        write_json(self.folder / "plain.yaml", {"input": frames.model_config(False)["input"]})
        self.fleet["models"].append({**self.fleet["models"][0], "name": "plain", "config": "plain.yaml"})
        self.assertIn("need boxes", of_fleet(model="plain", zones={"drive": DRIVE}))
        self.assertIn("need boxes", of_fleet([{"file": "a", "visits": True}], model="plain"))
        self.assertIn("need boxes", of_fleet(model="plain", events=[{"node_sink": "a", "visits": True}]))
        self.assertIn("did you mean 'drive'", of_fleet([{"file": "a", "zones": ["drve"]}], zones={"drive": DRIVE}))
        self.assertIn("separate entry", of_fleet([{"file": "a", "visits": True, "changes": True}]))
        run = ["local", "run", "site.yaml", "detector.onnx", "--input", "sample.jpg", "--cuts", "1"]
        self.assertIn("need boxes", refusal(*run, "--config", "plain.yaml", "--events", "{file: a, visits: true}"))
        self.assertIn("needs --events", refusal(*run, "--config", "model.yaml", "--zone", "a=0,0,1,0,1,1"))
        watch = ["watch", "detector.onnx", self.site.cameras.url(0)]
        self.assertIn("not defined", refusal(*watch, "--events", "{file: a, zones: [a]}"))


if __name__ == "__main__":
    unittest.main()
