#!/usr/bin/env python3
"""A gateway publishes its cameras' events itself, with or without the coordinator: real nodes, mosquitto and an HTTP server."""
import json
import pathlib
import signal
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import frames
from deployment import Deployment, Fleet, Task
from harness import BINARY, Service, frozen_costs, own_loopback_address, tideline, wait_for, write_json
from PIL import Image

ALARM = {"node_sink": "alarm"}


def without_tracks(events):
    """Track numbers start anew in the process that restarts."""
    return json.loads(json.dumps(events), object_hook=lambda keys: {key: keys[key] for key in keys if key != "track"})


class NodeSinks(unittest.TestCase):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.site = site = self.enterContext(Deployment(BINARY, self.folder, own_loopback_address()))
        site.write_site()
        site.write_model(swapped=False)
        # The coordinator shares the broker and the topic prefix, for a task of its own.
        site.write_fleet(Fleet(sinks=("file",), tasks=(Task("door", 0, "gateway"), Task("hall", 2, "coordinator", ("mqtt-a",)))))
        write_json(self.folder / "sinks.yaml",
                   {"alarm": site.sink("mqtt-a"), "hook": site.sink("http-a"), "snapshots": {"pictures": "snapshots"}})
        # No frame differs this much from another, so most results are repeated.
        write_json(self.folder / "gated.yaml", {**frames.model_config(False), "gates": [{"filter": "motion", "least": 0.5}]})
        self.fleet = json.loads((self.folder / "fleet.yaml").read_text())
        self.fleet["models"].append({**self.fleet["models"][0], "name": "gated", "config": "gated.yaml"})
        self.door = self.fleet["tasks"][0]

    def events(self, destination, task):
        """In their order; delivery may repeat an event."""
        self.site.file.poll()
        return list({arrival.event["id"]: arrival.event for arrival in list(self.site.arrivals.all)
                     if arrival.destination == destination and arrival.event["task"] == task}.values())

    def wait_for(self, what, condition):
        return wait_for(lambda: "\n".join([what, *self.site.lines[-40:]]), condition)

    def wait_for_more(self, destination, task, count=5):
        target = len(self.events(destination, task)) + count
        self.wait_for(f"no events of {task} at {destination}", lambda: len(self.events(destination, task)) >= target)

    def task_status(self, name):
        return next(task for task in self.site.status()["tasks"] if task["name"] == name)

    def refusal(self, *arguments):
        done = tideline(*arguments, exit_code=None, cwd=self.folder)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def test_events_continue_without_the_coordinator_and_equal_its_own(self):
        site = self.site
        gateway, coordinator = site.services["gateway"], site.services["coordinator"]
        self.door["answers"] = [site.sink("file"), ALARM, {"node_sink": "hook", "classes": ["car"]}, {"node_sink": "snapshots"}]
        self.fleet["tasks"] += [
            {**self.door, "name": "porch", "model": "gated", "frames": {"camera": "camera-1", "video": "1kbit/s"},
             "answers": [site.sink("file"), {**ALARM, "classes": [*frames.LABELS, "persn"]}]},
            {**self.door, "name": "typo", "answers": [{"node_sink": "alram"}]}]
        write_json(self.folder / "fleet.yaml", self.fleet)
        site.broker.start()
        site.services["server"].start()
        gateway.start("--sinks", "sinks.yaml")
        coordinator.start()
        for destination, task in (("mqtt-a", "door"), ("mqtt-a", "porch"), ("mqtt-a", "hall"), ("http-a", "door")):
            self.wait_for_more(destination, task, 2)
        self.wait_for("an unknown sink is not refused", lambda: "no sink 'alram'" in (self.task_status("typo")["why"] or ""))
        notes = " ".join(self.task_status("porch")["notes"])
        self.assertIn("`video` is not used", notes)
        self.assertIn("did you mean 'person'", notes)

        coordinator.stop(signal.SIGKILL)
        topics = site.broker.other_topics
        self.wait_for("the coordinator stays online", lambda: topics.get("mqtt-a/status") == "offline")
        site.http.status = 503
        self.wait_for_more("mqtt-a", "door")
        self.assertEqual((topics["mqtt-a/status"], topics["mqtt-a/status/gateway"]), ("offline", "online"))
        gateway.stop(signal.SIGTERM)
        self.wait_for("the node stays online", lambda: topics["mqtt-a/status/gateway"] == "offline")
        site.http.status = 200
        gateway.start("--sinks", "sinks.yaml")
        self.wait_for_more("mqtt-a", "door")
        self.wait_for_more("mqtt-a", "porch")

        published = {task: self.events("mqtt-a", task) for task in ("door", "porch")}
        self.assertEqual(len({event["id"].split("-")[0] for event in published["door"]}), 2, "one run for each start")
        self.assertTrue(any(event.get("gate") == "filter motion" for event in published["porch"]))
        coordinator.start()
        for task, events in published.items():
            self.wait_for(f"the file lacks events of {task}", lambda t=task, e=events: len(self.events("file", t)) >= len(e))
            self.assertEqual(without_tracks(self.events("file", task)[:len(events)]), without_tracks(events))

        # The task's filter applies, and what the server refused before the restart was spooled.
        cars = [event["id"] for event in published["door"] if frames.frame_of(event) & 1]
        self.wait_for("the spool is not delivered", lambda: len(self.events("http-a", "door")) >= len(cars))
        posted = self.events("http-a", "door")
        self.assertEqual([event["id"] for event in posted[:len(cars)]], cars)
        self.assertEqual({box["label"] for event in posted for box in event["answer"]["boxes"]}, {"car"})
        with Image.open(min((self.folder / "snapshots").glob("*.jpg"))) as snapshot:
            self.assertEqual(snapshot.size, (frames.WIDTH, frames.HEIGHT))

        def sinks():
            return {sink["name"]: sink for sink in site.status()["sinks"]}

        total = sum(map(len, published.values()))
        self.wait_for("the counters do not include the node's first run",
                      lambda: sinks().get("gateway/alarm", {}).get("delivered", 0) >= total)
        self.assertEqual([(sinks()[f"gateway/{name}"]["kind"], sinks()[f"gateway/{name}"]["lost"]) for name in ("alarm", "hook")],
                         [("mqtt", 0), ("post", 0)])
        site.http.status = 503
        self.wait_for("no queue is shown", lambda: (hook := sinks()["gateway/hook"])["queued"] > 0 and hook["error"])
        self.assertIn("gateway/hook", site.run("fleet", "status", "fleet.yaml"))

    def test_streams_without_a_coordinator_are_reported_and_stopped(self):
        site = self.site
        gateway, coordinator = site.services["gateway"], site.services["coordinator"]

        def write_tasks(file, *names):
            tasks = [{**self.door, "name": name, "answers": [ALARM]} for name in names]
            write_json(self.folder / file, {**self.fleet, "tasks": tasks})

        def node(*options):
            return json.loads(site.run("status", "site.yaml", "-o", "json", *options))["nodes"][0]

        def delivered():
            return sum(sink["delivered"] for sink in site.status()["sinks"] if sink["name"] == "gateway/alarm")

        def kill_gateway():
            gateway.stop(signal.SIGKILL)
            self.wait_for("the node's loss is not noticed",
                          lambda: any("unreachable" in (sink["error"] or "") for sink in site.status()["sinks"]))

        def warnings(command, *arguments):
            return " ".join(json.loads(site.run("fleet", command, "fleet.yaml", *arguments, "-o", "json"))["warnings"])

        site.broker.start()
        site.services["server"].start()
        gateway.start("--sinks", "sinks.yaml")
        # Another fleet, whose coordinator is down.
        write_tasks("other.yaml", "foreign")
        other = Service("other", [BINARY, "fleet", "up", "other.yaml", "--page", "off"], "", site.log, self.folder)
        site.callback(other.close)
        other.start()
        self.wait_for_more("mqtt-a", "foreign", 1)
        other.stop(signal.SIGKILL)

        write_tasks("fleet.yaml", "old")
        coordinator.start()
        self.wait_for_more("mqtt-a", "old", 1)
        coordinator.stop(signal.SIGKILL)
        for path in (self.folder / "coordinator").glob("fleet.state*"):
            if path.is_file():
                path.unlink()
        write_tasks("fleet.yaml", "door", "porch")
        coordinator.start()
        for task in ("door", "porch"):
            self.wait_for_more("mqtt-a", task, 1)
        self.assertEqual(node()["streams"], 3)
        self.wait_for("the stop is not logged", lambda: any("task 'old': stopped its stream" in line for line in site.lines))

        unread = self.wait_for("the other fleet's stream is not listed", lambda: node()["unread_streams"])
        self.assertEqual([stream["task"] for stream in unread], ["foreign"])
        self.assertIn(f"--stop-stream {unread[0]['id']}", site.run("status", "site.yaml"))
        self.assertIn("no reachable node", self.refusal("status", "site.yaml", "--stop-stream", "0"))
        node("--stop-stream", unread[0]["id"])
        self.assertEqual(node()["streams"], 2)

        self.wait_for("nothing is delivered", delivered)
        kill_gateway()
        shown = delivered()
        self.assertIn("task 'porch' could not be stopped on node 'gateway'", warnings("remove", "porch"))
        gateway.start("--sinks", "sinks.yaml")
        self.wait_for("the removed task still runs", lambda: self.task_status("door")["state"] == "running"
                      and node()["streams"] == 1 and not any(sink["error"] for sink in site.status()["sinks"]))
        self.assertGreaterEqual(delivered(), shown)
        # The coordinator has had no time to notice this.
        gateway.signal(signal.SIGSTOP)
        self.assertIn("task 'door' could not be stopped on node 'gateway'", warnings("down"))
        gateway.stop(signal.SIGKILL)

    def test_settings_that_cannot_work_are_refused(self):
        def refusal_of(**changes):
            write_json(self.folder / "fleet.yaml", {**self.fleet, "tasks": [{**self.door, **changes}]})
            return self.refusal("config", "validate", "fleet.yaml")

        self.assertEqual(json.loads(self.site.run("config", "validate", "sinks.yaml", "-o", "json"))["kind"], "sinks")
        write_json(self.folder / "wrong.yaml", {"alarm": {"mqtt": "127.0.0.1:1883", "topik": "a"}})
        self.assertIn("topik", self.refusal("config", "validate", "wrong.yaml"))
        self.assertIn("--cameras", self.refusal("node", "--listen", "127.0.0.1:0", "--sinks", "sinks.yaml"))
        self.assertIn("only in a fleet file",
                      self.refusal("run", "detector.onnx", "--cluster", "site.yaml", "--events", "{node_sink: a}"))
        self.assertIn("needs a camera that a node reads", refusal_of(frames="clip.mp4", answers=[ALARM]))
        self.assertIn("topic", refusal_of(answers=[{**ALARM, "topic": "elsewhere"}]))
        write_json(self.folder / "site.yaml", {**json.loads((self.folder / "site.yaml").read_text()), "result_to": "server"})
        self.assertIn("result_to: server", refusal_of())
        write_json(self.folder / "site.yaml", {**json.loads((self.folder / "site.yaml").read_text()), "result_to": "gateway"})
        self.site.run("config", "validate", "fleet.yaml")

    def test_video_is_planned_only_where_it_can_travel(self):
        def codec_for(model):
            task = {**self.door, "model": model, "frames": {"camera": "camera-0", "video": "1kbit/s"}}
            write_json(self.folder / "fleet.yaml", {**self.fleet, "tasks": [task]})
            return json.loads(self.site.run("fleet", "plan", "fleet.yaml", "-o", "json"))["tasks"][0].get("codec")

        site = json.loads((self.folder / "site.yaml").read_text())
        site["nodes"][0]["slowdown"] = 100
        write_json(self.folder / "site.yaml", site)
        self.assertEqual(codec_for("detector"), "video")
        self.assertNotEqual(codec_for("gated"), "video")


if __name__ == "__main__":
    unittest.main()
