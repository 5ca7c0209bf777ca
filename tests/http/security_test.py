"""Keys, logins and HTTPS of a real `fleet up` on loopback, with curl, Python's ssl module and openssl as clients."""
import base64
import contextlib
import http.client
import json
import re
import shutil
import signal
import socket
import ssl
import unittest

from harness import ROOT, THIRD_PARTY, TIMEOUT_S, Case, own_loopback_address, wait_for, write_json

PHOTO = THIRD_PARTY / "photos/page.png"
KEY, PASSWORD = "0123456789abcdef+key/=", "correct: h\u00f6rse"
NAME = "gateway.test"
LOGIN = ["-u", f"admin:{PASSWORD}"]
LOGIN_HEADER = {"Authorization": "Basic " + base64.b64encode(f"admin:{PASSWORD}".encode()).decode()}
PROTECTED = ["--api-key-file", "keys", "--login-file", "logins", "--https-certificate", "chain.pem", "--https-key", "key.pem"]


class ProtectedFleet(Case):
    @classmethod
    def issue(cls, name, issuer, *extensions):
        signer = ["-CA", f"{issuer}.crt", "-CAkey", f"{issuer}.key"] if issuer else []
        cls.call("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                 "-days", "2", "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.crt", *signer,
                 *(word for extension in extensions for word in ("-addext", extension)))

    @classmethod
    def save(cls, name, text):
        """As a Windows editor would, and atomically."""
        (cls.folder / "new").write_bytes(text.replace("\n", "\r\n").encode("utf-8-sig"))
        (cls.folder / "new").replace(cls.folder / name)

    @classmethod
    def read(cls, name):
        return (cls.folder / name).read_text()

    @classmethod
    def setUpClass(cls):
        cls.use_folder()
        cls.host = own_loopback_address()
        for name, issuer in (("root", None), ("intermediate", "root")):
            cls.issue(name, issuer, "keyUsage=keyCertSign")
        for name in ("first", "second"):
            cls.issue(name, "intermediate", f"subjectAltName=DNS:{NAME},IP:{cls.host}", "basicConstraints=CA:FALSE")
        cls.save("chain.pem", cls.read("first.crt") + cls.read("intermediate.crt"))
        cls.save("key.pem", cls.read("first.key"))
        cls.save("keys", f"# Frigate\n{KEY}\n")
        cls.login = "admin:" + cls.call("openssl", "passwd", "-6", PASSWORD).stdout
        cls.save("logins", cls.login)
        cls.tls = ssl.create_default_context(cafile=cls.folder / "root.crt")

        shutil.copy(PHOTO, cls.folder)
        cls.tideline("zoo", "lenet5", "-o", "lenet5.onnx")
        output = "output:\n  steps:\n    - softmax\n    - topk: {k: 2}\n"
        (cls.folder / "digits.yaml").write_text((ROOT / "examples/models/lenet5.yaml").read_text() + output)
        cls.tideline("profile", "lenet5.onnx", "--config", "digits.yaml", "--input", "page.png", "--time", "0.1s",
                     "--codecs", "none", "--out", "profile.json")
        cls.new_node("gateway", listen=f"{cls.host}:7411").start()
        write_json(cls.folder / "site.yaml", {"version": 2, "source": "gateway",
                                              "nodes": [{"name": "gateway", "tier": "edge", "address": f"{cls.host}:7411"}]})
        model = {"name": "digits", "file": "lenet5.onnx", "config": "digits.yaml", "input": "page.png",
                 "profiles": "profile.json"}
        task = {"name": "door", "model": "digits", "source": "gateway", "rate": "5/s", "deadline": "20s"}
        for file, frames in (("fleet.yaml", {"frames": {"listen": f"{cls.host}:5000"}}), ("other.yaml", {})):
            write_json(cls.folder / file, {"version": 1, "cluster": "site.yaml", "models": [model], "tasks": [task | frames]})
        cls.new_command("fleet up fleet.yaml --dashboard", f"{cls.host}:7300", *PROTECTED, ready="1 of 1 tasks run").start()
        cls.dashboard, cls.recorder = f"https://{cls.host}:7300", f"https://{cls.host}:5000/v1/vision"

    def tearDown(self):
        for secret in (KEY, PASSWORD, "hunter2", self.login.strip()[-40:]):
            self.assertNotIn(secret, "\n".join(self.lines))

    def curl(self, url, *options):
        """The status and the body."""
        done = self.call("curl", "-sS", "--noproxy", "*", "--cacert", "root.crt", "-w", "%{http_code}", *options, url,
                         errors="replace")
        return int(done.stdout[-3:]), done.stdout[:-3]

    def status(self, *options, path="/state"):
        return self.curl(self.dashboard + path, *options)[0]

    def wait_for_log(self, text):
        wait_for(lambda: f"no '{text}' in {self.lines}", lambda: any(text in line for line in self.lines))

    def connect(self):
        connection = http.client.HTTPSConnection(self.host, 7300, context=self.tls, timeout=TIMEOUT_S)
        self.addCleanup(connection.close)
        connection.connect()
        return connection

    def test_dashboard_requires_a_login_and_takes_no_key_of_a_recorder(self):
        self.wait_for_log(f"dashboard page at {self.dashboard}/")
        for path in ("/", "/state", "/events", "/picture/1", "/what-if", "/unknown"):
            self.assertEqual(self.status(path=path), 401, path)
        for options in (LOGIN, ["--anyauth", *LOGIN]):
            self.assertEqual(self.status(*options), 200, options)
        for options in (["-u", "admin:hunter2"], ["-u", f"other:{PASSWORD}"], ["--oauth2-bearer", KEY],
                        ["-u", f"anyone:{KEY}"], ["-H", f"X-API-Key: {KEY}"], ["--form-string", f"api_key={KEY}"]):
            self.assertEqual(self.status(*options), 401, options)
        self.assertEqual(self.status("--oauth2-bearer", KEY, path="/metrics"), 401)
        self.wait_for_log("refused a request from 127.")

    def test_a_login_does_not_admit_other_origins(self):
        post = ["-u", f"admin:{PASSWORD}", "-d", "{}", "-H", "Host: any.test", "-H"]
        self.assertEqual(self.status(*post, "Origin: https://any.test", path="/what-if"), 200)
        for origin in ("https://other.test", "http://any.test", "null"):
            self.assertEqual(self.status(*post, f"Origin: {origin}", path="/what-if"), 403, origin)

    def test_recorder_endpoint_takes_the_key_from_the_form(self):
        image, key = ["-F", "image=@page.png"], ["--form-string", f"api_key={KEY}"]
        for options in (key + image, image + key, [*image, "--oauth2-bearer", KEY], [*image, "-u", f"anyone:{KEY}"],
                        [*key, *image, "-H", "Transfer-Encoding: chunked", "-H", "Expect: 100-continue"]):
            status, body = self.curl(f"{self.recorder}/scene", *options)
            self.assertEqual((status, json.loads(body)["success"]), (200, True), body)
        _, body = self.curl(f"{self.recorder}/custom/list", "--data-urlencode", f"api_key={KEY}")
        self.assertEqual(json.loads(body)["models"], ["door"])
        for options in (image, ["-F", "api_key=", *image], ["-F", "api_key=hunter2", *image], LOGIN + image):
            status, body = self.curl(f"{self.recorder}/scene", *options)
            self.assertEqual((status, json.loads(body)["success"]), (401, False), body)

    def test_a_refused_upload_gets_its_reply(self):
        connection = self.connect()
        connection.request("POST", "/what-if", bytes(500_000), {"X-API-Key": "hunter2"})
        self.assertEqual(connection.getresponse().status, 401)

    def test_protocol_versions(self):
        for options in (["--tlsv1.3"], ["--tls-max", "1.2"]):
            self.assertEqual(self.status(*LOGIN, *options), 200)
        old = self.call("openssl", "s_client", "-connect", f"{self.host}:7300", "-tls1_1", "-cipher", "ALL:@SECLEVEL=0",
                        exit_code=None)
        self.assertIn("alert protocol version", old.stderr)
        self.assertEqual(self.curl(f"http://{self.host}:7300/state", "--oauth2-bearer", KEY),
                         (400, "this port serves HTTPS: use https:// in the address\n"))

    def test_stalled_connections_do_not_block_a_client(self):
        form = b"POST / HTTP/1.1\r\nContent-Type: multipart/form-data; boundary=b\r\nContent-Length: 20000000\r\n\r\n--b"
        with contextlib.ExitStack() as stack:
            # Each kind alone exceeds the server's 128 connections.
            for _ in range(140):
                stack.enter_context(socket.create_connection((self.host, 5000))).sendall(b"\x16\x03\x01")
            for _ in range(140):
                plain = socket.create_connection((self.host, 5000), TIMEOUT_S)
                stack.enter_context(self.tls.wrap_socket(plain, server_hostname=NAME)).sendall(form)
            self.assertEqual(self.curl(f"{self.recorder}/scene", "-F", "image=@page.png", "--oauth2-bearer", KEY)[0], 200)

    def test_edited_credentials_apply_without_a_restart(self):
        def key_status(key):
            return self.curl(f"{self.recorder}/custom/list", "--oauth2-bearer", key)[0]

        added, guest = "a-key-that-was-added-later", ["-u", f"guest:{PASSWORD}"]
        self.save("keys", f"{KEY}\n{added}\n")
        self.save("logins", self.login + self.login.replace("admin", "guest"))
        wait_for("the additions apply", lambda: key_status(added) == self.status(*guest) == 200)
        connection = self.connect()
        connection.request("GET", "/events", headers={"Authorization": "Basic " + base64.b64encode(guest[1].encode()).decode()})
        events = connection.getresponse()
        self.assertEqual(events.readline(), b"retry: 1000\n")
        # An invalid line does not keep the removed key in force.
        self.save("keys", f"{KEY}\nhunter2\n")
        self.save("logins", self.login)
        wait_for("the removals apply", lambda: key_status(added) == self.status(*guest) == 401)
        wait_for("the event stream ends", lambda: not events.read1())
        self.wait_for_log("keys:2: an API key has")
        self.assertEqual(key_status(KEY), 200)
        self.save("keys", KEY)

    def test_a_renewed_certificate_applies_without_a_restart(self):
        def served():
            with contextlib.closing(self.connect()) as connection:
                return connection.sock.getpeercert()["subject"][0][0][1]

        earlier = self.connect()
        self.save("chain.pem", self.read("second.crt") + self.read("intermediate.crt"))
        wait_for("the mismatch is logged",
                 lambda: served() == "first" and any("is not the key of" in line for line in self.lines))
        self.save("key.pem", self.read("second.key"))
        wait_for("the new certificate is served", lambda: served() == "second")
        earlier.request("GET", "/state", headers=LOGIN_HEADER)
        self.assertEqual(earlier.getresponse().status, 200)

    def test_https_alone_accepts_the_names_of_its_certificate(self):
        (self.folder / "both.pem").write_text(self.read("first.key") + self.read("first.crt") + self.read("intermediate.crt"))
        trial = self.new_command("local fleet other.yaml --links none --duration 80s --dashboard", f"{self.host}:7301",
                                 "--https-certificate", "both.pem", "--https-key", "both.pem",
                                 ready="dashboard page at https://").start()
        for host, status in ((NAME, 200), ("other.test", 403)):
            self.assertEqual(self.curl(f"https://{self.host}:7301/", "-H", f"Host: {host}:7301")[0], status, host)
        trial.stop(signal.SIGINT)

    def test_bad_options_are_refused(self):
        self.save("plain", "admin:hunter2\n")
        for options, message in ((["--https-key", "first.key"], "needs both"),
                                 (["--https-certificate", "first.crt", "--https-key", "second.key"], "is not the key of"),
                                 (["--https-certificate", "first.key", "--https-key", "first.crt"], "first.key: "),
                                 (["--api-key-file", "absent"], "absent"),
                                 (["--api-key-file", ""], "--api-key-file"),
                                 (["--api-key-file", "first.key"], "first.key:1: "),
                                 (["--login-file", "plain"], "plain:1: .*htpasswd -B"),
                                 (["--api-key-file", "keys"], "--api-key-file is for tasks that listen"),
                                 (["--login-file", "logins", "--dashboard", "off"], "--login-file needs the dashboard")):
            done = self.tideline("local", "fleet", "other.yaml", "--duration", "1s", *options, exit_code=None)
            self.assertNotEqual(done.returncode, 0, options)
            self.assertTrue(re.search(message, done.stderr), done.stderr)
            self.assertNotIn("hunter2", done.stderr)


if __name__ == "__main__":
    unittest.main()
