"""Listeners without any flag for security, as another machine and another account see them, in two network namespaces."""
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import unittest
from typing import Any

from harness import ROOT, THIRD_PARTY, Case, Service, network

sys.path.insert(0, str(ROOT / "tests/chaos"))

from certificates import shifted_clock

OWN, OTHER = "192.0.2.10", "192.0.2.99"
AS_NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
DAY_S = 86_400
ZMQ_CLIENT = """import sys, zmq
client = zmq.Context().socket(zmq.REQ)
client.setsockopt(zmq.LINGER, 0)
events = client.get_monitor_socket(zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_DISCONNECTED)
client.connect(sys.argv[1])
print(int.from_bytes(events.recv_multipart()[0][:2], sys.byteorder) == zmq.EVENT_HANDSHAKE_SUCCEEDED)
"""


class PrivateByDefault(Case):
    def setUp(self) -> None:
        try:
            own, self.other = network.Host(), network.Host()
            own.connect("eth0", self.other, "eth0")
        except (PermissionError, subprocess.CalledProcessError) as error:
            print(f"NOT TESTED: listeners beyond loopback need network namespaces: {error}")
            raise unittest.SkipTest("no network namespaces") from error
        own.run(f"ip address add {OWN}/24 dev eth0")
        self.other.run(f"ip address add {OTHER}/24 dev eth0")
        self.own = own
        self.enterContext(own.entered())
        self.use_folder()
        self.environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
        self.environment |= {"XDG_STATE_HOME": str(self.folder / "state")}
        self.trust = self.folder / "state/tideline/trust"
        shutil.copy(THIRD_PARTY / "photos/page.png", self.folder / "photo.jpg")
        self.tideline("zoo lenet5 -o digits.onnx")
        output = "output:\n  steps:\n    - softmax\n    - topk: {k: 2}\n"
        (self.folder / "digits.yaml").write_text((ROOT / "examples/models/lenet5.yaml").read_text() + output)

    def status(self, url: str, *options: object, key: str = "", prefix: list[str] | None = None) -> int:
        """`key` names a generated one. HTTPS is verified."""
        words = [*options, *(["-H", f"@{self.trust}/http/{key}.header"] if key else [])]
        if url.startswith("https"):
            words += ["--cacert", self.trust / "authority/authority.pem"]
        return int(self.call(*prefix or [], "curl", "-sS", "-o", "/dev/null", "-w", "%{http_code}", *words, url).stdout)

    def remote(self, url: str, *options: object, key: str = "") -> int:
        with self.other.entered():
            return self.status(url, *options, key=key)

    def run_client_line(self, service: Service, ending: str) -> Any:
        found = self.wait_for("a client line", lambda: re.search(rf"client: (curl .*{ending})$", service.output, re.M))
        with self.other.entered():
            return json.loads(self.call("sh", "-c", found[1] + " -sS --fail").stdout)

    def serve(self, *options: object, **settings: Any) -> Service:
        return self.new_command("serve digits.onnx --listen 0.0.0.0:8000", *options, ready="serving at", **settings).start()

    def test_serve_has_a_key_and_https_beyond_loopback(self) -> None:
        local = self.new_command("serve digits.onnx", ready="serving at").start()
        self.assertEqual(self.status("http://127.0.0.1:8000/v2/models", prefix=AS_NOBODY), 200)
        local.stop()
        self.assertFalse((self.trust / "http").exists())

        server = self.serve()
        self.assertIn("digits", str(self.run_client_line(server, "/v2/models")))
        url = f"https://{OWN}:8000"
        for path, statuses in ("/v2/models", [401, 200, 401]), ("/metrics", [401, 200, 200]), ("/v2/health/ready", [200] * 3):
            self.assertEqual([self.remote(url + path, key=key) for key in ("", "inference", "metrics")], statuses, path)
        self.assertEqual(self.remote(f"http://{OWN}:8000/v2/models", key="inference"), 400)
        self.assertEqual(self.remote(f"http://{OWN}:8000/v2/health/ready"), 200)
        self.assertEqual(self.status("http://127.0.0.1:8000/v2/models"), 200)
        self.assertEqual(self.status("http://127.0.0.1:8000/v2/models", prefix=AS_NOBODY), 401)
        self.assertEqual({path.stat().st_mode & 0o777 for path in self.trust.glob("http/*")}, {0o600})
        self.assertNotIn((self.trust / "http/inference.key").read_text().strip(), server.output)
        server.stop()

        (self.folder / "keys").write_text("k" * 32)
        server = self.serve("--api-key-file", "keys")
        self.assertEqual(self.remote(url + "/v2/models", "--oauth2-bearer", "k" * 32), 200)
        self.assertEqual(self.remote(url + "/v2/models", key="inference"), 401)
        self.assertEqual(self.status("http://127.0.0.1:8000/v2/models"), 401)
        server.stop()

        self.serve("--open-to", OTHER)
        self.assertEqual(self.remote(f"http://{OWN}:8000/v2/models"), 200)
        self.assertEqual([self.status(f"{scheme}://{OWN}:8000/v2/models") for scheme in ("http", "https")], [400, 401])

    def test_the_certificate_stays_until_it_lacks_an_address_or_is_due(self) -> None:
        self.serve().stop()
        (file,) = self.trust.glob("http/certificate-*.pem")
        first = file.read_text()
        self.assertRegex(self.call("openssl", "x509", "-in", file, "-noout", "-purpose").stdout,
                         r"(?s)SSL client : No.*SSL server : Yes")
        self.call("openssl", "x509", "-in", file, "-checkend", 398 * DAY_S - 3600, exit_code=1)
        self.serve().stop()
        self.assertEqual(file.read_text(), first)

        server = self.serve()
        self.own.run("ip address add 192.0.2.11/24 dev eth0")
        self.assertEqual(self.remote("https://192.0.2.11:8000/v2/models", key="inference"), 200)
        server.stop()
        self.serve(env=shifted_clock(380 * DAY_S) | self.environment).stop()
        self.call("openssl", "x509", "-in", file, "-checkend", 700 * DAY_S)

    def test_a_site_with_a_sensor_and_a_phone(self) -> None:
        def change(*words: object, exit_code: int = 0) -> str:
            return self.tideline("watch --site home --profile-time 0.1s", *words, exit_code=exit_code).stderr

        self.trust = self.folder / "home/trust"
        (self.folder / "pump.csv").write_text("flow\n" + "".join(f"{48 + row * 7 % 11 / 10}\n" for row in range(300)))
        (self.folder / "readings.json").write_text('{"flow": 48}')
        self.tideline("train --anomaly pump.csv --window 8 --out pump")
        self.enterContext(socket.create_server(("127.0.0.1", 7300)))
        site = self.new_command("watch pump --site home --profile-time 0.1s", f"pump={{listen: '{OWN}:5000', fields: [flow]}}",
                                ready="client: curl").start()
        readings, local = f"{OWN}:5000/v1/readings/pump", "http://127.0.0.1:7301"
        self.wait_for("the task", lambda: self.remote(f"https://{readings}", "-d", "48", key="readings") == 200)
        self.assertTrue(self.run_client_line(site, "/v1/readings/pump")["success"])
        self.assertEqual(self.remote(f"https://{readings}", "-d", "48"), 401)
        self.assertEqual(self.remote(f"https://{OWN}:5000/v1/vision/custom/list", key="readings"), 401)

        self.assertEqual(self.status(local + "/state"), 200)
        self.assertEqual(self.status(local + "/state", "-H", "Host: rebound.test"), 403)
        self.assertFalse((self.trust / "http/dashboard.key").exists())
        self.assertEqual([self.status(local + path, prefix=AS_NOBODY) for path in ("/state", "/metrics")], [401, 200])
        for name, status in ("dashboard", 200), ("readings", 401):
            key = (self.trust / f"http/{name}.key").read_text().strip()
            self.assertEqual(self.status(local + "/state", "-u", f"any:{key}", prefix=AS_NOBODY), status)

        settings = (self.folder / "home/tideline-site.yaml").read_text()
        with socket.create_server((OWN, 7301)):
            self.assertIn("keeps its dashboard as it was", change("--phone", exit_code=7))
        self.assertEqual((self.folder / "home/tideline-site.yaml").read_text(), settings)
        self.assertFalse((self.folder / "home/secrets/phone-login").exists())
        printed = change("--phone")
        self.assertRegex(printed, r"(?s)open https://\S+:7301/.*browser will warn")
        login = ["-u", "owner:" + re.findall(r"password (\S+)", printed)[0]]
        state = f"{OWN}:7301/state"
        self.assertEqual([self.remote(f"{scheme}://{state}", *login) for scheme in ("https", "http")], [200, 400])
        self.assertEqual([self.remote(f"https://{state}", key=key) for key in ("", "metrics", "readings")], [401] * 3)
        self.assertEqual(self.status(local + "/state"), 401)

        change("--open-to", OTHER)
        change("--phone")
        self.wait_for("the task", lambda: self.remote(f"http://{readings}", "-d", "48") == 200)
        self.assertEqual([self.remote(f"http://{state}", *given) for given in ([], login)], [401, 200])
        self.assertEqual(self.tideline("fleet status home -o json").json()["open_to"], [OTHER + "/32"])
        self.assertIn(f"open to     {OTHER}/32", self.tideline("fleet status home").stdout)
        self.assertEqual(json.loads(self.call("curl", *login, local + "/state").stdout)["open_to"], [OTHER + "/32"])
        self.assertIn(f"is open to {OTHER}/32", self.tideline("doctor home", exit_code=None).stdout)
        change("--unset", "open-to")
        change("--phone")
        self.assertEqual(self.remote(f"http://{state}"), 400)

    def test_the_detector_serves_only_the_named_networks(self) -> None:
        def is_served() -> bool:
            return self.call(sys.executable, "-c", ZMQ_CLIENT, f"tcp://{OWN}:5555").stdout == "True\n"

        (self.folder / "models").mkdir()
        detector = "detector --models models --listen"
        self.assertIn("--open-to", self.tideline(detector, f"tcp://{OWN}:5555", exit_code=3).stderr)
        self.tideline(detector, f"tcp://{OWN}:5555", "--open-to", "2001:db8::/32", exit_code=3)
        for host in ["0.0.0.0", *(["[::]"] if os.path.exists("/proc/net/if_inet6") else [])]:
            with self.new_command(detector, f"tcp://{host}:5555", "--open-to", "192.0.2.96/28", ready="listening on"):
                self.assertFalse(is_served(), host)
                with self.other.entered():
                    self.assertTrue(is_served(), host)


if __name__ == "__main__":
    unittest.main()
