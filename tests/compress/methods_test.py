"""Every method's file is standard ONNX, has the reported accuracy in Python's onnxruntime, and runs split, also in a fleet."""
import json
import re
import unittest

import numpy as np
import onnx
from stripes import StripesCase

# Name, arguments, and the least size ratio on this small model.
RECIPES = [
    ("int8", "--method int8", 3),
    ("bottleneck", "--method bottleneck", 0.8),
    ("prune", "--method prune", 1.2),
    ("prune-retrained", "--method prune --set amount=0.5 --set epochs=1", 1.5),
    ("svd", "--method svd", 1.05),
    ("deep-compression", "--method deep-compression", 8),
    ("q-cnn", "--method q-cnn", 3),
    ("xnor", "--method xnor", 8),
    ("hash", "--method hash", 4),
    ("fastfood", "--method fastfood", 2),
    ("prune-int8", "--method prune,int8", 3.5),
    ("bottleneck-int8", "--method bottleneck,int8", 2),
]
SITE = {"version": 2, "source": "gateway",
        "nodes": [{"name": "gateway", "tier": "edge", "address": "127.0.0.1:1"},
                  {"name": "server", "tier": "cloud", "address": "127.0.0.1:2"}],
        "links": [{"from": "gateway", "to": "server", "bandwidth": "100Mbit/s", "rtt": "1ms", "metered": False}]}


class Methods(StripesCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        (cls.folder / "site.yaml").write_text(json.dumps(SITE))
        cls.reports = {name: cls.compress(cls, f"{words} --data npy:train --test-data npy:test --out {name}.onnx")
                       for name, words, _ in RECIPES}

    def test_every_method_has_a_recipe(self):
        message = self.tideline("compress model.onnx --method none --data npy:train --out x.onnx", exit_code=3).stderr
        self.assertEqual(set(re.search(r"some of (.*)", message)[1].split(", ")) - self.reports.keys(), set())

    def test_files_are_standard_smaller_and_as_accurate_as_reported(self):
        original = onnx.load(self.folder / "model.onnx")
        accuracy = np.mean(self.classes("model.onnx") == self.labels)
        self.assertGreater(accuracy, 0.95)
        for name, _, ratio in RECIPES:
            with self.subTest(name):
                report, path = self.reports[name], self.folder / f"{name}.onnx"
                onnx.checker.check_model(path, full_check=True)
                model = onnx.load(path)
                self.assertEqual((model.graph.input, model.graph.output), (original.graph.input, original.graph.output))
                self.assertEqual(report["after"]["file_bytes"], path.stat().st_size)
                self.assertGreater(report["before"]["file_bytes"] / path.stat().st_size, ratio)
                self.assertAlmostEqual(report["before"]["accuracy"], accuracy)
                self.assertAlmostEqual(report["after"]["accuracy"], np.mean(self.classes(path) == self.labels), delta=0.0051)
                self.assertGreater(report["after"]["accuracy"], 0.85)

    def write_profile(self, name):
        """The first half of the blocks is fast on the gateway only, and the second half on the server only."""
        self.tideline(f"profile {name}.onnx --config model.yaml --input frames/000.png --time 0.1s --codecs none --out p.json")
        profile = json.loads((self.folder / "p.json").read_text())
        half = (len(profile["blocks"]) + 2) // 2
        for node, times in (("gateway", (0.01, 200)), ("server", (50, 0.01))):
            for number, block in enumerate(profile["blocks"]):
                block.update(time_ms=times[number >= half], spread_ms=0)
            whole = sum(block["time_ms"] for block in profile["blocks"])
            fixed = profile | {"whole_ms": whole, "whole_wall_ms": whole, "whole_spread_ms": 0}
            (self.folder / f"{name}.{node}.json").write_text(json.dumps(fixed))
        return {node: f"{name}.{node}.json" for node in ("gateway", "server")}

    def test_all_run_split_in_one_fleet(self):
        models = [{"name": name, "file": f"{name}.onnx", "config": "model.yaml", "input": "frames/000.png",
                   "profiles": self.write_profile(name)} for name in self.reports]
        tasks = [{"name": name, "model": name, "source": "gateway", "rate": "2/s", "deadline": "60s"} for name in self.reports]
        (self.folder / "fleet.yaml").write_text(json.dumps(
            {"version": 1, "cluster": "site.yaml", "models": models, "tasks": tasks, "events": [{"file": "events.jsonl"}]}))
        self.tideline("local fleet fleet.yaml --duration 2s --verify --links none --page off")
        events = [json.loads(line) for line in (self.folder / "events.jsonl").read_text().splitlines()]
        for name in self.reports:
            with self.subTest(name):
                seen = {(tuple(event["nodes"]), event["answer"]["classes"][0]["class"]) for event in events if event["task"] == name}
                self.assertEqual(seen, {(("gateway", "server"), self.classes(f"{name}.onnx")[0])})


if __name__ == "__main__":
    unittest.main()
