#!/usr/bin/env python3
"""`fleet reload` applies edits to a running site. Tasks that an edit does not change keep their cameras and lose no event."""
import collections
import contextlib
import json
import pathlib
import shutil
import signal
import socket
import sys
import tempfile
import threading
import unittest
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "metrics"))

import frames
from deployment import PORTS, Deployment, Fleet, Task
from harness import BINARY, frozen_costs, own_loopback_address, tideline, wait_for, write_json
from scraping import fetch, samples

HALL, YARD = Task("hall", 1, "coordinator"), Task("yard", 2, "gateway")
DOOR, GATE = Task("door", 3, "coordinator"), Task("gate", 4, "gateway")
DASHBOARD_PORT, SPARE_PORT = 27418, 27417


class FleetReload(unittest.TestCase):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        has_tls = self.id().endswith("over_tls")
        self.site = site = self.enterContext(Deployment(BINARY, self.folder, own_loopback_address(), has_tls=has_tls))
        self.connections = connections = collections.Counter()

        class CountingHandler(frames.Cameras.Handler):
            def do_GET(self):
                connections[int(self.path[1:])] += 1
                super().do_GET()

        site.cameras.RequestHandlerClass = CountingHandler
        site.write_site()
        if has_tls:
            site.start_authority(renewal_s=600)
        site.write_model(swapped=False)
        self.coordinator = site.services["coordinator"]
        self.coordinator.command[self.coordinator.command.index("--page") + 1] = f"{site.host}:{DASHBOARD_PORT}"

    def start(self, *tasks):
        self.fleet = Fleet(tasks=tasks, sinks=("file",))
        self.site.write_fleet(self.fleet)
        for name in ("server", "gateway", "coordinator"):
            self.site.services[name].start()
        self.wait_for_events()

    def wait_for_events(self):
        self.site.wait_for_frame(self.fleet, self.site.clock.frame() + 1)

    def reload(self, fleet=None):
        if fleet:
            self.fleet = fleet
            self.site.write_fleet(fleet)
        changes = json.loads(self.site.run("fleet", "reload", "fleet.yaml", "-o", "json"))
        self.assertEqual(changes["not_running"], [], self.site.lines)
        self.wait_for_events()
        return changes

    @contextlib.contextmanager
    def edited(self, name):
        content = json.loads((self.folder / name).read_text())
        yield content
        write_json(self.folder / name, content)

    def tasks(self):
        return {task["name"]: task for task in self.site.status()["tasks"]}

    def events(self, task, destination="file"):
        self.site.file.poll()
        return [arrival for arrival in self.site.arrivals.all
                if arrival.destination == destination and arrival.event["task"] == task.name]

    def dashboard(self):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.site.host}:{DASHBOARD_PORT}/state", timeout=60) as reply:
            return json.load(reply)

    def assert_undisturbed(self, *tasks):
        """Request numbers start again with a task, and skip only the frames that it has dropped."""
        for task in tasks:
            numbers = [arrival.event["number"] for arrival in self.events(task)]
            self.assertEqual(numbers, sorted(set(numbers)), task)
            missing = numbers[-1] - numbers[0] + 1 - len(numbers)
            wait_for(f"{task.name} lacks {missing} events", lambda t=task, m=missing: self.tasks()[t.name]["dropped"] >= m, 10)
            self.assertEqual((self.tasks()[task.name]["failed"], self.connections[task.camera]), (0, 1), task)

    def test_tasks_and_sinks_change_beside_running_ones(self):
        self.start(HALL, YARD, GATE)
        self.site.run("fleet", "submit", "fleet.yaml", "extra", "--model", "detector", "--source", "gateway", "--rate", "2/s",
                      "--deadline", "10s")
        self.assertEqual(self.site.run("fleet", "reload", "fleet.yaml"),
                         "nothing has changed\nkept tasks: hall, yard, gate, extra\n")

        changes = self.reload(Fleet(tasks=(DOOR, HALL, YARD), sinks=("file",)))
        self.assertEqual([changes[fate]["tasks"] for fate in ("added", "changed", "removed", "kept")],
                         [["door"], [], ["gate"], ["hall", "yard", "extra"]])
        wait_for("the dashboard lacks the reload", lambda: any(
            "reloaded; added tasks: door; removed tasks: gate" in event["text"] for event in self.dashboard()["events"].values()))

        changes = self.reload(Fleet(tasks=(DOOR, HALL, YARD), sinks=("file", "http-a")))
        self.assertEqual((len(changes["added"]["sinks"]), changes["restarted"]), (1, []))

        with self.edited("fleet.yaml") as fleet:
            fleet["tasks"][0]["deadline"] = "9s"
        self.assertEqual(self.site.status()["edited_files"], ["fleet.yaml"])
        self.assertIn("edited      fleet.yaml", self.site.run("fleet", "status", "fleet.yaml"))
        self.coordinator.signal(signal.SIGHUP)
        wait_for("SIGHUP does not reload", lambda: self.tasks()["door"]["deadline_ms"] == 9000)
        self.wait_for_events()
        self.assertEqual(self.site.status()["edited_files"], [])
        self.assertEqual(self.connections[DOOR.camera], 1)
        self.assert_undisturbed(HALL, YARD)

        before = self.site.status()
        self.coordinator.stop(signal.SIGTERM)
        self.site.file.poll()
        written = sum(arrival.destination == "file" for arrival in self.site.arrivals.all)
        self.coordinator.start()
        self.assertEqual(list(self.tasks()), ["door", "hall", "yard", "extra"])
        self.assertGreaterEqual(self.site.status()["sinks"][0]["delivered"], written)
        for task in before["tasks"]:
            self.assertGreaterEqual(self.tasks()[task["name"]]["requests"], task["requests"])

    def test_a_replaced_model_takes_over(self):
        self.start(HALL, YARD)
        self.site.write_model(swapped=True)
        self.assertIn("detector.onnx", self.site.status()["edited_files"])
        changes = self.reload()
        self.assertEqual((changes["changed"]["models"], changes["restarted"]), (["detector"], ["hall", "yard"]))
        for task in (HALL, YARD):
            events = self.events(task)
            boxes = [arrival.event["answer"]["boxes"][0] for arrival in events]
            # Each result has the labels of the model that computed it, and the old model's results come first.
            self.assertEqual({box["label"] for box in boxes}, {frames.LABELS[task.camera]})
            classes = [box["class"] for box in boxes]
            self.assertEqual((classes[0], classes[-1]), (task.camera, frames.class_index(task.camera, True)))
            self.assertEqual(classes, sorted(classes))
            self.assertEqual(self.tasks()[task.name]["failed"], 0)
        numbers = [arrival.frame for arrival in self.events(HALL)]
        self.assertEqual(numbers, sorted(set(numbers)))
        self.assertEqual((self.site.status()["lost"], self.connections[HALL.camera]), (0, 1))

    def test_a_half_copied_model_replaces_the_working_one_on_no_route(self):
        self.start(HALL, YARD)
        other = frames.detector(True)
        (self.folder / "detector.onnx").write_bytes(other[:len(other) // 2])
        done = tideline("fleet reload fleet.yaml", exit_code=None, cwd=self.folder)
        self.assertEqual(done.returncode, 3, done.stderr)

        def run_on(node):
            wait_for(f"the tasks do not end on the {node}", lambda: all(t["nodes"][-1:] == [node] for t in self.tasks().values()))
            self.wait_for_events()
        run_on("server")
        self.site.services["server"].stop(signal.SIGKILL)
        run_on("gateway")
        # Nor does a complete file without a reload, although the server needs the weights again.
        (self.folder / "detector.onnx").write_bytes(other)
        shutil.rmtree(self.folder / "server")
        self.site.services["server"].start()
        run_on("server")
        for task in (HALL, YARD):
            self.assertEqual({arrival.event["answer"]["boxes"][0]["class"] for arrival in self.events(task)}, {task.camera})

    def test_a_missing_profile_is_measured_over_tls(self):
        self.start(HALL)
        with self.edited("fleet.yaml") as fleet:
            del fleet["models"][0]["profiles"]["server"]
        self.reload()
        self.assertNotIn("without --trust", "\n".join(self.site.lines))
        self.assertTrue(list((self.folder / "site.yaml.profiles").glob("**/*.json")))

    def test_the_status_shows_expiries_and_names_a_revoked_node_over_tls(self):
        self.start(HALL)
        expiries = {each["node"]: each["expiry_unix_s"] for each in self.site.status()["certificates"]}
        self.assertEqual(expiries.keys(), {None, "gateway", "server"})
        self.assertRegex(self.site.run("fleet", "status", "fleet.yaml"), r"certificate of .* expires at .*\nrevocations as of")
        page = self.dashboard()
        self.assertEqual([each["certificate"]["expiry_ms"] for each in (page, page["nodes"]["server"])],
                         [1000 * expiries[None], 1000 * expiries["server"]])
        metrics = samples(fetch(f"http://{self.site.host}:{DASHBOARD_PORT}/metrics"))
        self.assertEqual(metrics["certificate_expiry_timestamp_seconds"], expiries[None])
        self.assertEqual(metrics['fleet_node_certificate_expiry_timestamp_seconds{node="server"}'], expiries["server"])
        self.site.run("trust", "revoke", "authority", "gateway")
        shutil.copy(self.folder / "authority/revoked.pem", self.folder / "coordinator/trust")
        # A task's failure may name the cause before a probe does.
        wait_for("the status does not name the node and the cause",
                 lambda: any("has been revoked" in node.get("denial", "") for node in self.site.status()["silent"]))
        self.assertIn("has been revoked", self.site.run("fleet", "status", "fleet.yaml"))

    def test_nodes_and_links_change(self):
        self.start(HALL, YARD)
        with self.edited("site.yaml") as site:
            site["nodes"].insert(0, {"name": "spare", "tier": "device", "address": f"{self.site.host}:{SPARE_PORT}"})
            site["links"][0]["bandwidth"] = "900Mbit/s"
        changes = self.reload()
        self.assertEqual((changes["added"]["nodes"], changes["changed"]["links"], changes["restarted"]),
                         (["spare"], ["gateway -> server"], []))
        wait_for("the dashboard lacks the node", lambda: "spare" in self.dashboard()["nodes"])

        with self.edited("site.yaml") as site:
            site.update(nodes=site["nodes"][1:2], links=[])
        with self.edited("fleet.yaml") as fleet:
            del fleet["models"][0]["profiles"]["server"]
        changes = self.reload()
        self.assertEqual((changes["removed"]["nodes"], changes["restarted"]), (["server", "spare"], []))
        self.assertEqual([task["nodes"] for task in self.tasks().values()], [["gateway"]] * 2)
        wait_for("the dashboard keeps the nodes", lambda: list(self.dashboard()["nodes"]) == ["gateway"])
        self.assert_undisturbed(HALL, YARD)

        # The same node at another address.
        gateway = self.site.services["gateway"]
        gateway.stop(signal.SIGTERM)
        gateway.command = [str(word).replace(f":{PORTS['gateway']}", f":{SPARE_PORT}") for word in gateway.command]
        gateway.start()
        with self.edited("site.yaml") as site:
            site["nodes"][0]["address"] = f"{self.site.host}:{SPARE_PORT}"
        self.assertIn("changed nodes: gateway", self.site.run("fleet", "reload", "fleet.yaml"))
        self.wait_for_events()

    def test_a_bad_edit_changes_nothing(self):
        self.start(HALL, YARD)
        (self.folder / "damaged.onnx").write_text("no model")
        edits = {"often": lambda fleet: fleet["tasks"][0].update(rate="often"),
                 "missing.onnx": lambda fleet: fleet["models"][0].update(file="missing.onnx"),
                 "damaged.onnx": lambda fleet: fleet["models"][0].update(file="damaged.onnx"),
                 "missing.avi": lambda fleet: fleet["tasks"][0].update(frames="missing.avi"),
                 "missing/events.jsonl": lambda fleet: fleet["answers"].append({"file": "missing/events.jsonl"})}
        for value, edit in edits.items():
            with self.subTest(value):
                self.site.write_fleet(self.fleet)
                with self.edited("fleet.yaml") as fleet:
                    edit(fleet)
                    del fleet["tasks"][1]
                lines = (self.folder / "fleet.yaml").read_text().splitlines()
                line = 1 + next(n for n, text in enumerate(lines) if value in text)
                done = tideline("fleet reload fleet.yaml", exit_code=None, cwd=self.folder)
                self.assertEqual(done.returncode, 3, done.stderr)
                self.assertIn(f"fleet.yaml:{line}:", done.stderr)
        self.wait_for_events()
        self.assert_undisturbed(HALL, YARD)
        self.site.write_fleet(self.fleet)
        self.assertEqual(self.site.status()["edited_files"], [])
        self.assertEqual(self.reload()["kept"]["tasks"], ["hall", "yard"])

    def test_an_earlier_release_is_named_as_the_cause(self):
        refusal = {"ok": False, "code": 1,
                   "message": "the request: top level: unknown key 'protocol'"}
        listener = self.enterContext(socket.socket(socket.AF_UNIX))
        listener.bind(str(self.folder / "fleet.yaml.sock"))
        listener.listen()

        def refuse():
            with listener.accept()[0] as caller:
                caller.recv(65536)
                caller.sendall(json.dumps(refusal).encode() + b"\n")

        threading.Thread(target=refuse, daemon=True).start()
        done = tideline("fleet reload fleet.yaml", exit_code=None, cwd=self.folder)
        self.assertEqual(done.returncode, 5)
        self.assertIn("the coordinator speaks protocol 1, and this release protocol 2; stop it", done.stderr)


if __name__ == "__main__":
    unittest.main()
