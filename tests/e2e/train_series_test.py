"""Training on recordings. NumPy cuts the windows again, and Python's onnxruntime runs the written models on them."""
import json
import re
import unittest

import numpy as np
import onnxruntime
from harness import Case

LENGTH, HOP = 16, 4
WINDOW = {"window": {"length": LENGTH, "hop": HOP}}
SERVED = "out/model.onnx --config out/model.yaml"


def windows(rows, length=LENGTH):
    return np.stack([rows[start:start + length] for start in range(0, len(rows) - length + 1, HOP)])


class TrainSeries(Case):
    def setUp(self):
        self.use_folder()
        self.random = np.random.default_rng(1)

    def train(self, data, options="", exit_code=0, **keys):
        job = {"version": 1, "model": "m.onnx", "data": data, "strategy": {"name": "fedavg", "batch": 16},
               "optimiser": {"name": "adam", "rate": 0.01}, "rounds": 8, **keys}
        (self.folder / "job.yaml").write_text(json.dumps(job))
        done = self.tideline(f"train job.yaml --out out -o json {options}", exit_code=exit_code)
        return done.output if exit_code else done.json()

    def wave(self, count, period=10):
        """Two fields on very different scales."""
        angle = 2 * np.pi * np.arange(count) / period + self.random.uniform(0, 6)
        return np.round(np.c_[500 + 100 * np.sin(angle), 0.1 * np.cos(angle)] + self.random.normal(0, (2, 0.002), (count, 2)), 4)

    def write(self, name, rows, head="power,flow", extra=None):
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        lines = [f"{k},{a},{b}" + (f",{extra[k]}" if extra is not None else "") for k, (a, b) in enumerate(rows)]
        (self.folder / name).write_text("\n".join([f"time,{head}", *lines, ""]))
        return rows

    def run_served(self, inputs):
        config = (self.folder / "out/model.yaml").read_text()
        mean, std = (json.loads(re.search(rf"{key}: (.*)", config)[1]) for key in ("mean", "std"))
        return self.run_model("model.onnx", (inputs - mean) / std), (inputs - mean) / std

    def run_model(self, name, inputs):
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1
        session = onnxruntime.InferenceSession(str(self.folder / "out" / name), options)
        return np.concatenate([session.run(None, {"input": each[None].astype("f")})[0] for each in inputs])

    def test_a_forecast_beats_its_baselines_in_the_units_of_the_data_and_resumes(self):
        trained = [windows(self.write(f"train/{name}.csv", self.wave(300)), LENGTH + 3) for name in "ab"]
        test = windows(self.write("test/c.csv", self.wave(200)), LENGTH + 3)
        self.tideline(f"zoo series-forecaster --fields 2 --length {LENGTH} --outputs 3 --width 4 -o m.onnx")
        data = {"train": "csv:train", "test": "csv:test", "input": WINDOW, "target": {"fields": "power", "horizon": 3},
                "divide": {"rule": "by-file"}}
        job = {"loss": "huber", "workers": 2, "processes": 1, "checkpoint": {"folder": "kept"}}
        first = self.train(data, **job, rounds=2)
        report = self.train(data, "--resume", **job)
        self.assertEqual(report["rounds"][:2], first["rounds"])
        self.assertEqual(report["samples_by_worker"], [len(each) for each in trained])
        np.testing.assert_allclose(report["job"]["data"]["input"]["std"], np.concatenate(trained)[:, :LENGTH].std((0, 1)), 1e-4)

        truth, final = test[:, LENGTH:, 0], report["final"]
        errors = self.run_served(test[:, :LENGTH])[0] - truth
        np.testing.assert_allclose(
            [final["mae"], report["rounds"][-1]["mae"], final["rmse"], final["baselines"]["last_value"]["mae"],
             final["baselines"]["mean"]["rmse"]],
            [np.abs(errors).mean(), np.abs(errors).mean(), np.sqrt((errors ** 2).mean()),
             np.abs(truth - test[:, LENGTH - 1:LENGTH, 0]).mean(), np.sqrt(truth.var(0).mean())], 1e-3)
        self.assertLess(final["mae"], final["baselines"]["last_value"]["mae"] / 5)
        self.assertIsNone(final["accuracy"])
        evaluated = self.tideline(f"evaluate {SERVED} --data csv:test --target power --horizon 3 -o json").json()
        self.assertEqual(evaluated, {key: final[key] for key in evaluated})
        self.assertIn("returns 3 values",
                      self.tideline(f"evaluate {SERVED} --data csv:test --target power --horizon 2", exit_code=3).output)
        self.assertTrue((self.folder / "out/mae-rounds.svg").exists())

    def test_an_autoencoder_scores_its_error_and_alerts_above_the_held_out_threshold(self):
        self.write("train.csv", self.wave(800, 10.3))
        held_out = windows(self.write("held-out.csv", self.wave(400, 10.3)))
        faulty, marks = self.wave(200, 10.3), np.zeros(200, int)
        faulty[100:104, 0], marks[100:104] = 900, 1
        self.write("faulty.csv", faulty, "power,flow,fault", marks)
        self.tideline(f"zoo series-autoencoder --fields 2 --length {LENGTH} --outputs 3 --width 4 -o m.onnx")
        report = self.train({"train": "csv:train.csv", "test": "csv:held-out.csv", "input": WINDOW, "target": "input"}, loss="mse")
        scores, inputs = self.run_served(held_out)
        np.testing.assert_allclose(scores[:, 0], ((self.run_model("trained.onnx", inputs) - inputs) ** 2).mean((1, 2)), 1e-3)
        self.assertAlmostEqual(report["final"]["anomaly"]["suggested_threshold"] / scores.max(), 1, 3)

        result = self.tideline(f"evaluate {SERVED} --data csv:faulty.csv --anomaly --label fault -o json").json()
        self.assertTrue(scores.max() < result["threshold"] < 1.01 * scores.max())
        self.assertEqual((result["anomalous"], result["detected"], result["auc"]), (4, 4, 1))
        self.assertEqual(result["false_alerts"] + 4, (self.run_served(windows(faulty))[0] > result["threshold"]).sum())

    def test_an_autoencoder_needs_no_job_and_retraining_keeps_edits(self):
        rows = self.write("pump.csv", self.wave(300, 10.3), "power,flow,hours", range(300))
        report = self.tideline(f"train --anomaly --autoencoder pump.csv --window {LENGTH} --out out -o json").json()
        self.assertEqual(report["sensor_model"]["fields"], ["power", "flow"])
        threshold = report["sensor_model"]["thresholds"]["above"]
        held_out = np.stack([rows[k:k + LENGTH] for k in range(240, 301 - LENGTH)])
        self.assertAlmostEqual(threshold / self.run_served(held_out)[0].max(), 2, 2)
        self.assertLess(self.run_served(windows(self.wave(200, 10.3)))[0].max(), threshold)
        self.assertGreater(self.run_served(windows(self.wave(200, 6)))[0].min(), threshold)

        config = self.folder / "out/model.yaml"
        config.write_text(re.sub(r"above: .*", "above: 0.5}  # agreed", config.read_text()).replace("hop: 1", "hop: 3"))
        self.write("pump.csv", self.wave(200, 10.3) + [1000, 0])
        self.assertIn("above 0.5 (your edit is kept", self.tideline("train --anomaly pump.csv --out out").output)
        self.assertRegex(config.read_text(), r"(?s)mean: \[1[45]\d\d.*length: 16, hop: 3.*above: 0.5}  # agreed")
        self.assertIn("another kind of model", self.tideline("train --forecast power pump.csv --out out", exit_code=3).output)

    def test_a_forecast_needs_no_job_and_its_thresholds_follow_the_data(self):
        for shift, options in ((0, f"--horizon 2 --window {LENGTH}"), (1000, "")):
            rows = self.write("meter.csv", self.wave(200) + [shift, 0])
            final = self.tideline(f"train --forecast power meter.csv --out out -o json {options}").json()["final"]
            held_out = np.stack([rows[k:k + LENGTH + 2] for k in range(160, 199 - LENGTH)])
            self.assertAlmostEqual(final["mae"], np.abs(self.run_served(held_out[:, :LENGTH])[0] - held_out[:, LENGTH:, 0]).mean(), 2)
            self.assertLess(final["mae"], final["baselines"]["last_value"]["mae"] / 5)
            above = float(re.search(r"above: ([\d.]+)", (self.folder / "out/model.yaml").read_text())[1])
            self.assertAlmostEqual(above, rows[:, 0].max() + np.ptp(rows[:, 0]) / 10, 1)
        for words, message in {"--forecast watts": "power, flow", "--anomaly --window 100": "too short", "": "--anomaly",
                               "--anomaly --horizon 2": "needs --forecast"}.items():
            self.assertIn(message, self.tideline(f"train meter.csv {words}", exit_code=3).output)
        np.savetxt(self.folder / "bare.csv", rows, "%.3f", ",")
        self.assertIn("needs a header row", self.tideline("train --anomaly bare.csv", exit_code=3).output)

    def test_a_classifier_trains_on_nodes_with_the_classes_of_the_test_data(self):
        for wearer in ("train/0", "train/1", "test"):
            recordings = {name: self.write(f"{wearer}/{name}/a.csv", self.wave(200, period))
                          for name, period in (("run", 5), ("walk", 14))}
        self.tideline(f"zoo series-classifier --fields 2 --length {LENGTH} --outputs 2 --width 4 -o m.onnx")
        node = self.new_node("gw", "--train", ".").start()
        nodes = [{"name": "gw", "tier": "edge", "address": node.address}]
        (self.folder / "site.yaml").write_text(json.dumps({"version": 2, "nodes": nodes, "links": []}))
        data = {"train": "csv:train/{worker}", "input": WINDOW}
        self.assertIn("give input.fields, input.mean, input.std, classes", self.train(data, "--cluster site.yaml", 3, workers=2))
        report = self.train({**data, "test": "csv:test"}, "--cluster site.yaml", workers=2)
        right = np.concatenate([self.run_served(windows(rows))[0].argmax(1) == label for label, rows in enumerate(recordings.values())])
        evaluated = self.tideline(f"evaluate {SERVED} --data csv:test -o json").json()
        self.assertEqual(evaluated["classes"], ["run", "walk"])
        self.assertEqual([report["final"]["accuracy"], evaluated["accuracy"]], [right.mean()] * 2)
        self.assertGreater(right.mean(), 0.95)

    def test_stages_learn_the_same_from_sent_targets_as_one_worker(self):
        inputs = self.random.normal(0, 1, (64, LENGTH, 1)).astype("f")
        (self.folder / "arrays").mkdir()
        np.save(self.folder / "arrays/x.npy", inputs)
        np.save(self.folder / "arrays/y.npy", -inputs[:, :, 0].astype("d"))
        self.tideline(f"zoo series-autoencoder --fields 1 --length {LENGTH} --width 4 -o m.onnx")
        data = {"train": "npy:arrays", "test": "npy:arrays"}
        alone = self.train(data, loss="mae", strategy={"name": "single", "batch": 16})
        staged = self.train(data, loss="mae", workers=2, processes=1, rounds=2,
                            strategy={"name": "gpipe", "batch": 16, "local_steps": 4, "cuts": [3]})
        self.assertAlmostEqual(staged["final"]["mae"], alone["final"]["mae"], 4)
        self.assertAlmostEqual(alone["final"]["mae"], np.abs(self.run_model("trained.onnx", inputs) + inputs).mean(), 5)

    def test_a_forecaster_learns_from_a_teacher_in_the_units_of_the_data(self):
        self.write("train/a.csv", self.wave(300))
        test = windows(self.wave(100))
        self.tideline(f"zoo series-forecaster --fields 2 --length {LENGTH} --outputs 1 --width 4 -o m.onnx")
        data = {"train": "csv:train", "input": WINDOW, "target": {"fields": "power", "horizon": 1}}
        self.train(data, loss="mse", workers=1, rounds=20)
        taught, _ = self.run_served(test)
        (self.folder / "out/model.onnx").rename(self.folder / "teacher.onnx")
        data["target"] |= {"mean": [450], "std": [90]}
        self.train(data, loss="mse", workers=1, rounds=20, teacher={"model": "teacher.onnx", "weight": 1})
        self.assertLess(np.abs(self.run_served(test)[0] - taught).mean(), 0.15 * taught.std())

    def test_what_needs_classes_is_refused_by_name(self):
        data = {"train": "npy:d", "target": "input"}
        for word, keys in {"distillation": {"teacher": {"model": "t.onnx", "temperature": 2}},
                           "early exit": {"exits": [{"output": "e"}]},
                           "codistillation": {"strategy": {"name": "codistillation"}},
                           "labels: stay": {"strategy": {"name": "split-learning"}},
                           "shards": {"data": {**data, "divide": {"rule": "shards"}}},
                           "needs loss": {"loss": "cross-entropy"}, "npy: or csv:": {"data": {"train": "idx:d"}},
                           "needs a target": {"data": {"train": "csv:d", "input": WINDOW}}}.items():
            job = {"version": 1, "model": "m.onnx", "loss": "mse", "data": data, "workers": 2, "strategy": {"name": "fedavg"},
                   "optimiser": {"name": "sgd", "rate": 0.1}, "rounds": 1, **keys}
            (self.folder / "job.yaml").write_text(json.dumps(job))
            self.assertIn(word, self.tideline("config validate job.yaml", exit_code=3).output)


if __name__ == "__main__":
    unittest.main()
