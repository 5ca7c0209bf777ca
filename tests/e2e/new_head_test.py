"""train --new-head on small models of several kinds. `evaluate`, `local run` and NumPy judge the files that it writes."""
import csv
import hashlib
import json
import pathlib
import shutil
import unittest
from typing import Any

import numpy as np
import onnx
from harness import Case
from onnx import helper, numpy_helper
from PIL import Image

COLOURS = {"cat": (200, 60, 60), "dog, \"big\"": (60, 200, 60), "7": (60, 60, 200)}
SIDE, CHANNELS = 8, 6
RANDOM = np.random.default_rng(1)
CONV = RANDOM.normal(0, 0.5, (CHANNELS, 3, 1, 1)).astype(np.float32)
node = helper.make_node
QUANTISE = node("QuantizeLinear", ["row", "scale", "zero"], ["q"])
CLASSIFIERS = {
    "float": [node("MatMul", ["row", "fc"], ["y"])],
    "qdq": [QUANTISE, node("DequantizeLinear", ["q", "scale", "zero"], ["dq"]),
            node("DequantizeLinear", ["bytes", "scale", "zero"], ["w"]), node("MatMul", ["dq", "w"], ["y"])],
    "qlinear": [QUANTISE, node("QLinearMatMul", ["q", "scale", "zero", "bytes", "scale", "zero", "scale", "zero"], ["z"]),
                node("DequantizeLinear", ["z", "scale", "zero"], ["y"])],
    "dynamic": [node("DynamicQuantizeLinear", ["row"], ["q", "s", "o"]), node("MatMulInteger", ["q", "bytes", "o"], ["z"]),
                node("Cast", ["z"], ["y"], to=onnx.TensorProto.FLOAT)],
    "tokens": [node("Reshape", ["map", "rows"], ["r"]), node("Transpose", ["r"], ["tokens"], perm=[0, 2, 1]),
               node("MatMul", ["tokens", "fc"], ["z"]), node("ReduceMean", ["z"], ["y"], axes=[1], keepdims=0)],
    "convolution": [node("Conv", ["map", "last"], ["z"]), node("GlobalAveragePool", ["z"], ["p"]), node("Flatten", ["p"], ["y"])],
}
LAST = node("Transpose", ["map"], ["nhwc"], perm=[0, 2, 3, 1])
# Each leads from the map to `y`, which has the same channels.
LAYOUTS = {
    "last": [LAST, node("Identity", ["nhwc"], ["y"])],
    "there and back": [LAST, node("Transpose", ["nhwc"], ["y"], perm=[0, 3, 1, 2])],
    "reversed": [node("Transpose", ["map"], ["r"]), node("Transpose", ["r"], ["y"], perm=[3, 0, 1, 2])],
    "channels before tokens": [node("Reshape", ["map", "rows"], ["y"])],
    "tokens as a map": [*CLASSIFIERS["tokens"][:2], node("Reshape", ["tokens", "grid"], ["y"])],
    "shuffled": [node("Reshape", ["map", "groups"], ["g"]), node("Transpose", ["g"], ["s"], perm=[0, 2, 1, 3, 4]),
                 node("Reshape", ["s", "planes"], ["y"])],
}
UNKNOWN_LAYOUT = [node("Reshape", ["map", "grid"], ["y"])]


def write_model(path: pathlib.Path, kind: str, opset: int = 13) -> None:
    """Sin has no gradient in the training engine."""
    nodes = [node("Conv", ["x", "conv"], ["c"]), node("Sin", ["c"], ["map"]), node("GlobalAveragePool", ["map"], ["pool"]),
             node("Flatten", ["pool"], ["row"]), *{**CLASSIFIERS, **LAYOUTS, "unknown": UNKNOWN_LAYOUT}[kind]]
    weights = {"conv": CONV, "fc": np.ones((CHANNELS, 4), np.float32), "last": np.ones((4, CHANNELS, 1, 1), np.float32),
               "rows": np.array([1, CHANNELS, SIDE * SIDE]), "grid": np.array([1, SIDE, SIDE, CHANNELS]),
               "groups": np.array([1, 2, CHANNELS // 2, SIDE, SIDE]), "planes": np.array([1, CHANNELS, SIDE, SIDE]),
               "bytes": np.ones((CHANNELS, 4), np.uint8), "scale": np.array(1 / 127, np.float32), "zero": np.array(128, np.uint8)}
    used = [numpy_helper.from_array(value, name) for name, value in weights.items() if any(name in each.input for each in nodes)]
    x = helper.make_tensor_value_info("x", onnx.TensorProto.FLOAT, [1, 3, SIDE, SIDE])
    y = helper.make_tensor_value_info("y", onnx.TensorProto.FLOAT, [1, 4] if kind in CLASSIFIERS else None)
    graph = helper.make_graph(nodes, kind, [x], [y], used)
    onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", opset)]), str(path))
    path.with_suffix(".yaml").write_text(f"version: 1\ninput: {{size: [{SIDE}, {SIDE}]}}\n")


def write_images(folder: pathlib.Path, count: int) -> None:
    for name, colour in COLOURS.items():
        (folder / name).mkdir(parents=True)
        for i in range(count):
            pixels = colour + RANDOM.normal(0, 20, 3) + RANDOM.normal(0, 20, (SIDE, SIDE, 3))
            Image.fromarray(pixels.clip(0, 255).astype(np.uint8)).save(folder / name / f"{i}.png")


class NewHead(Case):
    def setUp(self) -> None:
        self.use_folder()
        write_model(self.folder / "m.onnx", "float")
        write_images(self.folder / "photos", 10)

    def result(self, line: str) -> Any:
        return self.tideline(line + " -o json").json()

    def test_the_written_model_predicts_what_is_reported(self) -> None:
        (self.folder / "photos/cat/0-cut.png").write_bytes((self.folder / "photos/cat/0.png").read_bytes()[:60])
        done = self.tideline("train m.onnx --new-head photos --out pets -o json")
        self.assertIn("photos/cat/0-cut.png", done.stderr)
        made = json.loads(done.stdout)
        self.assertEqual([each["file"] for each in made["left_out"]], ["photos/cat/0-cut.png"])
        names = sorted(COLOURS)
        self.assertEqual(made["classes"], [{"name": name, "train": 8, "test": 2, "correct": 2} for name in names])
        model = onnx.load(str(self.folder / made["model"]))
        onnx.checker.check_model(model, full_check=True)
        weights = {each.name: numpy_helper.to_array(each) for each in model.graph.initializer}
        np.testing.assert_array_equal(weights["conv"], CONV)
        self.assertNotIn("fc", weights)
        with open(self.folder / made["results"], newline="") as table:
            rows = list(csv.DictReader(table))
        self.assertEqual(len(rows), 6)
        for row in rows:
            features = np.sin(np.asarray(Image.open(self.folder / row["file"])) / 255 @ CONV[:, :, 0, 0].T).mean((0, 1))
            scaled = (features - weights["head_mean"]) * weights["head_scale"]
            scores = np.exp(weights["probabilities/fc.weight"] @ scaled + weights["probabilities/fc.bias"])
            self.assertEqual([names[scores.argmax()]] * 2, [row["prediction"], row["class"]])
            self.assertAlmostEqual(scores.max() / scores.sum(), float(row["probability"]), places=3)

        (self.folder / "cluster.yaml").write_text("nodes: [{name: a, tier: edge, address: '127.0.0.1:1'}]")
        self.tideline("local run cluster.yaml pets/model.onnx --config pets/model.yaml --input photos/cat/1.png --links none "
                      "-n 1 --profile-time 0.1 --save-output saved")
        self.assertEqual(json.loads(next((self.folder / "saved").rglob("answer.json")).read_text())["classes"][0]["label"], "cat")

        self.tideline("train m.onnx --new-head images:photos/ --out again")
        self.assertEqual((self.folder / "again/model.onnx").read_bytes(), (self.folder / "pets/model.onnx").read_bytes())

    def test_each_kind_of_classifier_is_replaced(self) -> None:
        write_images(self.folder / "other", 4)
        shutil.rmtree(self.folder / "other/7")
        for kind, opset, more, features in (("float", 8, "--cut map", "map"), ("qdq", 13, "", "dq"), ("qlinear", 13, "", "q"),
                                            ("dynamic", 13, "", "q"), ("convolution", 13, "", "map"), ("tokens", 13, "", "tokens")):
            with self.subTest(kind):
                write_model(self.folder / "m.onnx", kind, opset)
                made = self.result(f"train m.onnx --new-head photos --test-data other --epochs 100 --out pets {more}")
                self.assertEqual((made["features"], made["accuracy"]), (features, 1))
                self.assertEqual([(each["train"], each["test"]) for each in made["classes"]], [(10, 0), (10, 4), (10, 4)])
                self.assertEqual(self.result("evaluate pets/model.onnx --config pets/model.yaml --data images:other")["accuracy"], 1)
                weights = hashlib.sha256((self.folder / "pets/model.onnx").read_bytes()).hexdigest()
                self.assertIn(f'model_sha256: "{weights}"', (self.folder / "pets/model.yaml").read_text())

    def test_a_map_is_averaged_over_its_positions_in_any_layout(self) -> None:
        line = "train m.onnx --new-head photos --cut y --out pets"
        for kind in LAYOUTS:
            with self.subTest(kind):
                write_model(self.folder / "m.onnx", kind)
                self.assertEqual(self.result(line)["accuracy"], 1)
                weights = onnx.load(str(self.folder / "pets/model.onnx")).graph.initializer
                self.assertEqual([list(each.dims) for each in weights if each.name.startswith("head_mean")], [[CHANNELS]])
        write_model(self.folder / "m.onnx", "unknown")
        self.assertIn("which axis of 'y'", self.tideline(line, exit_code=3).stderr)

    def test_mistakes_are_named_and_the_input_is_kept(self) -> None:
        write_model(self.folder / "model.onnx", "float")
        before = (self.folder / "model.onnx").read_bytes()
        write_images(self.folder / "few", 1)
        shutil.copytree(self.folder / "photos/cat", self.folder / "one/cat")
        shutil.copytree(self.folder / "photos/cat", self.folder / "unknown/bird")
        for line, message in (("m.onnx --new-head photos --quorum 1", "--quorum needs --cluster"),
                              ("m.onnx --new-head photos --out photos/out", "--out is inside"),
                              ("m.onnx --new-head photos --test-data photos/", "among the training images"),
                              ("m.onnx --new-head photos --test-data unknown", "'bird' is none of the training classes"),
                              ("m.onnx --new-head few", "has 1 usable image and needs at least 2"),
                              ("m.onnx --new-head one", "at least two"),
                              ("m.onnx --new-head photos --cut absent", "a head can be added after"),
                              ("job.yaml --new-head photos", "takes a trained model"),
                              ("job.yaml --epochs 3", "--epochs needs --new-head")):
            with self.subTest(line):
                self.assertIn(message, self.tideline("train " + line, exit_code=3).stderr)
        self.assertIn("model.onnx.previous", self.tideline("train model.onnx --new-head photos --out .").stderr)
        self.assertEqual((self.folder / "model.onnx.previous").read_bytes(), before)


if __name__ == "__main__":
    unittest.main()
