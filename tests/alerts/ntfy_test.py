#!/usr/bin/env -S python3 -B
"""The guide to phone alerts, against a real ntfy server on loopback. `tools/setup ntfy` installs the server."""
import datetime
import io
import json
import sys
import unittest
import urllib.request

import numpy
import yaml
from harness import ROOT, THIRD_PARTY, Case, frozen_costs
from PIL import Image

sys.path.insert(0, str(ROOT / "tests/guides"))

import reader_files
from reader import Reader, code_blocks

GUIDE = "docs/guides/alerts.md"
SERVER = "192.0.2.50:8080"


class Ntfy(Case):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.reader = reader = self.enterContext(Reader(self.use_folder()))
        reader.install()
        reader.environment["PATH"] += f":{THIRD_PARTY / 'ntfy/bin'}"
        for name in ("yolox_nano.onnx", "clip.mp4"):
            reader_files.WRITERS[name](reader.folder / name)
        reader.run("tideline init yolox_nano.onnx --labels coco")
        self.url = reader.localise(f"http://{SERVER}")

    def get(self, url):
        self.assertTrue(url.startswith(self.url), url)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=120) as response:
            return response.read()

    def messages(self, topic):
        return [json.loads(line) for line in self.get(f"{self.url}/{topic}/json?poll=1").splitlines()]

    def picture(self, message):
        self.assertEqual(message["attachment"]["type"], "image/jpeg")
        return Image.open(io.BytesIO(self.get(message["attachment"]["url"])))

    def set_local_hour(self, hour):
        self.reader.environment["TZ"] = f"TEST{datetime.datetime.now(datetime.UTC).hour - hour}"

    def post_photo(self, topic):
        sink = json.dumps({"post": f"{self.url}/{topic}", "format": "ntfy", "picture": True})
        return self.reader.run(f"tideline run yolox_nano.onnx --input photo.jpg -n 1 --events '{sink}'")

    def write_large_photo(self):
        pixels = numpy.random.default_rng(1).integers(0, 256, (1536, 1920, 3), numpy.uint8)
        pixels[576:672, 768:864] = 255, 0, 0
        Image.fromarray(pixels).save(self.reader.folder / "photo.jpg", quality=95)

    def test_the_guide(self):
        self.reader.follow(GUIDE, section="Alerts on a phone")
        (message,) = self.messages("door")
        self.assertRegex(message["message"], r"^clip: person appeared at \d\d:\d\d$")
        self.assertEqual(self.picture(message).size, reader_files.PHOTO_SIZE)

        night = next(body for language, body in code_blocks(GUIDE) if language == "yaml" and "hours:" in body)
        (sink,) = yaml.safe_load(self.reader.localise(night))["events"]
        # Only a fleet's sink can name tasks.
        self.assertEqual(sink.pop("tasks"), ["door"])
        for hour, count in ((12, 1), (23, 2)):
            self.set_local_hour(hour)
            self.reader.run(f"tideline watch yolox_nano.onnx clip.mp4 --drop none --events '{json.dumps(sink)}'")
            self.assertEqual(len(self.messages("door")), count, hour)
        message = self.messages("door")[-1]
        self.assertRegex(message["message"], r"^clip: person appeared at (23|00):\d\d$")
        self.assertEqual((message["title"], message["priority"]), ("Visitor", 4))
        self.assertEqual(self.picture(message).size, reader_files.PHOTO_SIZE)

        self.write_large_photo()
        self.post_photo("large")
        (message,) = self.messages("large")
        self.assertLessEqual(message["attachment"]["size"], 500_000)

    def test_a_server_without_attachments_gets_the_text(self):
        self.reader.type(self.reader.localise(f"ntfy serve --listen-http {SERVER} &"))
        self.write_large_photo()
        command = self.post_photo("door")
        (message,) = self.messages("door")
        self.assertRegex(message["message"], r"^yolox_nano: .*person at \d\d:\d\d$")
        self.assertNotIn("attachment", message)
        self.assertIn("accepted the event without it", command.stderr.read_text())


if __name__ == "__main__":
    unittest.main()
