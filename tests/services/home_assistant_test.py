#!/usr/bin/env -S python3 -B
"""Two sites with a camera of the same name, as a real Home Assistant sees them. `tools/setup home-assistant` installs it.

Everything runs in a network namespace that has only loopback. Home Assistant must log no warning about MQTT or templates.
"""
import http.server
import io
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import threading
import unittest
import urllib.request

import yaml
from harness import THIRD_PARTY, frozen_costs
from PIL import Image

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "guides"))

import reader_files
from reader import Reader, code_blocks

HERE = pathlib.Path(__file__).resolve().parent
BROKER = "192.0.2.40"
HOME_ASSISTANT = "http://127.0.0.1:8123"
SIZE = 160
# The first is outside the zone, which is the left half of the picture.
STREET, PORCH = (96, 64, 128, 96), (32, 64, 64, 96)
ZONE = "porch=0,0,0.5,0,0.5,1,0,1"


class Camera(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        picture = Image.new("RGB", (SIZE, SIZE), (90, 110, 100))
        for box in self.server.people[self.path[1:]]:
            picture.paste((255, 0, 0), box)
        self.send_response(200)
        self.send_header("Content-Type", "image/jpeg")
        self.end_headers()
        picture.save(self.wfile, "JPEG", quality=95)

    def log_message(self, *_):
        pass


class HomeAssistant(unittest.TestCase):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.reader = reader = self.enterContext(Reader(pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))))
        reader.install()
        reader.start_broker(BROKER)
        reader_files.write_detector(reader.folder / "detector.onnx", SIZE)
        self.cameras = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Camera))
        self.people = self.cameras.people = {"home": [], "cabin": []}
        threading.Thread(target=self.cameras.serve_forever, daemon=True).start()
        self.addCleanup(self.cameras.shutdown)

        (automation,) = (yaml.safe_load(body) for _, body in code_blocks("docs/guides/alerts.md")
                         if body.startswith("triggers:"))
        (reader.folder / "hass").mkdir()
        (reader.folder / "hass/configuration.yaml").write_text(yaml.safe_dump({"automation": [automation]}))
        self.start_home_assistant()

    def start_home_assistant(self):
        self.core = self.reader.start(f"'{THIRD_PARTY}/home-assistant/bin/python' '{HERE}/home_assistant_core.py' "
                                      f"'{self.reader.folder}/hass' {self.reader.localise(BROKER)}")
        self.reader.wait_for("Home Assistant", lambda: {"ready": True} in self.core.events())

    def watch(self, site, options=""):
        return self.reader.start(self.reader.localise(f"tideline watch {options} --site {site}"))

    def create(self, site, options):
        camera = f"door=http://127.0.0.1:{self.cameras.server_port}/{site}"
        return self.watch(site, f"detector.onnx {camera} --rate 2 --zone {ZONE} --dashboard off {options}")

    def stop(self, command, number):
        self.reader.background.remove(command)
        command.process.send_signal(number)
        self.reader.wait_for(f"the end of {command.text}", lambda: command.process.poll() is not None)

    def changes(self, site):
        return [event for event in self.core.events() if (event.get("model") or "").startswith(f"Site {site}-")]

    def entities(self, site):
        return {event["name"]: event for event in self.changes(site)}

    def states(self, site):
        return {name: event["state"] for name, event in self.entities(site).items()}

    def expect(self, site, states):
        self.reader.wait_for(f"{site} has {states}", lambda: states.items() <= self.states(site).items())

    def notifications(self):
        return [event["notification"] for event in self.core.events() if "notification" in event]

    def shows_person(self, site):
        if not (path := self.entities(site)["Picture"]["picture"]) or self.states(site)["Picture"] == "unknown":
            return False
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(HOME_ASSISTANT + path, timeout=120) as response:
            self.assertEqual(response.headers["Content-Type"], "image/jpeg")
            picture = Image.open(io.BytesIO(response.read()))
        self.assertEqual(picture.size, (SIZE, SIZE))
        red, green, _ = picture.getpixel((PORCH[0] + 16, PORCH[3] - 8))
        return red > 200 and green < 60

    def check_log(self):
        records = re.split(r"^(?=WARNING|ERROR|CRITICAL)", self.core.stderr.read_text(), flags=re.M)
        self.assertEqual([record for record in records if re.match(r"\S*(mqtt|template|automation|sensor|image)", record)], [])

    def test_two_sites(self):
        sinks = [{"mqtt": f"{BROKER}:1883", "home_assistant": True, "picture": True},
                 {"mqtt": f"{BROKER}:1883", "topic": "alerts/{task}", "classes": ["person"], "changes": True}]
        home = self.create("home", " ".join(f"--events '{json.dumps(sink)}'" for sink in sinks))
        cabin = self.create("cabin", f"--home-assistant {BROKER}")
        empty = {"Count": "0", "porch occupancy": "off", "porch count": "0"}
        occupied = {"Count": "1", "Seen": "person", "porch occupancy": "on", "porch count": "1", "porch person count": "1"}
        for site in ("home", "cabin"):
            self.expect(site, empty)
            self.assertEqual({event["device"] for event in self.changes(site)}, {"door"})
        self.assertEqual({self.entities(site)["Count"]["entity"] for site in ("home", "cabin")},
                         {"sensor.door_count", "sensor.door_count_2"})

        # A person in the street is seen, and does not occupy the porch.
        self.people["cabin"] = [STREET]
        passer_by = {**empty, "Count": "1", "Seen": "person"}
        self.expect("cabin", passer_by)
        self.assertEqual(self.notifications(), [])

        self.people["home"] = [PORCH]
        self.expect("home", occupied)
        self.reader.wait_for("the picture", lambda: self.shows_person("home"))
        self.reader.wait_for("the guide's notification", self.notifications)
        self.people["home"] = []
        self.expect("home", empty)
        self.assertEqual(self.notifications(), ["Person at the door"])

        # A clean stop, and then the broker's will.
        for number in (signal.SIGINT, signal.SIGKILL):
            self.stop(home, number)
            self.expect("home", dict.fromkeys(self.states("home"), "unavailable"))
            home = self.watch("home")
            self.expect("home", empty)
        counts = [event["state"] for event in self.changes("cabin") if event["name"] == "Count"]
        self.assertEqual(counts[counts.index("0"):], ["0", "1"], "the other site has changed the cabin's entities")
        self.assertNotIn("on", [event["state"] for event in self.changes("cabin")])
        self.check_log()

        # Retained messages restore both sites, also the one that failed in the meantime.
        self.stop(self.core, signal.SIGKILL)
        self.stop(cabin, signal.SIGKILL)
        self.people["home"] = [PORCH]
        self.start_home_assistant()
        self.expect("home", occupied)
        self.expect("cabin", dict.fromkeys(passer_by, "unavailable"))
        self.check_log()


if __name__ == "__main__":
    if not os.environ.pop("TIDELINE_IN_NETWORK_NAMESPACE", None):
        unshare = ["unshare", "--net", *([] if os.getuid() == 0 else ["--map-current-user", "--keep-caps"])]
        os.execvpe(unshare[0], [*unshare, *sys.orig_argv], {**os.environ, "TIDELINE_IN_NETWORK_NAMESPACE": "1"})
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    unittest.main()
