#!/usr/bin/env python3
"""`tideline operator` with a real node and a mock API server: faulty resources, takeovers and a deleted Lease."""
import hashlib
import json
import pathlib
import re
import signal
import sys
import threading
import unittest
import unittest.mock
import urllib.error
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import frames
import onnx.parser
from harness import TIMEOUT_S, Case, wait_for
from mock_api import MockApi

FILES = {"/detector": frames.detector(False), "/junk": b"not a model"}
TASK = {"fleet": "site", "model": "detector", "source": "gw1", "rate": "5/s", "deadline": "20s"}
LEASE = "tideline-fleet-site"


class Web(frames.QuietServer):
    """Serves the models, and takes events. Each operator's Secret holds its name, so the token names an event's sender."""

    class Handler(frames.QuietHandler):
        def reply(self, status, body=b""):
            self.send_response(status)
            self.send_header("Content-Length", len(body))
            self.end_headers()
            self.wfile.write(body)

        def do_GET(self):
            self.server.serves_models.wait(TIMEOUT_S)
            self.reply(200 if self.path in FILES else 404, FILES.get(self.path, b""))

        def do_POST(self):
            event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            if self.server.is_down or self.path in self.server.failing:
                self.reply(503)
                return
            self.server.events.append({**event, "sender": self.headers["Authorization"].split()[1]})
            self.reply(200)

    def __init__(self, address=("127.0.0.1", 0)):
        self.events, self.failing, self.serves_models = [], {"/stuck"}, threading.Event()
        self.serves_models.set()
        self.is_down = False
        super().__init__(address, self.Handler)
        self.url = f"http://{address[0]}:{self.server_port}"


class Site(Case):
    def setUp(self):
        self.use_folder()
        self.services = {}
        self.api, self.web, cameras = MockApi(), Web(), frames.Cameras(("127.0.0.1", 0), frames.Clock())
        for server in (self.api, self.web, cameras):
            self.addCleanup(server.close)
        self.camera = cameras.url(0)
        self.write("cameras.yaml", {"door": self.camera})
        self.write("kubeconfig", {"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}],
                                  "clusters": [{"name": "c", "cluster": {"server": f"http://127.0.0.1:{self.api.server_port}"}}]})
        port = self.add_node("gw1", "edge", {})
        self.write("cluster.yaml", {"nodes": [{"name": "gw1", "tier": "edge", "address": f"127.0.0.1:{port}"}]})
        models = [{"name": path[1:], "url": self.web.url + path, "sha256": hashlib.sha256(content).hexdigest(),
                   "config": json.dumps(frames.model_config(False))} for path, content in FILES.items()]
        self.fleet = {"models": models, "events": self.sinks("/events")}
        self.api.apply("fleets", "site", self.fleet)

    def add_node(self, name, tier, annotations, *options):
        self.services[name] = node = self.new_node(name, "--cameras", "cameras.yaml", *options, store=f"{name}.store").start()
        port = int(node.address.rpartition(":")[2])
        pod = name if tier == "cloud" else "edge-a"
        ports = [{"name": "tideline", "containerPort": port}]
        self.api.store("pods", {"metadata": {"name": pod, "labels": {"tideline.example/tier": tier}, "annotations": annotations},
                                "spec": {"nodeName": name, "containers": [{"ports": ports}]},
                                "status": {"phase": "Running", "podIP": "127.0.0.1"}})
        return port

    def write(self, name, value):
        (self.folder / name).write_text(json.dumps(value))

    def sinks(self, path):
        return [{"post": self.web.url + path, "token_file": "hook/token"}]

    def operator(self, name, lease="1h", *options):
        (self.folder / name / "hook").mkdir(parents=True)
        (self.folder / name / "hook/token").write_text(name)
        line = (f"operator --kubeconfig kubeconfig --namespace test --identity {name} --cache {name}.cache --secrets {name} "
                f"--lease-duration {lease} --profile-time 0.1")
        self.services[name] = self.new_command(line, *options, ready="namespace", name=name)
        return self.services[name].start()

    def wait_for(self, what, condition):
        return wait_for(lambda: "\n".join([what, *self.lines[-40:], *(
            f"{name}: {self.status(kind, name)}" for kind, name in list(self.api.objects) if kind in ("fleets", "tasks"))]), condition)

    def status(self, kind, name):
        return self.api.get(kind, name).get("status", {})

    def wait_for_state(self, kind, name, state, reason=""):
        self.wait_for(f"{name} is not {state}",
                      lambda: (status := self.status(kind, name)).get("state") == state and reason in status.get("reason", ""))

    def events(self, task, sender=None):
        return [each for each in list(self.web.events) if each["task"] == task and sender in (None, each["sender"])]

    def visits(self, task, kind):
        return {each["visit"]["id"] for each in self.events(task) if each.get("visit", {}).get("type") == kind}

    def leader(self):
        return self.api.get("leases", LEASE)["spec"]["holderIdentity"]

    def wait_for_events(self, task, sender, count=3):
        target = len(self.events(task, sender)) + count
        self.wait_for(f"no events of {task} from {sender}", lambda: len(self.events(task, sender)) >= target)

    def streams(self):
        done = self.tideline("status cluster.yaml -o json")
        return {stream["task"]: stream for stream in json.loads(done.stdout)["nodes"][0].get("stream_list", [])}

    def assert_complete(self, task):
        """The ids of a node's camera end in a serial number."""
        frames_by_id = {(each["id"], frames.frame_of(each)) for each in self.events(task) if "visit" not in each}
        serials = sorted(int(event_id.rpartition("-")[2], 16) for event_id, _ in frames_by_id)
        self.assertEqual(serials, list(range(1, len(serials) + 1)), "\n".join(self.lines))
        self.assertEqual(len({frame for _, frame in frames_by_id}), len(serials), "a frame has two ids")


class Operators(Site):
    def test_faulty_resources_disturb_no_other(self):
        self.operator("a")
        self.wait_for_state("fleets", "site", "running")
        camera = {**TASK, "frames": {"camera": "door"}}
        self.api.apply("tasks", "door", camera)
        self.wait_for_events("door", "a")
        # These pass the reader, and fail only when their model is loaded.
        for number in range(40):
            self.api.apply("tasks", f"junk-{number}", {**TASK, "model": "junk"})
        self.api.apply("tasks", "stuck", {**camera, "events": self.sinks("/stuck")})
        self.api.apply("tasks", "command", {**TASK, "frames": {"command": "touch ran"}})
        self.api.apply("tasks", "typo", {**TASK, "model": "detecter"})
        self.api.apply("tasks", "hasty", {**TASK, "deadline": "1us"})
        for name, state, reason in (("junk-0", "invalid", "ONNX"), ("junk-39", "invalid", "ONNX"), ("stuck", "running", ""),
                                    ("command", "invalid", "spec.frames"), ("typo", "invalid", "did you mean 'detector'"),
                                    ("hasty", "refused", "deadline")):
            self.wait_for_state("tasks", name, state, reason)
        self.wait_for_state("fleets", "site", "degraded", "503")
        self.wait_for("only the stuck task's results are to wait on the node",
                      lambda: (streams := self.streams())["stuck"]["results"] > streams["door"]["results"] + 8)

        self.api.apply("fleets", "site", {**self.fleet, "models": [{**self.fleet["models"][1], "name": "detector"}]})
        self.wait_for_state("fleets", "site", "invalid", "the last valid spec stays in effect")
        self.wait_for_events("door", "a")
        self.assertEqual(self.status("tasks", "door")["state"], "running")
        self.assert_complete("door")
        self.api.delete("fleets", "site")
        self.wait_for("the cameras go on", lambda: {stream["state"] for stream in self.streams().values()} <= {"paused"})
        self.assertFalse((self.folder / "ran").exists())

    def test_an_accuracy_budget_disturbs_no_camera_of_a_node(self):
        self.operator("a")
        self.api.apply("tasks", "door", {**TASK, "frames": {"camera": "door"}})
        self.api.apply("tasks", "yard", {**TASK, "frames": self.camera, "max_loss": "10%"})
        self.wait_for_events("yard", "a", 40)
        for task in "door", "yard":
            self.wait_for_events(task, "a")
        self.assert_complete("door")

    def test_a_private_task_waits_for_its_dealer_and_then_runs(self) -> None:
        content = onnx.parser.parse_model("""<ir_version: 8, opset_import: ["": 13]> net (float[1, 2] x) => (float[1, 2] y)
            <float[2, 2] w = {1.0, 2.0, 3.0, 4.0}> { y = MatMul(x, w) }""").SerializeToString()
        self.enterContext(unittest.mock.patch.dict(FILES, {"/net": content}))
        models = [{"name": "net", "url": self.web.url + "/net", "sha256": hashlib.sha256(content).hexdigest()}]
        links = [{"from": a, "to": b, "bandwidth": "1Gbit/s", "rtt": "1ms"}
                 for a, b in (("gw1", "tier:cloud"), ("server", "helper"))]
        self.api.apply("fleets", "site", {**self.fleet, "models": models, "links": links})
        self.api.apply("tasks", "secret", {**TASK, "model": "net", "private": True, "server": "server", "dealer": "helper"})
        self.add_node("server", "cloud", {})
        self.operator("a")
        self.wait_for_state("tasks", "secret", "pending", "no node 'helper'")
        self.add_node("helper", "cloud", {}, "--dealer")
        self.wait_for_events("secret", "a")
        self.wait_for("it is not private", lambda: "helper" in self.status("tasks", "secret").get("nodes", ()))

    def test_a_sink_of_the_fleet_outlasts_the_task_with_its_zone(self):
        visits = {**self.sinks("/events")[0], "visits": True, "zones": ["drive"]}
        self.api.apply("fleets", "site", {**self.fleet, "events": [*self.fleet["events"], visits]})
        camera = {**TASK, "frames": {"camera": "door"}}
        self.api.apply("tasks", "plain", camera)
        self.operator("a")
        self.wait_for_state("fleets", "site", "degraded", "fits none of its Tasks")
        self.wait_for_events("plain", "a")
        self.api.apply("tasks", "zoned", {**camera, "zones": {"drive": [[0, 0], [1, 0], [1, 1], [0, 1]]}})
        self.wait_for_state("fleets", "site", "running")
        self.wait_for("no visit", lambda: any("visit" in each for each in self.events("zoned")))
        self.api.delete("tasks", "zoned")
        self.wait_for("the deleted task runs", lambda: self.streams().get("zoned", {"state": "paused"})["state"] == "paused")
        self.assertEqual([each for each in self.events("plain") if "visit" in each], [])

    def test_demand_counts_idle_nodes_and_tasks_that_need_replicas(self):
        self.add_node("server", "cloud", {"tideline.example/workers": "1"})
        link = {"from": "tier:edge", "to": "tier:cloud", "bandwidth": "1Gbit/s", "rtt": "1ms"}
        self.api.apply("fleets", "site", {**self.fleet, "links": [link]})
        self.api.apply("tasks", "hasty", {**TASK, "deadline": "1us", "frames": self.camera})
        self.operator("a", "1h", "--metrics", "127.0.0.1:0")
        url = self.wait_for("no metrics", lambda: next((line.split()[-1] for line in self.lines if "metrics at" in line), None))

        def demand():
            with urllib.request.urlopen(url, timeout=TIMEOUT_S) as reply:
                text = reply.read().decode()
            return [float(re.search(rf"^tideline_fleet_{name}\S* (.*)", text, re.M)[1])
                    for name in ("unmet_tasks", "cloud_capacity_cores")]

        self.wait_for_state("tasks", "hasty", "refused", "deadline")
        self.wait_for("an idle node has no capacity, or a short deadline counts as demand", lambda: demand() == [0, 1])
        # A camera gives at most 1,000 frames a second, so the nodes are made slow.
        for name in ("edge-a", "server"):
            pod = self.api.get("pods", name)
            pod["metadata"]["annotations"]["tideline.example/slowdown"] = "200"
            self.api.store("pods", pod)
        self.api.apply("tasks", "heavy", {**TASK, "rate": "1000/s", "frames": self.camera})
        self.wait_for_state("tasks", "heavy", "refused", "times per second")
        self.wait_for("the heavy task is no demand", lambda: demand() == [1, 1])

    def test_a_standby_is_ready_with_its_models_and_completes_a_deletion(self):
        self.api.apply("tasks", "door", {**TASK, "frames": {"camera": "door"}})
        first = self.operator("a", "2s")
        self.wait_for_state("fleets", "site", "running")
        self.web.serves_models.clear()
        self.operator("b", "2s", "--probes", "127.0.0.1:0")
        url = self.wait_for("no probes", lambda: re.search(r"probes at (http://[\d.:]+)", "\n".join(self.lines)))[1]

        def why_not_ready():
            try:
                urllib.request.urlopen(url + "/readyz", timeout=TIMEOUT_S).close()
            except urllib.error.HTTPError as error:
                return error.read().decode()
            return ""

        self.wait_for("ready without models", lambda: "models" in why_not_ready())
        self.wait_for_events("door", "a")
        self.assertIn("models", why_not_ready())
        self.web.serves_models.set()
        self.wait_for("not ready", lambda: not why_not_ready())
        first.stop(signal.SIGKILL)
        # Without the state, only a sweep finds the stream.
        for key in (("fleets", "site"), ("tasks", "door"), ("configmaps", LEASE)):
            self.api.delete(*key)
        self.wait_for("the Fleet stays", lambda: not self.api.get("fleets", "site"))
        self.assertLessEqual({stream["state"] for stream in self.streams().values()}, {"paused"})

    def test_a_task_that_is_deleted_while_its_gateway_is_away_stops_under_the_next_leader(self):
        self.add_node("server", "cloud", {})
        first = self.operator("first")
        self.api.apply("tasks", "door", {**TASK, "frames": {"camera": "door"}})
        self.wait_for_events("door", "first")
        first.stop(signal.SIGTERM)
        pod = self.api.get("pods", "edge-a")
        self.api.delete("pods", "edge-a")
        self.api.delete("tasks", "door")
        self.operator("second")
        self.wait_for("no takeover", lambda: self.status("fleets", "site").get("leader") == "second")
        self.wait_for_state("fleets", "site", "running")
        self.assertNotEqual(self.streams()["door"]["state"], "paused")
        self.api.store("pods", pod)
        self.wait_for("the stream still runs", lambda: all(each["state"] == "paused" for each in self.streams().values()))

    def test_a_stored_spec_and_stored_visits_are_read(self):
        sample = json.loads((pathlib.Path(__file__).resolve().parent.parent / "stored/operator-applied-1.json").read_text())
        # The visits name their sink by a hash of its address.
        self.web = Web(tuple(sample["address"]))
        self.addCleanup(self.web.close)
        for kind, item in sample["objects"]:
            # The model's bytes depend on the version of onnx.
            self.api.store(kind, json.loads(json.dumps(item).replace(sample["sha256"], self.fleet["models"][0]["sha256"])))
        self.operator("b")
        self.wait_for("leaves are missing", lambda: set(sample["open"]) <= self.visits("door", "leave"))
        self.wait_for("the last valid specs do not run", lambda: any("visit" not in each for each in self.events("door")))

    def test_leaders_change_and_no_event_is_lost(self):
        self.api.apply("tasks", "door", {**TASK, "frames": {"camera": "door"}})
        first = self.operator("a", lease="2s")
        self.wait_for_events("door", "a")
        self.wait_for("the stream is not stored", lambda: "door" in json.dumps(self.api.get("configmaps", LEASE)))

        # The leader freezes with events in its spool, and its successor lacks the model at first.
        self.web.failing.add("/events")
        self.wait_for("results do not wait on the node", lambda: self.streams()["door"]["results"] > 8)
        first.signal(signal.SIGSTOP)
        self.web.serves_models.clear()
        second = self.operator("b")
        self.wait_for_state("tasks", "door", "pending", "being downloaded")
        self.web.failing.remove("/events")
        self.web.serves_models.set()
        self.wait_for_events("door", "b")
        self.wait_for_state("tasks", "door", "running")
        sent = len(self.events("door", "a"))
        first.signal(signal.SIGCONT)
        self.wait_for("the old leader does not yield", lambda: any("another coordinator has" in line for line in self.lines))
        first.stop(signal.SIGTERM)
        self.assertEqual(len(self.events("door", "a")), sent)
        self.wait_for("the term is not 2", lambda: self.status("fleets", "site").get("term") == 2)

        # A new Lease counts from 1, which the node refuses.
        second.stop(signal.SIGTERM)
        self.assertEqual(self.api.get("leases", LEASE)["spec"]["holderIdentity"], "")
        self.api.delete("leases", LEASE)
        self.operator("c")
        self.wait_for_events("door", "c")
        self.assertEqual(self.api.get("leases", LEASE)["spec"]["leaseTransitions"], 2)
        self.assert_complete("door")
        delivered = {each["id"] for each in self.events("door", "b")}
        self.assertEqual([each["id"] for each in self.events("door", "c") if each["id"] in delivered], [])


if __name__ == "__main__":
    unittest.main()
