"""The README and the tutorials work as written: each finds the person in the photo. reader.py states what is substituted."""
import json
import pathlib
import re
import sys
import tempfile
import unittest

import reader_files
from PIL import Image
from reader import Reader, code_blocks

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "chaos"))
from processes import frozen_costs  # noqa: E402

FIRST_MODEL = "docs/start/first-model.md"
FIRST_CAMERA = "docs/start/first-camera.md"
MQTT = "docs/guides/events-and-mqtt.md"
RECORDERS = "docs/guides/recorders.md"


def keys_of(value):
    if isinstance(value, dict):
        return {key: keys_of(item) for key, item in value.items()}
    # Only objects count: the length of `nodes` depends on the measured plan.
    return [keys_of(item) for item in value if isinstance(item, dict)] if isinstance(value, list) else None


def setUpModule():
    unittest.enterModuleContext(frozen_costs())


class Guides(unittest.TestCase):
    def setUp(self):
        self.reader = self.enterContext(Reader(pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))))
        self.folder = self.reader.folder

    def command(self, pattern):
        """The last one that matches."""
        found = [command for command in self.reader.commands if re.search(pattern, command.text)]
        self.assertTrue(found, f"the page has no command like {pattern}")
        return found[-1]

    def assert_person(self, boxes, corners=("x1", "y1", "x2", "y2")):
        self.assertEqual([(box["label"], tuple(round(box[key]) for key in corners)) for box in boxes],
                         [("person", reader_files.PERSON)])

    def assert_as_shown(self, page, actual):
        """The page's JSON example has the same keys."""
        (shown,) = [json.loads(body) for language, body in code_blocks(page) if language == "json"]
        self.assertEqual(keys_of(actual), keys_of(shown))

    def assert_photo(self, path):
        with Image.open(path) as image:
            self.assertEqual(image.size, reader_files.PHOTO_SIZE)

    def test_readme(self):
        self.reader.enter_checkout()
        reader_files.write_detector(self.folder / "yolov8n.onnx")
        self.reader.follow("README.md")
        self.command("^tideline local run .*--verify")
        self.assert_photo(self.folder / "photo.found.jpg")
        self.assertIn("person", (self.folder / "run.html").read_text())

    def test_remote_server_files_parse(self):
        """The model is read after both files, so its absence is the first error. tests/nat runs such a site."""
        self.reader.install()
        for language, body in code_blocks("docs/guides/remote-server.md"):
            if language == "yaml":
                (self.folder / body.split()[1]).write_text(body.replace("server.example.org", "127.0.0.2"))
        self.reader.run("(tideline fleet plan fleet.yaml 2>&1 || true) | grep 'detector.*No such file'")

    def test_tutorials(self):
        """Each page continues with the files and nodes of those before it."""
        self.reader.install()
        self.first_model()
        self.reader.start_camera("viewer", "your password")
        self.first_camera()
        self.reader.start_broker("192.0.2.40")
        self.mqtt()
        self.recorders()

    def first_model(self):
        self.reader.follow(FIRST_MODEL)
        self.assert_photo(self.folder / "photo.found.jpg")
        self.assert_person(json.loads((self.folder / "results/answer.json").read_text())["boxes"])
        self.assertIn("person", (self.folder / "run.html").read_text())

    def first_camera(self):
        self.reader.start_hub()
        self.reader.follow(FIRST_CAMERA)
        events = [json.loads(line) for line in self.command("^tideline watch .*--events").lines()]
        self.assert_as_shown(FIRST_CAMERA, events[0])
        self.assertEqual(events[0]["task"], "door")
        for event in events:
            self.assert_person(event["answer"]["boxes"])

    def mqtt(self):
        def after(command):
            if command.text.startswith("tideline fleet up"):
                self.reader.wait_for("an alert", self.command("^mosquitto_sub .*alerts/").lines)
                self.reader.wait_for("a snapshot", lambda: list(self.folder.glob("snapshots/*.jpg")))

        self.reader.follow(MQTT, after)
        # The person never leaves, so there is one alert, which may be delivered more than once.
        alerts = [json.loads(line) for line in self.command("^mosquitto_sub .*alerts/").lines()]
        self.assertEqual(len({alert["id"] for alert in alerts}), 1)
        self.assert_person(alerts[0]["answer"]["boxes"])
        self.assert_photo(next(self.folder.glob("snapshots/*.jpg")))
        state = self.command("^mosquitto_sub .*/state")
        self.assertEqual(json.loads(state.lines()[0]), {"count": 1, "seen": "person", "classes": {"person": 1}})
        self.assert_as_shown(MQTT, json.loads(state.lines()[0]))
        subscribe = "mosquitto_sub -h 192.0.2.40 -t 'homeassistant/sensor/+/count/config' -C 1"
        discovery = self.reader.run(self.reader.localise(subscribe))
        self.assertIn(json.loads(discovery.lines()[0])["state_topic"], state.text.split())

    def recorders(self):
        def after(command):
            if command.text.startswith("curl "):
                (url,) = re.findall(r"api_url: (\S+)", "".join(body for _, body in code_blocks(RECORDERS)))
                self.reader.run(self.reader.localise(f"curl --fail -F image=@photo.jpg -F api_key= '{url}'"))

        self.reader.follow(RECORDERS, after)
        for command in (self.command("^curl .*detection$"), self.command("^curl .*api_key")):
            response = json.loads(command.stdout.read_text())
            self.assert_person(response["predictions"], ("x_min", "y_min", "x_max", "y_max"))
            self.assert_as_shown(RECORDERS, response)


if __name__ == "__main__":
    unittest.main()
