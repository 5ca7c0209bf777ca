"""The test cluster with its surroundings, and one installation of the chart in it."""
import collections
import contextlib
import http.client
import os
import pathlib
import re
import tempfile
import time

from container import POD_ADDRESSES, Image
from control_plane import HOST, ApiError, ControlPlane
from harness import ROOT, TIMEOUT_S, Failure, run, wait_for, write_json
from kubelet import Kubelet
from surroundings import BROKER_PASSWORD, CAMERA_PASSWORD, HOSTS, TlsBroker, Web

import frames
from receivers import Arrivals

CHART = ROOT / "deploy/helm/tideline"
EXAMPLE = ROOT / "examples/kubernetes"
API_VERSION = "tideline.example/v1alpha1"
TIDELINE = pathlib.Path(os.environ.get("TIDELINE_PROGRAMS", ROOT / "build/release/bin"), "tideline")


class EmptyCluster(contextlib.ExitStack):
    """The control plane and the surroundings, without machines. Needs control_plane.enter_namespaces()."""

    def __init__(self, log_path):
        super().__init__()
        self.clock, self.arrivals = frames.Clock(), Arrivals()
        log_path.parent.mkdir(parents=True, exist_ok=True)
        # Never closed: the readers of child processes may outlive the cluster for a moment.
        self.log_file = open(log_path, "w", buffering=1)
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="tideline-kubernetes-")))
        self.folder.chmod(0o755)
        self.web = self.enter_context(contextlib.closing(Web(self.clock)))
        self.broker = self.enter_context(contextlib.closing(TlsBroker(self.folder / "broker", self.arrivals, self.log)))
        self.broker.start()
        self.control = self.enter_context(ControlPlane(self.folder / "control", self.log))
        self.api = self.control.api

    def log(self, name, line):
        self.log_file.write(f"[frame {self.clock.frame()}] {name}: {line}\n")


class Cluster(EmptyCluster):
    """Its machines are stand-ins: gw1 to gwN, and two servers."""

    def __init__(self, log_path, gateways=2):
        super().__init__(log_path)
        self.gateways = 0
        image = self.enter_context(contextlib.closing(Image(self.folder / "image")))
        self.kubelet = self.enter_context(contextlib.closing(Kubelet(self.api, image, self.folder / "pods", HOSTS, self.log)))
        for name in ("server1", "server2"):
            self.kubelet.add_machine(name, {})
        self.add_gateways(gateways)
        run(TIDELINE, "trust", "init", "ca", cwd=self.folder)
        run(TIDELINE, "trust", "issue", "ca", "_any-node", "--role", "node", "--out", "node", cwd=self.folder)
        run(TIDELINE, "trust", "issue", "ca", "operator", "--role", "caller", "--out", "operator", cwd=self.folder)

    def add_gateways(self, total):
        while self.gateways < total:
            self.gateways += 1
            self.kubelet.add_machine(f"gw{self.gateways}", {"tideline.example/tier": "edge"})


class Release:
    """The chart in a namespace of its own, where the API server enforces the `restricted` Pod Security Standard."""

    def __init__(self, cluster, namespace):
        self.cluster, self.namespace, self.api = cluster, namespace, cluster.api
        self.resources = f"/apis/{API_VERSION}/namespaces/{namespace}"
        self.api("POST", "/api/v1/namespaces",
                 {"metadata": {"name": namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        secrets = {"tideline-node": [f"--from-file={cluster.folder}/node"],
                   "tideline-operator": [f"--from-file={cluster.folder}/operator"],
                   "cameras": [f"--from-literal=CAMERA_PASSWORD={CAMERA_PASSWORD}"],
                   "broker": [f"--from-file={cluster.broker.authority}", f"--from-literal=password={BROKER_PASSWORD}"]}
        for name, options in secrets.items():
            self.kubectl("create", "secret", "generic", name, *options)

    def kubectl(self, *arguments, **options):
        return self.cluster.control.kubectl("--namespace", self.namespace, *arguments, **options)

    def helm(self, *arguments):
        return self.cluster.control.helm("--namespace", self.namespace, *arguments)

    def install(self, values=None, command="install"):
        """With the example's values, then `values`, and short profiles."""
        path = self.cluster.folder / "values.json"
        # The test reads metrics from HOST, and pods without TLS call each other.
        write_json(path, {"image": "localhost/tideline", "openTo": [HOST, str(POD_ADDRESSES)], **(values or {})})
        self.helm(command, "tideline", CHART, "--values", EXAMPLE / "values.yaml", "--values", path, "--set",
                  "operator.extraArgs={--profile-time=0.2}")

    def resource(self, kind, name, **spec):
        return {"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec}

    def create(self, kind, name, **spec):
        return self.api("POST", f"{self.resources}/{kind.lower()}s", self.resource(kind, name, **spec))

    def edit(self, kind, name, **spec):
        return self.api("PATCH", f"{self.resources}/{kind.lower()}s/{name}", {"spec": spec})

    def get(self, kind, name):
        return self.api("GET", f"{self.resources}/{kind.lower()}s/{name}")

    def wait_for(self, what, condition, timeout_s=TIMEOUT_S):
        def holds():
            if self.cluster.kubelet.faults:
                raise Failure("\n".join(self.cluster.kubelet.faults))
            return condition() or time.sleep(0.2)

        def describe():
            return f"{what() if callable(what) else what}\n{self.kubectl('get', 'pods,fleets,tasks')[:5000]}"

        return wait_for(describe, holds, timeout_s)

    def wait_for_state(self, kind, name, state, reason=""):
        """Of the present spec. `reason`: a regular expression. Returns the status."""
        def status():
            resource = self.get(kind, name)
            found = resource.get("status", {})
            is_current = found.get("observedGeneration") == resource["metadata"]["generation"]
            return is_current and found["state"] == state and re.search(reason, found.get("reason", "")) and found

        return self.wait_for(f"{kind} {name} is not {state} ({reason})", status)

    def pods(self, component=None):
        return self.cluster.kubelet.running(self.namespace, **({"component": component} if component else {}))

    def lease(self, fleet):
        return self.api("GET", f"/apis/coordination.k8s.io/v1/namespaces/{self.namespace}/leases/tideline-fleet-{fleet}")["spec"]

    def leader(self, fleet):
        holder = self.lease(fleet)["holderIdentity"]
        return next(pod for pod in self.pods("operator") if pod.name == holder)

    def requests(self):
        """The operator's, from the audit log."""
        account = f"system:serviceaccount:{self.namespace}:tideline-operator"
        return [entry for entry in self.cluster.control.audit() if entry["user"].get("username") == account]

    def writes(self):
        """So far, by resource."""
        return collections.Counter(entry["objectRef"]["resource"] for entry in self.requests()
                                   if entry["verb"] not in ("get", "list", "watch"))

    def close(self):
        self.api("DELETE", f"/api/v1/namespaces/{self.namespace}")
        for pod in list(self.cluster.kubelet.pods.values()):
            if pod.metadata["namespace"] == self.namespace:
                pod.delete(0)
        wait_for("pods are left", lambda: not self.pods())
        # No operator is left to remove the finalizers. The definitions may not be installed, or a Fleet may just have gone.
        with contextlib.suppress(ApiError):
            for fleet in self.api("GET", f"{self.resources}/fleets")["items"]:
                self.api("PATCH", f"{self.resources}/fleets/{fleet['metadata']['name']}", {"metadata": {"finalizers": None}})


def metric(address, name):
    """The sum over all labels."""
    with contextlib.closing(http.client.HTTPConnection(address, 9411, timeout=60)) as connection:
        connection.request("GET", "/metrics")
        values = re.findall(rf"^tideline_{name}(?:{{.*}})? (\S+)$", connection.getresponse().read().decode(), re.M)
    if not values:
        raise Failure(f"the pod at {address} has no metric tideline_{name}")
    return sum(map(float, values))
