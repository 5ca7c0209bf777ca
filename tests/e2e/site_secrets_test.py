"""Who gets a site's passwords and pictures: the process list, child processes, files, and servers at a camera's address."""
import contextlib
import json
import os
import pty
import re
import shutil
import socket
import ssl
import stat
import threading
import unittest
import urllib.parse
from collections.abc import Iterator
from typing import Literal

from harness import BINARY
from watch_test import PASSWORD, QUICK, TESTS, Commands

WATCH = (BINARY, "watch", "yolov8n.onnx", "--site", "home", "--dashboard", "off", "--rate", "2", *QUICK)
LOGIN = ("--user", "viewer", "--password", PASSWORD)


def with_login(address: str, login: str = f"viewer:{PASSWORD}") -> str:
    return address.replace("://", f"://{login}@")


class Secrets(Commands):
    def test_passwords_reach_no_list_and_no_child_that_does_not_ask(self) -> None:
        camera = self.camera(*LOGIN) + "/mjpeg"
        watch = self.start(
            *WATCH, "door=" + with_login(camera), "yard=" + with_login(camera, "viewer:${YARD}") + "?2",
            "--events", "events.jsonl", "--events", "{pictures: out/pictures}", "--events", "{post: 'http://127.0.0.1:9/s3cr'}",
            "--events", "{command: 'env >plain.tmp; mv plain.tmp plain.env; cat >/dev/null'}",
            "--events", "{command: 'echo $DOOR_PASSWORD >asked.tmp; mv asked.tmp asked.env; cat >/dev/null'}",
            YARD=PASSWORD, OTHER_TOKEN="t0ken")
        self.wait_for_person(watch, {"door", "yard"})
        picture = self.wait_until(watch, lambda: next(self.folder.glob("out/pictures/*.jpg"), None))
        plain, asked = (self.wait_until(watch, lambda name=name: next(self.folder.rglob(name), None)).read_text()
                        for name in ("plain.env", "asked.env"))

        listed = self.call("ps", "-ww", "-o", "args=", "-p", watch.pid).stdout
        self.assertIn("--site home", listed)
        self.assertIn("door=*** yard=***", listed)
        self.assertNotIn("s3cr", listed)
        helpers = [child for child in self.children(watch) if b"tideline" in (child / "cmdline").read_bytes().split(b"\0")[0]]
        self.assertGreaterEqual(len(helpers), 2)
        for helper in helpers:
            self.assertNotRegex((helper / "environ").read_bytes(), b"s3cr|t0ken")
        self.assertIn("OTHER_TOKEN=t0ken", plain)
        self.assertNotIn("s3cr", plain)
        self.assertEqual(asked, PASSWORD + "\n")
        created = (self.folder / "events.jsonl", picture, picture.parent, picture.parent.parent)
        self.assertEqual([stat.S_IMODE(path.stat().st_mode) for path in created], [0o600, 0o600, 0o700, 0o700])

    def test_a_terminal_is_asked_for_the_password(self) -> None:
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        source = "door=" + with_login(self.camera(*LOGIN), "viewer") + "/mjpeg"
        watch = self.spawn(program=("setsid", "--ctty", *WATCH, source, "--events", "events.jsonl"), env=self.environment,
                           stdin=terminal, stderr=terminal)
        os.set_blocking(keyboard, False)
        screen = bytearray()

        def shows(text: bytes) -> bool:
            with contextlib.suppress(BlockingIOError):
                screen.extend(os.read(keyboard, 65536))
            return text in screen

        self.wait_until(watch, lambda: shows(b"Password of viewer at http://127.0.0.1"))
        os.write(keyboard, PASSWORD.encode() + b"\n")
        self.wait_until(watch, lambda: shows(b"saved the site"))
        self.wait_for_person(watch, {"door"})
        self.assertFalse(shows(b"s3cr"))
        self.assertIn(f"DOOR_PASSWORD={PASSWORD}\n", (self.folder / "home/secrets.env").read_text())


class CameraKeys(Commands):
    def certificate(self, name: str, *options: str, key: str = "") -> str:
        """A PEM file with a certificate, and a new key or the one in the file `key`."""
        keyed = ("-key", key) if key else ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-")
        text = self.call("openssl", "req", "-x509", "-subj", f"/CN={name}", *keyed, *options).stdout
        (self.folder / f"{name}.pem").write_text(text + ((self.folder / key).read_text() if key else ""))
        return f"{name}.pem"

    @contextlib.contextmanager
    def impostor(self, port: int) -> Iterator[list[bytes]]:
        """A TLS server with a key of its own. Yields the first bytes of each of its connections."""
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.folder / self.certificate("impostor"))
        received: list[bytes] = []

        def serve() -> None:
            with contextlib.suppress(OSError):
                while True:
                    connection, first = listener.accept()[0], b""
                    with contextlib.suppress(OSError), tls.wrap_socket(connection, server_side=True) as secured:
                        first = secured.recv(4096)
                    received.append(first)

        with socket.create_server(("127.0.0.1", port)) as listener:
            server = threading.Thread(target=serve)
            server.start()
            try:
                yield received
            finally:
                listener.shutdown(socket.SHUT_RDWR)
                server.join()

    def refused_key(self, other_than: str = "") -> str:
        found = re.search(r"watch --site \S+home --accept-key (\w{64})", self.tideline("fleet status home").stdout)
        return found[1] if found and found[1] != other_than else ""

    def await_results(self, watch: object) -> None:
        """More than can be under way."""
        before = len(self.events("events.jsonl"))
        self.wait_until(watch, lambda: len(self.events("events.jsonl")) > before + 2)

    def check_a_changed_key(self, protocol: Literal["http", "rtsp"], path: str, first: tuple[str, ...],
                            second: tuple[str, ...]) -> None:
        camera = self.new_camera(protocol, *LOGIN, *first).start()
        port = urllib.parse.urlsplit(camera.address).port or 0
        watch = self.start(*WATCH, "door=" + with_login(camera.address) + path, "--events", "events.jsonl")
        self.await_results(watch)
        camera.close()
        with self.impostor(port) as received:
            false_key = self.wait_until(watch, self.refused_key)
            self.wait_until(watch, lambda: len(received) >= 2)
        self.assertEqual(set(received), {b""})
        self.assertIn(f"--accept-key {false_key}", self.log.read_text())

        self.new_camera(protocol, *LOGIN, *second, "--port", port).start()
        key = self.wait_until(watch, lambda: self.refused_key(other_than=false_key))
        self.assertIn("offers that key", self.tideline("watch --site home --accept-key", false_key, exit_code=3).stderr)
        self.tideline("watch --site home --accept-key", key)
        self.await_results(watch)

    def test_https(self) -> None:
        first, second = (("--certificate", self.certificate(name), "photo.jpg") for name in ("first", "second"))
        self.check_a_changed_key("http", "/snapshot.jpg", first, second)

    def test_rtsps(self) -> None:
        self.check_a_changed_key("rtsp", "", ("--tls",), ("--tls",))

    def test_a_renewal_and_a_certified_key_pass(self) -> None:
        authority, first = self.certificate("authority"), self.certificate("first")
        camera = self.new_camera("http", *LOGIN, "--certificate", first, "photo.jpg").start()
        port = urllib.parse.urlsplit(camera.address).port
        watch = self.start(*WATCH, "door=" + with_login(camera.address) + "/mjpeg", "--events", "events.jsonl",
                           SSL_CERT_FILE=str(self.folder / authority))
        self.await_results(watch)

        def replace(certificate: str) -> None:
            nonlocal camera
            camera.close()
            camera = self.new_camera("http", *LOGIN, "--certificate", certificate, "--port", port, "--log", "photo.jpg").start()

        for certificate in (self.certificate("renewed", key=first),
                            self.certificate("certified", "-CA", authority, "-addext", "subjectAltName=IP:127.0.0.1")):
            replace(certificate)
            self.wait_until(watch, lambda: "/mjpeg" in camera.lines)
        replace(self.certificate("elsewhere", "-CA", authority, "-addext", "subjectAltName=IP:192.0.2.30"))
        self.wait_until(watch, self.refused_key)
        self.assertNotIn("/mjpeg", camera.lines)

    def test_the_stored_sample_is_read(self) -> None:
        shutil.copytree(TESTS / "stored/site-folder-2", self.folder / "home")
        shutil.copytree(TESTS / "stored/camera-keys-1", self.folder / "home/camera-keys")
        (path,) = (self.folder / "home/camera-keys").iterdir()
        offered = json.loads(path.read_text())["offered"]
        self.assertIn("127.0.0.1:8443", self.tideline("watch --site home --accept-key", offered).stderr)
        self.assertEqual(json.loads(path.read_text()), {"version": 1, "key": offered})


if __name__ == "__main__":
    unittest.main()
