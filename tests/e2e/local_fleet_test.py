"""`local fleet` predicts the site: it has the plan of `fleet plan`, its nodes read the cameras, and it leaves nothing behind."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import tempfile
import unittest
import urllib.request

from harness import THIRD_PARTY, Case, tideline

PHOTO = str(THIRD_PARTY / "photos/china.jpg")
TIMEOUT_S = 120
MODEL = "input: {size: [32, 32], channels: grey}\noutput: {steps: [softmax, topk: {k: 2}]}\n"
# The gateway is too slow to decode, and the link too slow for the photo as JPEG: only video fits.
VIDEO_TASK = {"name": "door", "model": "digits", "source": "gw", "rate": "10/s", "deadline": "5s",
              "frames": {"camera": "door", "video": "2Mbit/s"}}
PLAIN_TASK = {"name": "plain", "model": "digits", "source": "gw", "rate": "1/s", "deadline": "20s"}
POSTED_TASK = {"name": "posted", "model": "gated", "source": "gw", "rate": "1/s", "deadline": "20s",
               "frames": {"listen": "127.0.0.1:0"}}
MOTION_NOTE = "the motion filter cannot be used"


def children(pid):
    """The command line of each child, by its process id."""
    found = {}
    for listing in pathlib.Path(f"/proc/{pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):
            for child in listing.read_text().split():
                found[int(child)] = pathlib.Path(f"/proc/{child}/cmdline").read_text().split("\0")
    return found


class LocalFleet(Case):
    @classmethod
    def setUpClass(cls):
        cls.models = pathlib.Path(tempfile.mkdtemp())
        cls.addClassCleanup(shutil.rmtree, cls.models)
        (cls.models / "digits.yaml").write_text(MODEL)
        (cls.models / "gated.yaml").write_text(MODEL + "gates: [{filter: motion}]\n")
        for words in (["zoo", "lenet5", "-o", "digits.onnx"],
                      ["profile", "digits.onnx", "--config", "digits.yaml", "--input", PHOTO, "--time", "0.2s",
                       "--codecs", "none", "--out", "profile.json"]):
            tideline(*words, cwd=cls.models)
        # Fixed times, so that the plans do not depend on this machine.
        profile = json.loads((cls.models / "profile.json").read_text())
        for block in profile["blocks"]:
            block["time_ms"] = 5 if block["name"] == "decode" else 0.1
        (cls.models / "profile.json").write_text(json.dumps(profile))

    def setUp(self):
        self.use_folder()
        (self.folder / "tmp").mkdir()
        self.environment = os.environ | {"TMPDIR": str(self.folder / "tmp")}

    def write_fleet(self, tasks, addresses=("127.0.0.1:1", "127.0.0.1:2")):
        site = {"version": 2, "source": "gw",
                "nodes": [{"name": "gw", "tier": "edge", "address": addresses[0], "slowdown": 1000},
                          {"name": "server", "tier": "cloud", "address": addresses[1]}],
                "links": [{"from": "gw", "to": "server", "bandwidth": "10Mbit/s", "rtt": "2ms", "metered": False}]}
        models = [{"name": name, "file": str(self.models / "digits.onnx"), "config": str(self.models / f"{name}.yaml"),
                   "input": PHOTO, "profiles": str(self.models / "profile.json")}
                  for name in sorted({task["model"] for task in tasks})]
        (self.folder / "site.yaml").write_text(json.dumps(site))
        (self.folder / "fleet.yaml").write_text(json.dumps(
            {"version": 1, "cluster": "site.yaml", "models": models, "events": [{"file": "events.jsonl"}], "tasks": tasks}))

    def start(self, line, ready):
        """The process, and the first group of `ready` in its output."""
        service = self.new_command(line).start()
        return service.process, self.wait_for(f"no {ready}", lambda: re.search(ready, service.output + "\n"))[1]

    def start_camera(self):
        address = self.new_camera("rtsp", "--fps", 10, "--key-frames", 5, "--seconds", 300).start().address
        (self.folder / "cameras.yaml").write_text(f"door: {address}\n")

    def events(self, name="events.jsonl"):
        file = self.folder / name
        return [json.loads(line) for line in file.read_text().split("\n")[:-1]] if file.exists() else []

    def assert_nothing_is_left(self):
        self.assertEqual(list((self.folder / "tmp").iterdir()), [])
        self.assertEqual([file.name for file in self.folder.glob("fleet.yaml.*")], [])

    def test_a_video_task_has_the_plan_of_fleet_plan(self):
        self.start_camera()
        self.write_fleet([VIDEO_TASK, VIDEO_TASK | {"name": "as-jpeg", "frames": {"camera": "door"}}])
        planned = self.tideline("fleet plan fleet.yaml -o json").json()
        self.assertEqual([task["admitted"] for task in planned["tasks"]], [True, False])
        self.assertEqual(planned["tasks"][0]["codec"], "video")
        trial = self.tideline("local fleet fleet.yaml --cameras cameras.yaml --duration 1s --page off -o json").json()
        self.assertEqual([task["admitted"] for task in trial["tasks"]], [True, False])
        for key in ("cut", "codec", "predicted_ms", "bound_ms"):
            self.assertEqual(trial["tasks"][0][key], planned["tasks"][0][key], key)
        self.assertEqual(trial["links"][0]["reserved_mbit_s"], planned["links"][0]["reserved_mbit_s"])
        self.assertEqual(trial["tasks"][0]["notes"], [])
        self.assertEqual(len(self.events()), trial["tasks"][0]["requests"] - trial["tasks"][0]["dropped"])
        self.assert_nothing_is_left()

    def test_the_gateway_sends_video_and_publishes_to_its_own_sink(self):
        self.start_camera()
        self.write_fleet([VIDEO_TASK | {"events": [{"file": "events.jsonl"}, {"node_sink": "alarm"}]}])
        (self.folder / "sinks.yaml").write_text("alarm: {file: alarms.jsonl}\n")
        command = "local fleet fleet.yaml --cameras cameras.yaml --duration 10min --page 127.0.0.1:0"
        self.assertIn("--sinks sinks.yaml", self.tideline(command, exit_code=3).stderr)
        trial, _ = self.start(f"{command} --sinks sinks.yaml", r"page at (\S+)\n")
        self.wait_for("too few events", lambda: len(self.events()) >= 3 and len(self.events("alarms.jsonl")) >= 3)
        self.assertEqual(self.events()[0]["nodes"], ["gw", "server"])
        nodes = {word: pid for pid, words in children(trial.pid).items() for word in words if word.startswith("--name=")}
        self.assertEqual(len(children(trial.pid)), 2, "the command reads no camera itself")
        self.assertEqual(len(children(nodes["--name=gw"])), 1)
        self.assertEqual(["--decode" in words for words in children(nodes["--name=server"]).values()], [True])
        trial.send_signal(signal.SIGINT)
        trial.wait(TIMEOUT_S)
        self.assert_nothing_is_left()

    def test_the_report_lists_node_sinks(self):
        self.start_camera()
        self.write_fleet([VIDEO_TASK | {"events": [{"node_sink": "alarm"}]}])
        (self.folder / "sinks.yaml").write_text("alarm: {file: alarms.jsonl}\n")
        command = "local fleet fleet.yaml --cameras cameras.yaml --sinks sinks.yaml --duration 3s --page off"
        trial, sink = self.start(command, r"events to (gw/\S+): \d+ delivered")
        self.assertEqual(sink, "gw/alarm")
        trial.wait(TIMEOUT_S)

    def test_a_failing_node_sink_is_reported_in_json(self):
        self.start_camera()
        self.write_fleet([VIDEO_TASK | {"events": [{"node_sink": "dead"}]}])
        with socket.socket() as unused:
            unused.bind(("127.0.0.1", 0))
            (self.folder / "sinks.yaml").write_text(f"dead: {{mqtt: '127.0.0.1:{unused.getsockname()[1]}'}}\n")
            command = "local fleet fleet.yaml --cameras cameras.yaml --sinks sinks.yaml --duration 3s --page off -o json"
            done = self.tideline(command, exit_code=None)
        (sink,) = json.loads(done.stdout)["node_sinks"]
        self.assertEqual((sink["name"], sink["delivered"]), ("gw/dead", 0))
        self.assertIn(sink["last_error"], done.stderr)

    def test_a_camera_that_is_offline_fails_even_a_short_trial(self):
        with socket.socket() as unused:
            unused.bind(("127.0.0.1", 0))
            (self.folder / "cameras.yaml").write_text(f"door: rtsp://127.0.0.1:{unused.getsockname()[1]}/stream\n")
            self.write_fleet([VIDEO_TASK])
            said = self.tideline("local fleet fleet.yaml --cameras cameras.yaml --duration 0.2s --page off", exit_code=5).stderr
        self.assertIn("task 'door' had no frame to send", said)

    def test_the_calibration_is_neither_published_nor_counted(self):
        self.write_fleet([PLAIN_TASK, POSTED_TASK])
        trial = self.tideline("local fleet fleet.yaml --links none --duration 1s --simulate --overdrive posted=2 "
                              "--page off --report report.html -o json").json()
        plain, posted = trial["tasks"]
        self.assertEqual((plain["requests"], posted["requests"]), (1, 0))
        self.assertEqual([event["task"] for event in self.events()], ["plain"])
        self.assertGreater(plain["simulated"]["alone_ms"], 0)
        self.assertEqual(plain["notes"], [])
        self.assertEqual(len(posted["notes"]), 2)
        self.assertIn(MOTION_NOTE, posted["notes"][0])
        self.assertIn("--overdrive has no effect", posted["notes"][1])
        self.assertIn(MOTION_NOTE, (self.folder / "report.html").read_text())
        self.assert_nothing_is_left()

    def test_a_site_shows_notes_and_is_not_disturbed_by_a_trial(self):
        addresses = [self.new_node(name).start().address for name in ("gw", "server")]
        self.write_fleet([POSTED_TASK], addresses)
        _, page = self.start("fleet up fleet.yaml --page 127.0.0.1:0", r"(?s)page at (\S+)\n.*control at")
        files = sorted(self.folder.glob("fleet.yaml.*"))
        trial = self.tideline("local fleet fleet.yaml --links none --duration 0.2s --page off").stdout
        self.assertIn(f"note: posted: {MOTION_NOTE}", trial)
        self.assertEqual(sorted(self.folder.glob("fleet.yaml.*")), files)
        task = self.tideline("fleet status fleet.yaml -o json").json()["tasks"][0]
        self.assertEqual(task["state"], "running")
        self.assertIn(MOTION_NOTE, task["notes"][0])
        self.assertIn(f"note: posted: {MOTION_NOTE}", self.tideline("fleet status fleet.yaml").stdout)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(page + "state", timeout=TIMEOUT_S) as reply:
            self.assertEqual(json.load(reply)["tasks"]["posted"]["notes"], task["notes"])


if __name__ == "__main__":
    unittest.main()
