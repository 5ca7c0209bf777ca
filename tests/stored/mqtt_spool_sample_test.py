#!/usr/bin/env python3
"""Today's coordinator continues the MQTT session and the join of input-spool-2-mqtt and -3-mqtt (README.md).

`--write FOLDER` writes such a sample.
"""
import gzip
import pathlib
import re
import signal
import socket
import struct
import sys
import tempfile
import time
import unittest

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "task"))

from node_tasks_test import COORDINATOR, READINGS, Site, sensors
from harness import TIMEOUT_S, frozen_costs

SAMPLE = pathlib.Path(__file__).resolve().parent / "input-spool-2-mqtt"
# Part of the sample: the spool has a hash of its source.
HOST = "127.77.0.72"
ROWS = sensors.rows_from(1, 10)
MESSAGES = [(f"plant/pump/{field}", value) for row in ROWS for field, value in zip("ab", row)]
FILTERS = ("plant/+/a", "plant/+/b")
# How many messages came before the checkpoint, and before the kill. Both fell in the middle of a join.
CHECKPOINTED, STORED = 9, 11


def mqtt_text(text):
    return struct.pack(">H", len(text)) + text.encode()


def setUpModule():
    unittest.enterModuleContext(frozen_costs())


class Plant(Site):
    def __init__(self, folder):
        super().__init__(folder, HOST)
        self.spools = folder / "coordinator/fleet.state.inputs"
        self.broker.server.command.append("-v")

    def prepare(self, topic="plant/+/{field}"):
        """Starts everything but the coordinator. No value expires, so the age of the sample does not matter."""
        self.write_graph("sum", [("Flatten", ["x"], ["flat"]), ("MatMul", ["flat", "w"], ["y"])], {"x": [1, 4, 2]}, {"y": [1, 1]},
                         w=sensors.WEIGHTS)
        self.write("sum.yaml", {"input": READINGS, "values": [{"name": "sum"}]})
        self.add_model("sum")
        source = {"mqtt": self.address("broker"), "topic": topic, "fields": ["a", "b"], "gap": "never", "max_age": "never"}
        self.write_tasks(plant={"model": "sum", "frames": source, "events": [self.sink(COORDINATOR)]})
        for service in self.broker, self.server, self.gateway:
            service.start()

    def wait_for_log(self, text, count=1):
        self.wait_for(f"fewer than {count} of '{text}'", lambda: sum(text in line for line in self.lines) >= count)

    def start_coordinator(self):
        self.lines.clear()
        self.coordinator.start()
        for topic in FILTERS:
            self.wait_for_log(f"{topic} (QoS")

    def publish(self, messages, pause_s=0):
        """The pause comes before each round of fields."""
        for topic, value in messages:
            time.sleep(pause_s * topic.endswith("a"))
            self.broker.server.publish(topic, str(value))

    def publish_at_once(self, messages):
        """In one write, since a join would take a busy host's pause for the end of a round."""
        packets = [(0x10, mqtt_text("MQTT") + bytes([4, 2, 0, 0]) + mqtt_text("burst"))]
        packets += [(0x32, mqtt_text(topic) + struct.pack(">H", number) + str(value).encode())
                    for number, (topic, value) in enumerate(messages, 1)]
        with socket.create_connection(self.broker.address, TIMEOUT_S) as client:
            client.sendall(b"".join(bytes([kind, len(body)]) + body for kind, body in packets))
            self.wait_for_log("Sending PUBACK to burst", len(messages))

    def restore_session(self, name, messages):
        """Receives the messages under that name and acknowledges none, so the broker will send them again with their ids."""
        connect = mqtt_text("MQTT") + bytes([4, 0, 0, 0]) + mqtt_text(name)
        subscribe = b"\0\1" + b"".join(mqtt_text(topic) + b"\1" for topic in FILTERS)
        with socket.create_connection(self.broker.address, TIMEOUT_S) as client:
            client.sendall(bytes([0x10, len(connect)]) + connect + bytes([0x82, len(subscribe)]) + subscribe)
            self.wait_for_log(f"Sending SUBACK to {name}")
            self.publish(messages)
            self.wait_for_log(f"Sending PUBLISH to {name}", len(messages))


def write_sample(target):
    with tempfile.TemporaryDirectory() as folder, Plant(pathlib.Path(folder)) as site:
        site.prepare()
        for messages, end in (MESSAGES[:CHECKPOINTED], signal.SIGTERM), (MESSAGES[CHECKPOINTED:STORED], signal.SIGKILL):
            site.start_coordinator()
            site.publish(messages, pause_s=1)
            site.wait_for_log("Received PUBACK from tideline", len(messages))
            site.wait_for_events(COORDINATOR, "plant", 1)
            site.coordinator.stop(end)
        target.mkdir()
        for path in site.spools.iterdir():
            if not path.name.endswith(("-shm", ".lock")):
                (target / f"{path.name}.gz").write_bytes(gzip.compress(path.read_bytes(), mtime=0))
        (target / "session.txt").write_text(re.search(r"PUBACK from (tideline\w+)", "\n".join(site.lines))[1] + "\n")


class StoredMqttSpool(unittest.TestCase):
    sample = SAMPLE

    def setUp(self):
        self.site = self.enterContext(Plant(pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))))
        self.site.spools.mkdir(0o700)
        for path in self.sample.glob("*.gz"):
            (self.site.spools / path.stem).write_bytes(gzip.decompress(path.read_bytes()))
        self.session = (self.sample / "session.txt").read_text().strip()

    def assert_results(self, expected):
        events = self.site.wait_for_events(COORDINATOR, "plant", len(expected))
        self.assertEqual(sensors.results(events), expected)
        self.assertEqual({event["sensor"] for event in events}, {"pump"})

    def test_the_backlog_completes_the_join_and_repeated_messages_count_once(self):
        site, expected = self.site, sensors.expected(ROWS)
        site.prepare()
        site.restore_session(self.session, MESSAGES[:STORED])
        site.publish(MESSAGES[STORED:])
        site.start_coordinator()
        self.assert_results(expected[1:])
        site.wait_for_task("plant", lambda task: task["account"]["answered"] == len(expected))
        task = site.task("plant")
        self.assertEqual([task["account"][key] for key in ("received", "lost")], [len(expected), 0])
        self.assertEqual([task["frames"]["readings"][key] for key in ("read", "used", "gaps")], [len(ROWS), len(ROWS), 0])

    def test_after_a_lost_session_a_round_begins_with_the_stored_first_field(self):
        self.site.prepare()
        self.site.start_coordinator()
        self.site.publish_at_once(MESSAGES[STORED:])
        self.assert_results(sensors.expected(ROWS[(STORED + 1) // 2:]))

    def test_another_topic_ends_the_stored_subscriptions(self):
        self.site.prepare("hall/+/{field}")
        self.site.restore_session(self.session, [])
        self.site.coordinator.start()
        for topic in FILTERS:
            # Mosquitto logs an unsubscription so. A subscription has its QoS between the two.
            self.site.wait_for_log(f"{self.session} {topic}")


class StoredMqttLog(StoredMqttSpool):
    sample = SAMPLE.with_name("input-spool-3-mqtt")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
