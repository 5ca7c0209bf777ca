"""The rows of docs/guides/sites.md on one running site with cameras, a sensor and a phone alert."""
import base64
import http.server
import json
import random
import re
import shutil
import signal
import threading
import unittest
import urllib.error
import urllib.request

import yaml
from harness import BINARY, free_port, own_loopback_address
from watch_test import QUICK, TIMEOUT_S, Commands


class Phone(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.messages.append((self.path, self.rfile.read(int(self.headers["Content-Length"])).decode()))
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


class MixedSite(Commands):
    def setUp(self):
        super().setUp()
        self.phone = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Phone))
        self.phone.messages, self.login, self.noise = [], {}, random.Random(1)
        threading.Thread(target=self.phone.serve_forever, args=[0.05], daemon=True).start()
        self.addCleanup(self.phone.shutdown)
        self.hook, host = f"http://127.0.0.1:{self.phone.server_port}", own_loopback_address()
        self.dashboard, self.readings = f"{host}:{free_port(host)}", f"{host}:{free_port(host)}"
        (self.folder / "pump.csv").write_text("flow\n" + "".join(f"{self.noise.gauss(48, 1):.2f}\n" for _ in range(300)))
        self.tideline("train --anomaly pump.csv --window 8 --out pump")
        self.stream = self.camera() + "/mjpeg"
        self.run_site("yolov8n.onnx", "door=" + self.stream, "--rate", "2", "--dashboard", self.dashboard, "--events", "all.jsonl",
                      "--events", f"{{post: '{self.hook}/people', format: ntfy, classes: [person], visits: true, cooldown: 5min}}")
        self.change("pump", f"pump={{listen: '{self.readings}', fields: [flow]}}")

    def run_site(self, *words):
        self.site = self.start(BINARY, "watch", *words, "--site", "home", *QUICK)
        self.next_result("door")

    def change(self, *words, **options):
        return self.tideline("watch", *words, "--site", "home", *QUICK, **options).stderr

    def restart(self, action):
        count = self.log.read_text().count("dashboard page at")
        result = action()
        self.wait_until(self.site, lambda: self.log.read_text().count("dashboard page at") > count)
        self.next_result("door")
        return result

    def ask(self, path, body=None):
        address, login = (self.readings, {}) if path.startswith("v1/") else (self.dashboard, self.login)
        request = urllib.request.Request(f"http://{address}/{path}", body and json.dumps(body).encode(),
                                         {"Content-Type": "application/json"} | login)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_S) as reply:
            return json.load(reply)

    def results(self, task):
        return [event["answer"] for event in self.events("all.jsonl") if event["task"] == task]

    def next_result(self, task):
        count = len(self.results(task))
        return self.wait_until(self.site, lambda: self.results(task)[count:])[-1]

    def feed(self, sensor, *flows):
        """Of a new sensor."""
        count = len(self.results("pump")) + 12 * len(flows) - 7
        self.ask(f"v1/readings/pump/{sensor}", [{"flow": self.noise.gauss(flow, 0.8)} for flow in flows for _ in range(12)])
        self.wait_until(self.site, lambda: len(self.results("pump")) >= count)

    def senders(self, path):
        return {text.split(":")[0] for at, text in self.phone.messages if at == path}

    def status(self):
        return self.tideline("fleet status home -o json").json()

    def test_every_change_of_the_guide(self):
        self.assertIn("covers only door", self.change("door", "--events", "door.jsonl"))
        # The model's folder has this name too.
        self.assertIn("covers only pump", self.change("pump", "--events", f"{{post: '{self.hook}/pump', format: ntfy}}"))
        self.change("yard=" + self.stream)
        self.feed("old", 48, 0)
        self.wait_until(self.site, lambda: self.senders("/people") == {"door", "yard"} and self.senders("/pump"))

        self.assertIn("did you mean 'person'", self.change("yard", "--classes", "persn", exit_code=3))
        self.assertIn("needs boxes", self.change("pump", "--classes", "person", exit_code=3))
        self.change("yard", "--classes", "car,bicycle")
        self.wait_until(self.site, lambda: not self.next_result("yard")["boxes"])
        self.assertTrue(self.next_result("door")["boxes"])

        printed = self.restart(lambda: self.change("--phone", "--dashboard", self.dashboard))
        with self.assertRaisesRegex(urllib.error.HTTPError, "401") as refusal:
            self.ask("pause", {"task": "door"})
        self.assertRegex(refusal.exception.read(), b"as owner.*secrets/phone-login")
        password = re.search(r"password (\S+)", printed)[1]
        self.login = {"Authorization": "Basic " + base64.b64encode(f"owner:{password}".encode()).decode()}
        self.feed("new", 48)
        self.ask("forget", {"task": "pump", "sensor": "old"})
        (row,) = self.ask("sensors")["sensors"]
        self.assertEqual((row["sensor"], row["readings"][0]["name"]), ("new", "flow"))
        self.tideline("fleet remove home pump/old", exit_code=3)

        self.change("yard", "--pause")
        self.ask("pause", {"task": "door"})
        self.assertEqual(self.status()["paused"], ["door", "yard"])
        self.wait_until(self.site, lambda: re.search(r"door(, yard)?: paused", self.log.read_text()))
        with self.assertRaisesRegex(urllib.error.HTTPError, "400"):
            self.ask("pause", {"task": "--changes"})
        self.ask("pause", {"task": "door", "paused": False})
        self.change("yard", "--unset", "pause", "--unset", "classes")
        self.wait_until(self.site, lambda: self.next_result("yard")["boxes"])

        shutil.copy(self.folder / "yolov8n.onnx", self.folder / "better.onnx")
        self.change("better.onnx")
        self.change("--max-loss", "3%")
        self.change("door", "--keep-on-source", "input")
        self.change("--home-assistant", self.new_broker().start().address)
        self.change("--unset", "max-loss", "--unset", f"events={self.hook}/pump")
        self.next_result("yard")
        self.assertEqual({event["task"] for event in self.events("door.jsonl")}, {"door"})
        self.assertLessEqual(self.senders("/pump"), {"pump old", "pump new"})
        for camera in "yard", "door":
            self.tideline("fleet remove home", camera)
        self.feed("last", 48)

    def test_mistakes_neither_stop_nor_blind_it(self):
        cluster = self.folder / "home/cluster.yaml"
        working = cluster.read_text()
        self.assertIn("stays as it was", self.change("--device", "cuda:99", exit_code=None))
        cluster.write_text(working.replace("tier: edge", 'tier: edge, device: "cuda:99"'))
        self.restart(lambda: self.tideline("fleet reload home"))
        self.assertEqual(cluster.read_text(), working)

        self.change("replay=pump.csv", "--rate", "50")
        self.feed("north", 48, 60, 100)
        self.site.send_signal(signal.SIGINT)
        self.finish(self.site)
        (self.folder / "pump.csv").unlink()
        self.assertRegex(self.change("--accept", "pump/north"), r"as normal: flow 5\d.* to 6\d.*, flow 9\d.* to 10\d")
        self.run_site("--history-days", "1")
        self.change("door", "--zone", "porch=0,0,1,0,1,1")
        self.wait_until(self.site, lambda: any("pump.csv" in (task.get("why") or "") for task in self.status()["tasks"]))

        self.tideline("fleet remove home pump")
        self.assertEqual((self.folder / "home/models/pump/model.onnx").read_bytes(), (self.folder / "pump/model.onnx").read_bytes())
        self.assertIn("no longer accepted", self.change("--unset", "accept"))
        self.change("--unset", "history-days")
        self.assertRegex((self.folder / "home/tideline-site.yaml").read_text(), r"history-days\W+14")

    def test_a_state_is_no_reading_of_another_field(self):
        strays = [{"state": 1}, {"state": "0"}, {"state": 1, "info": {"rssi": -60}}, {"entity_id": "sensor.humidity", "state": "55"}]
        (self.folder / "mixed.jsonl").write_text("".join(json.dumps(each) + "\n" for each in [{"flow": 48}] * 40 + strays))
        self.assertEqual(self.tideline("run pump/model.onnx --input mixed.jsonl -o json").json()["readings"]["used"], 40)
        (self.folder / "relay.csv").write_text("state\n" + "1\n" * 40)
        self.assertIn("flow", self.tideline("run pump/model.onnx --input relay.csv", exit_code=3).stderr)

    def test_a_sink_that_becomes_site_wide_spreads_no_pictures(self):
        self.change("door", "--events", f"{{post: '{self.hook}/wide', picture: true}}")
        self.change("--events", f"{{post: '{self.hook}/wide', cooldown: 1s}}")
        sinks = yaml.safe_load((self.folder / "home/fleet.yaml").read_text())["events"][-2:]
        self.assertEqual([(sink.get("picture"), sink.get("tasks"), sink.get("except_tasks")) for sink in sinks],
                         [(True, ["door"], None), (None, None, ["door"])])
        self.change("--events", f"{{post: '{self.hook}/wide', picture: false}}")
        self.assertFalse(any("picture" in sink for sink in yaml.safe_load((self.folder / "home/fleet.yaml").read_text())["events"][-2:]))

    def test_a_new_broker_gets_no_task_that_was_not_named(self):
        first, second = self.new_broker().start().address, self.new_broker().start().address

        def brokers(task):
            """With the password of each entry."""
            sinks = yaml.safe_load((self.folder / "home/fleet.yaml").read_text())["events"]
            return [(sink["mqtt"], (self.folder / "home" / sink["password_file"]).read_text().strip()) for sink in sinks
                    if "mqtt" in sink and task in sink.get("tasks", [task]) and task not in sink.get("except_tasks", [])]

        self.change("--home-assistant", "me:one@" + first, "--changes")
        self.assertIn("covers only pump", self.change("pump", "--home-assistant", "me:two@" + second))
        self.assertEqual(({*brokers("door")}, {*brokers("pump")}), ({(first, "one")}, {(second, "two")}))
        self.change("--home-assistant", "me:new@" + second)
        self.assertEqual(({*brokers("door")}, {*brokers("pump")}), ({(first, "one")}, {(second, "new")}))
        self.assertIn("name those", self.change("--home-assistant", "127.0.0.1:9", exit_code=3))
        self.change("pump", "--home-assistant", first)
        self.assertEqual(brokers("pump"), brokers("door"))
        self.assertIn("covers only door, pump", self.change("door", "pump", "--events", "{file: visits.jsonl, visits: true}"))

    def test_a_broker_that_moves_gets_no_further_task(self):
        self.change("pump", "--home-assistant", self.new_broker().start().address)
        moved = self.new_broker().start().address
        self.assertIn(f"{moved}; it covers only pump\n", self.change("--home-assistant", moved))
        self.assertIn("covers all tasks", self.change("--home-assistant", moved))

    def test_a_sink_that_gets_nothing_is_added_with_a_note(self):
        self.change("yard=" + self.stream, "--zone", "lawn=0,0,1,0,1,1,0,1")
        printed = self.change("pump", "--events", "{file: a.jsonl, classes: [car]}", "--events", "{file: b.jsonl, visits: true}",
                              "--events", "{pictures: shots}")
        for lack in "class car", "boxes", "images":
            self.assertIn("no results of pump, which has no " + lack, printed)
        printed = self.change("door", "--events", "{file: lawn.jsonl, zones: [lawn], classes: [person]}")
        self.assertEqual(re.findall("no results of (.*)", printed), ["door, which has no zone lawn"])
        self.change("door", "--events", "{file: c.jsonl, classes: [persn]}", exit_code=3)
        self.next_result("yard")
        self.change("door", "--zone", "lawn=0,0,1,0,1,1,0,1")
        self.assertEqual({event["task"] for event in self.wait_until(self.site, lambda: self.events("lawn.jsonl"))}, {"door"})
        self.assertEqual(self.events("a.jsonl") + self.events("b.jsonl") + list(self.folder.glob("shots/*.jpg")), [])
        self.assertIn("visits) gets no results of yard, which reports only car", self.change("--classes", "car"))

        fleet = self.folder / "home/fleet.yaml"
        fleet.write_text(re.sub(r'(- name: "?yard"?\n)', r"\1    events: [{file: ../own.jsonl}]\n", fleet.read_text()))
        self.change("yard", "--events", "added.jsonl")
        for file in "own.jsonl", "added.jsonl":
            self.wait_until(self.site, lambda file=file: {event["task"] for event in self.events(file)} == {"yard"})

    def test_a_phone_keeps_a_given_login_and_can_be_read_only(self):
        password = re.search(r"password (\S+)", self.change("--phone", "--dashboard", self.dashboard))[1]
        self.login = {"Authorization": "Basic " + base64.b64encode(f"owner:{password}".encode()).decode()}
        shutil.copy(self.folder / "home/secrets/phone-login", self.folder / "mine")
        self.change("--unset", "phone")
        self.change("--phone", "--dashboard", self.dashboard, "--login-file", "mine")
        self.assertIn("on the phone, open", self.change("--phone", "--dashboard", self.dashboard))
        self.change("--unset", "dashboard-edit")
        self.change("--phone", "--dashboard", self.dashboard)
        with self.assertRaisesRegex(urllib.error.HTTPError, "403"):
            self.ask("pause", {"task": "door"})

    def test_an_edit_waits_for_a_restart(self):
        for words in ["--phone", "--dashboard", self.dashboard], ["--history-days", "20"], ["--unset", "phone"], ["door", "--pause"]:
            self.assertIn("the running site has taken the change", self.change(*words))
        self.assertEqual(self.status()["paused"], ["door"])
        self.assertIn("sensors", self.ask("sensors"))

    def test_a_folder_of_pictures_does_not_hide_its_camera(self):
        (self.folder / "door").mkdir()
        shutil.copy(self.folder / "photo.jpg", self.folder / "door")
        self.change("door", "--classes", "car")
        self.wait_until(self.site, lambda: not self.next_result("door")["boxes"])

    def test_changes_say_that_they_apply_to_all_cameras(self):
        self.assertIn("applies to all cameras", self.change("door", "--changes"))
        self.assertIn("applies to all cameras", self.change("door", "--unset", "changes"))


if __name__ == "__main__":
    unittest.main()
