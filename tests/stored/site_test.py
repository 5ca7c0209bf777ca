"""Today's programs take over the site that 9ef209c left behind (README.md). Expected values are read with plain SQL."""
import collections
import contextlib
import json
import os
import pathlib
import shutil
import sqlite3
import tempfile
import unittest

from stored_site import DEVICES, FLEET, GROUP, StoredSite  # first: it puts tests/chaos on the path

import frames
from harness import BINARY, frozen_costs, wait_for

SAMPLE = pathlib.Path(__file__).resolve().parent / "site-9ef209c"
# The sample's spools are named by the position of their sink in fleet.yaml.
SPOOLS = {2: "mqtt-a", 4: "http-a", 5: "mqtt-b", 6: "http-b", 7: "mqtt-a"}
NUMBER_BITS = 40  # of a stored result's key; the stream's place is above them


def rows(name, query):
    with contextlib.closing(sqlite3.connect(f"{(SAMPLE / name).as_uri()}?immutable=1", uri=True)) as database:
        return database.execute(query).fetchall()


def spooled_events():
    """By destination and task."""
    events = collections.defaultdict(list)
    for position, destination in SPOOLS.items():
        for (line,) in rows(f"coordinator/fleet.state.answers-{position}", "SELECT line FROM events ORDER BY id"):
            event = json.loads(line)
            events[destination, event["task"]].append(event)
    return events


def stored_ids():
    """Of the results in the gateway's store, by task. A stream's request starts with its id and the name of its task."""
    ids = collections.defaultdict(list)
    for request, run, key in rows("gateway/streams/gateway.sqlite",
                                  f"SELECT request, run, key FROM streams JOIN answers ON key >> {NUMBER_BITS} = place ORDER BY key"):
        ids[request[33:33 + request[32]].decode()].append(f"{run:x}-{key % (1 << NUMBER_BITS):x}")
    return ids


def destinations(task):
    return {"http-b"} if task == GROUP else FLEET.destinations(task)


def keys(value, path=""):
    if isinstance(value, dict):
        return {path}.union(*(keys(part, f"{path}.{key}") for key, part in value.items()))
    return {path}.union(*(keys(part, path) for part in value)) if isinstance(value, list) else {path}


def copy_of_sample(stack):
    folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="tideline-stored-"))) / "site"
    shutil.copytree(SAMPLE, folder)
    return stack.enter_context(StoredSite(BINARY, folder))


def setUpModule():
    unittest.enterModuleContext(frozen_costs())


class StoppedSite(unittest.TestCase):
    def test_plans_with_the_cached_profiles_of_nodes_that_are_down(self):
        with contextlib.ExitStack() as stack:
            site = copy_of_sample(stack)
            # As the upgrade step says, for the routes of earlier releases.
            site.edit("site.yaml", lambda cluster: cluster["links"][0].update(metered=False))
            plan = json.loads(site.run("fleet", "plan", "fleet.yaml", "-o", "json"))
        self.assertEqual([(task["name"], task["admitted"]) for task in plan["tasks"]],
                         [(name, True) for name in ("door", "yard", "hall", "porch", GROUP)])
        self.assertEqual(plan["tasks"][1]["codec"], "video")
        self.assertEqual(len(list(SAMPLE.glob("site.yaml.profiles/*.profile.json"))), len(DEVICES) + 2)


class RestartedSite(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        with contextlib.ExitStack() as stack:
            site = copy_of_sample(stack)
            stack.push(lambda failure, *_: print(*site.lines, sep="\n") if failure else None)
            # Frames from now on have higher numbers than those in the sample.
            site.clock.start -= 1000
            # Snapshots of an earlier run count towards the folder's limit, and the oldest go first.
            cls.snapshots = sorted(site.folder.glob("coordinator/pictures/*"))
            os.truncate(cls.snapshots[0], 1_000_000)
            site.broker.start()
            for node in site.nodes:
                node.start()
            nodes = json.loads(site.run("status", "site.yaml", "-o", "json"))["nodes"]
            cls.resumed_streams = next(node["streams"] for node in nodes if node["name"] == "gateway")
            site.start_coordinator()
            site.wait_for_frame(FLEET, site.clock.frame())
            newest_stored = stored_ids()[GROUP][-1]
            wait_for("the group's stored results", lambda: any(newest_stored in arrival.text for arrival in site.arrivals.all))
            cls.retained = json.loads((SAMPLE / "retained.json").read_text())
            wait_for("the retained topics", lambda: cls.retained.keys() <= site.broker.other_topics.keys())
            wait_for("a new snapshot", lambda: set(site.folder.glob("coordinator/pictures/*.jpg")) - set(cls.snapshots))
            wait_for("the oldest snapshot is not removed", lambda: not cls.snapshots[0].exists())
            cls.second_snapshot_stays = cls.snapshots[1].exists()
            cls.status, cls.topics = site.status(), dict(site.broker.other_topics)
            cls.file = site.file.path.read_text()
            cls.received = collections.defaultdict(dict)  # by destination and task: first copies by id
            for arrival in list(site.arrivals.all):
                cls.received[arrival.destination, arrival.event["task"]].setdefault(arrival.event["id"], arrival.event)

    def test_spooled_events_reach_their_destinations_first_and_unchanged(self):
        spooled = spooled_events()
        self.assertEqual(len(spooled), 7)
        for key, events in spooled.items():
            self.assertEqual(list(self.received[key].values())[:len(events)], events, key)

    def test_no_event_reaches_another_destination(self):
        for destination, task in self.received:
            self.assertIn(destination, destinations(task), task)

    def test_stored_results_are_published_in_order(self):
        stored = stored_ids()
        self.assertEqual(stored.keys(), {"door", "yard", "porch", GROUP})
        for task, ids in stored.items():
            for destination in destinations(task):
                self.assertEqual([each for each in self.received[destination, task] if each in ids], ids, (task, destination))

    def test_stored_results_keep_their_boxes_and_labels(self):
        for task in (task for task in FLEET.tasks if task.reader == "gateway"):
            for event_id in stored_ids()[task.name]:
                event = self.received[min(destinations(task.name)), task.name][event_id]
                expected = [(*box, frames.LABELS[box[5]]) for box in frames.expected_boxes(task.camera, frames.frame_of(event))]
                self.assertEqual([tuple(box.get(key) for key in ("x1", "y1", "x2", "y2", "score", "class", "label"))
                                  for box in event["answer"]["boxes"]], expected, event)

    def test_the_gateway_resumes_its_streams_without_a_coordinator(self):
        self.assertEqual(self.resumed_streams, 4)

    def test_counters_continue(self):
        requests = {task["name"]: task["requests"] for task in self.status["tasks"]}
        for name, before in rows("coordinator/fleet.state", "SELECT name, requests FROM tasks"):
            self.assertGreaterEqual(requests[name], before + len(stored_ids()[name]), name)

    def test_the_event_file_is_appended_to_with_the_same_keys(self):
        before = (SAMPLE / "coordinator/events.jsonl").read_text()
        self.assertTrue(self.file.startswith(before))
        self.assertLessEqual(keys(json.loads(before.splitlines()[0])), keys(list(self.received["file", "door"].values())[-1]))

    def test_only_the_oldest_snapshot_makes_room(self):
        self.assertTrue(self.second_snapshot_stays)

    def test_retained_messages_keep_their_topics_and_keys(self):
        for topic, text in self.retained.items():
            if topic.endswith("/config"):
                before, now = json.loads(text), json.loads(self.topics[topic])
                self.assertLessEqual(keys(before), keys(now), topic)
                self.assertEqual(now["unique_id"], before["unique_id"])
            elif topic.endswith("/state"):
                self.assertLessEqual(json.loads(text).keys(), json.loads(self.topics[topic]).keys())
            else:
                self.assertEqual(self.topics[topic], text, topic)


if __name__ == "__main__":
    unittest.main()
