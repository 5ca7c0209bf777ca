"""Site folders: `watch --site`, the default detector, `fleet invite` and `doctor`."""
import base64
import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import socket
import sqlite3
import subprocess
import time
import unittest
import urllib.error
import urllib.request
import wave

import onnx.parser
from harness import BINARY, own_loopback_address, write_json
from watch_test import PASSWORD, QUICK, TESTS, TIMEOUT_S, Commands, MockHub, reader_files

# isort: split
from certificates import shifted_clock  # watch_test puts tests/chaos on the path

OFF = ("--dashboard", "off", *QUICK)
ZONE = ("--zone", "all=0,0,1,0,1,1,0,1")


class Sites(Commands):
    def refused(self, message, *words, exit_code=3, **variables):
        self.log.write_text("")
        self.assertIn(message, self.tideline(*words, exit_code=exit_code, env=self.environment | variables).stderr)

    def stop(self, process):
        process.send_signal(signal.SIGINT)
        self.finish(process)

    def edit(self, name, old, new):
        text = (self.folder / name).read_text()
        self.assertIn(old, text)
        (self.folder / name).write_text(text.replace(old, new))

    def reserve_port(self):
        """It refuses connections until a server of the test takes it."""
        holder = self.enterContext(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return holder.getsockname()[1]

    def errors(self, site, exit_code):
        report = self.tideline("doctor", site, "--no-links", "-o", "json", exit_code=exit_code).json()
        return sorted(finding["check"] for finding in report["findings"] if finding["severity"] == "error")

    def open_dashboard(self, *words):
        """Starts the command. Returns its process, and a function that gets or posts JSON."""
        self.log.write_text("")
        process = self.start(BINARY, *words, *QUICK)
        url = self.logged(process, r"dashboard.* at (http://\S+)")

        def ask(path, body=None, **headers):
            request = urllib.request.Request(url + path, body and json.dumps(body).encode(),
                                             {"Content-Type": "application/json", **headers})
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_S) as reply:
                return json.load(reply)

        return process, ask

    def visits(self, *words):
        """Runs the command until its dashboard has a visit."""
        process, ask = self.open_dashboard(*words)
        found = self.wait_until(process, lambda: {visit["id"] for visit in ask("visits")["visits"]})
        process.send_signal(signal.SIGINT)
        # Stored visits are listed before the tasks have started.
        self.assertIn(process.wait(TIMEOUT_S), (0, 130))
        return found

    def write_model(self, shape, config):
        (self.folder / "pump").mkdir(exist_ok=True)
        text = f'<ir_version: 7, opset_import: ["": 13]> g (float[{shape}] x) => (float[1, 1] y) '
        onnx.save(onnx.parser.parse_model(text + "{ f = Flatten(x)  y = ReduceMean<axes = [1]>(f) }"),
                  str(self.folder / "pump/model.onnx"))
        (self.folder / "pump/model.yaml").write_text(config)

    def test_doctor_warns_of_late_requests(self):
        shutil.copytree(TESTS / "stored/site-folder-1-whole", self.folder / "home")
        tasks = [{"name": name, "state": "running", "requests": 200, "late": 1, "dropped": dropped}
                 for name, dropped in (("door", 1), ("yard", 2))]
        coordinator = self.enterContext(socket.create_server(str(self.folder / "home/fleet.yaml.sock"), family=socket.AF_UNIX))
        coordinator.settimeout(TIMEOUT_S)
        doctor = self.start(BINARY, "doctor", "home", "--no-links", "-o", "json")
        # A migration first looks whether the site is running, with an empty request.
        while (request := coordinator.accept()[0]).recv(4096).strip() == b"{}":
            request.close()
        with request:
            request.sendall(json.dumps({"ok": True, "protocol": 2, "result": {"tasks": tasks}}).encode() + b"\n")
        findings = json.loads(doctor.communicate(timeout=TIMEOUT_S)[0])["findings"]
        self.assertEqual([finding["message"] for finding in findings if finding["check"] == "task"],
                         ["3 of 200 requests so far were late or dropped"])

    def test_doctor_and_a_start_judge_an_inferred_configuration_alike(self):
        model = onnx.load(self.folder / "yolov8n.onnx")
        model.metadata_props.remove(next(entry for entry in model.metadata_props if entry.key == "names"))
        onnx.save(model, self.folder / "nameless.onnx")
        node = self.new_node("gateway").start()
        write_json(self.folder / "cluster.yaml",
                   {"version": 2, "nodes": [{"name": "gateway", "tier": "edge", "address": node.address}]})
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "cluster.yaml", "events": [{"file": "events.jsonl", "classes": ["person"]}],
            "models": [{"name": "objects", "file": "nameless.onnx", "input": "photo.jpg"}],
            "tasks": [{"name": "door", "model": "objects", "rate": "1/s", "deadline": "10s"}]})
        self.refused("tideline init --labels", "fleet", "up", "fleet.yaml", *OFF)
        self.refused("tideline init --labels", "config", "validate", "fleet.yaml")
        self.refused("tideline init --labels", "run", "nameless.onnx", "--input", "photo.jpg",
                     "--events", "{file: events.jsonl, classes: [person]}")
        self.assertIn("tideline init --labels", self.tideline("doctor", "fleet.yaml", exit_code=None).stdout)

        fleet = json.loads((self.folder / "fleet.yaml").read_text())
        fleet["models"].append({"name": "named", "file": "yolov8n.onnx", "input": "photo.jpg"})
        fleet["tasks"][0]["model"] = "named"
        write_json(self.folder / "fleet.yaml", fleet)
        coordinator = self.start(BINARY, "fleet", "up", "fleet.yaml", *OFF)
        self.wait_until(coordinator, lambda: self.events("events.jsonl"))
        self.refused("tideline init --labels", "fleet", "submit", "fleet.yaml", "yard", "--model", "objects",
                     "--source", "gateway", "--rate", "1/s", "--deadline", "10s")

    def test_doctor_reads_the_start_of_a_file_of_readings(self):
        self.write_model("1, 1, 1", "input: {window: {length: 1, hop: 1}, fields: [v]}\n")
        node = self.new_node("gateway").start()
        write_json(self.folder / "cluster.yaml",
                   {"version": 2, "nodes": [{"name": "gateway", "tier": "edge", "address": node.address}]})
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "cluster.yaml",
            "models": [{"name": "pump", "file": "pump/model.onnx", "config": "pump/model.yaml"}],
            "tasks": [{"name": "pump", "model": "pump", "rate": "1/s", "deadline": "10s", "frames": "pump.csv"}]})
        for column, errors in ("Time (UTC)", []), ("Time (EST)", ["source"]):
            (self.folder / "pump.csv").write_text(f"{column},v\n2026-01-05 10:00:00,1\n2026-01-05 10:00:01,2\n")
            self.assertEqual(self.errors("fleet.yaml", None), errors)

    def test_the_default_detector_in_a_site_that_grows_and_moves(self):
        self.environment |= reader_files.publish_default_detector(self.enterContext(MockHub()))
        self.environment["XDG_CACHE_HOME"] = str(self.folder / "cache")
        door = self.camera("--user", "viewer", "--password", PASSWORD).replace("://", f"://viewer:{PASSWORD}@") + "/mjpeg"
        command = ("watch", "door=" + door, "--site", "home", "--events", "home/events.jsonl", *ZONE, "--dashboard", "127.0.0.1:0")
        self.refused("tideline watch FILE.onnx SOURCE", *command, HF_HUB_OFFLINE="1")
        self.refused("expected c5c2d13e", *command, TIDELINE_DETECTOR_SHA256="")
        self.assertFalse((self.folder / "home").exists())
        first = self.visits(*command)
        self.assertIn("Apache License", self.log.read_text())
        self.assert_person(self.events("home/events.jsonl"))

        for old, new in (("bgr", "rgb"), ("rgb", "bgr")):
            self.edit("home/model.yaml", f"channels: {old}", f"channels: {new}")
            self.assertEqual("trained on BGR" in self.tideline("doctor", "home", "--no-links", "-o", "json").stdout, new == "rgb")

        shutil.rmtree(self.folder / "cache")
        self.environment["HF_HUB_OFFLINE"] = "1"
        self.edit("home/fleet.yaml", "tasks:", "tasks:  # mine")
        yard = self.camera() + "/mjpeg"
        self.assertLessEqual(first, self.visits(*command, "yard=" + yard, "--rate", "0.5"))
        text = (self.folder / "home/fleet.yaml").read_text()
        self.assertEqual([text.count(part) for part in ("# mine", "events.jsonl", str(self.folder), "s3cr")], [1, 1, 0, 0])
        self.assertEqual(text.count("rate: 0.5/s"), 2)

        (self.folder / "home").rename(self.folder / "moved")
        (self.folder / "moved/events.jsonl").unlink()
        # As the packaged service does.
        service = self.start("env", "-C", "moved", BINARY, "fleet", "up", "fleet.yaml", *QUICK)
        self.wait_for_person(service, {"door", "yard"}, "moved/events.jsonl")
        self.refused("already running", "watch", "--site", "moved", exit_code=7)

    def test_a_stored_site_keeps_accepted_options_and_takes_zones_with_a_login(self):
        shutil.copytree(TESTS / "stored/site-folder-1-whole", self.folder / "home")
        self.environment["CAMERA"] = self.camera("--user", "viewer", "--password", "test").removeprefix("http://")
        settings = (self.folder / "home/tideline-site.yaml").read_text()
        self.refused("at least 1 MB", "watch", "--site", "home", "--history-bytes", "3", *QUICK)
        proxied = ("watch", "--site", "home", "--dashboard-url", "https://site.example.org", "--dashboard-edit")
        self.assertEqual((self.folder / "home/tideline-site.yaml").read_text().replace("stated_encodings: true\n", ""), settings)

        (self.folder / "home/logins").write_text("admin:" + self.finish(self.start("openssl", "passwd", "-6", "test")))
        login = {"Authorization": "Basic " + base64.b64encode(b"admin:test").decode()}

        def draw(zone, *command):
            process, ask = self.open_dashboard(*command)
            self.wait_until(process, lambda: ask("state", **login).get("editable"))
            edit = {"task": "door", "zone": zone, "before": [], "points": [[0, 0], [1, 0], [1, 1], [0, 1]]}
            with self.assertRaisesRegex(urllib.error.HTTPError, "401"):
                ask("zones", edit)
            ask("zones", edit, **login)
            self.wait_until(process, lambda: zone in {visit["zone"] for visit in ask("visits", **login)["visits"]})
            self.stop(process)

        draw("lawn", *proxied, "--login-file", "home/logins")
        draw("drive", "fleet", "up", "home")
        self.assert_person(self.events("home/events.jsonl"))

    def test_a_sensor_keeps_its_row_across_a_restart(self):
        self.write_model("1, 2, 1", "input: {window: {length: 2, hop: 1}, fields: [v]}\nvalues: [{name: level, above: 5}]\n")
        readings = self.folder / "readings"
        readings.write_text('{"v": 7}\n' * 2)
        watch, ask = self.open_dashboard("watch", "pump", "pump={command: tail -f readings, fields: [v]}", "--site", "plant",
                                         "--dashboard", "127.0.0.1:0")
        rows = self.wait_until(watch, lambda: ask("sensors")["sensors"])
        self.assertEqual(rows[0]["state"], "alert")
        self.stop(watch)
        readings.write_text('{"v": 1}\n')
        shutil.rmtree(self.folder / "plant/fleet.yaml.state.inputs")
        watch, ask = self.open_dashboard("watch", "--site", "plant")
        self.wait_until(watch, lambda: ask("state")["tasks"].get("pump", {}).get("waiting_readings") == 1)
        self.assertEqual(ask("sensors")["sensors"], rows)

    def test_a_site_from_a_faster_machine_lowers_its_rate(self):
        self.visits("watch", "yolov8n.onnx", self.camera() + "/mjpeg", "--site", "home", "--rate", "0.5", *ZONE,
                    "--events", "events.jsonl", "--dashboard", "127.0.0.1:0")
        self.edit("home/fleet.yaml", "rate: 0.5", "rate: 1000")
        self.edit("home/cluster.yaml", "tier: edge", "tier: edge, slowdown: 10")
        (self.folder / "events.jsonl").unlink()
        self.wait_for_person(self.start(BINARY, "fleet", "up", "home", *OFF), {"camera1"})
        self.assertIn("rate: 1000", (self.folder / "home/fleet.yaml").read_text())

    def files(self, site):
        """Those that an edit may change."""
        return {path: path.read_bytes() for path in (self.folder / site).rglob("*")
                if path.is_file() and not re.search(r"state|profiles|/node/|/trust/|lock", str(path.relative_to(self.folder)))}

    def test_a_running_site_takes_every_change(self):
        door = self.camera("--user", "viewer", "--password", PASSWORD) + "/mjpeg"
        site = ("--site", "home", *QUICK)
        watch, ask = self.open_dashboard("watch", "yolov8n.onnx", "door=" + door.replace("://", f"://viewer:{PASSWORD}@"), "--site",
                                         "home", "--rate", "1", "--events", "events.jsonl", "--dashboard", "127.0.0.1:0")
        (visit, *_) = self.wait_until(watch, lambda: ask("visits")["visits"])
        self.assertEqual((visit["label"], bool(visit["snapshot_ms"])), ("person", True))
        self.assertTrue((self.folder / "home/node/gateway.log").exists())

        def tasks():
            return {task["name"]: task for task in self.tideline("fleet", "status", "home", "-o", "json").json()["tasks"]}

        def wait_for_results(*names):
            before = len(self.events("events.jsonl"))
            self.wait_until(watch, lambda: set(names) <= {event["task"] for event in self.events("events.jsonl")[before:]})

        self.write_model("1, 1, 1", "input: {window: {length: 1, hop: 1}, fields: [v]}\nvalues: [{name: level, above: 5}]\n")
        self.tideline("watch", "pump", """well={command: 'while echo {\\"v\\":7}; do sleep 1; done', fields: [v]}""", *site)
        self.tideline("watch", "yard=" + self.camera() + "/mjpeg", *site)
        shutil.copy(self.folder / "yolov8n.onnx", self.folder / "better.onnx")
        self.tideline("watch", "better.onnx", "--keep-on-source", "input", *site)
        self.assertEqual({name: task["model"] for name, task in tasks().items()},
                         {"door": "better", "well": "pump", "yard": "better"})
        wait_for_results("door", "well", "yard")

        before = self.files("home")
        self.refused("stays as it was", "watch", "--events", "missing/events.jsonl", "--changes", *site)
        self.refused("longer deadline", "watch", "yolov8n.onnx", "door", "--deadline", "0.001ms", *site, exit_code=4)
        self.refused("at least 1 MB", "watch", "--history-bytes", "3", *site)
        self.assertEqual(self.files("home"), before)

        self.tideline("watch", door.replace("://", "://viewer:wrong@"), *site)
        self.wait_until(watch, lambda: tasks()["door"]["state"] == "away")
        self.edit("home/secrets.env", "=wrong", "=" + PASSWORD)
        self.assertIn("restarted tasks: door\n", self.tideline("fleet", "reload", "home").stdout)
        wait_for_results("door")

        self.assertEqual(self.tideline("fleet", "remove", "home", "yard").stdout, "yard removed\n")
        port = self.reserve_port()
        self.tideline("watch", "--dashboard", f"127.0.0.1:{port}", *site)
        self.logged(watch, f"(dashboard page at http://127.0.0.1:{port})")
        wait_for_results("door", "well")
        self.assertEqual(set(tasks()), {"door", "well"})

    def test_changes_cost_few_messages(self):
        port = self.reserve_port()
        broker = self.new_broker(listen=f"127.0.0.1:{port}").start()
        (self.folder / "seen").touch()
        self.start("sh", "-c", f'exec mosquitto_sub -h {broker.host} -p {port} -t "tideline/#" -F "%t %l" > seen')
        watch = self.start(BINARY, "watch", "yolov8n.onnx", "door=" + self.camera() + "/mjpeg", "--site", "home", "--changes",
                           "--home-assistant", f"127.0.0.1:{port}", "--events", "events.jsonl", *OFF)
        self.wait_until(watch,
                        lambda: "/picture" in (self.folder / "seen").read_text() and len(self.events("events.jsonl")) >= 30)
        self.assertRegex("".join(file.read_text() for file in (self.folder / "home").rglob("*.yaml")), "motion, max_age: 60s")
        self.assertGreater(sum("gate" in event or "repeated" in event for event in self.events("events.jsonl")), 15)
        messages = [line.split() for line in (self.folder / "seen").read_text().split("\n")[:-1]]
        # One change and one enter; the states are on the site's own topics alone.
        self.assertEqual(sorted(topic for topic, _ in messages if "/sites/" not in topic and topic != "tideline/status"),
                         ["tideline/door"] * 2)
        (picture,) = [int(size) for topic, size in messages if topic.endswith("/picture")]
        self.assertLessEqual(picture, 32_000)
        self.assertLess(len(messages), 12)

    def test_root_becomes_the_owner_of_a_site(self):
        if os.geteuid() != 0:
            print("NOT TESTED: becoming a site's owner needs root")
            self.skipTest("not root")
        shutil.copytree(TESTS / "stored/site-folder-1-whole", self.folder / "home")
        self.folder.chmod(0o755)
        subprocess.run(["chown", "-R", "64001:64001", "home"], cwd=self.folder, check=True)
        self.tideline("fleet", "invite", "home", "--listen", f"127.0.0.1:{self.reserve_port()}")
        self.tideline("trust", "revoke", "home/trust/authority", "server")
        self.tideline("fleet", "remove", "home", "door")
        self.assertEqual({path.lstat().st_uid for path in (self.folder / "home").rglob("*")}, {64001})

    def test_history_days_keep_visits_without_a_site(self):
        self.environment["XDG_STATE_HOME"] = str(self.folder / "state")
        command = ("watch", *ZONE, "yolov8n.onnx", self.camera() + "/mjpeg", "--history-days", "30", "--dashboard", "127.0.0.1:0")
        self.assertLessEqual(self.visits(*command), self.visits(*command))

    def test_invited_machines_are_added_while_the_site_runs(self):
        watch = self.start(BINARY, "watch", "yolov8n.onnx", "door=" + self.camera() + "/mjpeg", "--site", "home", "--rate", "1",
                           "--events", "events.jsonl", *OFF)
        self.wait_for_person(watch, {"door"})
        self.edit("home/cluster.yaml", "nodes:", "nodes:  # mine")
        self.refused("add --listen", "fleet", "invite", "home")
        self.refused("cannot name", "fleet", "invite", "home", "gateway", "--listen", "127.0.0.1:0")

        def invite(*options):
            invited = self.tideline("fleet", "invite", "home", *options, "-o", "json").json()
            (self.folder / "token").write_text(f"{invited['token']}\n")
            return shlex.split(invited["command"])[1:]

        def token():
            return self.enterContext((self.folder / "token").open())

        def budget():
            return self.tideline("fleet", "status", "home", "-o", "json").json()["monthly"]["budget_bytes"]

        self.refused("at least 500 MB", "fleet", "invite", "home", "--listen", "127.0.0.1:0", "--monthly", "5")
        join = invite("--listen", f"127.0.0.1:{self.reserve_port()}", "--address", f":{self.reserve_port()}", "--monthly", "5GB")
        server = self.start(BINARY, *join, stdin=token())
        self.logged(watch, r"(added node 'server')[\s\S]*reloaded.*server")
        self.assertEqual(budget(), 5e9)
        self.refused("only one link", "fleet", "invite", "home", "far", "--monthly", "1GB")
        self.tideline("fleet", "invite", "home", "server", "--monthly", "1.5GB")
        self.assertEqual(budget(), 1.5e9)
        self.edit("home/cluster.yaml", ", monthly: 1500MB", "")
        self.tideline(*join, "--store", "other", stdin=token(), exit_code=6)
        self.stop(server)
        self.assertIn("with its --trust or --join", self.tideline("doctor", "home", "--no-links", exit_code=5).stdout)
        self.assertIn("listening", self.start(BINARY, *join).stdout.readline())
        self.refused("have this site join it", "fleet", "invite", "home", "far", "--out", "far-trust")
        self.start(BINARY, *invite("far", "--address", f"127.0.0.1:{self.reserve_port()}"), "--store", "far", stdin=token())
        self.logged(watch, r"(added node 'far')[\s\S]*reloaded.*far")
        self.assertIn("# mine", (self.folder / "home/cluster.yaml").read_text())

        self.edit("home/fleet.yaml", "    source:", "    node: server\n    source:")
        self.tideline("fleet", "reload", "home")
        self.wait_until(watch, lambda: "server" in self.events("events.jsonl")[-1]["nodes"])
        self.assert_person(self.events("events.jsonl"))
        self.stop(watch)
        self.assertEqual(self.errors("home", 0), [])
        self.tideline("trust", "revoke", "home/trust/authority", "far")
        self.assertIn("certificate", self.errors("home", 6))

    def test_members_and_the_gateway_change_their_addresses(self):
        command = ("watch", "yolov8n.onnx", "door=" + self.camera() + "/mjpeg", "--site", "home", "--rate", "1",
                   "--events", "events.jsonl", *OFF)
        watch = self.start(BINARY, *command)
        self.wait_for_person(watch, {"door"})
        # Connections to any loopback address come from `usual`.
        usual, other, port, issuer_port = "127.0.0.1", own_loopback_address(), self.reserve_port(), self.reserve_port()
        invited = self.tideline("fleet", "invite", "home", "--listen", f"{other}:{issuer_port}", "--address", f":{port}",
                                "-o", "json").stdout
        (self.folder / "token").write_text(json.loads(invited)["token"])
        join = ("--join", f"{other}:{issuer_port}", "--token-file", "token", "--store", "server")
        cluster = self.folder / "home/cluster.yaml"

        def start_server(host):
            server = self.start(BINARY, "node", "--listen", f"{host}:{port}", *join)
            self.assertIn("listening", server.stdout.readline())
            return server

        def assert_server_works():
            before = len(self.events("events.jsonl"))
            self.wait_until(watch, lambda: any("server" in event["nodes"] for event in self.events("events.jsonl")[before:]))

        def advised(exit_code, address):
            report = self.tideline("doctor", "home", "--no-links", exit_code=exit_code).stdout
            (advice,) = re.findall("`tideline (fleet invite [^`]*)`", report)
            return shlex.split(advice.replace("NEW_ADDRESS", address))

        server = start_server(usual)
        self.logged(watch, r"(added node 'server')[\s\S]*reloaded.*server")
        self.edit("home/cluster.yaml", "nodes:", "nodes:  # mine")
        self.edit("home/fleet.yaml", "    source:", "    node: server\n    source:")
        self.tideline("fleet", "reload", "home")

        self.stop(server)
        move, before = advised(5, other), cluster.read_text()
        self.tideline("trust", "issue", "home/trust/authority", "neighbour", "--role", "node", "--out", "neighbour")
        neighbour = self.start(BINARY, "node", "--listen", f"{other}:{port}", "--trust", "neighbour", "--store", "next")
        self.assertIn("listening", neighbour.stdout.readline())
        self.refused("expected the certificate of node", *move)
        self.assertEqual(cluster.read_text(), before)
        self.stop(neighbour)
        server = start_server(other)
        self.tideline(*move)
        self.assertEqual(cluster.read_text(), before.replace(f"{usual}:{port}", f"{other}:{port}"))
        assert_server_works()

        self.stop(server)
        self.stop(watch)
        watch = self.start(BINARY, *command)
        server = start_server(usual)
        self.logged(watch, f"(node 'server' has moved from {other}:{port} to {usual}:{port})")
        self.assertEqual(cluster.read_text(), before)
        assert_server_works()

        # This machine no longer has the address that the site listened at.
        (self.folder / "home/trust/issuer.txt").write_text(f"192.0.2.10:{issuer_port}\n")
        self.tideline(*advised(8, usual))
        self.logged(watch, f"(renew their certificates at {usual}:{issuer_port})")
        self.stop(server)
        server = start_server(usual)
        self.logged(server, f"(the issuer has moved from {other}:{issuer_port} to {usual}:{issuer_port})")
        self.assertEqual((self.folder / "server/trust/issuer.txt").read_text().strip(), f"{usual}:{issuer_port}")
        assert_server_works()
        self.assertEqual(self.errors("home", 0), [])

        self.tideline("trust", "issue", "home/trust/authority", "removed", "--role", "node", "--valid", "1min",
                      "--out", "removed", env=self.environment | shifted_clock(-600))
        self.refused("'removed' is not a node of this site", "node", "--listen", f"{usual}:0", "--join", f"{usual}:{issuer_port}",
                     "--token-file", "missing", "--trust", "removed", exit_code=6)

        # Certificates are renewed also while the user runs the site's node.
        self.stop(watch)
        settings = self.folder / "home/tideline-site.yaml"
        settings.write_text(re.sub(r"own_node: .*\n", "", settings.read_text()))
        own = f"127.0.0.1:{self.reserve_port()}"
        cluster.write_text(cluster.read_text().replace("127.0.0.1:7411", own))
        node = self.start(BINARY, "node", "--listen", own, "--trust", "home/trust/node", "--store", "own")
        self.assertIn("listening", node.stdout.readline())
        self.logged(self.start(BINARY, "watch", "--site", "home"), f"(renew their certificates at {usual}:{issuer_port})")

    def test_two_sites_share_a_broker(self):
        port = self.reserve_port()
        broker = self.new_broker(listen=f"127.0.0.1:{port}").start()
        self.start("sh", "-c", 'exec mosquitto_sub "$@" -t "#" -v > seen', "sh", *broker.client)
        self.write_model("1, 1, 1", "input: {window: {length: 1, hop: 1}, fields: [v]}\nvalues: [{name: level, above: 5}]\n")

        def last():
            lines = (self.folder / "seen").read_text().split("\n")[:-1] if (self.folder / "seen").exists() else []
            return dict(line.split(" ", 1) for line in lines)

        def start(site, value):
            watch = self.start(BINARY, "watch", "pump", f"pump=mqtt://127.0.0.1:{port}/in/{value}", "--site", site,
                               "--home-assistant", f"127.0.0.1:{port}", *OFF)

            def alert():
                broker.publish(f"in/{value}", str(value))
                alerts = [json.loads(text) for topic, text in last().items() if topic.endswith("/alert_level/config")]
                return next((each for each in alerts if f'"level":{value}' in last().get(each["state_topic"], "")), None)

            return watch, self.wait_until(watch, alert)

        def is_available(alert):
            return all(last().get(each["topic"]) == "online" for each in alert["availability"])

        (self.folder / "house/home").mkdir(parents=True)
        shutil.copy(TESTS / "stored/site-id-1.txt", self.folder / "house/home/site-id.txt")
        # Their folders and their tasks have the same names.
        (house, house_alert), (barn, barn_alert) = start("house/home", 7), start("barn/home", 3)
        site_id = (self.folder / "barn/home/site-id.txt").read_text().split()[-1]
        self.assertEqual(barn_alert["state_topic"], f"tideline/sites/{site_id}/pump/state")
        self.assertEqual(house_alert["unique_id"], "tideline_tideline_sites_home-3f2a9c_pump_alert_level")
        self.assertNotEqual(house_alert["unique_id"], barn_alert["unique_id"])
        self.wait_until(barn, lambda: is_available(house_alert) and is_available(barn_alert)
                      and {"tideline/pump", "tideline/pump/state", "tideline/pump/status", "tideline/status"} <= set(last()))
        self.assertEqual(sum(topic.endswith("/alert_level/config") for topic in last()), 2)
        barn.kill()
        self.wait_until(house, lambda: not is_available(barn_alert) and last()["tideline/status"] == "online")
        self.assertTrue(is_available(house_alert))
        house.kill()
        self.wait_until(broker.process, lambda: not is_available(house_alert) and last()["tideline/status"] == "offline")

        (self.folder / "barn/home/site-id.txt").write_text("a/#\n")
        self.refused("expected the site's id", "watch", "--site", "barn/home", *OFF)
        # As a folder of release 1.0.0.
        (self.folder / "barn/home/site-id.txt").unlink()
        self.start(BINARY, "watch", "--site", "barn/home", *OFF)
        released = "homeassistant/binary_sensor/tideline_tideline_pump/alert_level/config"
        self.wait_until(broker.process, lambda: broker.publish("in/3", "3") or released in last())
        self.assertEqual(json.loads(last()[released])["availability"],
                         [{"topic": "tideline/status"}, {"topic": "tideline/pump/status"}])

    def test_a_new_certificate_revokes_the_earlier_ones_of_its_name(self):
        watch = self.start(BINARY, "watch", "yolov8n.onnx", self.camera() + "/mjpeg", "--site", "home", "--rate", "1",
                           "--events", "events.jsonl", *OFF)
        self.wait_until(watch, lambda: self.events("events.jsonl"))
        issuer, address = f"127.0.0.1:{self.reserve_port()}", f"127.0.0.1:{self.reserve_port()}"

        def invite(*options):
            return self.tideline("fleet invite home server --address", address, *options, "-o", "json").json()["token"]

        def join(token, exit_code):
            (self.folder / "token").write_text(token)
            self.tideline("trust join", issuer, "--token-file", "token", "--out", token[-8:], exit_code=exit_code)

        def valid_certificates():
            with contextlib.closing(sqlite3.connect(self.folder / "home/trust/authority/ledger.sqlite")) as ledger:
                return ledger.execute("SELECT count(*) FROM certificates WHERE name = 'server' AND revoked IS NULL").fetchone()[0]

        first = invite("--listen", issuer)
        self.logged(watch, "(invited nodes join)")
        join(first, 0)
        self.assertEqual(valid_certificates(), 1)
        replaced, token = invite("--listen", issuer), invite("--listen", issuer)
        join(replaced, 6)
        join(token, 0)
        self.assertEqual(valid_certificates(), 1)

    def test_a_withdrawn_invitation_is_worthless(self):
        command = (BINARY, "watch", "yolov8n.onnx", self.camera() + "/mjpeg", "--site", "home", "--rate", "1", *OFF)
        watch = self.start(*command, "--events", "events.jsonl")
        self.wait_until(watch, lambda: self.events("events.jsonl"))
        self.stop(watch)
        issuer, invited = f"127.0.0.1:{self.reserve_port()}", self.folder / "home/trust/invited"

        def invite(name):
            return self.tideline("fleet", "invite", "home", name, "--address", f"127.0.0.1:{self.reserve_port()}",
                                 "--listen", issuer, "-o", "json").json()["token"]

        def join(token, exit_code):
            (self.folder / "token").write_text(token)
            self.tideline("trust", "join", issuer, "--token-file", "token", "--out", token[-8:], exit_code=exit_code)

        def warnings():
            done = self.tideline("doctor home --no-links -o json", exit_code=None)
            return [each["fix"] for each in json.loads(done.stdout)["findings"] if "nor invited" in each["message"]]

        def in_ledger(statement):
            with contextlib.closing(sqlite3.connect(self.folder / "home/trust/authority/ledger.sqlite")) as ledger:
                return ledger.execute(statement).fetchall()

        kept, deleted = invite("kept"), invite("deleted")
        self.tideline("trust issue home/trust/authority old --role node --out old-trust")
        (invited / "deleted.txt").unlink()
        # Times of tokens are whole seconds.
        time.sleep(1.1)
        manual = self.tideline("trust", "token", "home/trust/authority", "manual", "--role", "node",
                               "-o", "json").json()["token"]
        # As 1.0.0 leaves it.
        in_ledger("DROP TABLE invitations")
        (fix,) = warnings()
        self.assertRegex(fix, "tideline trust revoke .*home/trust/authority'? old`")
        self.tideline(*shlex.split(fix.split("`")[1])[1:])
        self.assertEqual(warnings(), [])
        watch = self.start(*command)
        self.logged(watch, "(invited nodes join)")
        join(kept, 0)
        join(manual, 0)
        join(deleted, 6)

        first, revoked = invite("guest"), invite("revoked")
        join(invite("far"), 0)
        self.tideline("trust", "revoke", "home/trust/authority", "revoked")
        for name in ("guest", "far", "kept"):
            (invited / f"{name}.txt").unlink()
        self.assertEqual(list(invited.iterdir()), [])
        join(first, 6)
        join(revoked, 6)
        second = invite("guest")
        join(first, 6)
        join(second, 0)
        self.stop(watch)
        self.assertEqual(in_ledger("SELECT name FROM certificates WHERE revoked ORDER BY name"), [("far",), ("kept",), ("old",)])

    def test_a_saved_site_uses_the_node_that_listens_at_its_address(self):
        # The address is fixed, so this needs a network of its own.
        prefix = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")
        if subprocess.run([*prefix, "true"], capture_output=True, check=False).returncode != 0:
            print("NOT TESTED: a saved site with the user's node needs a network namespace")
            self.skipTest("no network namespaces")
        node = self.start(*prefix, BINARY, "node", "--name", "gateway", "--store", "store")
        self.assertIn("listening", node.stdout.readline())
        inside = ("nsenter", f"--net=/proc/{node.pid}/ns/net")
        camera = self.new_camera("http", "photo.jpg", prefix=inside).start().address

        def requests_after(*words):
            (self.folder / "events.jsonl").unlink(missing_ok=True)
            site = self.start(*inside, BINARY, *words, *OFF)
            self.wait_for_person(site, {"door"})
            self.stop(site)
            status = json.loads(self.finish(self.start(*inside, BINARY, "status", "home/cluster.yaml", "-o", "json")))
            return status["nodes"][0]["requests_done"]

        (self.folder / "home/models").mkdir(parents=True)
        shutil.copy(self.folder / "yolov8n.onnx", self.folder / "home/models")
        self.assertEqual(requests_after("watch", "yolov8n.onnx", f"door={camera}/mjpeg", "--events", "events.jsonl",
                                        "--save", "home"), 0)
        self.assertGreater(requests_after("fleet", "up", "home/fleet.yaml"), 0)

    def test_readings_from_a_broker_with_a_login(self):
        port = self.reserve_port()
        broker = self.new_broker(listen=f"127.0.0.1:{port}", login=("plant", PASSWORD)).start()
        self.write_model("1, 2, 1", "input: {window: {length: 2, hop: 1}, fields: [v]}\nvalues: [{name: level, above: 5}]\n")
        address = f"plant:{PASSWORD}@127.0.0.1:{port}"
        source = f"pumps=mqtt://{address}/plant/+/pump"
        self.refused("needs a model", "watch", source)

        def run_until(is_alert):
            watch = self.start(BINARY, "watch", "pump", source, "--site", "plant", "--home-assistant", address,
                               "--events", "events.jsonl", *OFF)

            def has_result():
                broker.publish("plant/a/pump", '{"v": 7}')
                return any(bool(event["answer"]["alerts"]) == is_alert for event in self.events("events.jsonl"))

            self.wait_until(watch, has_result)
            self.assertIn("pumps", self.finish(self.start("mosquitto_sub", *broker.client, "-t", "homeassistant/#", "-C", "1")))
            self.stop(watch)

        run_until(is_alert=True)
        self.edit("plant/models/model.yaml", "above: 5", "above: 6")
        self.edit("pump/model.yaml", "above: 5", "above: 9")
        run_until(is_alert=False)
        self.assertIn("above: 6", (self.folder / "plant/models/model.yaml.previous").read_text())
        self.assertNotIn("s3cr", (self.folder / "plant/fleet.yaml").read_text() + self.log.read_text())
        self.assertNotIn("s3cr", "".join(self.lines + [done.stderr for done in self.completed]))

        self.assertEqual(self.errors("plant", 0), [])
        (password,) = (self.folder / "plant/secrets").iterdir()
        password.write_text("wrong\n")
        (self.folder / "plant/models/model.onnx").write_text("damaged")
        self.edit("plant/fleet.yaml", "events:\n",
                  f"events:\n  - {{post: 'http://127.0.0.1:{self.reserve_port()}/'}}\n  - {{file: missing/events.jsonl}}\n")
        self.assertEqual(self.errors("plant", 5), ["model", "sink", "sink", "sink", "source"])

    def test_sound_and_the_files_that_a_configuration_names(self):
        self.write_model("1, 4000", "input: {type: sound, rate: 8000, window: {length: 4000, hop: 4000}}\n"
                                    "output: {steps: [{topk: {k: 1}}], labels: ../labels.txt}\n")
        (self.folder / "labels.txt").write_text("hum\n")
        with wave.open(str(self.folder / "hall.wav"), "wb") as file:
            file.setparams((1, 2, 8000, 0, "NONE", ""))
            file.writeframes(b"\0\x20" * 4000)
        self.refused("hall.wav has sound: give --config", "watch", "yolov8n.onnx", "hall.wav")
        self.assertIn('"hum"', self.tideline("watch", "pump", "hall.wav", "--site", "plant", "--events", "-", *OFF).stdout)
        shutil.rmtree(self.folder / "pump")
        (self.folder / "labels.txt").unlink()
        self.assertEqual(self.errors("plant", 0), [])
        (self.folder / "hall.wav").write_text("damaged")
        self.assertEqual(self.errors("plant", 5), ["source"])


if __name__ == "__main__":
    unittest.main()
