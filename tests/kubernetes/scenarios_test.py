"""The chart and the operator on a real control plane, from `helm install` to events at a broker. See README.md."""
import collections
import itertools
import signal
import time
import unittest

import yaml
from cluster import EXAMPLE, TIDELINE, Cluster, Release, metric
from control_plane import Api, ApiError, enter_namespaces
from harness import ROOT, Failure, run, write_json
from surroundings import CAMERA_PASSWORD, CAMERAS

import frames

LOG = ROOT / "build/kubernetes.log"
TAKEOVER_S = 15
# Shorter than a Lease, so that no takeover fits into it.
PAUSE_S = 5
TASK = {"fleet": "site", "model": "objects", "source": "gw1", "rate": "1/s", "deadline": "5s"}
# Read by the coordinator, where two leaders would publish each frame twice.
HALL = {**TASK, "rate": "5/s", "frames": "http://cameras.example/hall"}
HOOK = "http://models.example/hook"
cluster = None


def setUpModule():
    global cluster
    cluster = unittest.enterModuleContext(Cluster(LOG))


class Scenario(unittest.TestCase):
    def setUp(self):
        cluster.log("test", self.id())
        cluster.kubelet.faults.clear()
        self.release = Release(cluster, type(self).__name__.lower())
        self.addCleanup(self.release.close)
        self.began = cluster.clock.frame()

    def tearDown(self):
        self.assertEqual(cluster.kubelet.faults, [])

    def start_example(self, values=None):
        self.release.install(values)
        self.release.kubectl("apply", "--filename", EXAMPLE / "fleet.yaml")
        self.wait_for_events("door", "yard")

    def events(self, task, topic="site"):
        return [each for each in list(cluster.arrivals.all)
                if (each.destination, each.route) == (topic, task) and (each.frame is None or each.frame >= self.began)]

    def wait_for_events(self, *tasks, topic="site"):
        """Of frames that are captured from now on."""
        frame = cluster.clock.frame()
        self.release.wait_for(f"no new events of {tasks}",
                              lambda: all(cluster.arrivals.newest[topic, task] > frame for task in tasks))

    def assert_events(self, *tasks, complete=True):
        """Each event has the boxes of its frame, and each frame one id. `complete`: for a node's camera, whose ids end in a
        serial number, none is missing."""
        for task in tasks:
            ids = collections.defaultdict(set)
            for each in self.events(task):
                boxes = [tuple(box[key] for key in ("x1", "y1", "x2", "y2", "score", "class"))
                         for box in each.event["answer"]["boxes"]]
                self.assertEqual(boxes, frames.expected_boxes(CAMERAS.index(task), each.frame), each.text)
                ids[each.frame].add(each.event["id"])
            self.assertTrue(ids, task)
            self.assertEqual({frame: both for frame, both in ids.items() if len(both) > 1}, {}, f"{task}: frames with two ids")
            ordered = [ids[frame].pop() for frame in sorted(ids)]
            self.assertEqual(len(set(ordered)), len(ordered), f"{task}: an id names two frames")
            if complete:
                serials = [int(each.rpartition("-")[2], 16) for each in ordered]
                gaps = [pair for pair in zip(serials, serials[1:]) if pair[1] != pair[0] + 1]
                self.assertEqual(gaps, [], f"{task}: events are missing between these serial numbers")
                pause = max(after - before for before, after in itertools.pairwise(sorted(ids))) / frames.FPS
                cluster.log("test", f"the longest pause of {task} is {pause} s")
                self.assertLess(pause, PAUSE_S, f"{task}: the node has stopped reading its camera")

    def assert_nothing_forbidden(self, since=0):
        requests = self.release.requests()[since:]
        self.assertEqual([entry["requestURI"] for entry in requests if entry["responseStatus"]["code"] == 403], [])

    def row(self, kind, name):
        return next(line for line in self.release.kubectl("get", kind).splitlines() if line.startswith(name + " "))


class Install(Scenario):
    def test_from_install_to_uninstall(self):
        release = self.release
        self.start_example()
        release.kubectl("wait", "--for=condition=Ready", "--timeout=120s", "fleet/site", "task/door", "task/yard")
        release.kubectl("rollout", "status", "--timeout=120s", "daemonset/tideline-edge", "deployment/tideline-operator")
        self.assertRegex(self.row("tasks", "door"), r"site +running +gw1")
        release.wait_for("the fleet lacks a node", lambda: release.get("Fleet", "site")["status"]["nodes"] == 3)
        self.assertRegex(self.row("fleets", "site"), rf"running +3 +2 +2 +{release.leader('site').name}")
        pods = release.pods()
        self.assertEqual(sorted((pod.name.split("-")[1], pod.spec["nodeName"][:-1]) for pod in pods),
                         [("cloud", "server"), ("edge", "gw"), ("edge", "gw"), ("operator", "server"), ("operator", "server")])
        self.assertEqual({pod.container.status("Uid") for pod in pods}, {65532})
        self.check_that_nodes_need_a_certificate()
        self.check_that_an_idle_fleet_writes_only_its_lease()

        release.edit("Task", "yard", events=[{**release.get("Fleet", "site")["spec"]["events"][0], "topic": "edited/{task}"}])
        self.wait_for_events("yard", topic="edited")
        release.kubectl("delete", "task", "yard")
        release.wait_for("the fleet still has two tasks", lambda: release.get("Fleet", "site")["status"]["tasks"] == 1)
        release.wait_for("the camera of the deleted task is still read", lambda: not self.cameras_in_use("gw2"))
        self.wait_for_events("door")
        self.assert_events("door")
        release.kubectl("delete", "fleets", "--all")
        self.assertEqual(self.cameras_in_use("gw1"), [], "the finalizer was removed too early")
        release.wait_for_state("Task", "door", "pending", "site")
        release.wait_for("objects are left", lambda: "tideline-fleet" not in release.kubectl("get", "leases,configmaps"))

        release.helm("uninstall", "tideline")
        release.wait_for("pods are left", lambda: not release.kubectl("get", "pods,roles,deployments,daemonsets", "-o", "name"))
        self.assertEqual({pod.name: pod.exit_codes for pod in pods}, {pod.name: [0] for pod in pods})
        self.assertEqual([line for pod in pods for line in pod.lines if CAMERA_PASSWORD in line], [])
        self.assert_nothing_forbidden()

    def status(self, machine, *options):
        pod = next(pod for pod in self.release.pods("edge") if pod.spec["nodeName"] == machine)
        path = cluster.folder / "node.json"
        write_json(path, {"version": 2, "nodes": [{"name": machine, "tier": "edge", "address": f"{pod.address}:7411"}]})
        return run(TIDELINE, "status", path, "-o", "json", *options).json()["nodes"][0]

    def cameras_in_use(self, machine):
        streams = self.status(machine, "--trust", cluster.folder / "node").get("stream_list", [])
        return [stream["camera"] for stream in streams if stream["state"] != "paused"]

    def check_that_nodes_need_a_certificate(self):
        self.assertEqual(self.cameras_in_use("gw1"), ["door"])
        with self.assertRaisesRegex(Failure, "exit code 6"):
            self.status("gw1")

    def check_that_an_idle_fleet_writes_only_its_lease(self):
        def is_idle():
            before = self.release.writes()
            time.sleep(10)
            return set(self.release.writes() - before) == {"leases"}

        self.release.wait_for("the operator keeps writing more than the Lease", is_idle, 60)


class Upgrade(Scenario):
    def test_pods_are_replaced(self):
        self.start_example()
        values = {}
        for component, change in (("operator", {"leaseSeconds": 9}), ("edge", {"cameras": {"new": "http://cameras.example/x"}})):
            values[component] = change
            old = self.release.pods(component)
            self.release.install(values, "upgrade")
            self.release.wait_for(f"the {component} pods are not replaced", lambda old=old: all(pod.exit_codes for pod in old))
            self.assertEqual([pod.exit_codes for pod in old], [[0], [0]])
            self.wait_for_events("door", "yard")
            # A gateway's results end with its pod.
            self.assert_events("door", "yard", complete=component == "operator")


class Scaling(Scenario):
    def test_a_new_replica_takes_a_refused_task_and_a_terminating_one_is_drained(self):
        # Memory is the scarce resource, because measured times vary. A cloud node holds one model, and a gateway none.
        release = self.release
        release.install({"edge": {"podAnnotations": {"tideline.example/memory": "500kB"}},
                         "cloud": {"podAnnotations": {"tideline.example/memory": "5MB"}, "moveSeconds": 30}})
        fleet, door, yard = (each["spec"] for each in yaml.safe_load_all((EXAMPLE / "fleet.yaml").read_text()))
        fleet["models"] = [{**fleet["models"][0], "name": name,
                            **cluster.web.publish(f"{name}.onnx", frames.large_detector(width))}
                           for name, width in (("a", 16000), ("b", 16001))]
        release.create("Fleet", "site", **fleet)
        release.create("Task", "door", **{**door, "model": "a"})
        self.wait_for_events("door")
        release.create("Task", "yard", **{**yard, "model": "b"})
        reason = release.wait_for_state("Task", "yard", "refused", "memory")["reason"]
        self.assertIn(reason, self.row("tasks", "yard"))
        release.wait_for("the unmet demand is not 5/s",
                         lambda: metric(release.leader("site").address, "fleet_unmet_requests_per_second") == 5)

        release.kubectl("scale", "deployment/tideline-cloud", "--replicas=2")
        self.wait_for_events("yard")
        servers = {name: release.wait_for_state("Task", name, "running")["nodes"][-1] for name in ("door", "yard")}
        self.assertCountEqual(servers.values(), [pod.name for pod in release.pods("cloud")])
        self.assertEqual(metric(release.leader("site").address, "fleet_unmet_tasks"), 0)

        release.kubectl("scale", "deployment/tideline-cloud", "--replicas=3")
        release.kubectl("rollout", "status", "--timeout=180s", "deployment/tideline-cloud")
        leaving = next(pod for pod in release.pods("cloud") if pod.name == servers["door"])
        release.kubectl("annotate", "pod", leaving.name, "controller.kubernetes.io/pod-deletion-cost=-1")
        release.kubectl("scale", "deployment/tideline-cloud", "--replicas=2")
        release.wait_for("door does not move", lambda: leaving.name not in self.events("door")[-1].event["nodes"])
        self.assertFalse([line for line in leaving.lines if "draining" in line], "door has moved only after SIGTERM")
        release.wait_for("the pod does not exit", lambda: leaving.exit_codes)
        self.assertEqual(leaving.exit_codes, [0])
        self.wait_for_events("door", "yard")
        self.assert_events("door", "yard")


class Takeover(Scenario):
    def start(self):
        self.start_example()
        self.release.create("Task", "hall", **HALL)
        self.wait_for_events("hall")
        self.release.kubectl("rollout", "status", "--timeout=120s", "deployment/tideline-operator")
        return self.release.leader("site"), self.release.wait_for_state("Fleet", "site", "running")["term"]

    def take_over(self, leader, term, number):
        leader.container.signal(number)
        began = time.monotonic()
        self.wait_for_events("door", "yard", "hall")
        seconds = time.monotonic() - began
        print(f"\nevents flow again {seconds:.1f} s after {number.name}", flush=True)
        self.assertLess(seconds, TAKEOVER_S)
        self.assertNotEqual(self.release.leader("site"), leader)
        self.release.wait_for("the term has not risen", lambda: self.release.get("Fleet", "site")["status"]["term"] == term + 1)

    def check(self, since=0):
        self.wait_for_events("door", "yard", "hall")
        self.assert_events("door", "yard")
        self.assert_events("hall", complete=False)
        self.assert_nothing_forbidden(since)


class LeaderKilled(Takeover):
    def test_the_standby_takes_over(self):
        self.take_over(*self.start(), signal.SIGKILL)
        self.check()


class LeaderFrozen(Takeover):
    def test_the_standby_takes_over_and_the_old_leader_yields(self):
        leader, term = self.start()
        self.take_over(leader, term, signal.SIGSTOP)
        leader.container.signal(signal.SIGCONT)
        self.release.wait_for("the old leader still leads", lambda: metric(leader.address, "operator_leader") == 0)
        time.sleep(10)
        self.assertEqual(self.release.get("Fleet", "site")["status"]["term"], term + 1)
        self.assertEqual(leader.exit_codes, [])
        self.check()


class SpoolLost(Takeover):
    def test_events_outlive_a_leader_that_could_not_deliver_them(self):
        leader, _ = self.start()
        cluster.broker.server.stop(signal.SIGTERM)
        try:
            self.release.wait_for("the leader has no backlog", lambda: metric(leader.address, "sink_backlog_events") > 20)
            self.release.kubectl("delete", "pod", leader.name, "--force", "--grace-period=0")
            self.release.wait_for("the leader does not exit", lambda: leader.exit_codes)
        finally:
            cluster.broker.server.start()
        self.check()


class ApiServerDown(Takeover):
    def test_inference_goes_on(self):
        self.start()
        pods = self.release.pods()
        self.assert_nothing_forbidden()
        with cluster.control.api_server_down():
            for _ in range(6):
                frame = cluster.clock.frame()
                time.sleep(10)
                newest = {task: cluster.arrivals.newest["site", task] for task in CAMERAS}
                self.assertGreater(min(newest.values()), frame, f"no events for 10 s: {newest}")
        # A starting API server forbids requests until it has loaded the roles.
        until_ready = len(self.release.requests())
        self.release.create("Task", "later", **TASK)
        self.release.wait_for_state("Task", "later", "running")
        self.check(since=until_ready)
        self.assertEqual([pod.name for pod in pods if pod.exit_codes], [])


class InvalidResources(Scenario):
    def test_each_gets_its_cause_and_disturbs_no_other(self):
        release = self.release
        self.start_example()
        for spec, cause in (({"rate": "fast"}, "spec.rate"), ({"deadline": None}, "spec.deadline"),
                            ({"priority": 1001}, "spec.priority"), ({"events": [{"topic": "a"}]}, "needs one of mqtt")):
            with self.subTest(spec), self.assertRaisesRegex(ApiError, f"422.*{cause}"):
                release.create("Task", "bad", **{**TASK, **spec})
        cases = {"no-fleet": ({"fleet": "absent"}, "pending", "absent"),
                 "no-node": ({"source": "gw9"}, "pending", "gw9"),
                 "no-model": ({"model": "faces"}, "invalid", "faces"),
                 "no-camera": ({"frames": {"camera": "attic"}}, "down", "attic"),
                 "no-secret": ({"events": [{"post": HOOK, "token_file": "absent/key"}]}, "invalid", "absent"),
                 "shares": ({"source": {"gw1": 0.5, "gw2": 0.1}}, "invalid", "add up"),
                 "codec": ({"codec": "zip"}, "invalid", "zip"),
                 "too-fast": ({"deadline": "1us"}, "refused", "deadline")}
        for name, (spec, _, _) in cases.items():
            release.create("Task", name, **{**TASK, **spec})
        for name, (_, state, cause) in cases.items():
            with self.subTest(name):
                release.wait_for_state("Task", name, state, cause)
        release.edit("Task", "codec", codec=None)
        self.assertNotIn("reason", release.wait_for_state("Task", "codec", "running"))

        site = release.get("Fleet", "site")["spec"]
        release.create("Fleet", "other", **{**site, "models": [{**site["models"][0], "sha256": "0" * 64}]})
        release.create("Task", "wrong-hash", **{**TASK, "fleet": "other"})
        release.wait_for_state("Task", "wrong-hash", "pending", "(?i)sha-?256")
        self.assertNotEqual(release.leader("other"), release.leader("site"), "fleets are not spread over the coordinators")

        release.edit("Fleet", "site", policy="cheapest")
        release.wait_for_state("Fleet", "site", "invalid", "cheapest")
        self.wait_for_events("door", "yard")
        release.edit("Fleet", "site", policy=None)
        release.wait_for_state("Fleet", "site", "degraded")
        self.wait_for_events("door", "yard")
        self.assert_events("door", "yard")
        self.assertEqual([pod.name for pod in release.pods() if pod.exit_codes], [])


class FilesAndCommands(Scenario):
    def test_resources_cannot_name_them(self):
        # The files are the operator pod's own.
        release = self.release
        self.start_example()
        secret = "/etc/tideline/secrets/broker/password"
        for sink in ({"command": "touch /tmp/ran"}, {"file": "/tmp/ran"}, {"pictures": "/tmp/ran"},
                     {"post": HOOK, "token_file": secret}, {"post": HOOK, "token_file": "../trust/key.pem"}):
            with self.subTest(sink):
                with self.assertRaisesRegex(ApiError, "422"):
                    release.create("Task", "bad", **TASK, events=[sink])
                with self.assertRaisesRegex(ApiError, "422"):
                    release.edit("Fleet", "site", events=[sink])
        site = release.get("Fleet", "site")["spec"]
        with self.assertRaisesRegex(ApiError, "422"):
            release.edit("Fleet", "site", models=[{**site["models"][0], "url": f"file://{secret}"}])

        specs = [{"frames": source} for source in (
            {"command": "touch /tmp/ran"}, "/tmp/clip.mp4", "clip.mp4", "/dev/video0", f"file://{secret}", {"file": secret},
            {"address": "/tmp/clip.mp4"}, {"listen": "127.0.0.1:5000"}, "http://cameras.example/${HOSTNAME}",
            {"address": "http://cameras.example/door", "user": "viewer", "password_file": secret})]
        specs += [{"events": [{"post": HOOK + "/${HOSTNAME}"}]}, {"events": [{"post": HOOK, "token_file": "broker/.."}]}]
        for number, spec in enumerate(specs):
            release.create("Task", f"bad-{number}", **TASK, **spec)
        for number, spec in enumerate(specs):
            with self.subTest(spec):
                release.wait_for_state("Task", f"bad-{number}", "invalid", ".")
        config = site["models"][0]["config"].replace("[person, car, cat, dog, bird, bus, boat, horse]", secret)
        release.create("Fleet", "other", **{**site, "models": [{**site["models"][0], "config": config}]})
        release.create("Task", "labels", **{**TASK, "fleet": "other"})
        release.wait_for("a model may name a file of the pod",
                         lambda: "labels" in release.get("Fleet", "other").get("status", {}).get("reason", ""))
        self.assertNotEqual(release.get("Task", "labels").get("status", {}).get("state"), "running")
        self.assertEqual([pod.name for pod in release.pods("operator") if (pod.folder / "tmp/ran").exists()], [])
        self.wait_for_events("door", "yard")
        self.assert_events("door", "yard")


class Permissions(Scenario):
    def test_the_role_suffices_and_allows_nothing_else(self):
        release, namespace = self.release, self.release.namespace
        self.start_example()
        self.rotate_tokens()
        release.create("Task", "later", **{**TASK, "frames": {"camera": "yard"}})
        release.wait_for_state("Task", "later", "running")
        release.edit("Task", "later", model="faces")
        release.wait_for_state("Task", "later", "invalid", "last valid spec")
        release.wait_for("the last valid spec is not stored", lambda: release.get("Task", "later")["metadata"].get("annotations"))
        self.assert_nothing_forbidden()
        rules = release.api("GET", f"/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}/roles/tideline-operator")["rules"]
        granted = {(resource, verb) for rule in rules for resource in rule["resources"] for verb in rule["verbs"]}
        used = {("/".join(filter(None, map(entry["objectRef"].get, ("resource", "subresource")))), entry["verb"])
                for entry in release.requests()}
        self.assertEqual(granted, used)

        [token] = release.pods("operator")[0].folder.glob("kube-api-access-*/token")
        operator = Api(cluster.control.folder / "tls.crt", token.read_text())
        core = f"/api/v1/namespaces/{namespace}"
        for method, path in (("GET", f"{core}/secrets/cameras"), ("GET", f"{core}/secrets"), ("POST", f"{core}/pods"),
                             ("DELETE", f"{core}/pods/{release.pods('edge')[0].name}"), ("GET", "/api/v1/nodes"),
                             ("GET", "/api/v1/namespaces/default/pods"), ("GET", "/apis/tideline.example/v1alpha1/tasks"),
                             ("DELETE", f"{release.resources}/tasks/door"), ("DELETE", f"{release.resources}/fleets/site")):
            with self.subTest(f"{method} {path}"), self.assertRaisesRegex(ApiError, "403"):
                operator(method, path, {} if method in ("POST", "PATCH") else None)
        self.assertEqual([pod.name for pod in release.pods("edge") + release.pods("cloud") if [*pod.folder.glob("*/token")]], [])

    def rotate_tokens(self):
        """A new service account invalidates the old tokens, once the API server's cache of 10 s has expired."""
        self.release.kubectl("delete", "serviceaccount", "tideline-operator")
        self.release.kubectl("create", "serviceaccount", "tideline-operator")
        for pod in self.release.pods("operator"):
            pod.write_volumes()
        time.sleep(12)


class Values(Scenario):
    def test_mistakes_are_named(self):
        for values, cause in (({"image": ""}, "set `image`"), ({"edge": {"camera": {}}}, "camera"),
                              ({"cloud": {"replicas": -1}}, "replicas"),
                              ({"edge": {"cameras": None, "sinks": {"a": {"post": HOOK}}}}, "needs edge.cameras")):
            with self.subTest(values), self.assertRaisesRegex(Failure, f"Error(.|\n)*{cause}"):
                self.release.install(values)


class WithoutTls(Scenario):
    def test_a_node_publishes_by_itself(self):
        # Also the values that the other scenarios leave at their defaults.
        folder = "/etc/tideline/secrets/broker"
        sink = {"mqtt": "broker.example:8883", "topic": "node/{task}", "ca": f"{folder}/ca.crt", "user": "tideline",
                "password_file": f"{folder}/password"}
        self.start_example({"tls": {"enabled": False}, "cloud": {"replicas": None}, "operator": {"replicas": 1},
                            "edge": {"secrets": ["broker"], "sinks": {"local": sink}, "workers": 1,
                                     "nodeSelector": {"tideline.example/tier": "edge", "kubernetes.io/os": "linux"}}})
        self.release.edit("Task", "door", events=[{"node_sink": "local"}])
        self.wait_for_events("door", topic="node")
        [operator] = self.release.pods("operator")
        self.release.kubectl("scale", "deployment/tideline-operator", "--replicas=0")
        self.release.wait_for("the operator does not exit", lambda: operator.exit_codes)
        self.wait_for_events("door", topic="node")


if __name__ == "__main__":
    enter_namespaces()
    print(f"The output of all processes goes to {LOG}", flush=True)
    unittest.main(verbosity=2)
