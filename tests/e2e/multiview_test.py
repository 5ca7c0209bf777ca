"""A group survives bad frame sets, and refuses the settings that it cannot follow."""
import json
import os
import shutil
import struct
import subprocess
import time
import unittest

from harness import BINARY, Case, local_cluster

DEVICES = [f"camera-{number}" for number in range(1, 7)]
TIERS = {"gateway": "edge", "server": "cloud"} | dict.fromkeys(DEVICES, "device")
SITE = {
    "version": 2,
    "source": "gateway",
    "nodes": [{"name": name, "tier": tier, "address": f"127.0.0.1:{port}"} for port, (name, tier) in enumerate(TIERS.items(), 1)],
    "links": [{"from": "gateway", "to": name, "bandwidth": "1Gbit/s", "rtt": "1ms"} for name in TIERS if name != "gateway"],
}
INPUT = {"size": [16, 16], "channels": "grey"}
TASK = {"name": "hall", "model": "views", "source": "gateway", "rate": "1/s", "deadline": "10s", "frames": {"camera": "door"}}
FILES = "multiview ddnn.onnx --cluster site.yaml --input views"


def npy(seed):
    header = b"{'descr': '<f4', 'fortran_order': False, 'shape': (1, 1, 16, 16), }".ljust(117) + b"\n"
    values = [(i * 7 + seed * 13) % 29 / 14 - 1 for i in range(256)]
    return b"\x93NUMPY\x01\x00" + struct.pack("<H", len(header)) + header + struct.pack("<256f", *values)


class Multiview(Case):
    def setUp(self):
        self.use_folder()
        self.tideline("zoo ddnn -o ddnn.onnx")
        self.write("site.yaml", SITE)
        self.write("ddnn.yaml", {"input": INPUT})
        for number, device in enumerate(DEVICES):
            (self.folder / "views" / device).mkdir(parents=True)
            for moment in range(4):
                (self.folder / "views" / device / f"{moment}.npy").write_bytes(npy(31 * number + moment))

    def write(self, name, value):
        (self.folder / name).write_text(json.dumps(value))

    def refused(self, arguments, reason):
        with self.subTest(arguments=arguments, reason=reason):
            self.assertIn(reason, self.tideline(arguments, exit_code=3).stderr)

    def write_fleet(self, task, model=None):
        models = [{"name": "views", "file": "ddnn.onnx", "config": "ddnn.yaml"} | (model or {})]
        self.write("fleet.yaml", {"version": 1, "cluster": "site.yaml", "models": models, "tasks": [TASK | task]})

    def start_nodes(self, *options):
        self.enterContext(local_cluster("site.yaml", "--links", "none", "--out", "up.yaml", *options, cwd=self.folder))

    def test_damaged_files_are_named_and_the_other_results_are_printed(self):
        for damaged in ["camera-2/0.npy", *(f"{device}/2.npy" for device in DEVICES)]:
            (self.folder / "views" / damaged).write_text("cut off")
        self.start_nodes()
        began = time.monotonic()
        done = self.tideline("multiview ddnn.onnx --cluster up.yaml --input views --device-timeout 60s --timeout 120s --verify "
                             "--rate 2 --events seen.jsonl -o json", exit_code=3)
        self.assertGreaterEqual(time.monotonic() - began, 1.5)
        self.assertIn("camera-2/0.npy", done.stderr)
        report = json.loads(done.stdout)
        self.assertTrue(report["verified"])
        self.assertEqual([(one["moment"], [device["node"] for device in one["missing"]]) for one in report["answers"]],
                         [("0.npy", ["camera-2"]), ("1.npy", []), ("3.npy", [])])
        self.assertEqual([one["moment"] for one in report["failed"]], ["2.npy"])
        self.assertEqual(len(report["unread"]), 7)
        events = [json.loads(line) for line in (self.folder / "seen.jsonl").read_text().splitlines()]
        self.assertEqual([event["number"] for event in events], [0, 1, 3])
        self.assertIn("camera-2/0.npy", events[0]["missing"][0]["why"])
        classes = [event["answer"]["classes"][0]["class"] for event in events]
        self.assertEqual(classes, [one["class"] for one in report["answers"]])

    @unittest.skipUnless(shutil.which("ffmpeg") and os.path.exists(f"{BINARY}-camera"), "needs cameras")
    def test_the_source_publishes_the_same_events_as_the_coordinator(self):
        subprocess.run("ffmpeg -v error -f lavfi -i testsrc=size=32x32:rate=2 -t 120 door.mp4".split(), cwd=self.folder, check=True)
        self.write("ddnn.yaml", {"input": INPUT, "output": {"steps": [{"topk": {"k": 1}}], "labels": list("abcdefghij")}})
        self.write("cameras.yaml", {"door": "door.mp4"})
        self.write("sinks.yaml", {"log": {"command": "cat >> node.jsonl"}})
        self.start_nodes("--cameras", "cameras.yaml", "--sinks", "sinks.yaml")
        shutil.copy(self.folder / "up.yaml", self.folder / "site.yaml")
        self.write_fleet({"devices": DEVICES, "rate": "4/s", "events": [{"node_sink": "log"}, {"file": "site.jsonl"}]})
        fleet = self.spawn("fleet up fleet.yaml --dashboard off --profile-time 0.1")
        published = self.events("site.jsonl", 3)
        fleet.kill()
        self.assertIn("label", published[0]["answer"]["classes"][0])
        self.assertEqual(self.events("node.jsonl", len(published) + 4)[:len(published)], published)

    def events(self, name, count):
        deadline, file = time.monotonic() + 120, self.folder / name
        while not file.exists() or len(lines := file.read_text().split("\n")[:-1]) < count:
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.05)
        return [json.loads(line) for line in lines]

    def test_other_commands_name_the_right_one(self):
        for command in ("run ddnn.onnx --cluster site.yaml", "local run ddnn.onnx --cluster site.yaml"):
            for more in ("", " --config ddnn.yaml --input views"):
                self.refused(command + more, "run it with `tideline multiview`")
        self.write_fleet({})
        self.refused("fleet plan fleet.yaml", "is a multi-view model, but task 'hall' lists no devices")

    def test_the_command_refuses_what_it_would_not_read(self):
        self.refused(FILES + " --recent 2s", "needs --cameras")
        self.refused(FILES + " --svg dead.svg", "omit --cluster")
        self.refused("multiview ddnn.onnx --data npy:views --verify", "--verify needs --cluster")
        self.refused(FILES + ' --events {"pictures":"seen"}', "images stay on its devices")
        self.refused(FILES + " --devices " + ",".join(DEVICES[:5] + DEVICES[:1]), "'camera-1' is named twice")
        self.write("site.yaml", SITE | {"result_to": "server"})
        self.refused(FILES, "`result_to: server`")

    def test_model_settings_that_a_group_cannot_follow(self):
        self.write_fleet({"devices": DEVICES})
        for config, reason in (({"gates": [{"filter": "motion"}]}, "does not support the gate"),
                               ({"gates": [{"cache": "picture"}]}, "does not support the gate"),
                               ({"gates": [{"filter": "ddnn.onnx", "no": 0.1}]}, "does not support the gate"),
                               ({"accuracy": 0.9, "exits": [{"output": "edge", "accuracy": 0.8}]}, "does not support `exits`")):
            self.write("ddnn.yaml", {"input": INPUT} | config)
            self.refused(FILES + " --config ddnn.yaml", reason)
            self.refused("fleet plan fleet.yaml", reason)

    def test_task_settings_that_a_group_cannot_follow(self):
        for task, reason in (({"frames": {"camera": "door", "video": "1Mbit/s"}}, "video is not supported with `devices`"),
                             ({"drop": "newest"}, "always uses its cameras' newest frames"),
                             ({"events": [{"pictures": "seen"}]}, "images stay on its devices")):
            self.write_fleet({"devices": DEVICES} | task)
            self.refused("config validate fleet.yaml", reason)
        self.write_fleet({"devices": DEVICES}, {"input": "views"})
        self.refused("fleet plan fleet.yaml", "read their own cameras: remove it")
        self.write_fleet({"devices": DEVICES, "drop": "oldest"})
        self.tideline("config validate fleet.yaml")
        self.write("site.yaml", SITE | {"result_to": "server"})
        self.refused("config validate fleet.yaml", "`result_to: server`")


if __name__ == "__main__":
    unittest.main()
