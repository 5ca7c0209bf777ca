"""Profiles and plans that 5817abc6 wrote for classifiers with a label of their own (README.md) still run, and the class is that label."""
import json
import pathlib
import shutil
import unittest

import numpy as np
import onnxruntime
from harness import Case

SAMPLE = pathlib.Path(__file__).resolve().parent / "labels-5817abc6"
ROWS = 2 * np.random.default_rng(1).standard_normal((12, 4), np.float32)
MODELS = ("svc", "k-means", "qda")


class Labels(Case):
    @classmethod
    def setUpClass(cls):
        shutil.copytree(SAMPLE, cls.use_folder(), dirs_exist_ok=True)
        (cls.folder / "rows").mkdir()
        for number, row in enumerate(ROWS):
            np.save(cls.folder / f"rows/{number:02}.npy", row[None])
        nodes = []
        for name, tier in ("gateway", "edge"), ("server", "cloud"):
            nodes.append({"name": name, "tier": tier, "address": cls.new_node(name).start().address})
        links = [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "1ms"}]
        (cls.folder / "site.yaml").write_text(json.dumps({"version": 2, "nodes": nodes, "source": "gateway", "links": links}))

    def check(self, name, *options):
        done = self.tideline(f"run {name}.onnx --config {name}.yaml --cluster site.yaml --input rows -n {len(ROWS)} --warmup 0",
                             "--events", "-", *options)
        found = [json.loads(line)["answer"]["classes"][0] for line in done.stdout.splitlines() if line.startswith("{")]
        labels = onnxruntime.InferenceSession(self.folder / f"{name}.onnx").run(None, {"X": ROWS})[0].ravel()
        self.assertEqual([best.get("label", str(best["class"])) for best in found], [str(label) for label in labels])

    def test_plans_run(self):
        for name in MODELS:
            with self.subTest(name):
                self.check(name, "--plan", f"{name}.plan.json")

    def test_the_label_crosses_the_cuts_of_the_profiles(self):
        for name, cut in zip(MODELS, (2, 2, 22), strict=True):
            with self.subTest(name):
                self.check(name, "--profile", f"{name}.profile.json", "--cuts", str(cut))


if __name__ == "__main__":
    unittest.main()
