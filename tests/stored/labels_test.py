"""Profiles and plans that 5817abc6 wrote for classifiers with a label of their own (README.md) still run, and the class is that label."""
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

import numpy as np
import onnxruntime

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "serve"))

from served import BINARY, Program

SAMPLE = pathlib.Path(__file__).resolve().parent / "labels-5817abc6"
ROWS = 2 * np.random.default_rng(1).standard_normal((12, 4), np.float32)
MODELS = ("svc", "k-means", "qda")


class Labels(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(shutil.copytree(SAMPLE, f"{cls.enterClassContext(tempfile.TemporaryDirectory())}/copy"))
        (cls.folder / "rows").mkdir()
        for number, row in enumerate(ROWS):
            np.save(cls.folder / f"rows/{number:02}.npy", row[None])
        nodes = []
        for name, tier in ("gateway", "edge"), ("server", "cloud"):
            node = Program(cls.folder, "listening on", "node", "--name", name, "--listen", "127.0.0.1:0", "--store", name)
            cls.addClassCleanup(node.close)
            nodes.append({"name": name, "tier": tier, "address": node.address})
        links = [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "1ms"}]
        (cls.folder / "site.yaml").write_text(json.dumps({"version": 2, "nodes": nodes, "source": "gateway", "links": links}))

    def check(self, name, *options):
        done = subprocess.run([BINARY, "run", f"{name}.onnx", "--config", f"{name}.yaml", "--cluster", "site.yaml", "--input", "rows",
                               "-n", str(len(ROWS)), "--warmup", "0", "--events", "-", *options],
                              cwd=self.folder, capture_output=True, text=True, timeout=300)
        self.assertEqual(done.returncode, 0, done.stderr)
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
