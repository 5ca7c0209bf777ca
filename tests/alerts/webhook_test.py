#!/usr/bin/env python3
"""Alerts of a camera that a node reads, from the coordinator and from the node itself, at a webhook on loopback."""
import base64
import datetime
import http.server
import io
import json
import os
import pathlib
import sys
import threading
import unittest
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import jsonschema
from deployment import Deployment, Fleet, Task
from harness import BINARY, ROOT, Case, frozen_costs, own_loopback_address, wait_for, write_json
from PIL import Image


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        status = 200
        if self.path == "/small" and b"snapshot" in body:
            status = 413
        elif self.path == "/late" and self.server.is_late:
            status = 503
        self.server.requests.append((self.path, status, self.headers, body))
        self.send_response(status)
        self.end_headers()

    def log_message(self, *_):
        pass


class Webhooks(Case):
    def setUp(self):
        self.enterContext(frozen_costs())
        # In this zone the test starts between 23:00 and 24:00.
        self.enterContext(mock.patch.dict(os.environ, TZ=f"TEST{datetime.datetime.now(datetime.UTC).hour - 23}"))
        self.use_folder()
        self.server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
        self.server.requests, self.server.is_late = [], True
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        self.addCleanup(self.server.shutdown)
        self.site = self.enterContext(Deployment(BINARY, self.folder, own_loopback_address()))

    def hook(self, path, **keys):
        return {"post": f"http://127.0.0.1:{self.server.server_port}/{path}", "classes": ["person"], **keys}

    def requests(self, path, status=200):
        return [request[2:] for request in list(self.server.requests) if request[:2] == (f"/{path}", status)]

    def wait_for(self, path, count=1, status=200):
        wait_for(lambda: "\n".join([f"too few requests at {path}", *self.site.lines[-40:]]),
                 lambda: len(self.requests(path, status)) >= count)
        return self.requests(path, status)

    def assert_jpeg(self, data):
        with Image.open(io.BytesIO(data)) as image:
            image.load()
            self.assertEqual(image.format, "JPEG")

    def test_only_sinks_that_ask_get_pictures_and_only_in_their_hours(self):
        site, night = self.site, {"hours": "22:00-06:00", "cooldown": "1h", "picture": True}
        site.write_site()
        site.write_model(swapped=False)
        site.write_fleet(Fleet(sinks=(), tasks=(Task("door", 0, "gateway"),)))
        fleet = json.loads((self.folder / "fleet.yaml").read_text())
        fleet["tasks"][0].update(keep_on_source="input", answers=[
            self.hook("night", **night), self.hook("day", hours=["06:00-22:00"]), self.hook("plain"),
            self.hook("small", **night), self.hook("late", **night), self.hook("text", format="ntfy", cooldown="1h"),
            {"node_sink": "phone"}, {"node_sink": "plain"}, {"node_sink": "day"}])
        jsonschema.validate(fleet, json.loads((ROOT / "docs/formats/fleet.schema.json").read_text()))
        write_json(self.folder / "fleet.yaml", fleet)
        write_json(self.folder / "sinks.yaml", {"phone": self.hook("node", format="ntfy", visits=True, **night),
                                                "plain": self.hook("node-plain"),
                                                "day": self.hook("day", hours="06:00-22:00")})
        site.services["server"].start()
        site.services["gateway"].start("--sinks", "sinks.yaml")
        site.services["coordinator"].start()

        # By the third attempt the event is in the spool.
        self.wait_for("late", 3, status=503)
        self.server.is_late = False
        for path in ("night", "late"):
            event = json.loads(self.wait_for(path)[0][1])
            jsonschema.validate(event, json.loads((ROOT / "docs/formats/event.schema.json").read_text()))
            self.assert_jpeg(base64.b64decode(event["snapshot"], validate=True))
        headers, body = self.wait_for("node")[0]
        self.assert_jpeg(body)
        self.assertRegex(base64.b64decode(headers["X-Message"].split("?")[3]), rb"^door: person appeared at (23|00):\d\d$")
        self.assertRegex(self.wait_for("text")[0][1], rb"^door: person appeared at (23|00):\d\d$")
        for path, count in (("small", 1), ("plain", 10), ("node-plain", 10)):
            for _, body in self.wait_for(path, count):
                self.assertNotIn("snapshot", json.loads(body))
        self.assertEqual({path: len({body for _, body in self.requests(path)}) for path in ("night", "node", "text", "day")},
                         {"night": 1, "node": 1, "text": 1, "day": 0})


if __name__ == "__main__":
    unittest.main()
