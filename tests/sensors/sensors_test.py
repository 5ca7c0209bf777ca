#!/usr/bin/env python3
"""Sensor readings through the real program. The model weighs each position of a window differently, and NumPy is the reference."""
import json
import os
import shutil
import signal
import socket
import time
import unittest
import unittest.mock
import urllib.error
import urllib.request

import numpy as np
import onnx
from harness import BINARY, TIMEOUT_S, Case, frozen_costs, own_loopback_address, run, wait_for, write_json
from onnx import helper, numpy_helper

HOST = own_loopback_address()
NODE, BROKER, LISTEN, DASHBOARD = (f"{HOST}:{port}" for port in range(27461, 27465))
LENGTH, HOP = 4, 2
WEIGHTS = np.arange(1, 2 * LENGTH + 1, dtype=np.float32).reshape(-1, 1)
OUTCOMES = ("used", "waiting", "incomplete", "late", "duplicate", "missing", "unavailable", "out_of_range", "malformed", "retained",
            "over_limit")


def rows_from(first, count):
    return [[i % 50, 0.5 * (i % 7)] for i in range(first, first + count)]


def expected(rows):
    return [float(np.float32(rows[at:at + LENGTH]).ravel() @ WEIGHTS[:, 0]) for at in range(0, len(rows) - LENGTH + 1, HOP)]


def results(events):
    return [event["answer"]["values"]["sum"] for event in events]


class Sensors(Case):
    @classmethod
    def setUpClass(cls):
        cls.enterClassContext(frozen_costs())
        folder = cls.use_folder()
        graph = helper.make_graph(
            [helper.make_node("Flatten", ["x"], ["flat"]), helper.make_node("MatMul", ["flat", "w"], ["y"])], "sum",
            [helper.make_tensor_value_info("x", 1, [1, LENGTH, 2])], [helper.make_tensor_value_info("y", 1, [1, 1])],
            [numpy_helper.from_array(WEIGHTS, "w")])
        onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 17)], ir_version=8), folder / "sum.onnx")
        write_json(folder / "sum.yaml", {"input": {"window": {"length": LENGTH, "hop": HOP}, "fields": ["a", "b"], "range": [0, 100]},
                                         "values": [{"name": "sum"}]})
        write_json(folder / "arrays.yaml", {"values": [{"name": "sum"}]})
        write_json(folder / "site.yaml", {"version": 2, "source": "gateway",
                                          "nodes": [{"name": "gateway", "tier": "edge", "address": NODE}]})
        cls.new_node("gateway", listen=NODE).start()
        for name in ("sum", "arrays"):
            cls.tideline("profile", "sum.onnx", "--config", f"{name}.yaml", "--codecs", "none", "--time", "0.05s", "--out", f"{name}.json")

    def setUp(self):
        self.lines.clear()
        for old in [*self.folder.glob("fleet.yaml*"), *self.folder.glob("events.jsonl")]:
            shutil.rmtree(old) if old.is_dir() else old.unlink()

    def events(self, task=None, sensor=None):
        path = self.folder / "events.jsonl"
        events = map(json.loads, path.read_text().split("\n")[:-1] if path.exists() else [])
        return [event for event in events if task in (None, event["task"]) and sensor in (None, event.get("sensor"))]

    def run_on(self, source, *options, exit_code=0):
        return self.tideline("run", "sum.onnx", "--config", "sum.yaml", "--cluster", "site.yaml", "--profile", "sum.json", "--input",
                             source, "--events", "events.jsonl", *options, exit_code=exit_code)

    def write_fleet(self, **tasks):
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "site.yaml", "events": [{"file": "events.jsonl"}],
            "models": [{"name": name, "file": "sum.onnx", "config": f"{name}.yaml", "profiles": f"{name}.json"}
                       for name in ("sum", "arrays")],
            "tasks": [{"name": name, "model": "sum", "source": "gateway", "rate": "20/s", "deadline": "10s", **keys}
                      for name, keys in tasks.items()]})

    def fleet_up(self, *options):
        self.fleet = self.new_service("fleet", [BINARY, "fleet", "up", "fleet.yaml", "--dashboard", DASHBOARD, *options], "control at")
        self.fleet.start()

    def task(self, name):
        return next(task for task in json.loads(self.tideline("fleet", "status", "fleet.yaml", "-o", "json").stdout)["tasks"]
                    if task["name"] == name)

    def wait_for_events(self, count, task, sensor=None):
        wait_for(lambda: f"{len(self.events(task, sensor))} of {count} events: {self.task(task)}",
                 lambda: len(self.events(task, sensor)) >= count)
        return self.events(task, sensor)

    def assert_counts(self, readings, **wanted):
        self.assertEqual({key: readings[key] for key in OUTCOMES if readings[key]}, wanted)
        self.assertEqual(readings["read"], sum(wanted.values()))

    def http(self, address, path, body=None, key="secret-of-the-test"):
        request = urllib.request.Request(f"http://{address}{path}", data=body and body.encode(), headers={"Authorization": f"Bearer {key}"})
        try:
            reply = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_S)
        except urllib.error.HTTPError as error:
            reply = error
        with reply:
            return reply.status, reply.read().decode()

    def test_a_file_gives_one_result_for_each_window(self):
        before, after = rows_from(0, 301), rows_from(301, 100)
        lines = [f"{1707818400 + i + (1000 if i > 300 else 0)};{a};{b}".replace(".", ",") for i, (a, b) in enumerate(before + after)]
        lines[10:10] = [lines[9], lines[3], "1707818410;unavailable;1", "1707818410;;1", "1707818410;101;1", "noon;1;1"]
        (self.folder / "pump.csv").write_text("\r\n".join(["Pump 7", "time;a;b", *lines]), encoding="utf-16")
        done = self.run_on("pump.csv", "--in-flight", "4", "--verify", "-o", "json")
        self.assertEqual(results(self.events()), expected(before) + expected(after))
        self.assertEqual(self.events()[0]["time"], "2024-02-13T10:00:03.000Z")
        report = json.loads(done.stdout)
        self.assert_counts(report["readings"], used=400, incomplete=1, late=1, duplicate=1, missing=1, unavailable=1, out_of_range=1,
                           malformed=1)
        self.assertEqual((report["dropped"], report["readings"]["gaps"], report["made_up_inputs"]), (0, 1, []))
        self.assertEqual(report["readings"]["columns"], "time: 'time'")

    def test_encoding_pattern_and_zone_hold_for_files_and_commands(self):
        name, rows = "\u010cerpadlo", rows_from(0, 4)
        text = "id;\u010cas (CET);a;b\n" + "".join(f"{name};10h0{n} 13.7.2024;{a};{b}\n" for n, (a, b) in enumerate(rows))
        (self.folder / "czech.csv").write_text(text, encoding="cp1250")
        keys = {"fields": ["a", "b"], "sensor": "id", "time_format": "%Hh%M %d.%m.%Y", "time_zone": "Europe/Prague",
                "encoding": "windows-1250"}
        for key in "time_zone", "encoding":
            source = json.dumps({"file": "czech.csv", **{each: value for each, value in keys.items() if each != key}})
            self.assertIn(f"set `{key}`", self.run_on(source, exit_code=3).stderr)
        for source in {"mqtt": BROKER, "topic": "t", "encoding": "latin1"}, {"command": "true", "fields": "a", "encoding": "utf-16le"}:
            self.assertIn("encoding", self.run_on(json.dumps(source), exit_code=3).stderr)
        self.run_on(json.dumps({"command": "cat czech.csv", **keys}))
        self.write_fleet(file={"frames": {"file": "czech.csv", **keys}})
        self.fleet_up()
        self.wait_for_events(1, "file")
        self.assertEqual([(event["sensor"], event["time"]) for event in self.events()], [(name, "2024-07-13T08:03:00.000Z")] * 2)

    def test_a_command_ends_a_run_and_errors_name_their_cause(self):
        done = self.run_on('{command: "seq 8 | paste - -", fields: [a, b]}')
        self.assertEqual(results(self.events()), expected([[1, 2], [3, 4], [5, 6], [7, 8]]))
        self.assertIn("Columns: no time\n4 readings: 4 used", done.stdout)
        for text, message in (("a;b\n1.234;1\n", "wrong.csv:2: '1.234' may be"), ("a,b\n1,2\n", "no window of 4 readings")):
            (self.folder / "wrong.csv").write_text(text)
            self.assertIn(message, self.run_on("wrong.csv", exit_code=3).stderr)
        for model, message in ((".", "'.' is not a regular file"), ("absent.onnx", "cannot open 'absent.onnx'")):
            self.assertIn(message, self.tideline("run", model, "--input", "wrong.csv", exit_code=3).stderr)
        (self.folder / "cameras.yaml").write_text("pump: {listen: '127.0.0.1:1', fields: [a]}\n")
        done = self.tideline("node", "--name", "n", "--listen", NODE, "--cameras", "cameras.yaml", exit_code=3)
        self.assertIn("put `listen` under", done.stderr)

    def test_mqtt(self):
        (self.folder / "password").write_text("a secret\n")
        broker = self.new_broker("log_type all", listen=BROKER, login=("site", "a secret"))

        def publish(topic, messages, retain=False):
            broker.publish(topic, *map(str, messages), retain=retain)

        def wait_for_subscriptions(count):
            wait_for(lambda: self.lines[-20:], lambda: sum("Sending SUBACK to tideline" in line for line in self.lines) >= count)

        def objects(rows):
            return [json.dumps({"acc": {"x": a, "y": b}, "linkquality": 7}) for a, b in rows]

        login = {"mqtt": BROKER, "user": "site", "password_file": "password"}
        plant = {"frames": {**login, "topic": "plant/+", "fields": ["acc.x", "acc.y"]}}
        tasks = {"plant": plant, "hall": {"frames": {**login, "topic": "hall"}}}
        self.write_fleet(**tasks)
        broker.start()
        publish("hall", ["[9, 9]"], retain=True)
        self.fleet_up()
        wait_for_subscriptions(2)

        pump, fan = rows_from(0, 101), rows_from(7, 6)
        publish("plant/pump", objects(pump[:51]))
        publish("plant/fan", [*objects(fan), '{"battery": 80}', "{"])
        publish("plant/pump", objects(pump[51:]))
        publish("hall", ["unavailable", json.dumps(fan)])
        self.assertEqual(results(self.wait_for_events(49, "plant", "plant/pump")), expected(pump))
        self.assertEqual(results(self.wait_for_events(2, "plant", "plant/fan")), expected(fan))
        self.assertEqual(results(self.wait_for_events(2, "hall")), expected(fan))
        wait_for("the status lacks readings", lambda: self.task("hall")["frames"]["readings"]["read"] == 8)
        self.assert_counts(self.task("hall")["frames"]["readings"], used=6, unavailable=1, retained=1)
        self.assert_counts(self.task("plant")["frames"]["readings"], used=106, waiting=1, missing=1, malformed=1)
        self.assertIn("plant: 109 readings of 2 sensors: 106 used", self.tideline("fleet", "status", "fleet.yaml").stdout)
        self.assertIn('tideline_readings_total{task="plant",outcome="used"} 106\n', self.http(DASHBOARD, "/metrics")[1])

        # A topic that both tasks match reaches each once, and the task that was not edited keeps its windows.
        self.write_fleet(**tasks, pump={"frames": {**plant["frames"], "topic": "plant/pump"}})
        self.tideline("fleet", "reload", "fleet.yaml")
        wait_for_subscriptions(3)
        more = rows_from(101, 4)
        publish("plant/pump", objects(more))
        self.assertEqual(results(self.wait_for_events(1, "pump")), expected(more))
        self.assertEqual(results(self.wait_for_events(51, "plant", "plant/pump")), expected(pump + more))

        broker.stop(signal.SIGTERM)
        wait_for("the task is not away", lambda: self.task("plant")["state"] == "away" and BROKER in self.task("plant")["why"])
        broker.start()
        wait_for_subscriptions(6)
        publish("plant/pump", objects(more))
        self.assertEqual(results(self.wait_for_events(52, "plant", "plant/pump"))[51:], expected(more))
        wait_for("the task stays away", lambda: self.task("plant")["state"] == "running")
        self.assert_counts(self.task("plant")["frames"]["readings"], used=114, incomplete=1, missing=1, malformed=1)

        # A topic for each field, as ESPHome has it.
        self.write_fleet(**tasks, rooms={"frames": {**login, "topic": "+/sensor/{field}/state", "gap": "never",
                                                    "max_age": "1h"}})
        self.tideline("fleet", "reload", "fleet.yaml")
        wait_for_subscriptions(8)
        for a, b in more:
            publish("attic/sensor/a/state", ["nan", a])
            publish("attic/sensor/b/state", [b])
        self.assertEqual(results(self.wait_for_events(1, "rooms", "attic")), expected(more))

    def test_a_broker_that_refuses_mqtt_5_is_read_with_3_1_1(self):
        connack, unknown_version, subscribe = b"\x20\x02\x00", b"\x01", b"\x82"
        broker = self.enterContext(socket.create_server((HOST, 0)))
        broker.settimeout(TIMEOUT_S)
        self.write_fleet(hall={"frames": {"mqtt": f"{HOST}:{broker.getsockname()[1]}", "topic": "hall"}})
        self.fleet_up()

        def next_client_subscribes():
            with broker.accept()[0] as client:
                client.settimeout(TIMEOUT_S)
                is_old = b"MQTT\x04" in client.recv(1024)
                client.sendall(connack + (b"\x00" if is_old else unknown_version))
                return is_old and client.recv(1024).startswith(subscribe)

        wait_for("no subscription", next_client_subscribes)

    def test_a_session_on_a_default_broker_keeps_bursts_and_outlasts_edits(self):
        # Mosquitto's default, which the harness lifts.
        broker = self.new_broker("max_queued_messages 1000", "log_type information", "log_type subscribe", listen=BROKER).start()

        def publish(topic, messages):
            broker.publish(topic, *map(str, messages))

        hall, rows = {"frames": {"mqtt": BROKER, "topic": "hall", "gap": "2s"}}, rows_from(0, 8)
        self.write_fleet(hall=hall, plant={"frames": {"mqtt": BROKER, "topic": "plant/pump"}})
        self.fleet_up()
        wait_for("no subscriptions", lambda: sum(line.endswith((" 1 hall", " 1 plant/pump")) for line in self.lines) == 2)
        self.fleet.signal(signal.SIGSTOP)
        publish("plant/pump", ["unknown"] * 2500)
        self.fleet.signal(signal.SIGCONT)
        wait_for(lambda: self.task("plant"), lambda: self.task("plant")["frames"]["readings"]["read"] == 2500)

        publish("hall", [rows[:5]])
        self.wait_for_events(1, "hall")
        self.fleet.stop(signal.SIGTERM)
        publish("hall", rows[5:])
        publish("plant/pump", rows)
        self.write_fleet(hall=hall, plant={"frames": {"mqtt": BROKER, "topic": "plant/+"}})
        time.sleep(2)
        self.fleet.start()
        for task in ("hall", "plant"):
            self.assertEqual(results(self.wait_for_events(3, task)), expected(rows), task)
        self.assertNotIn("time_estimated", self.events("hall")[0])
        self.assertIs(self.events("hall")[1]["time_estimated"], True)

        # A broker without persistence begins its packet ids again, so equal messages are no redeliveries.
        broker.stop(signal.SIGTERM)
        self.lines.clear()
        broker.start()
        wait_for("no new subscription", lambda: any(line.endswith(" 1 plant/+") for line in self.lines))
        self.fleet.stop(signal.SIGTERM)
        publish("plant/pump", ["unknown"] * 10)
        self.fleet.start()
        wait_for(lambda: self.task("plant"), lambda: self.task("plant")["frames"]["readings"]["unavailable"] == 2510)

    def test_a_broker_with_tls_and_client_certificates(self):
        for name in ("broker", "client"):
            run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{name}.key",
                "-out", f"{name}.pem", "-subj", f"/CN={name}", "-addext", f"subjectAltName=IP:{HOST}", cwd=self.folder)
        broker = self.new_broker("log_type all", "clientid_prefixes plant-", "cafile client.pem", "certfile broker.pem",
                                 "keyfile broker.key", "require_certificate true", listen=BROKER).start()
        client = {"mqtt": f"mqtts://{BROKER}", "certificate": "client.pem", "key": "client.key"}

        def write_fleet(source_id="plant-in", **keys):
            self.write_fleet(hall={"frames": {**client, "topic": "hall", "client_id": source_id, **keys},
                                   "events": [{**client, "ca": "broker.pem", "topic": "out", "client_id": "plant-out"},
                                              {"file": "events.jsonl"}]})

        write_fleet("plant-out")
        self.assertIn("'plant-out' is used twice", self.tideline("config", "validate", "fleet.yaml", exit_code=3).stderr)
        self.assertIn("`key`: broker.key cannot be used",
                      self.run_on(json.dumps({**client, "topic": "hall", "key": "broker.key"}), exit_code=3).stderr)

        # The system's authorities do not know this broker.
        write_fleet()
        self.fleet_up()
        wait_for(lambda: self.task("hall"), lambda: "has a TLS error" in (self.task("hall")["why"] or ""))
        self.fleet.stop(signal.SIGTERM)
        self.enterContext(unittest.mock.patch.dict(os.environ, SSL_CERT_FILE=str(self.folder / "broker.pem")))
        self.fleet.start()
        wait_for(lambda: self.lines[-20:], lambda: any("Sending SUBACK to plant-in" in line for line in self.lines))
        rows = rows_from(0, 4)
        run("mosquitto_pub", *broker.client, "--cafile", "broker.pem", "--cert", "client.pem", "--key", "client.key", "-i", "plant-pump",
            "-q", 1, "-t", "hall", "-m", json.dumps(rows), cwd=self.folder)
        self.assertEqual(results(self.wait_for_events(1, "hall")), expected(rows))
        wait_for(lambda: self.lines[-20:], lambda: any("PUBLISH from plant-out" in line and "'out'" in line for line in self.lines))
        # This broker would refuse the random id of a check.
        findings = self.tideline("doctor fleet.yaml --no-links -o json", exit_code=None).json()["findings"]
        self.assertEqual([finding for finding in findings if finding["check"] == "sink"], [])

    def test_http_files_and_commands_in_a_fleet(self):
        rows = rows_from(0, 12)
        table = "a,b\n" + "".join(f"{a},{b}\n" for a, b in rows)
        (self.folder / "rows.csv").write_text(table)
        (self.folder / "keys").write_text("secret-of-the-test\n")
        for i in range(6):
            np.save(self.folder / f"{i}.npy", np.float32([rows[i:i + LENGTH]]))
        logger = {"frames": {"command": "echo >>starts; cat rows.csv; exec sleep 300", "fields": ["a", "b"]}}
        self.write_fleet(posted={"frames": {"listen": LISTEN, "fields": ["a", "b"]}}, file={"frames": "rows.csv"}, logger=logger,
                         twin=logger, silent={"frames": {"command": "exec sleep 300", "fields": ["a", "b"], "timeout": "1s"}},
                         burst={"model": "arrays", "drop": "oldest", "frames": {"command": "cat [0-5].npy; exec sleep 300"}})
        self.fleet_up("--api-key-file", "keys")

        self.assertEqual(self.http(LISTEN, "/v1/readings/posted", table, key="wrong")[0], 401)
        self.assertEqual(self.http(LISTEN, "/v1/readings/other", table)[0], 404)
        status, reply = self.http(LISTEN, "/v1/readings/posted", "a;b\n1;2\n1.234;2\n")
        self.assertEqual((status, "the body:3" in reply), (400, True))
        status, reply = self.http(LISTEN, "/v1/readings/posted/left", table)
        self.assertEqual((status, json.loads(reply)), (200, {"success": True, "readings": 12, "accepted": 12}))
        for i, (a, b) in enumerate(rows[:4]):
            self.http(LISTEN, "/v1/readings/posted/top%20right", json.dumps({"a": a, "b": b, "ts": 999_999_998 + i}))
        self.assertEqual(results(self.wait_for_events(1, "posted", "top right")), expected(rows[:4]))
        self.assertGreater(self.events("posted", "top right")[0]["time"], "2026", "uptime is no date")
        self.assertEqual(self.http(LISTEN, "/v1/readings/posted", "[1, 2, 3]")[0], 400)
        for task, sensor in (("posted", "left"), ("file", None), ("logger", None), ("twin", None)):
            self.assertEqual(results(self.wait_for_events(5, task, sensor)), expected(rows), task)
        self.assertEqual((self.folder / "starts").read_text(), "\n")
        self.assertEqual(results(self.wait_for_events(6, "burst")), [expected(rows[i:])[0] for i in range(6)])
        wait_for("the file has not ended", lambda: self.task("file")["state"] == "ended")
        wait_for("silence counts as health", lambda: "the command writes no reading" in (self.task("silent")["why"] or ""))

    def test_a_window_that_the_model_fails_on_is_counted_and_logged(self):
        # The weighted sum is an index into a table, which ends before the sums of the last two windows.
        rows = [[1, 1]] * 6 + [[99, 99]] * 4
        model = onnx.load(self.folder / "sum.onnx")
        model.graph.node.extend([helper.make_node("Cast", ["y"], ["index"], to=onnx.TensorProto.INT64),
                                 helper.make_node("Gather", ["table", "index"], ["entry"])])
        model.graph.initializer.append(numpy_helper.from_array(np.arange(1000, dtype=np.float32), "table"))
        model.graph.output[0].name = "entry"
        onnx.save(model, self.folder / "table.onnx")
        (self.folder / "rows.csv").write_text("a,b\n" + "".join(f"{a},{b}\n" for a, b in rows))
        self.write_fleet(file={"frames": "rows.csv"})
        fleet = json.loads((self.folder / "fleet.yaml").read_text())
        write_json(self.folder / "fleet.yaml", fleet | {"models": [{"name": "sum", "file": "table.onnx", "config": "sum.yaml"}]})
        self.fleet_up()
        account = {"received": 4, "answered": 2, "filtered": 0, "queued": 0, "lost": 2}
        wait_for(lambda: f"wrong account: {self.task('file')}", lambda: self.task("file")["account"] == account)
        self.assertEqual(results(self.wait_for_events(2, "file")), expected(rows)[:2])
        wait_for(lambda: f"no cause in {self.lines}",
                 lambda: any("task 'file' has lost a window" in line and "out of data bounds" in line for line in self.lines))

    def test_a_sensor_skips_the_pictures_of_the_fleet(self):
        (self.folder / "rows.csv").write_text("a,b\n" + "".join(f"{a},{b}\n" for a, b in rows_from(0, 12)))
        self.write_fleet(file={"frames": "rows.csv"})
        fleet = json.loads((self.folder / "fleet.yaml").read_text())
        write_json(self.folder / "fleet.yaml", fleet | {"events": [{"pictures": "seen"}, *fleet["events"]]})
        self.fleet_up()
        wait_for("the file does not end", lambda: self.task("file")["state"] == "ended")
        self.wait_for_events(len(expected(rows_from(0, 12))), "file")
        status = json.loads(self.tideline("fleet", "status", "fleet.yaml", "-o", "json").stdout)
        self.assertEqual([sink["lost"] + sink["queued"] for sink in status["sinks"] if sink["kind"] == "pictures"], [0])
        self.assertIn("0 tasks, 0 of them on time", self.tideline("fleet", "status", "fleet.yaml").stdout)


if __name__ == "__main__":
    unittest.main()
