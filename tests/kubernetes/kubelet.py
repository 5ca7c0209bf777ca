"""A stand-in for the kubelets of all machines: runs each scheduled pod, and reports its status to the API server.

It implements what the chart uses: environment, volumes, probes, restarts and graceful termination. A pod that asks for more is a
fault of the test. Resource limits are not enforced.
"""
import base64
import contextlib
import datetime
import http.client
import os
import re
import shutil
import signal
import socket
import threading
import time
import traceback

from container import Container, Network
from control_plane import HOST, PORT, UNAVAILABLE, ApiError
from harness import Failure

CONTAINER_KEYS = {"name", "image", "imagePullPolicy", "command", "args", "env", "envFrom", "ports", "volumeMounts", "resources",
                  "securityContext", "startupProbe", "readinessProbe", "livenessProbe", "lifecycle", "terminationMessagePath",
                  "terminationMessagePolicy"}
# The kubelet's first delay before it restarts a container.
RESTART_DELAY_S = 10
TICK_S = 0.25


def now():
    return datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def expand(text, variables):
    return re.sub(r"\$\$|\$\((\w+)\)", lambda match: variables.get(match[1], match[0]) if match[1] else "$", text)


class Probe:
    def __init__(self, spec, ports):
        self.spec, self.ports, self.failures, self.has_passed = spec, ports, 0, not spec
        self.due = time.monotonic() + (spec or {}).get("initialDelaySeconds", 0)

    def passes(self, address):
        action = self.spec.get("tcpSocket") or self.spec["httpGet"]
        target = address, self.ports.get(action["port"], action["port"])
        try:
            if "tcpSocket" in self.spec:
                socket.create_connection(target, self.spec["timeoutSeconds"]).close()
                return True
            with contextlib.closing(http.client.HTTPConnection(*target, timeout=self.spec["timeoutSeconds"])) as connection:
                connection.request("GET", action["path"])
                return 200 <= connection.getresponse().status < 400
        except (OSError, http.client.HTTPException):
            return False

    def poll(self, address):
        if self.spec and time.monotonic() >= self.due:
            self.due = time.monotonic() + self.spec["periodSeconds"]
            self.failures = 0 if self.passes(address) else self.failures + 1
            self.has_passed |= self.failures == 0

    def has_failed(self):
        return bool(self.spec) and self.failures >= self.spec["failureThreshold"]


class Pod(threading.Thread):
    def __init__(self, kubelet, pod):
        super().__init__(daemon=True, name=pod["metadata"]["name"])
        self.kubelet, self.api, self.metadata, self.spec = kubelet, kubelet.api, pod["metadata"], pod["spec"]
        self.base = f"/api/v1/namespaces/{self.metadata['namespace']}"
        self.folder = kubelet.folder / self.metadata["uid"]
        self.container, self.address, self.reported, self.started_at = None, None, None, None
        self.exit_codes, self.lines = [], []
        self.is_deleted = threading.Event()
        self.deadline = None  # of the grace period

    def delete(self, grace_s):
        self.deadline = min(self.deadline or float("inf"), time.monotonic() + grace_s)
        self.is_deleted.set()

    def log(self, line):
        self.lines.append(line)
        self.kubelet.log(self.name, line)

    def run(self):
        try:
            [spec] = self.spec["containers"]
            if unknown := spec.keys() - CONTAINER_KEYS | self.spec.keys() & {"initContainers", "hostNetwork"}:
                raise Failure(f"not implemented: {unknown}")
            with self.kubelet.network.attach() as (namespace, self.address):
                while not self.is_deleted.is_set():
                    if self.start_container(spec, namespace):
                        self.supervise(spec)
                        self.is_deleted.wait(RESTART_DELAY_S)
                    else:
                        self.is_deleted.wait(1)
            self.remove()
        except Exception:
            self.kubelet.faults.append(f"{self.name}: {traceback.format_exc()}")

    def start_container(self, spec, namespace):
        """False while a Secret is missing. Restarts need no API server."""
        image, context = self.kubelet.image, {**self.spec.get("securityContext", {}), **spec.get("securityContext", {})}
        if not self.exit_codes:
            try:
                self.variables = self.environment(spec)
                self.write_volumes()
            except UNAVAILABLE as error:
                self.log(f"waiting: {error}")
                return False
        command = spec.get("command", image.entrypoint) + spec.get("args", [] if "command" in spec else image.arguments)
        mounts = [(self.kubelet.hosts, "/etc/hosts", True)]
        for mount in spec.get("volumeMounts", []):
            mounts.append((self.folder / mount["name"] / mount.get("subPath", ""), mount["mountPath"], mount.get("readOnly")))
        self.container = Container(image, namespace, [expand(word, self.variables) for word in command], self.variables, mounts,
                                   context.get("runAsUser", image.user), context.get("runAsGroup", image.group),
                                   [context["fsGroup"]] if "fsGroup" in context else [], self.log)
        self.started_at = now()
        return True

    def field(self, path):
        return {"metadata.name": self.name, "metadata.namespace": self.metadata["namespace"],
                "spec.nodeName": self.spec["nodeName"], "status.podIP": self.address}[path]

    def data(self, kind, name, is_optional=False):
        try:
            data = self.api("GET", f"{self.base}/{kind}/{name}").get("data", {})
        except ApiError as error:
            if error.code != 404 or not is_optional:
                raise
            return {}
        return {key: base64.b64decode(value) if kind == "secrets" else value.encode() for key, value in data.items()}

    def environment(self, spec):
        variables = {"HOSTNAME": self.name, "KUBERNETES_SERVICE_HOST": HOST, "KUBERNETES_SERVICE_PORT": str(PORT)}
        for source in spec.get("envFrom", []):
            secret = self.data("secrets", source["secretRef"]["name"], source["secretRef"].get("optional"))
            variables.update({source.get("prefix", "") + key: value.decode() for key, value in secret.items()})
        for entry in spec.get("env", []):
            variables[entry["name"]] = (self.field(entry["valueFrom"]["fieldRef"]["fieldPath"]) if "valueFrom" in entry
                                        else expand(entry.get("value", ""), variables))
        return variables

    def files(self, kind, source):
        if kind == "projected":
            return {path: content for each in source["sources"] for item in each.items()
                    for path, content in self.files(*item).items()}
        if kind == "downwardAPI":
            return {item["path"]: self.field(item["fieldRef"]["fieldPath"]).encode() for item in source["items"]}
        if kind == "serviceAccountToken":
            bound = {"apiVersion": "v1", "kind": "Pod", "name": self.name, "uid": self.metadata["uid"]}
            reply = self.api("POST", f"{self.base}/serviceaccounts/{self.spec['serviceAccountName']}/token",
                             {"spec": {"expirationSeconds": source["expirationSeconds"], "boundObjectRef": bound}})
            return {source["path"]: reply["status"]["token"].encode()}
        data = self.data({"secret": "secrets", "configMap": "configmaps"}[kind], source.get("secretName") or source["name"],
                         source.get("optional"))
        return {item["path"]: data[item["key"]] for item in source["items"]} if "items" in source else data

    def write_volumes(self):
        """Also the kubelet's periodic update: new files appear at once, behind the link `..data`."""
        group = self.spec.get("securityContext", {}).get("fsGroup")
        for volume in self.spec.get("volumes", []):
            [(kind, source)] = [item for item in volume.items() if item[0] != "name"]
            folder = self.folder / volume["name"]
            folder.mkdir(parents=True, exist_ok=True)
            os.chown(folder, 0, group or 0)
            if kind == "emptyDir":
                folder.chmod(0o2777 if group else 0o777)
                continue
            files, version = self.files(kind, source), folder / f"..{time.time_ns()}"
            version.mkdir()
            for path, content in files.items():
                (version / path).parent.mkdir(parents=True, exist_ok=True)
                (version / path).write_bytes(content)
                os.chown(version / path, 0, group or 0)
                (version / path).chmod(source["defaultMode"] | (0o440 if group else 0))
            (folder / "..next").symlink_to(version.name)
            (folder / "..next").rename(folder / "..data")
            for name in {path.split("/")[0] for path in files}:
                if not (folder / name).is_symlink():
                    (folder / name).symlink_to(f"..data/{name}")

    def supervise(self, spec):
        """Until the container has exited."""
        ports = {port.get("name"): port["containerPort"] for port in spec.get("ports", [])}
        startup, readiness, liveness = (Probe(spec.get(kind + "Probe"), ports) for kind in ("startup", "readiness", "liveness"))
        while self.container.process.poll() is None:
            if self.is_deleted.wait(TICK_S):
                self.report(is_ready=False)
                self.terminate(spec, lambda: self.deadline)
                break
            for probe in (readiness, liveness) if startup.has_passed else (startup,):
                probe.poll(self.address)
            self.report(is_ready=startup.has_passed and readiness.has_passed and not readiness.has_failed())
            if startup.has_failed() or liveness.has_failed():
                self.log("the kubelet restarts the container, which has failed its probe")
                end = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
                self.terminate(spec, lambda end=end: min(end, self.deadline or end))
        self.exit_codes.append(self.container.process.wait())
        self.log(f"exit code {self.exit_codes[-1]}")
        if self.exit_codes[-1] not in (0, 128 + signal.SIGKILL):
            self.kubelet.faults.append("\n".join([f"{self.name} has crashed:", *self.lines[-10:]]))
        self.container = None
        self.report(is_ready=False)

    def terminate(self, spec, deadline):
        def wait(until):
            while self.container.process.poll() is None and time.monotonic() < min(until, deadline()):
                time.sleep(0.05)

        if hook := spec.get("lifecycle", {}).get("preStop"):
            wait(time.monotonic() + hook["sleep"]["seconds"])
        self.container.signal(signal.SIGTERM)
        wait(float("inf"))
        self.container.signal(signal.SIGKILL)

    def report(self, is_ready):
        """A status that the API server has missed is sent with the next call."""
        status = is_ready, self.container is not None, len(self.exit_codes)
        if status == self.reported:
            return
        [spec] = self.spec["containers"]
        state = {"running": {"startedAt": self.started_at}} if self.container else {"waiting": {"reason": "CrashLoopBackOff"}}
        conditions = [{"type": kind, "status": str(value), "lastTransitionTime": now()} for kind, value in
                      {"PodScheduled": True, "Initialized": True, "ContainersReady": is_ready, "Ready": is_ready}.items()]
        with contextlib.suppress(*UNAVAILABLE):
            self.api("PATCH", f"{self.base}/pods/{self.name}/status", {"status": {
                "phase": "Running", "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": conditions,
                "containerStatuses": [{"name": spec["name"], "image": spec["image"], "imageID": "", "ready": is_ready,
                                       "restartCount": len(self.exit_codes), "state": state}]}})
            self.reported = status

    def remove(self):
        shutil.rmtree(self.folder, ignore_errors=True)
        while not self.kubelet.is_closed:
            try:
                self.api("DELETE", f"{self.base}/pods/{self.name}",
                         {"gracePeriodSeconds": 0, "preconditions": {"uid": self.metadata["uid"]}})
                return
            except UNAVAILABLE as error:
                if isinstance(error, ApiError) and error.code in (404, 409):
                    return
                time.sleep(1)


class Kubelet:
    def __init__(self, api, image, folder, hosts, log):
        """`hosts`: the address of each host name that pods can resolve."""
        self.api, self.image, self.folder, self.log = api, image, folder, log
        self.network, self.pods, self.faults, self.is_closed = Network(), {}, [], False
        folder.mkdir()
        self.hosts = folder / "hosts"
        self.hosts.write_text("".join(f"{address} {name}\n" for name, address in {"localhost": "127.0.0.1", **hosts}.items()))
        threading.Thread(target=self.follow, daemon=True).start()

    def add_machine(self, name, labels):
        capacity = {"pods": "110", "cpu": "16", "memory": "64Gi", "ephemeral-storage": "1Ti"}
        self.api("POST", "/api/v1/nodes", {
            "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", **labels}},
            "status": {"capacity": capacity, "conditions": [{"type": "Ready", "status": "True"}]}})

    def follow(self):
        while not self.is_closed:
            with contextlib.suppress(*UNAVAILABLE):
                listed = self.api("GET", "/api/v1/pods")
                for uid in self.pods.keys() - {pod["metadata"]["uid"] for pod in listed["items"]}:
                    self.pods[uid].delete(0)
                for pod in listed["items"]:
                    self.update(pod)
                for event in self.api.watch("/api/v1/pods", listed["metadata"]["resourceVersion"]):
                    if event["type"] == "ERROR":
                        break
                    self.update(event["object"], is_gone=event["type"] == "DELETED")
            time.sleep(1)

    def update(self, pod, is_gone=False):
        uid = pod["metadata"]["uid"]
        if self.is_closed or "nodeName" not in pod["spec"]:
            return
        if uid not in self.pods:
            self.pods[uid] = Pod(self, pod)
            self.pods[uid].start()
        if is_gone or "deletionTimestamp" in pod["metadata"]:
            self.pods[uid].delete(0 if is_gone else pod["metadata"]["deletionGracePeriodSeconds"])

    def running(self, namespace, **labels):
        """The pods whose container runs. `labels`: those of app.kubernetes.io."""
        return [pod for pod in list(self.pods.values()) if pod.container and pod.metadata["namespace"] == namespace
                and all(pod.metadata["labels"].get(f"app.kubernetes.io/{key}") == value for key, value in labels.items())]

    def close(self):
        self.is_closed = True
        for pod in list(self.pods.values()):
            pod.delete(0)
        for pod in list(self.pods.values()):
            pod.join(30)
