"""Fully connected networks: columns on different workers and distilled regressions against NumPy, and the memory of stages."""
import itertools
import json
import os
import pathlib
import signal
import subprocess
import time
import unittest

import numpy as np
import onnx
from harness import BINARY, Case
from onnx import helper, numpy_helper

RATE, MOMENTUM, DECAY = 0.05, 0.9, 0.01
OWN = {"train": "npy:part{worker}"}


def forward(weights, x):
    hidden = np.tanh(x @ weights[0] + weights[1])
    return hidden, hidden @ weights[2] + weights[3]


def descend(weights, x, output_gradient, steps):
    velocities = [0] * 4
    for _ in range(steps):
        hidden, outputs = forward(weights, x)
        last = output_gradient(outputs)
        first = last @ weights[2].T * (1 - hidden ** 2)
        gradients = [x.T @ first, first.sum(0), hidden.T @ last, last.sum(0)]
        velocities = [MOMENTUM * v + g + DECAY * w for v, g, w in zip(velocities, gradients, weights, strict=True)]
        weights = [w - RATE * v for w, v in zip(weights, velocities, strict=True)]
    return weights


class DenseTest(Case):
    def setUp(self):
        self.use_folder()
        self.random = np.random.default_rng(1)
        self.x, self.y = self.random.normal(size=(50, 9)).astype("f"), self.random.normal(size=(50, 3)).astype("f")
        self.weights = self.write_model("m", [9, 6, 3])
        self.write_data("all", x=self.x, y=self.y)

    def write_model(self, name, widths, transposed=False, first="Flatten"):
        nodes, weights = [], {}
        for i, shape in enumerate(itertools.pairwise(widths)):
            matrix = self.random.normal(0, shape[0] ** -0.5, shape).astype("f")
            weights |= {f"w{i}": matrix.T if transposed else matrix, f"b{i}": self.random.normal(0, 0.3, shape[1]).astype("f")}
            nodes += [helper.make_node("Tanh" if i else first, [f"x{i}"], [f"a{i}"]),
                      helper.make_node("Gemm", [f"a{i}", f"w{i}", f"b{i}"], [f"x{i + 1}"], transB=int(transposed))]
        ends = [[helper.make_tensor_value_info(f"x{i}", 1, [1, widths[i]])] for i in (0, len(widths) - 1)]
        graph = helper.make_graph(nodes, name, *ends, [numpy_helper.from_array(array, key) for key, array in weights.items()])
        onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8), f"{self.folder}/{name}.onnx")
        return list(weights.values())

    def write_data(self, name, **arrays):
        (self.folder / name).mkdir(exist_ok=True)
        for key, array in arrays.items():
            np.save(self.folder / name / key, np.ascontiguousarray(array))

    def start(self, options="", **keys):
        job = {"version": 1, "model": "m.onnx", "data": {"train": "npy:all"}, "loss": "mse", "workers": 3, "rounds": 4,
               "optimiser": {"name": "sgd", "rate": RATE, "momentum": MOMENTUM, "weight_decay": DECAY}, **keys}
        (self.folder / "job.yaml").write_text(json.dumps(job))
        return self.spawn(f"run job.yaml --out out {options}", program=f"{BINARY}-train", stderr=subprocess.STDOUT)

    def finish(self, process):
        self.output = process.communicate(timeout=300)[0]
        self.assertEqual(process.returncode, 0, self.output)
        return [numpy_helper.to_array(each) for each in onnx.load(f"{self.folder}/out/trained.onnx").graph.initializer]

    def train(self, options="", **keys):
        return self.finish(self.start(options, **keys))

    def refusal(self, options="", code=None, **keys):
        process = self.start(options, **keys)
        output = process.communicate(timeout=300)[0]
        self.assertGreater(process.returncode, 0, output)
        self.assertIn(code, (None, process.returncode), output)
        return output

    def train_and_kill_a_worker(self, options="", node=None, **keys):
        process = self.start(options, checkpoint={"folder": "killed"}, **keys)
        while process.poll() is None and not (self.folder / "killed/checkpoint.tlc").exists():
            time.sleep(0.002)
        lists = pathlib.Path(f"/proc/{(node or process).pid}/task").glob("*/children")
        os.kill(int(" ".join(each.read_text() for each in lists).split()[-1]), signal.SIGKILL)
        return self.finish(process)

    def assert_same(self, found, expected, tolerance=1e-5):
        for one, other in zip(found, expected, strict=True):
            np.testing.assert_allclose(one, other, rtol=0, atol=tolerance)


class Columns(DenseTest):
    STRATEGY = {"name": "column-parallel", "batch": "all", "local_steps": 5}

    def setUp(self):
        super().setUp()
        self.write_data("part0", x=self.x[:, :2], y=self.y)
        self.write_data("part1", x=self.x[:, 2:8])
        self.write_data("part2", x=self.x[:, 8:])

    def test_twenty_steps_equal_undivided_sgd(self):
        self.assert_same(self.train(data=OWN, strategy=self.STRATEGY),
                         descend(self.weights, self.x, lambda outputs: 2 * (outputs - self.y) / self.y.size, 20))

    def test_a_classifier_on_common_data_equals_one_worker(self):
        self.write_data("all", y=self.y.argmax(1))
        # A worker's own data keeps its order, so that both take the same batches.
        self.write_data("part0", x=self.x, y=self.y.argmax(1))
        job = {"loss": "cross-entropy", "optimiser": {"name": "adam", "rate": 0.01}}
        for widths in ([9, 6, 3], [9, 3]):
            self.write_model("m", widths, transposed=True)
            self.assert_same(self.train(strategy=self.STRATEGY | {"batch": 16}, **job),
                             self.train(data=OWN, workers=1, strategy={"name": "single", "batch": 16}, rounds=20, **job))

    def test_a_killed_worker_and_a_resumed_run_change_no_bit(self):
        job = {"data": OWN, "strategy": self.STRATEGY | {"batch": 16, "local_steps": 20}}
        self.train(checkpoint={"folder": "kept"}, **job)
        self.assert_same(self.train("--resume", checkpoint={"folder": "kept"}, rounds=60, **job),
                         self.train_and_kill_a_worker(processes=3, rounds=60, **job), 0)
        self.assertIn("worker 2", self.output)

    def test_what_cannot_be_divided_is_refused(self):
        job = {"data": OWN, "strategy": self.STRATEGY}
        self.assertIn("8 columns together, and the model takes 9", self.refusal(workers=2, code=3, **job))
        self.assertIn("compression: none", self.refusal(compression="fp16", **job))
        self.write_data("part2", x=self.x[1:, 8:])
        self.assertIn("worker 2 has 49 rows", self.refusal(code=3, **job))
        self.write_model("m", [9, 6, 3], first="Sigmoid")
        self.assertIn("is a Sigmoid", self.refusal(**job))


class Distillation(DenseTest):
    def test_the_loss_mixes_targets_and_teacher(self):
        taught = forward(self.write_model("teacher", [9, 20, 3]), self.x)[1]
        job = {"workers": 2, "strategy": {"name": "fedsgd"}, "teacher": {"model": "teacher.onnx", "weight": 0.8}, "rounds": 20}

        def gradient(outputs):
            return (0.2 * np.clip(outputs - self.y, -1, 1) + 0.8 * np.clip(outputs - taught, -1, 1)) / outputs.size

        self.assert_same(self.train(loss="huber", **job), descend(self.weights, self.x, gradient, 20))
        self.write_data("unlabelled", x=self.x)
        job |= {"data": {"train": "npy:unlabelled"}, "teacher": {"model": "teacher.onnx", "weight": 1}}
        self.assert_same(self.train(**job), descend(self.weights, self.x, lambda outputs: 2 * (outputs - taught) / outputs.size, 20))
        self.write_model("teacher", [9, 4])
        self.assertIn("returns 4 values for a sample, and the model 3", self.refusal(**job))


class StageMemory(DenseTest):
    def describe(self, *memories, addresses=None):
        nodes = [{"name": f"n{i}", "tier": "edge", "address": addresses[i] if addresses else f"127.0.0.1:{i + 1}",
                  "memory": memory} for i, memory in enumerate(memories)]
        links = [{"from": "n0", "to": node["name"], "bandwidth": "10Gbit/s", "rtt": "0ms"} for node in nodes[1:]]
        (self.folder / "site.yaml").write_text(json.dumps({"version": 2, "nodes": nodes, "links": links}))
        return "--emulate site.yaml"

    def test_each_worker_with_columns_holds_the_whole_model(self):
        self.write_model("m", [9, 500, 500, 3])
        job = {"strategy": {"name": "column-parallel", "batch": 8}, "rounds": 1}
        self.assertIn("on worker 1, which has 11", self.refusal(self.describe("20MB", "11MB", "20MB"), **job))
        self.train(self.describe("20MB", "20MB", "20MB"), **job)

    def test_cuts_follow_the_memory_of_the_nodes(self):
        # Blocks 3, 5 and 7 have 1 MB of weights each, and with momentum need nine times that.
        self.write_model("m", [9, 500, 500, 500, 500, 3])
        job = {"strategy": {"name": "gpipe", "local_steps": 2, "batch": 8}, "rounds": 1}
        for memories, expected in ((("1MB", "20MB", "11MB"), {1: [3, 5], 2: [7]}), (("11MB", "1MB", "20MB"), {0: [3], 2: [5, 7]})):
            self.train(self.describe(*memories), **job)
            stages = json.loads((self.folder / "out/report.json").read_text())["stages"]["workers"]
            self.assertEqual({stage["worker"]: large for stage in stages
                              if (large := [i for i in (3, 5, 7) if 0 <= i - stage["first_block"] < stage["blocks"]])}, expected)
        site = self.describe("11MB", "11MB", "5MB")
        for name in ("gpipe", "pipedream", "split-learning"):
            self.assertIn("no cuts fit", self.refusal(site, strategy={"name": name}))
        self.assertRegex(self.refusal(site, strategy=job["strategy"] | {"cuts": [4, 6]}), "cuts 6 and 10 needs .* worker 2 has 5")

    def test_a_run_waits_for_a_worker_whose_memory_it_needs(self):
        self.write_model("m", [9, 100, 100, 100, 3])
        nodes = [self.new_node(name, "--train", ".").start() for name in ("n0", "n1")]
        self.describe("600kB", "600kB", addresses=[node.address for node in nodes])
        self.train_and_kill_a_worker("--cluster site.yaml", nodes[1], workers=2, rounds=40,
                                     strategy={"name": "model-parallel", "batch": 8, "cuts": [4]})
        report = json.loads((self.folder / "out/report.json").read_text())
        self.assertRegex(self.output, "worker 1 .*back")
        self.assertEqual([each["workers"] for each in report["rounds"]], [2] * 40)


if __name__ == "__main__":
    unittest.main()
