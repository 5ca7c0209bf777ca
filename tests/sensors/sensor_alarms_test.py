"""Alarms through the real program: trained models, notifications, restarts and accepted periods. alarms_test has the rules."""
import http.server
import json
import math
import random
import re
import shutil
import threading
import unittest
import urllib.error
import urllib.request

import jsonschema
from harness import BINARY, ROOT, TIMEOUT_S, Case, free_port, frozen_costs, own_loopback_address, write_json

START = 1_772_409_600
SCHEMA = json.loads((ROOT / "docs/formats/event.schema.json").read_text())


class Pump(Case):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.use_folder()
        self.noise = random.Random(1)

    def pump(self, count, flow=48, heat=20):
        return [{"flow": round(self.noise.gauss(flow, 1), 3), "heat": round(self.noise.gauss(heat, 0.2), 3)} for _ in range(count)]

    def write(self, name, readings):
        """One a minute. None is a reading that was not sent."""
        rows = [["time", *readings[0]], *([START + 60 * at, *each.values()] for at, each in enumerate(readings) if each)]
        (self.folder / name).write_text("".join(",".join(map(str, row)) + "\n" for row in rows))

    def train(self, readings, out="pump"):
        self.write("normal.csv", readings)
        return self.tideline("train --anomaly normal.csv --out", out).output

    def events(self, name="alarms.jsonl"):
        path = self.folder / name
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def alarms(self):
        """Without those of silence, which a slow host could cause."""
        return [f"{alarm['type']} {alarm['kind']} {alarm['field']}" for event in self.events() for alarm in event["alarms"]
                if alarm["kind"] != "silent"]

    def replay(self, readings, sink="{file: alarms.jsonl, changes: true}", **options):
        self.write("later.csv", readings)
        return self.tideline("run pump/model.onnx --input later.csv --events", sink, **options)


class Recordings(Pump):
    def test_a_fault_after_a_pause_a_smaller_one_behind_it_and_a_dead_field(self):
        self.train(self.pump(1000))
        dead = [each | {"heat": "unavailable"} for each in self.pump(20)]
        self.replay(self.pump(40) + [None] * 20 + self.pump(50, flow=-500) + self.pump(10, flow=-500, heat=30) + self.pump(90) + dead)
        self.assertEqual(self.alarms(), ["start value flow", "start value heat", "end value flow", "end value heat",
                                         "start dead_field heat"])
        events = self.events()
        self.assertEqual([events[i]["time"][11:16] for i in (0, 1, 3)], ["01:00", "01:50", "03:35"])
        self.assertRegex(events[1]["alarms"][0]["text"], r"^heat is (29|30)[.\d]*; normal is 19[.\d]* to 20")
        for event in events:
            jsonschema.validate(event, SCHEMA)
            self.assertEqual([output["name"] for output in event["answer"]["outputs"]], ["score"])

    def test_a_broken_relation_is_named_beside_a_worse_fault(self):
        def motor(count, heat=20, sign=1):
            return [each | {"rpm": round(self.noise.gauss(1500 + 300 * math.sin(at / 23), 8)),
                            "amps": round(self.noise.gauss(20 + sign * 6 * math.sin(at / 23), 0.15), 2)}
                    for at, each in enumerate(self.pump(count, heat=heat))]

        self.train(motor(2000))
        self.replay(motor(145) + motor(145, heat=28) + motor(145, heat=28, sign=-1))
        self.assertEqual(self.alarms()[0], "start value heat")
        self.assertRegex("\n".join(alarm["text"] for event in self.events()[1:] for alarm in event["alarms"]),
                         "amps .*the other fields suggest")

    def test_each_dead_field_has_its_own_alarm(self):
        self.train(self.pump(300))
        stages = [], ["heat"], ["heat", "flow"], ["flow"], []
        self.replay([each | dict.fromkeys(dead, "unavailable") for dead in stages for each in self.pump(40)])
        self.assertEqual(self.alarms(), ["start dead_field heat", "start dead_field flow", "end dead_field heat", "end dead_field flow"])

    def test_a_chat_service_gets_sentences_and_its_rejection_is_shown(self):
        bodies = []

        class Service(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                bodies.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
                self.send_response(200 if len(bodies) == 1 else 400)
                self.end_headers()
                self.wfile.write(f"chat not found at {self.path}".encode())

            def log_message(self, *_):
                pass

        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Service))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        self.train(self.pump(1000))
        done = self.replay(self.pump(40) + self.pump(40, heat=30) + self.pump(90),
                           f"{{post: 'http://127.0.0.1:{server.server_port}/secret-token', format: chat}}", exit_code=None)
        self.assertRegex("\n".join(body["text"] for body in bodies), r"^model: heat is .*\nmodel: heat is normal again at \S+ \(as of 2026-03-0.*\)$")
        self.assertIn("400 (chat not found at /***)", done.output)

    def test_training_names_codes_and_dropouts_but_no_mode_or_drift(self):
        def notes(value_at):
            shutil.rmtree(self.folder / "pump", ignore_errors=True)
            printed = self.train([{"gas": value_at(at, round(80 + 15 * math.sin(at / 9), 1))} for at in range(1000)])
            return "".join(line for line in printed.splitlines() if "extreme" in line)

        self.assertIn("'gas': 12 of 0 (2026-03-02T01:00:00Z to 2026-03-02T01:11:00Z)", notes(lambda at, v: 0 if 60 <= at < 72 else v))
        self.assertRegex(notes(lambda at, v: -200 if at % 100 < 20 else v), "200 of -200 .*and 7 more.*`range`")
        self.assertEqual(notes(lambda at, v: 0 if at % 100 < 30 else v), "")
        self.assertEqual(notes(lambda at, v: v + at / 10), "")

    def test_a_history_of_changes_gets_the_name_of_its_entity_and_a_gap(self):
        rows = [f"sensor.plug_power,{each['flow']},{START + 10 * at + 3590 * (at // 20)}\n" for at, each in enumerate(self.pump(400))]
        (self.folder / "history.csv").write_text("entity_id,state,last_changed\n" + "".join(rows))
        printed = self.tideline("train --anomaly history.csv --out plug").stdout
        self.assertIn("topic: TOPIC, gap: 7200s}", printed)
        self.assertIn("Messages need the key plug_power;", printed)
        self.assertEqual(self.tideline("run plug/model.onnx --input history.csv -o json").json()["readings"]["used"], 400)
        self.assertIn("the key power;", self.tideline("train --anomaly history.csv --fields power --out other").stdout)

        states = [{"state": 48}] * 40 + [{"entity_id": "sensor.plug_power", "state": "48"}, {"state": "ON"}]
        mixed = [{"state": 1}] + [{"plug_power": 48}] * 40 + [{"state": 1}]
        for file, messages in ("states.jsonl", [*states, {"state": True}]), ("mixed.jsonl", mixed):
            (self.folder / file).write_text("".join(json.dumps(each) + "\n" for each in messages))
        (self.folder / "states.csv").write_text("time,state\n" + "".join(f"{START + at},48\n" for at in range(40)))
        (self.folder / "relay.csv").write_text("voltage,state\n" + "230,1\n" * 40)
        self.tideline("train --anomaly history.csv --out plug")
        for file, used in ("mixed.jsonl", 40), ("states.jsonl", 43), ("states.csv", 40):
            self.assertEqual(self.tideline(f"run plug/model.onnx --input {file} -o json").json()["readings"]["used"], used)
        (self.folder / "empty.csv").write_text("state,plug_power\n" + "0,\n" * 40)
        self.assertIn("is missing", self.tideline("run plug/model.onnx --input empty.csv", exit_code=None).output)
        (self.folder / "null.jsonl").write_text('{"state": 0, "plug_power": null}\n' * 40)
        self.assertIn("unavailable", self.tideline("run plug/model.onnx --input null.jsonl", exit_code=None).output)
        for file, head, row in (("cell.csv", "friendly_name,state\n", "plug_power,48"),
                                ("comment.csv", "# plug_power\nicon,state\n", "plug,48"),
                                ("value.jsonl", '# "plug_power": W\n', '{"friendly_name": "plug_power", "state": 48}')):
            with self.subTest(file):
                (self.folder / file).write_text(head + f"{row}\n" * 40)
                self.assertEqual(self.tideline(f"run plug/model.onnx --input {file} -o json").json()["readings"]["used"], 40)
        for entry in '"Plug_Power": ""', '"watts": 48', r'"plug\u005fpower": ""', '"attributes": {"plug_power": 48}':
            with self.subTest(entry):
                (self.folder / "key.jsonl").write_text(f'{{"state": 0, {entry}}}\n' * 40)
                self.assertIn("is missing", self.tideline("run plug/model.onnx --input key.jsonl", exit_code=None).output)
        (self.folder / "units.csv").write_text("voltage,current\n" + "230V,2A\n" * 40)
        (self.folder / "spelt.csv").write_text("state,Plug Power (W)\n" + "1,\n" * 40)
        self.assertIn("no column 'plug_power'", self.tideline("run plug/model.onnx --input spelt.csv", exit_code=3).stderr)
        self.assertIn("no column 'plug_power'", self.tideline("run plug/model.onnx --input units.csv", exit_code=3).stderr)
        self.assertIn("no column 'plug_power'", self.tideline("run plug/model.onnx --input relay.csv", exit_code=3).stderr)
        self.tideline("train --anomaly history.csv --fields power --out plug")
        self.assertIn("no column 'power'", self.tideline("run plug/model.onnx --input states.csv", exit_code=3).stderr)


class Site(Pump):
    def request(self, path, body=None, kind="application/json"):
        request = urllib.request.Request(f"http://{self.dashboard}/{path}", body and json.dumps(body).encode(), {"Content-Type": kind})
        try:
            reply = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_S)
        except urllib.error.HTTPError as error:
            reply = error
        with reply:
            return reply.status, json.load(reply)

    def send(self, readings, results=None):
        count = len(self.events("all.jsonl")) + (results or len(readings))
        self.broker.publish("north", json.dumps(readings))
        self.wait_for("too few results", lambda: len(self.events("all.jsonl")) >= count)

    def expect(self, *alarms):
        self.wait_for(self.alarms, lambda: self.alarms() == list(alarms))

    def test_an_alarm_outlasts_a_restart_until_its_period_is_accepted(self):
        self.train(self.pump(300))
        self.broker = self.new_broker("log_type all").start()
        self.dashboard = f"{own_loopback_address()}:{free_port(own_loopback_address())}"
        site = self.new_service("site", [BINARY, "watch", "--site", "plant", "--profile-time", "0.1"], "dashboard page at")
        site.start("pump", f"pumps=mqtt://{self.broker.address}/+", "--dashboard", self.dashboard, "--events", "all.jsonl",
                   "--events", "{file: alarms.jsonl, changes: true}")
        self.wait_for("no subscription", lambda: "Sending SUBACK" in self.broker.output)
        raised = self.pump(60, flow=70)
        self.send(self.pump(40) + raised, 69)
        self.expect("start value flow")
        site.stop()
        (model,) = self.folder.glob("plant/models/**/model.onnx")
        config = model.with_suffix(".yaml")
        config.write_text(edited := re.sub(r"above: [.\d]+", "above: 1.1", config.read_text()) + "# agreed\n")
        site.start()
        self.send(raised)
        self.expect("start value flow")

        self.assertIn("the latest are pumps/north@", self.tideline("watch --site plant --accept pumps", exit_code=3).stderr)
        self.assertIn("another command", self.tideline("watch --site plant --accept pumps/north --rate 3", exit_code=2).stderr)
        (alert,) = self.request("sensors")[1]["sensors"][0]["alerts"]
        self.assertIs(alert["accepted"], False)
        alarm = {"task": "pumps", "sensor": "north", "start_ms": alert["start_ms"]}
        self.assertEqual(self.request("accept", alarm, "text/plain")[0], 415)
        status, reply = self.request("accept", alarm | {"start_ms": 1})
        self.assertRegex(f"{status} {reply['error']}", "^400 the site has no readings")
        # The reply has the readings up to the latest result, and the row does not wait for the next one.
        self.send(self.pump(1, flow=70))
        (period,) = self.request("accept", alarm | {"incident": True})[1]["periods"]
        self.assertEqual((period["readings"], period["alarms"]), (31 + 2 * len(raised) + 1, [alert["start_ms"]]))
        self.assertRegex(period["normal"], r"^flow 6\d[.\d]* to 7\d[.\d]*$")
        (row,) = self.request("sensors")[1]["sensors"]
        self.assertEqual((row["values"][0].get("alert"), row["alerts"][0]["accepted"]), (None, True))
        self.send(raised + self.pump(40))
        self.expect("start value flow", "end value flow")
        self.assertEqual(config.read_text(), edited)

        self.assertEqual(self.request("forget", {"task": "pumps", "sensor": "north"})[0], 200)
        self.assertEqual(self.request("sensors")[1], {"sensors": [], "matches": 0, "accepted": [period]})
        self.assertEqual(self.tideline("fleet status plant -o json").json()["accepted"], [period])
        self.assertIn(f"accepted    {period['name']}: flow 6", self.tideline("fleet status plant").stdout)
        self.assertEqual(self.request("accept", alarm | {"accepted": False})[1], {"accepted": False, "periods": [period]})
        self.assertEqual(model.read_bytes(), (self.folder / "pump/model.onnx").read_bytes())
        self.send(raised)
        self.expect("start value flow", "end value flow", "start value flow")

        # The stored sample is a period of this pump, and applies to a newly trained model too.
        shutil.copytree(ROOT / "tests/stored/alarms-1/accepted", self.folder / "plant/readings/accepted", dirs_exist_ok=True)
        self.train(self.pump(400))
        self.tideline("watch pump --site plant --profile-time 0.1")
        self.send(raised)
        self.expect(*["start value flow", "end value flow"] * 2)
        self.send(self.pump(40, flow=-500))
        self.send(self.pump(10, flow=-500, heat=90))
        site.stop()

        def accept(name):
            return re.search("accepted as normal: (.*); --unset", self.tideline("watch --site plant --accept", name).stderr)[1]

        several = self.tideline("watch --site plant --accept pumps/north@2", exit_code=3).stderr
        self.assertIn("matches several recent alarms", several)
        *_, flow, heat = re.findall(r"pumps/north@\S+Z", several)
        # The window that raised the alarm still has the level before it.
        low, before = r"^flow -50[.\d]+ to -49[.\d]+", r", flow 6[.\d]+ to 7[.\d]+"
        self.assertRegex(accept(flow), low + before + "$")
        # The readings of the heat's alarm have that flow too.
        self.assertRegex(accept(heat), low + r", heat 89[.\d]* to 90")
        for name in heat, flow:
            self.assertIn("1 period is no longer", self.tideline("watch --site plant --unset", "accept=" + name).stderr)
        self.assertRegex(accept("pumps/north"), low + before + ", heat")

        # The quota deletes the oldest file first, which has the start of the first alarm.
        self.tideline("watch --site plant --unset accept")
        first = re.search(r"pumps/north@\S+Z", self.tideline("watch --site plant --accept pumps", exit_code=3).stderr)[0]
        min(self.folder.glob("plant/readings/*.readings")).unlink()
        self.assertRegex(accept(first), r"^flow 6\d[.\d]* to 7\d[.\d]*$")

        self.new_service("fleet", [BINARY, "fleet", "up", "plant", "--profile-time", "0.1"], "control at").start()
        self.assertEqual(self.request("accept", alarm)[0], 403)

    def test_an_ntfy_sink_is_matched_by_its_topic_and_named_by_its_host(self):
        self.train(self.pump(300))
        broker, host = self.new_broker().start(), f"http://127.0.0.1:{free_port()}"
        watch = "watch --site plant --profile-time 0.1"

        def sink(path):
            return "--events", f"{{post: '{host}/{path}', format: ntfy}}"

        site = self.new_service("site", [BINARY, *watch.split(), "--dashboard", f"127.0.0.1:{free_port()}"], "dashboard page at")
        site.start("pump", f"pumps=mqtt://{broker.address}/+", *sink("private?priority=high"))
        self.assertIn(f"changed the sink {host}", self.tideline(watch, *sink("private?priority=low")).output)
        self.assertEqual([each["name"] for each in self.tideline("fleet status plant -o json").json()["sinks"]], [host])
        findings = self.tideline("doctor plant", exit_code=None).output
        self.assertEqual(findings.count(f"sink {host}"), 1, findings)
        self.assertNotIn("private?", findings)
        self.assertIn(f"added the sink {host}", self.tideline(watch, *sink("other?priority=low")).output)
        site.stop()

        fleet = self.folder / "plant/fleet.yaml"
        fleet.write_text(re.sub(r"frames: \{.*?\}", "frames: {camera: pump}", fleet.read_text()))
        self.assertIn("a node reads its source", self.tideline("watch --site plant --accept pumps", exit_code=None).stderr)

    def test_a_node_sends_alarms_to_its_own_sink_as_the_coordinator_does(self):
        self.train(self.pump(300))
        self.write("later.csv", self.pump(40) + [None] * 20 + self.pump(5, heat=30) + self.pump(90))
        write_json(self.folder / "sensors.yaml", {"pump": {"file": "later.csv"}})
        write_json(self.folder / "sinks.yaml", {"own": {"file": "alarms.jsonl"}})
        node = self.new_node("gateway", "--cameras", "sensors.yaml", "--sinks", "sinks.yaml").start()
        write_json(self.folder / "site.yaml", {"version": 2, "nodes": [{"name": "gateway", "tier": "edge", "address": node.address}]})
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "site.yaml", "models": [{"name": "pump", "file": "pump/model.onnx", "config": "pump/model.yaml"}],
            "tasks": [{"name": "pumps", "model": "pump", "source": "gateway", "rate": "50/s", "deadline": "20s",
                       "frames": {"camera": "pump"},
                       "events": [{"node_sink": "own", "changes": True}, {"file": "central.jsonl", "changes": True}]}]})
        self.new_service("fleet", [BINARY, "fleet", "up", "fleet.yaml", "--dashboard", "off", "--profile-time", "0.1"]).start()
        self.expect("start value heat", "end value heat")
        own = [event["alarms"] for event in self.events()]
        self.wait_for("the coordinator's alarms differ",
                      lambda: all(each in [event["alarms"] for event in self.events("central.jsonl")] for each in own))


if __name__ == "__main__":
    unittest.main()
