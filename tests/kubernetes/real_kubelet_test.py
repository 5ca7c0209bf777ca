#!/usr/bin/env -S python3 -B
"""The Kubernetes guide on one machine with a real kubelet, from the Secrets to `helm uninstall`. See README.md.

The commands are read from the guide. The example's second gateway is absent, and the cloud node shares the first one's machine.
"""
import json
import os
import sys
import unittest

import machine
from cluster import API_VERSION, TIDELINE, EmptyCluster, metric
from control_plane import PROGRAMS, enter_namespaces
from harness import ROOT, run, write_json
from surroundings import BROKER_PASSWORD, CAMERA_PASSWORD, CAMERAS

import frames

sys.path += [str(ROOT / "tests/guides"), str(ROOT / "tests/packages")]
from reader import code_blocks  # noqa: E402
from support import built  # noqa: E402

GUIDE = "docs/operate/kubernetes.md"
LOG = ROOT / "build/real-kubelet.log"
COMPONENTS = ("cloud", "edge", "operator")
USER = "65532"
# The machine has one core, and is an edge machine.
ONE_MACHINE = {
    "openTo": [machine.ROUTER],  # from which the test reads metrics
    "cloud": {"workers": 1, "resources": {"requests": {"cpu": "250m"}}, "affinity": {"podAntiAffinity": {}}},
    "operator": {"replicas": 1, "extraArgs": ["--profile-time=0.2"]}}
REPLACEMENTS = {"CAMERA_PASSWORD=...": f"CAMERA_PASSWORD='{CAMERA_PASSWORD}'", "password=...": f"password='{BROKER_PASSWORD}'",
                "gw1 gw2": "gw1", "REGISTRY/tideline:TAG": f"{machine.IMAGE} --values one-machine.json"}
# In the guest's seconds.
TIMEOUT_S = 180


class Guide(unittest.TestCase):
    def setUp(self):
        self.cluster = cluster = self.enterContext(EmptyCluster(LOG))
        self.prepare()
        # Before the boot, because the guest's clock falls behind, and would find later certificates not yet valid.
        self.follow("tideline trust init")
        self.type("tideline trust issue ca _any-node --role node --out renewed --valid 730d")
        self.machine = self.enterContext(machine.Machine(cluster, "gw1", built("tideline_*_amd64.oci.tar")))
        self.addCleanup(self.save_logs)

    def prepare(self):
        folder = self.cluster.folder
        for name in ("deploy", "examples"):
            (folder / name).symlink_to(ROOT / name)
        (folder / "ca.crt").symlink_to(self.cluster.broker.authority)
        write_json(folder / "one-machine.json", ONE_MACHINE)
        self.type("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")

    def type(self, commands):
        environment = {**self.cluster.control.environment, "PATH": f"{TIDELINE.resolve().parent}:{PROGRAMS}:/usr/bin:/bin"}
        return run("bash", "-e", "-o", "pipefail", "-c", commands, env=environment, cwd=self.cluster.folder).stdout

    def follow(self, words):
        """The guide's one block of commands that has these words."""
        [commands] = [body for language, body in code_blocks(GUIDE) if language == "sh" and words in body]
        for old, new in REPLACEMENTS.items():
            commands = commands.replace(old, new)
        self.type(commands)

    def save_logs(self):
        """Returns the pods' output."""
        self.cluster.log("guest", self.machine.run("journalctl --no-pager -o short-monotonic -u kubelet -u containerd"))
        output = self.machine.run("find /var/log/pods -name '*.log' -exec tail -v -n +1 {} +")
        self.cluster.log("pods", output)
        return output

    def wait_for(self, what, condition):
        for _ in range(TIMEOUT_S):
            if condition():
                return
            self.machine.run("sleep 1")
        self.fail(f"{what}\n{self.type('kubectl get nodes,pods,events; kubectl get fleets,tasks || true')}")

    def pods(self):
        return {pod["metadata"]["labels"]["app.kubernetes.io/component"]: pod
                for pod in self.cluster.api("GET", "/api/v1/namespaces/default/pods")["items"]}

    def containers(self):
        return {component: status for component, pod in self.pods().items()
                for status in pod["status"].get("containerStatuses", [])}

    def process_of(self, component):
        name = self.containers()[component]["containerID"].removeprefix("containerd://")
        return self.machine.run(f"cat /run/containerd/io.containerd.runtime.v2.task/k8s.io/{name}/init.pid")

    def status(self, resource):
        return self.cluster.api("GET", f"/apis/{API_VERSION}/namespaces/default/{resource}").get("status", {})

    def wait_until_ready(self, restarts):
        expected = dict.fromkeys(COMPONENTS, (True, restarts))
        self.wait_for(f"the containers are not ready after {restarts} restarts", lambda: expected == {
            component: (status["ready"], status["restartCount"]) for component, status in self.containers().items()})

    def expect_event(self):
        """Of a frame that is captured from now on. It has needed the Secrets of the camera, the broker and mutual TLS."""
        arrivals, frame = self.cluster.arrivals, self.cluster.clock.frame()
        self.wait_for("no new event of door", lambda: arrivals.newest["site", "door"] > frame)
        last = arrivals.all[-1]
        self.assertEqual(frames.boxes_of(last.event), frames.expected_boxes(CAMERAS.index("door"), last.frame), last.text)

    def install(self):
        self.wait_for("the machine is not ready", lambda: any(
            (condition["type"], condition["status"]) == ("Ready", "True")
            for node in self.cluster.api("GET", "/api/v1/nodes")["items"] for condition in node["status"]["conditions"]))
        self.follow("helm install")
        self.wait_until_ready(restarts=0)
        self.expect_event()
        self.wait_for("the fleet lacks a node", lambda: self.status("fleets/site").get("nodes") == 2)
        self.wait_for("door does not run, or yard does not wait for gw2", lambda: ["running", "pending"] == [
            self.status(f"tasks/{name}").get("state") for name in ("door", "yard")])

    def check_confinement(self):
        """As the guest's kernel reports it."""
        for component in COMPONENTS:
            with self.subTest(component):
                process = f"/proc/{self.process_of(component)}"
                lines = self.machine.run(f"cat {process}/status").splitlines()
                status = {key: values for key, *values in map(str.split, lines)}
                expected = {"Name:": ["tideline"], "Uid:": [USER] * 4, "Gid:": [USER] * 4, "CapBnd:": ["0" * 16],
                            "NoNewPrivs:": ["1"], "Seccomp:": ["2"]}
                self.assertEqual({key: status[key] for key in expected}, expected)
                lines = self.machine.run(f"cat {process}/mounts").splitlines()
                modes = {path: options[:2] for _, path, _, options, *_ in map(str.split, lines)
                         if not path.startswith(("/dev", "/proc", "/sys"))}
                # The kubelet adds /etc/hosts, which belongs to root.
                self.assertEqual({path for path in modes if modes[path] != "ro"}, {"/etc/hosts", "/tmp", "/var/lib/tideline"})
                self.assertEqual(modes["/"], "ro")
                self.assertEqual(any("serviceaccount" in path for path in modes), component == "operator")
                self.assertEqual(self.machine.run(f"stat -L -c '%a %u %g' {process}/root/etc/tideline/trust/key.pem"),
                                 f"440 0 {USER}\n")

    def renew_the_certificate(self):
        def expiry(component):
            return metric(self.pods()[component]["status"]["podIP"], "certificate_expiry_timestamp_seconds")

        before = expiry("edge")
        self.type("kubectl create secret generic tideline-node --from-file=renewed --dry-run=client -o yaml | "
                  "kubectl replace --filename -")
        self.wait_for("a node keeps its old certificate", lambda: min(expiry("edge"), expiry("cloud")) > before)
        self.wait_until_ready(restarts=0)
        self.assertEqual([event["message"] for event in self.cluster.api("GET", "/api/v1/namespaces/default/events")["items"]
                          if "Liveness" in event["message"]], [])

    def restart_the_containers(self):
        """They find their volumes as the killed processes have left them."""
        self.machine.run("kill -KILL " + " ".join(map(self.process_of, COMPONENTS)))
        self.wait_until_ready(restarts=1)
        self.expect_event()

    def uninstall(self):
        self.assertNotIn(CAMERA_PASSWORD, self.save_logs())
        self.machine.run("systemd-run --unit exits ctr --namespace k8s.io events")
        names = [status["containerID"].removeprefix("containerd://") for status in self.containers().values()]
        self.follow("helm uninstall")
        self.wait_for("pods are left", lambda: not self.pods())
        lines = self.machine.run("journalctl --no-pager -o cat -u exits").splitlines()
        exits = [json.loads(line.partition(" /tasks/exit ")[2]) for line in lines if " /tasks/exit " in line]
        self.assertEqual({each["id"]: each.get("exit_status", 0) for each in exits if each["id"] in names},
                         dict.fromkeys(names, 0))

    def test_the_guide(self):
        for step in (self.install, self.check_confinement, self.renew_the_certificate, self.restart_the_containers,
                     self.uninstall):
            print(step.__name__.replace("_", " "), file=sys.stderr)
            step()


if __name__ == "__main__":
    if os.geteuid() == 0:
        machine.disk()
    enter_namespaces()
    print(f"The output of all processes goes to {LOG}", flush=True)
    unittest.main()
