#!/usr/bin/env python3
"""A node hosts readings, sound, state and second models, with or without the coordinator. NumPy and onnxruntime judge it."""
import io
import json
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
import unittest.mock
import wave

import numpy as np
import onnx
from harness import BINARY, TIMEOUT_S, frozen_costs, own_loopback_address, wait_for, write_json
from onnx import TensorProto, helper, numpy_helper
from PIL import Image

sys.path += [str(pathlib.Path(__file__).resolve().parent.parent / name) for name in ("cascade", "chaos", "e2e", "sensors")]

import frames
import reference
import second_model_test as cascade
import sensors_test as sensors
from deployment import Deployment
from node_sinks_test import without_tracks

TESTS = pathlib.Path(__file__).resolve().parent.parent
# Where the gateway and the coordinator publish.
NODE, COORDINATOR = "http-a", "file"
SPEECH = "/usr/share/pocketsphinx/test/data/librivox/sense_and_sensibility_01_austen_64kb-0880.wav"
# For the Python that has onnxruntime. The arguments are a recording and the windows that reach the model.
SILERO = """
import json, sys, sound_test as sound
print(sound.silero_reference(sound.silero_windows(sound.samples_of(sys.argv[1]))[json.loads(sys.argv[2])]).tolist())
"""
READINGS = {"window": {"length": sensors.LENGTH, "hop": sensors.HOP}, "fields": ["a", "b"]}
SOUND = {"type": "sound", "rate": 8000, "window": {"length": 8, "hop": 400}}


class Site(Deployment):
    def __init__(self, folder, host):
        super().__init__(BINARY, folder, host)
        self.gateway, self.server, self.coordinator = (self.services[name] for name in ("gateway", "server", "coordinator"))
        self.gateway.command += ["--sinks", "sinks.yaml"]
        self.models = []
        self.write_site()
        self.write("sinks.yaml", {"hook": self.sink(NODE)})

    def write(self, name, value):
        write_json(self.folder / name, value)

    def write_wav(self, name, samples, rate):
        with wave.open(str(self.folder / name), "wb") as file:
            file.setparams((1, 2, rate, 0, "NONE", ""))
            file.writeframes(np.int16(samples).tobytes())

    def write_graph(self, name, nodes, inputs, outputs, **constants):
        ends = ([helper.make_tensor_value_info(tensor, TensorProto.FLOAT, shape) for tensor, shape in end.items()]
                for end in (inputs, outputs))
        graph = helper.make_graph([helper.make_node(*node) for node in nodes], name, *ends,
                                  [numpy_helper.from_array(np.float32(value), key) for key, value in constants.items()])
        onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8),
                  self.folder / f"{name}.onnx")

    def add_model(self, name, *options):
        """NAME.onnx and NAME.yaml. Its profiles have fixed times, by which the server is faster."""
        profiles = {node: f"{name}.{node}.json" for node in ("gateway", "server")}
        self.run("profile", f"{name}.onnx", "--config", f"{name}.yaml", "--codecs", "none", "--time", "0.05s",
                 "--out", profiles["server"], *options)
        profile = json.loads((self.folder / profiles["server"]).read_text())
        for node, whole_ms in (("gateway", 5), ("server", 0.5)):
            for block in profile["blocks"]:
                block.update(time_ms=whole_ms / len(profile["blocks"]), spread_ms=0)
            profile.update(whole_ms=whole_ms, whole_wall_ms=whole_ms, whole_spread_ms=0, segment_overhead_ms=0)
            self.write(profiles[node], profile)
        self.models.append({"name": name, "file": f"{name}.onnx", "config": f"{name}.yaml", "profiles": profiles})

    def add_running_sum(self, name, section, **config):
        """Adds the weighted sum of each window to its state."""
        nodes = [("Flatten", ["x"], ["flat"]), ("MatMul", ["flat", "w"], ["part"]), ("Add", ["part", "before"], ["y"]),
                 ("Mul", ["y", "one"], ["after"])]
        self.write_graph(name, nodes, {"x": [1, 4, 2] if "fields" in section else [1, 8], "before": [1, 1]},
                         {"y": [1, 1], "after": [1, 1]}, w=sensors.WEIGHTS, one=[1])
        self.write(f"{name}.yaml", {"input": {"tensor": "x", **section}, "state": [{"input": "before", "output": "after"}],
                                    "values": [{"name": "sum"}], **config})
        self.add_model(name)

    def add_detector(self):
        cascade.write_fixed_detector(self.folder / "lines.onnx")
        steps = [{"boxes": {"format": "detections", "score": 0.1, "relative": True}}]
        self.write("lines.yaml", {"input": {"size": [32, 32]}, "output": {"steps": steps, "labels": ["line", "word"]}})
        self.add_model("lines", "--input", "sample.jpg")

    def write_tasks(self, **tasks):
        """By default a task reads the node's source of its own name."""
        common = {"source": "gateway", "rate": "20/s", "deadline": "30s",
                  "events": [self.sink(COORDINATOR), {"node_sink": "hook"}]}
        self.write("fleet.yaml", {"version": 1, "cluster": "site.yaml", "models": self.models, "tasks": [
            {"name": name, "frames": {"node_source": name}, **common, **keys} for name, keys in tasks.items()]})

    def start(self):
        for service in (self.server, self.gateway, self.coordinator):
            service.start()

    def task(self, name):
        return next(task for task in self.status()["tasks"] if task["name"] == name)

    def events(self, destination, task):
        """In their order; delivery may repeat an event."""
        self.file.poll()
        return without_tracks(list({each.event["id"]: each.event for each in list(self.arrivals.all)
                                    if (each.destination, each.event["task"]) == (destination, task)}.values()))

    def wait_for(self, what, condition):
        def holds():
            for service in self.services.values():
                service.check_alive()
            return condition()

        return wait_for(lambda: "\n".join([str(what() if callable(what) else what), *self.lines[-30:]]), holds)

    def wait_for_task(self, name, condition):
        self.wait_for(lambda: self.task(name), lambda: condition(self.task(name)))

    def wait_for_events(self, destination, task, count):
        self.wait_for(lambda: f"{len(self.events(destination, task))} of {count} events of {task} at {destination}",
                      lambda: len(self.events(destination, task)) >= count)
        return self.events(destination, task)

    def wait_for_crops(self, task):
        """A new event of the node in which no crop was skipped."""
        def is_whole(event):
            return all("classes" in box.get("then", {}) for box in event["answer"]["boxes"][:2])

        before = len(self.events(NODE, task))
        return self.wait_for(lambda: self.events(NODE, task)[-1:],
                             lambda: next(filter(is_whole, self.events(NODE, task)[before:]), None))


class SiteTest(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.enterContext(frozen_costs())
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.site = self.enterContext(Site(self.folder, own_loopback_address()))

    def assert_coordinator_agrees(self, task):
        events = self.site.events(NODE, task)
        self.assertEqual(self.site.wait_for_events(COORDINATOR, task, len(events))[:len(events)], events)


class Signals(SiteTest):
    def test_state_outlives_the_coordinator_and_the_server(self):
        site = self.site
        site.add_running_sum("sum", READINGS)
        site.write("cameras.yaml",
                   {"plant": {"mqtt": site.address("broker"), "topic": "plant/+/data", "fields": ["a", "b"], "gap": "never"}})
        site.write_tasks(plant={"model": "sum"})
        site.broker.server.command.append("-v")
        site.broker.start()
        sent = {"plant/pump/data": [], "plant/fan/data": []}

        def wait_for_subscriptions(count):
            site.wait_for("no subscription", lambda: sum("Sending SUBACK to tideline" in line for line in site.lines) >= count)

        def send_and_check(last_node, earlier=0):
            for topic, rows in sent.items():
                rows += sensors.rows_from(len(topic) + len(rows), 8)
                subprocess.run(["mosquitto_pub", *site.broker.client, "-t", topic, "-l"], text=True, check=True,
                               input="".join(json.dumps({"a": a, "b": b}) + "\n" for a, b in rows[-8:]), timeout=TIMEOUT_S)
            expected = {topic: np.cumsum(sensors.expected(rows)).tolist() for topic, rows in sent.items()}
            events = site.wait_for_events(NODE, "plant", earlier + sum(map(len, expected.values())))[earlier:]
            self.assertEqual({topic: sensors.results(each for each in events if each["sensor"] == topic) for topic in sent},
                             expected)
            self.assertEqual(events[-1]["nodes"][-1], last_node)

        site.start()
        wait_for_subscriptions(1)
        send_and_check("server")
        site.coordinator.stop(signal.SIGKILL)
        send_and_check("server")

        site.coordinator.start()
        self.assert_coordinator_agrees("plant")
        site.wait_for_task("plant", lambda task: task["state"] == "running")
        send_and_check("server")
        counts = {"read": 48, "used": 48, "sensors": 2, "gaps": 0}
        site.wait_for_task("plant", lambda task: counts.items() <= (task["frames"].get("readings") or {}).items())
        self.assertIn("plant: 48 readings of 2 sensors: 48 used", site.run("fleet", "status", "fleet.yaml"))

        # The node falls back by itself, and then the coordinator replaces its plan.
        site.coordinator.stop(signal.SIGKILL)
        site.server.stop(signal.SIGKILL)
        send_and_check("gateway")
        site.coordinator.start()
        site.wait_for_task("plant", lambda task: task["nodes"] == ["gateway"] and task["state"] in ("running", "fallback"))
        send_and_check("gateway")

        # A restart keeps the partial windows, and resets the state.
        site.coordinator.stop(signal.SIGKILL)
        site.gateway.stop(signal.SIGTERM)
        site.gateway.start()
        wait_for_subscriptions(2)
        sent = {topic: rows[sensors.HOP - sensors.LENGTH:] for topic, rows in sent.items()}
        send_and_check("gateway", earlier=len(site.events(NODE, "plant")))
        site.coordinator.start()
        self.assert_coordinator_agrees("plant")

    def test_state_survives_a_fail_over_that_the_coordinator_sees(self):
        site, rows = self.site, sensors.rows_from(0, 24)
        site.add_running_sum("sum", READINGS)
        log = self.enterContext(open(self.folder / "rows.log", "w", buffering=1))
        site.write("cameras.yaml", {"logger": {"command": "exec tail -n +1 -f rows.log", "gap": "never"}})
        site.write_tasks(logger={"model": "sum"})

        def send_until(end, last_node):
            log.writelines(f"{a},{b}\n" for a, b in rows[end - 8:end])
            expected = np.cumsum(sensors.expected(rows[:end])).tolist()
            events = site.wait_for_events(NODE, "logger", len(expected))
            self.assertEqual((sensors.results(events), events[-1]["nodes"][-1]), (expected, last_node))

        site.start()
        send_until(8, "server")
        site.server.stop(signal.SIGKILL)
        send_until(16, "gateway")
        site.wait_for_task("logger", lambda task: task["nodes"] == ["gateway"])
        send_until(24, "gateway")
        self.assert_coordinator_agrees("logger")

    def test_windows_and_state_outlast_a_pinned_server_without_the_coordinator(self):
        site, rows = self.site, sensors.rows_from(0, 400)
        site.add_running_sum("sum", READINGS)
        log = self.enterContext(open(self.folder / "rows.log", "w", buffering=1))
        site.write("cameras.yaml", {"logger": {"command": "exec tail -n +1 -f rows.log", "gap": "never"}})
        site.write_tasks(logger={"model": "sum", "node": "server"})
        site.start()
        log.writelines(f"{a},{b}\n" for a, b in rows[:8])
        site.wait_for_events(NODE, "logger", len(sensors.expected(rows[:8])))
        site.coordinator.stop(signal.SIGKILL)
        site.server.stop(signal.SIGKILL)
        log.writelines(f"{a},{b}\n" for a, b in rows[8:])
        site.wait_for("no outage is logged", lambda: any("windows wait" in line for line in site.lines))
        site.server.start()
        expected = np.cumsum(sensors.expected(rows))
        np.testing.assert_allclose(sensors.results(site.wait_for_events(NODE, "logger", len(expected))), expected, rtol=1e-5)

    def test_an_edit_during_an_outage_keeps_the_position_in_a_file(self):
        site = self.site
        site.add_running_sum("sum", READINGS)
        (self.folder / "rows.csv").write_text("time,a,b\n" + "".join(f"{1_700_000_000 + i},1,1\n" for i in range(40_000)))
        site.write("cameras.yaml", {"log": {"file": "rows.csv", "time": "time"}})
        site.write_tasks(log={"model": "sum", "node": "server"})
        site.start()
        site.wait_for_events(NODE, "log", 2)
        site.coordinator.stop(signal.SIGKILL)
        site.server.process.send_signal(signal.SIGSTOP)
        site.write("sum.yaml", json.loads((self.folder / "sum.yaml").read_text()) | {"values": [{"name": "sum", "above": 5}]})
        site.write_tasks(log={"model": "sum", "node": "gateway"})
        site.coordinator.start()
        site.wait_for("the task has not moved", lambda: site.events(NODE, "log")[-1]["nodes"] == ["gateway"])
        site.server.stop(signal.SIGKILL)
        times = [event["time"] for event in site.events(NODE, "log")]
        self.assertEqual(times, sorted(set(times)))

    def test_readings_wait_while_the_task_is_down(self):
        site = self.site
        site.add_running_sum("sum", READINGS)
        site.write("cameras.yaml", {"pump": {"mqtt": site.address("broker"), "topic": "pump", "fields": ["a", "b"]}})
        site.write_tasks(pump={"model": "sum", "node": "server"})
        site.broker.server.command.append("-v")
        site.broker.start()
        site.start()
        site.wait_for("no subscription", lambda: any("Sending SUBACK to tideline" in line for line in site.lines))
        site.run("fleet", "down", "fleet.yaml")
        site.coordinator.process.wait(TIMEOUT_S)
        site.coordinator.close()
        # Another result format gives the task a new stream.
        site.write("sum.yaml", json.loads((self.folder / "sum.yaml").read_text()) | {"values": [{"name": "sum", "above": 5}]})
        rows = sensors.rows_from(0, 16)
        subprocess.run(["mosquitto_pub", *site.broker.client, "-t", "pump", "-l"], text=True, check=True,
                       input="".join(json.dumps({"a": a, "b": b}) + "\n" for a, b in rows), timeout=TIMEOUT_S)
        site.coordinator.start()
        expected = np.cumsum(sensors.expected(rows)).tolist()
        self.assertEqual(sensors.results(site.wait_for_events(NODE, "pump", len(expected))), expected)

    def test_a_recording_with_the_silence_gate_equals_run(self):
        site = self.site
        with wave.open(SPEECH) as file:
            speech = np.frombuffer(file.readframes(8000 + 30 * 512), np.int16)[8000:]
        site.write_wav("pause.wav", np.concatenate([speech, np.zeros(30 * 512), speech]), 16000)
        shutil.copy(reference.THIRD_PARTY / "silero/silero_vad_16k_sequence.onnx", self.folder / "silero.onnx")
        (self.folder / "silero.yaml").write_text(
            (TESTS.parent / "examples/speech/silero.yaml").read_text() + "gates: [{filter: silence, hold: 320ms}]\n")
        site.add_model("silero")
        site.write("cameras.yaml", {"hall": "pause.wav"})
        site.write_tasks(hall={"model": "silero", "rate": "62.5/s"})
        site.start()

        # Window 30 has speech in its context, and the next ten are within the hold time.
        is_sent = [not 41 <= i < 60 for i in range(90)]
        expected = json.loads(subprocess.check_output(
            [sys.executable, "-B", "-c", SILERO, self.folder / "pause.wav",
             json.dumps(is_sent)], cwd=TESTS / "sound", timeout=TIMEOUT_S))
        site.wait_for_task("hall", lambda task: task["state"] == "ended")
        events = site.wait_for_events(NODE, "hall", len(is_sent))
        self.assertEqual([(event["file"], event["position_ms"], event.get("gate")) for event in events],
                         [("pause.wav", 32 * i, None if sent else "filter silence") for i, sent in enumerate(is_sent)])
        np.testing.assert_allclose([event["answer"]["values"]["speech"] for event in events],
                                   np.take(expected, np.cumsum(is_sent) - 1), atol=1e-4)
        self.assert_coordinator_agrees("hall")
        site.wait_for_task("hall", lambda task: [(gate["seen"], gate["answered"]) for gate in task["gates"]] == [(90, 19)])

        site.run("run", "silero.onnx", "--config", "silero.yaml", "--cluster", "site.yaml", "--cuts", "0", "--input", "pause.wav",
                 "--events", "run.jsonl")
        for event, line in zip(events, (self.folder / "run.jsonl").read_text().splitlines(), strict=True):
            for key in ("answer", "file", "position_ms", "gate"):
                self.assertEqual(event.get(key), json.loads(line).get(key))

    def test_sources_run_if_they_fit_the_model_and_are_refused_otherwise(self):
        site, rows = self.site, sensors.rows_from(0, 12)
        site.add_running_sum("sum", READINGS)
        site.add_running_sum("level", SOUND)
        site.add_detector()
        site.write_wav("hall.wav", np.zeros(800), 8000)
        (self.folder / "rows.csv").write_text("a,b\n" + "".join(f"{a},{b}\n" for a, b in rows))
        site.write("cameras.yaml", {"table": "rows.csv", "logger": {"command": "cat rows.csv; exec sleep 300", "gap": "never"},
                                    "narrow": {"file": "rows.csv", "fields": ["a"]}, "hall": "hall.wav",
                                    "door": site.cameras.url(0)})
        reasons = {("sum", "door"): "the model takes readings, and the node's source 'door' has none",
                   ("level", "table"): "the model takes sound, and the node's source 'table' has none",
                   ("lines", "table"): "the model takes images, and the node's source 'table' has none",
                   ("lines", "hall"): "the model takes images, and the node's source 'hall' has none",
                   ("sum", "narrow"): "the model takes 2 in each reading", ("sum", "tabel"): "did you mean 'table'"}
        misfits = {f"{model}-{source}": {"model": model, "frames": {"node_source": source}} for model, source in reasons}
        site.write_tasks(table={"model": "sum"}, logger={"model": "sum", "frames": {"camera": "logger"}}, **misfits)
        site.start()
        for (model, source), reason in reasons.items():
            site.wait_for_task(f"{model}-{source}", lambda task, why=reason: task["state"] == "down" and why in task["why"])
        for task in ("table", "logger"):
            self.assertEqual(sensors.results(site.wait_for_events(NODE, task, 5)), np.cumsum(sensors.expected(rows)).tolist())


class FilterModel(SiteTest):
    def start(self, *gates):
        """The filter finds nothing in a dark image, and the detector finds boxes in any."""
        site, self.colour = self.site, "black"

        def image(*_):
            Image.new("RGB", (64, 64), self.colour).save(jpeg := io.BytesIO(), "JPEG")
            return jpeg.getvalue()

        self.enterContext(unittest.mock.patch.object(frames, "jpeg", image))
        site.write_graph("bright", [("Flatten", ["x"], ["flat"]), ("Gemm", ["flat", "w", "b"], ["y"])],
                         {"x": [1, 3, 2, 2]}, {"y": [1, 1]}, w=np.ones((12, 1)), b=[-6])
        site.add_detector()
        site.write("lines.yaml", json.loads((self.folder / "lines.yaml").read_text()) | {"gates": gates})
        site.write_tasks(door={"model": "lines", "frames": {"camera": "camera-0"}})
        site.start()

    def expect(self, colour, gate, boxes, repeated=None):
        def outcomes():
            return [(event.get("gate"), len(event["answer"]["boxes"]), event.get("repeated"))
                    for event in self.site.events(NODE, "door")[before:]]

        self.colour, before = colour, len(self.site.events(NODE, "door"))
        self.site.wait_for(outcomes, lambda: (gate, boxes, repeated) in outcomes())

    def test_it_runs_in_its_place_and_after_a_restart_without_the_coordinator(self):
        site = self.site
        self.start({"filter": "bright.onnx", "no": 0.1}, {"cache": "picture", "max_age": "1h"})
        self.expect("black", "filter bright.onnx", 0)
        self.expect("white", "cache picture", 4, True)
        site.wait_for_task("door", lambda task: [gate["answered"] > 0 for gate in task["gates"]] == [True, True])
        site.coordinator.stop(signal.SIGKILL)
        site.gateway.stop(signal.SIGTERM)
        site.gateway.start()
        self.expect("black", "filter bright.onnx", 0)
        site.coordinator.start()
        self.assert_coordinator_agrees("door")

    def test_its_own_yaml_is_found(self):
        # With this mean, white is what black is with the main model's preprocessing.
        self.site.write("bright.yaml", {"input": {"size": [2, 2], "mean": 1}})
        self.start({"filter": "bright.onnx", "no": 0.1})
        self.colour, before = "white", len(self.site.events(NODE, "door"))
        self.assertEqual(self.site.wait_for_events(NODE, "door", before + 20)[-1].get("gate"), "filter bright.onnx")

    def test_checks_count_what_it_misses(self):
        self.start({"filter": "bright.onnx", "no": 0.1, "check": 1})
        self.expect("black", None, 4)
        self.site.wait_for_task("door", lambda task: 0 < task["gates"][0]["missed"] == task["gates"][0]["checked"])


class SecondModel(SiteTest):
    """The camera shows a page above its copy upside down, and PP-OCR's classifier tells the lines apart."""

    def setUp(self):
        super().setUp()
        page, jpeg = np.asarray(cascade.PAGE), io.BytesIO()
        Image.fromarray(np.vstack([page, page[::-1, ::-1]])).save(jpeg, "JPEG", quality=95)
        self.image = Image.open(jpeg)
        self.enterContext(unittest.mock.patch.object(frames, "jpeg", lambda *_: jpeg.getvalue()))
        shutil.copy(reference.CLASSIFIER, self.folder / "turn.onnx")
        shutil.copy(cascade.EXAMPLES / "cls-label.yaml", self.folder / "turn.yaml")
        self.site.add_detector()
        self.site.add_model("turn", "--input", "sample.jpg")

    def write_task(self, second_node):
        self.site.write_tasks(page={"model": "lines", "frames": {"camera": "camera-0"}, "node": "gateway", "rate": "4/s",
                                    "then": cascade.Fleet.THEN | {"node": second_node, "deadline": "30s"}})

    def assert_classified(self, events):
        self.assertEqual({tuple(cascade.outcomes(event)) for event in events}, {tuple(cascade.Fleet.READ)})
        boxes = [box for event in events for box in event["answer"]["boxes"][:2]]
        cascade.Site.assert_classified(self, self.image, boxes, delta=0.05)

    def test_it_goes_on_without_the_coordinator_and_after_a_restart(self):
        site = self.site
        self.write_task("server")
        site.start()
        events = [site.wait_for_crops("page")]
        site.coordinator.stop(signal.SIGKILL)
        events += [site.wait_for_crops("page") for _ in range(3)]
        site.gateway.stop(signal.SIGTERM)
        site.gateway.start()
        # The first part of an id changes with each start; spooled events come first.
        while events[-1]["id"].split("-")[0] == events[0]["id"].split("-")[0]:
            events.append(site.wait_for_crops("page"))
        self.assert_classified(events)

        site.coordinator.start()
        self.assert_coordinator_agrees("page")
        site.wait_for_task("page.then", lambda task: task["state"] == "running" and task["requests"] >= 2 * len(events))
        second = site.task("page.then")
        self.assertEqual((second["nodes"], second["lost"]), (["server"], 0))
        site.wait_for_crops("page")
        self.assertEqual({each.event["task"] for each in list(site.arrivals.all)}, {"page"})
        site.run("fleet", "remove", "fleet.yaml", "page")
        site.wait_for("a stream stays",
                      lambda: not json.loads(site.run("status", "site.yaml", "-o", "json"))["nodes"][0]["streams"])

    def test_local_fleet(self):
        site = self.site
        self.write_task("gateway")
        local = site.coordinator
        local.command, local.ready = [BINARY, "local", "fleet", "fleet.yaml", "--links", "none", "--dashboard", "off"], ""
        local.start("--cameras", "cameras.yaml", "--sinks", "sinks.yaml", "--duration", "300s")
        self.assert_classified([site.wait_for_crops("page")])
        self.assert_coordinator_agrees("page")
        local.stop(signal.SIGINT)


if __name__ == "__main__":
    unittest.main()
