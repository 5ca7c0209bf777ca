"""A real Kubernetes control plane in the test's own network namespace: etcd, API server, controller manager and scheduler."""
import contextlib
import http.client
import json
import os
import secrets
import signal
import ssl
import sys

from harness import ROOT, Service, run, wait_for, write_json

sys.path.append(str(ROOT / "tests/chaos"))

PROGRAMS = ROOT / "build/third_party/kubernetes/bin"
# An address of the namespace's loopback interface. Unlike 127.0.0.1, pods can reach it. The Service `kubernetes` has the same
# address and port, so pods need no kube-proxy.
SERVICE_ADDRESSES, HOST, PORT = "192.0.2.0/24", "192.0.2.1", 443
CONTROLLERS = "deployment,replicaset,daemonset,garbagecollector,serviceaccount,namespace,root-ca-cert-publisher,disruption"


def enter_namespaces():
    """Runs this program again with its own network, mounts and process ids, so that nothing outside is reachable and no child
    outlives it."""
    if os.getpid() != 1 or not os.environ.pop("TIDELINE_IN_NAMESPACES", None):
        if os.geteuid() != 0:
            sys.exit("the Kubernetes tests need root, for their namespaces")
        if not (PROGRAMS / "kube-apiserver").exists():
            sys.exit("the control plane is missing; run tools/setup kubernetes")
        environment = {**os.environ, "TIDELINE_IN_NAMESPACES": "1", "PATH": os.environ["PATH"] + ":/usr/sbin"}
        os.execvpe("unshare", ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", *sys.orig_argv],
                   environment)
    run("ip", "-batch", "-", input=f"link set lo up\naddress add {HOST}/24 dev lo\n")


class ApiError(Exception):
    def __init__(self, code, message):
        super().__init__(f"{code}: {message}")
        self.code = code


# What a request raises while the API server is down or starting.
UNAVAILABLE = (OSError, http.client.HTTPException, ApiError)


class Api:
    """Thread-safe."""

    def __init__(self, authority, token):
        self.context, self.token = ssl.create_default_context(cafile=authority), token

    @contextlib.contextmanager
    def open(self, method, path, body=None, timeout=60):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with contextlib.closing(http.client.HTTPSConnection(HOST, PORT, context=self.context, timeout=timeout)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body),
                               {"Authorization": f"Bearer {self.token}", "Content-Type": kind})
            response = connection.getresponse()
            if response.status >= 300:
                raise ApiError(response.status, response.read().decode())
            yield response

    def __call__(self, method, path, body=None):
        with self.open(method, path, body) as response:
            return json.load(response)

    def watch(self, path, version):
        with self.open("GET", f"{path}?watch=1&resourceVersion={version}", timeout=None) as response:
            yield from map(json.loads, response)


class ControlPlane(contextlib.ExitStack):
    """Its clients get an environment of their own, so they never see the user's kubeconfig."""

    def __init__(self, folder, log):
        super().__init__()
        self.folder, self.log = folder, log
        folder.mkdir()
        self.environment = {"PATH": "/usr/bin:/bin", "HOME": str(folder), "KUBECONFIG": str(folder / "kubeconfig")}
        self.api = Api(*self.write_credentials())
        write_json(folder / "audit.json", {
            "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"],
            "rules": [{"level": "Metadata", "userGroups": ["system:serviceaccounts"]}, {"level": "None"}]})
        client, peer = "http://127.0.0.1:2379", "http://127.0.0.1:2380"
        self.start("etcd", "--data-dir=etcd", f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
                   f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}")
        # No controller watches the nodes' heartbeats, so none would remove the taint that the disabled plugin adds.
        self.api_server = self.start(
            "kube-apiserver", f"--etcd-servers={client}", f"--bind-address={HOST}", f"--advertise-address={HOST}",
            f"--secure-port={PORT}", "--endpoint-reconciler-type=none", "--tls-cert-file=tls.crt",
            "--tls-private-key-file=tls.key", "--token-auth-file=tokens.csv", "--authorization-mode=RBAC",
            "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key", f"--service-account-issuer=https://{HOST}:{PORT}",
            f"--service-cluster-ip-range={SERVICE_ADDRESSES}", "--disable-admission-plugins=TaintNodesByCondition",
            "--audit-policy-file=audit.json", "--audit-log-path=audit.log")
        self.wait_until_ready()
        common = "--kubeconfig=kubeconfig", "--secure-port=0", "--leader-elect=false"
        self.controllers = [
            self.start("kube-controller-manager", *common, f"--controllers={CONTROLLERS}", "--root-ca-file=tls.crt"),
            self.start("kube-scheduler", *common)]

    def write_credentials(self):
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "tls.key",
            "-out", "tls.crt", "-subj", "/CN=test", "-addext", f"subjectAltName=IP:{HOST}", cwd=self.folder)
        run("openssl", "ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", "accounts.key", cwd=self.folder)
        token, authority = secrets.token_hex(16), str(self.folder / "tls.crt")
        (self.folder / "tokens.csv").write_text(f"{token},admin,1,system:masters\n")
        write_json(self.folder / "kubeconfig", {
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://{HOST}:{PORT}", "certificate-authority": authority}}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]})
        (self.folder / "kubeconfig").chmod(0o600)
        return authority, token

    def start(self, name, *options):
        return self.enter_context(Service(name, [PROGRAMS / name, *options], "", self.log, self.folder, self.environment))

    def wait_until_ready(self):
        def is_ready():
            self.api_server.check_alive()
            with contextlib.suppress(*UNAVAILABLE), self.api.open("GET", "/readyz"):
                return True

        wait_for("the API server is not ready", is_ready, 300)

    @contextlib.contextmanager
    def api_server_down(self):
        self.api_server.stop(signal.SIGKILL)
        try:
            yield
        finally:
            self.api_server.start()
            self.wait_until_ready()
            # Their watches have backed off, so they could miss new objects for minutes.
            for controller in self.controllers:
                controller.stop(signal.SIGKILL)
                controller.start()

    def kubectl(self, *arguments, **options):
        return run(PROGRAMS / "kubectl", *arguments, env=self.environment, **options).stdout

    def helm(self, *arguments):
        return run(PROGRAMS / "helm", *arguments, env=self.environment).stdout

    def audit(self):
        """The API server's own record of all requests by service accounts, each once."""
        entries = map(json.loads, (self.folder / "audit.log").read_text().split("\n")[:-1])
        return list({entry["auditID"]: entry for entry in entries}.values())
