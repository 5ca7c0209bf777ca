#!/usr/bin/env python3
"""Sensors, sound and visits through seeded faults and edits that overlap. See README.md."""
import argparse
import collections
import contextlib
import http.client
import json
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import threading
import time
import wave

import numpy
import onnx
from deployment import Deployment
from harness import BINARY, Failure, own_loopback_address, wait_for, write_json
from harness.disks import enter_mount_namespace
from onnx import helper, numpy_helper

LENGTH, SOUND_LENGTH, LISTEN_PORT = 4, 2000, 27417
# Batches end inside windows, so that every fault meets a partial one.
BATCH = 3
SENSORS = ("north", "south")
LIVE, RECORDED = ("posted", "mqtt3", "mqtt5", "node-mqtt"), ("file", "node-file", "sound", "node-sound")
CAMERAS = ("door", "node-door")


class Sender(threading.Thread):
    """Sends 0, 1, 2, .. for each sensor, and repeats a batch until it is acknowledged."""

    def __init__(self, send):
        super().__init__(daemon=True)
        self.send, self.sent, self.stopped = send, dict.fromkeys(SENSORS, 0), threading.Event()
        self.turn = threading.Lock()  # held by whoever ends the receiver, so that no acknowledgement is in doubt

    def run(self):
        while not self.stopped.wait(0.3):
            for sensor, first in self.sent.items():
                with self.turn:
                    self.sent[sensor] += BATCH * self.send(sensor, json.dumps([[n] for n in range(first, first + BATCH)]))


class Site(Deployment):
    def set_up(self, windows):
        self.recorded_windows = windows
        self.settings = {"above": 10, "rate": 20, "timeout": 600, "sinks": 1}
        self.write_site()
        self.write_model(False)
        (self.folder / "rows.csv").write_text("n\n" + "".join(f"{n}\n" for n in range(LENGTH * windows)))
        with wave.open(str(self.folder / "steps.wav"), "wb") as sound:
            sound.setparams((1, 2, 8000, 0, "NONE", ""))
            sound.writeframes(numpy.arange(windows, dtype="<i2").repeat(SOUND_LENGTH).tobytes())
        self.mqtt = {"mqtt": self.address("broker"), "topic": "plant/pumps/+", "fields": ["n"], "gap": "never"}
        write_json(self.folder / "cameras.yaml",
                   {"mqtt": self.mqtt, "file": "rows.csv", "sound": "steps.wav", "door": self.cameras.url(1)})
        self.write_tasks()
        self.write_window_model("series", [1, LENGTH, 1], numpy.eye(LENGTH))
        self.write_window_model("sound", [1, SOUND_LENGTH], 32768 * numpy.eye(SOUND_LENGTH, 1))
        self.senders = {"coordinator": Sender(self.post), "broker": Sender(self.publish)}
        self.broker.server.command.append("-v")
        self.broker.start()
        for name in ("gateway", "server", "coordinator"):
            self.services[name].start()
        wait_for("the tasks do not subscribe", lambda: sum("plant/pumps/+ (QoS 1)" in line for line in self.lines) >= 3)
        for sender in self.senders.values():
            sender.start()
            self.callback(sender.stopped.set)

    def log(self, name, line):
        if name != "broker" or "(QoS 1)" in line:
            super().log(name, line)

    def write_window_model(self, name, shape, weights):
        graph = helper.make_graph(
            [helper.make_node("Flatten", ["x"], ["flat"]), helper.make_node("MatMul", ["flat", "w"], ["y"])], name,
            [helper.make_tensor_value_info("x", 1, shape)], [helper.make_tensor_value_info("y", 1, [1, weights.shape[1]])],
            [numpy_helper.from_array(numpy.float32(weights), "w")])
        onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 17)], ir_version=8), self.folder / f"{name}.onnx")
        self.write_profiles(f"{name}.", f"{name}.onnx", "--config", f"{name}.yaml")

    def write_tasks(self):
        values = [{"name": "first", "index": 0, "above": self.settings["above"]}]
        write_json(self.folder / "series.yaml", {"input": {"window": {"length": LENGTH}, "fields": ["n"]}, "values": values})
        write_json(self.folder / "sound.yaml",
                   {"input": {"type": "sound", "rate": 8000, "window": {"length": SOUND_LENGTH}}, "values": values})
        timeout = {"timeout": f"{self.settings['timeout']}s"}
        sources = {"posted": {"listen": f"{self.host}:{LISTEN_PORT}", "fields": ["n"], "gap": "never"} | timeout,
                   "mqtt3": self.mqtt | timeout | {"version": "3.1.1"}, "mqtt5": self.mqtt | timeout,
                   "file": "rows.csv", "sound": "steps.wav", "door": self.cameras.url(0)}
        tasks = [{"name": name, "model": "detector" if name in CAMERAS else "sound" if "sound" in name else "series",
                  "source": "gateway", "rate": self.settings["rate"] if name in LIVE else 4, "deadline": "2s",
                  "frames": sources.get(name, {"camera": name.removeprefix("node-")})} for name in LIVE + RECORDED + CAMERAS]
        for task in tasks[-len(CAMERAS):]:
            task["events"] = [self.sink("http-b") | {"visits": True}]
        models = [{"name": name, "file": f"{name}.onnx", "config": f"{name}.yaml", "profiles": self.profiles(f"{name}.")}
                  for name in ("series", "sound")]
        models.append({"name": "detector", "file": "detector.onnx", "config": "model.yaml", "input": "sample.jpg",
                       "profiles": self.profiles("")})
        write_json(self.folder / "fleet.yaml", {"version": 1, "cluster": "site.yaml", "models": models, "tasks": tasks,
                                                "events": [self.sink(name) for name in ("http-a", "http-c")[:self.settings["sinks"]]]})

    def post(self, sensor, body):
        with contextlib.closing(http.client.HTTPConnection(self.host, LISTEN_PORT, timeout=90)) as connection:
            try:
                connection.request("POST", f"/v1/readings/posted/{sensor}", body)
                return connection.getresponse().status == 200
            except ConnectionError:
                return False

    def publish(self, sensor, body):
        command = ["mosquitto_pub", *self.broker.client, "-t", f"plant/pumps/{sensor}", "-m", body]
        return subprocess.run(command, capture_output=True, timeout=90).returncode == 0

    def events(self, destination):
        """By task, each once."""
        by_id, by_task = {}, collections.defaultdict(list)
        for event in (arrival.event for arrival in list(self.arrivals.all) if arrival.destination == destination):
            if by_id.setdefault(event["id"], event) is event:
                by_task[event["task"]].append(event)
            elif by_id[event["id"]]["answer"].get("outputs") != event["answer"].get("outputs"):
                raise Failure(f"one id names two results: {event}")
        return by_task

    def placements(self):
        return {task["name"]: (task["nodes"], task["cut"], task["lowered_rate_hz"]) for task in self.status()["tasks"]}


@contextlib.contextmanager
def ended(site, name, number):
    with site.senders[name].turn if name in site.senders else contextlib.nullcontext():
        site.services[name].stop(number)
    yield
    site.services[name].start()


@contextlib.contextmanager
def frozen(site, name):
    site.services[name].signal(signal.SIGSTOP)
    yield
    site.services[name].signal(signal.SIGCONT)


@contextlib.contextmanager
def full(site, name):
    site.disks[name].fill(site.services[name])
    yield
    site.disks[name].free(site.services[name])


@contextlib.contextmanager
def refusing(site, _name):
    site.http.status = 503
    yield
    site.http.status = 200


# Two faults of one part do not overlap.
FAULTS = [("coordinator", ended, signal.SIGKILL), ("coordinator", ended, signal.SIGTERM), ("coordinator", full),
          ("gateway", ended, signal.SIGKILL), ("gateway", ended, signal.SIGTERM), ("gateway", frozen), ("gateway", full),
          ("server", ended, signal.SIGKILL), ("server", frozen), ("broker", ended, signal.SIGTERM), ("sink", refusing)]
EDITS = {"above": (10, 20), "rate": (20, 30), "timeout": (600, 500), "sinks": (1, 2)}


def disturb(site, chance, rounds):
    active = {}
    for _ in range(rounds):
        for part, fault, *arguments in chance.sample(FAULTS, len(FAULTS)):
            for healed in [name for name in active if name == part or chance.random() < 0.4]:
                site.log("test", f"heal {healed}")
                active.pop(healed).close()
            time.sleep(chance.uniform(0, 2))
            site.log("test", f"{part}: {fault.__name__} {arguments}")
            active[part] = contextlib.ExitStack()
            active[part].enter_context(fault(site, part, *arguments))
            time.sleep(chance.uniform(1, 4))
            if chance.random() < 0.6:
                key = chance.choice(list(EDITS))
                site.log("test", f"edit {key}")
                site.settings[key] = sum(EDITS[key]) - site.settings[key]
                site.write_tasks()
                if site.services["coordinator"].process:
                    site.run("fleet", "reload", "fleet.yaml")
    for stack in active.values():
        stack.close()


def violations(site):
    """Against the test's own counts."""
    events, found = site.events("http-a"), []
    for task in site.status()["tasks"]:
        name, account = task["name"], task["account"]
        if name in CAMERAS:
            continue
        sent = site.senders["coordinator" if name == "posted" else "broker"].sent if name in LIVE else {
            "": LENGTH * site.recorded_windows}
        for sensor, readings in sent.items():
            wanted = [[n] if "sound" in name else list(range(LENGTH * n, LENGTH * (n + 1))) for n in range(readings // LENGTH)]
            got = [[round(value) for value in event["answer"]["outputs"][0]["values"]] for event in events[name]
                   if event.get("sensor", "").endswith(sensor)]
            if got != wanted:
                first = next((pair for pair in zip(got, wanted, strict=False) if pair[0] != pair[1]), None)
                found.append(f"{name} {sensor}: {len(got)} of {len(wanted)} windows; first difference {first}; {task['why']}")
        windows = sum(readings // LENGTH for readings in sent.values())
        if account != {"received": windows, "answered": windows, "filtered": 0, "queued": 0, "lost": 0}:
            found.append(f"{name}: {windows} windows, but {account}")
    return found


def open_visits(site):
    visits = collections.defaultdict(list)
    for name in CAMERAS:
        if not (events := site.events("http-b")[name]):
            raise Failure(f"{name} has no visit")
        for event in events:
            visits[name, event["visit"]["id"]].append(event["visit"]["type"])
    return [key for key, types in visits.items() if "leave" not in types]


def check(site, seed, rounds):
    site.set_up(windows=120 * rounds)
    wait_for("the tasks do not start", lambda: all(nodes for nodes, *_ in site.placements().values()))
    fresh = site.placements()
    disturb(site, random.Random(seed), rounds)
    for sender in site.senders.values():
        sender.stopped.set()
        sender.join()
    wait_for(lambda: "\n".join(violations(site)), lambda: time.sleep(1) or not violations(site), 90 * rounds)
    wait_for(lambda: f"the plan is {site.placements()}, and was {fresh}", lambda: time.sleep(1) or site.placements() == fresh)
    wait_for("events stay queued", lambda: not any(sink["queued"] for sink in site.status()["sinks"] if "http-b" in sink["name"]))
    site.services["coordinator"].stop(signal.SIGTERM)
    if left := open_visits(site):
        raise Failure(f"visits without a leave: {left}")
    print(f"seed {seed}: {sum(map(len, site.events('http-a').values()))} windows, each once and in order")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=1, help="each has every fault once")
    arguments = parser.parse_args()
    can_mount = enter_mount_namespace()
    with tempfile.TemporaryDirectory() as folder, Site(BINARY, pathlib.Path(folder), own_loopback_address(), can_mount) as site:
        try:
            check(site, arguments.seed, arguments.rounds)
        except Failure as failure:
            sys.exit("\n".join([*site.lines, f"seed {arguments.seed}: {failure}"]))


if __name__ == "__main__":
    main()
