#!/usr/bin/env python3
"""An option or a file means the same at every entry point. The judges are Python's onnxruntime and numpy."""
import http.client
import json
import pathlib
import shutil
import signal
import subprocess
import sys
import unittest
import wave

import numpy
import onnx
import onnx.parser
from harness import BINARY, own_loopback_address, wait_for, write_json
from PIL import Image

sys.path.extend(str(pathlib.Path(__file__).resolve().parent.parent / name) for name in ("cascade", "chaos"))

import reference
from second_model_test import BOXES, EXAMPLES, Site, outcomes

THEN = {"then": reference.CLASSIFIER, "then_config": EXAMPLES / "cls-label.yaml", "then_classes": "line", "then_score": 0.5}
THEN_FLAGS = [word for key, value in THEN.items() for word in ("--" + key.replace("_", "-"), str(value))]
WATCH = ["--dashboard", "off", "--profile-time", "100ms", "--events", "events.jsonl"]
SERVE_PORT, DEALER_PORT = 27451, 27452


class Task(Site):
    def model(self, name, graph, config=None):
        onnx.save(onnx.parser.parse_model(f'<ir_version: 8, opset_import: ["": 13]> {name} {graph}'), self.folder / f"{name}.onnx")
        if config:
            write_json(self.folder / f"{name}.yaml", config)

    def library(self, settings, model, cluster=""):
        words = [word for key, value in settings.items() for word in ("--set", f"{key}={value}")]
        return self.tideline(*words, f"{model}.onnx", f"{model}.yaml", cluster, "auto", "both.png",
                             program=BINARY.with_name("matrix_driver"), exit_code=None)

    def serve(self, *arguments):
        service = self.new_command("serve", *arguments, "--listen", f"{own_loopback_address()}:{SERVE_PORT}",
                                   ready="serving at")
        service.start()
        return service

    def request(self, path, body=None):
        client = http.client.HTTPConnection(own_loopback_address(), SERVE_PORT, 60)
        self.addCleanup(client.close)
        client.request("POST" if body else "GET", f"/v2/models/{path}", body)
        response = client.getresponse()
        return response.status, json.loads(response.read() or "{}")


class SecondModel(Task):
    def assert_read(self, event):
        self.assertEqual(outcomes(event), ["upright", "upside down", None, None])
        self.assert_classified(self.both, event["answer"]["boxes"][:2])

    def test_run_without_a_cluster(self):
        self.tideline("run", "fixed.onnx", "--input", "both.png", "-n", 1, "--verify", "--events", "events.jsonl", *THEN_FLAGS)
        self.assert_read(*self.events())

    def test_serve_with_one_file(self):
        (self.folder / "fixed.yaml").rename(self.folder / "other.yaml")
        self.serve("fixed.onnx", "--config", "other.yaml", *THEN_FLAGS)
        self.assert_read({"answer": self.request("fixed/infer", (self.folder / "both.png").read_bytes())[1]["result"]})

    def test_the_library_returns_labels_and_publishes_events(self):
        done = self.library(THEN | {"events": "events.jsonl"}, "fixed")
        self.assertEqual(json.loads(done.stdout)["labels"], ["line: upright", "line: upside down", "word", "line"])
        self.assertEqual(done.stderr, "log: events to events.jsonl: 1 delivered\n")
        self.assert_read(*self.events())

    def test_watch_ends_with_its_video(self):
        subprocess.run("ffmpeg -v error -loop 1 -i both.png -t 4 -r 2 -pix_fmt yuv420p page.mp4".split(), cwd=self.folder, check=True)
        self.assertIn("decode", self.tideline("inspect", "fixed.onnx", "--input", "page.mp4").stdout)
        self.tideline("watch", "fixed.onnx", "page.mp4", "--rate", "2/s", "--camera-timeout", 30, *WATCH, *THEN_FLAGS)
        self.assertIn(["upright", "upside down", None, None], [outcomes(event) for event in self.events()])


class FurtherInputs(Task):
    """A real input never meets a synthetic one."""

    def setUp(self):
        super().setUp()
        self.config = {"input": {"tensor": "x", "size": [8, 8]}, "output": {"steps": ["argmax"]}}
        self.model("gain", """(float[1, 3, 8, 8] x, float[1, 3] gain, float[1] unused) => (float[1, 3] y) {
            m = ReduceMean<axes = [2, 3], keepdims = 0>(x)  y = Mul(m, gain) }""", self.config)
        numpy.save(self.folder / "gain.npy", numpy.float32([[0, 0, 1]]))

    def test_real_data_is_refused_while_an_input_has_no_value(self):
        self.gateway.start()
        self.server.start()
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "site.yaml",
            "models": [{"name": "m", "file": "gain.onnx", "config": "gain.yaml", "input": "both.png"}],
            "tasks": [{"name": "t", "model": "m", "source": "gateway", "rate": "1/s", "deadline": "60s"}]})
        for command, name in (("run gain.onnx --input both.png", "gain"), ("run gain.onnx --input gain=gain.npy", "x"),
                              ("run fixed.onnx --input both.png --then gain.onnx", "gain"),
                              ("doctor fleet.yaml --no-links -o json", "gain"),
                              ("fleet up fleet.yaml --profile-time 0.1 --dashboard off", "gain")):
            with self.subTest(command):
                done = self.tideline(command, exit_code=None)
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(f"the model also takes '{name}', and synthetic", done.stdout + done.stderr)
        self.assertIn("'gain' has no value", self.library({}, "gain").stderr)

    def test_an_input_with_an_open_batch_is_asked_for_its_value(self):
        self.model("open", """(float[1, 3, 8, 8] x, float[n, 3] gain) => (float[n, 3] y) {
            m = ReduceMean<axes = [2, 3], keepdims = 0>(x)  y = Mul(m, gain) }""", self.config)
        done = self.tideline("run open.onnx --input both.png", exit_code=None)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("`constants: {gain: VALUE}`", done.stderr)

    def test_given_values_and_runs_without_data_are_accepted(self):
        self.tideline("run", "gain.onnx", "-n", 1)
        run = ("run", "gain.onnx", "--input", "both.png", "-n", 1, "--events", "events.jsonl")
        self.tideline(*run, "--input", "gain=gain.npy")
        self.assertEqual(self.events()[-1]["answer"]["classes"][0]["class"], 2)
        write_json(self.folder / "gain.yaml", self.config | {"constants": {"gain": [0, 1, 0]}})
        self.tideline(*run)
        self.assertEqual(self.events()[-1]["answer"]["classes"][0]["class"], 1)

    def test_init_draws_only_real_results_and_keeps_earlier_pictures(self):
        self.model("plain", "(float[1, 3, 8, 8] x) => (float[1, 3] y) { y = ReduceMean<axes = [2, 3], keepdims = 0>(x) }")
        for model, config in (("gain", "a"), ("plain", "b"), ("plain", "c")):
            self.tideline("init", f"{model}.onnx", "--input", "both.png", "--out", f"{config}.yaml")
        self.assertEqual({path.name for path in self.folder.glob("*.found.jpg")}, {"both.found.jpg", "both.c.found.jpg"})


class Routes(Task):
    def test_serve_takes_cuts_tiles_and_private_inference(self):
        self.model("edge", """(float[1, 1, 8, 8] x) => (float[1, 1, 7, 7] y) <float[1, 1, 2, 2] w = {1.0, 0.0, 0.0, -1.0}> {
            c = Conv(x, w)  y = Relu(c) }""")
        dealer = f"{own_loopback_address()}:{DEALER_PORT}"
        site = json.loads((self.folder / "site.yaml").read_text())
        site["nodes"].append({"name": "dealer", "tier": "cloud", "address": dealer})
        site["links"] += [site["links"][0] | {"from": node, "to": "dealer"} for node in ("gateway", "server")]
        write_json(self.folder / "three.yaml", site)
        self.new_node("dealer", "--dealer", listen=dealer).start()
        self.gateway.start()
        self.server.start()
        x = numpy.random.default_rng(1).random((8, 8), numpy.float32)
        body = json.dumps({"inputs": [{"name": "x", "datatype": "FP32", "shape": [1, 1, 8, 8], "data": x.ravel().tolist()}]})
        for options, tolerance in ((["three.yaml", "--private"], 0.01),
                                   (["site.yaml", "--tiles", "2x2", "--measure-here", "--profile-time", "0.1"], 1e-6),
                                   (["site.yaml", "--cuts", "0"], 1e-6)):
            service = self.serve("edge.onnx", "--cluster", *options)
            self.assertEqual(self.request("edge/ready")[0], 200, self.lines)
            found = self.request("edge/infer", body)[1]["outputs"][0]["data"]
            numpy.testing.assert_allclose(found, numpy.maximum(x[:-1, :-1] - x[1:, 1:], 0).ravel(), atol=tolerance)
            if "--cuts" in options:
                self.server.stop(signal.SIGKILL)
                self.assertEqual(self.request("edge/infer", body)[1]["outputs"][0]["data"], found)
            service.stop(signal.SIGTERM)

    def test_exits_and_feature_caches_need_no_cluster(self):
        """The exit is sure of a bright image, and calls it `early`."""
        gates = [{"exit": "first", "entropy": 0.1}, {"cache": "features", "at": "h"}]
        self.model("gated", """(float[1, 3, 8, 8] x) => (float[1, 2] first, float[1, 2] last)
            <float[3, 2] a = {9.0, 0.0, 9.0, 0.0, 9.0, 0.0}, float[3, 2] b = {0.0, 1.0, 0.0, 1.0, 0.0, 1.0}> {
            p = GlobalAveragePool(x)  f = Flatten(p)  first = MatMul(f, a)  h = Exp(f)  last = MatMul(h, b) }""",
                   {"input": {"size": [8, 8]}, "gates": gates,
                    "output": {"tensors": ["last"], "steps": [{"topk": {"k": 1}}], "labels": ["early", "late"]}})
        (self.folder / "shades").mkdir()
        for name, shade in (("a", 255), ("b", 0), ("c", 0)):
            Image.new("RGB", (8, 8), (shade,) * 3).save(self.folder / f"shades/{name}.png")
        self.tideline("run", "gated.onnx", "--input", "shades", "-n", 3, "--warmup", 0, "--verify", "--events", "events.jsonl")
        self.assertEqual([(event["answer"]["classes"][0]["label"], "repeated" in event) for event in self.events()],
                         [("early", False), ("late", False), ("late", True)])
        self.serve("gated.onnx")
        for name, label in (("a", "early"), ("b", "late")):
            shutil.copy(self.folder / f"shades/{name}.png", self.folder / "both.png")
            self.assertEqual(json.loads(self.library({}, "gated").stdout)["answer"]["classes"][0]["class"], ["early", "late"].index(label))
            result = self.request("gated/infer", (self.folder / "both.png").read_bytes())[1]["result"]
            self.assertEqual(result["classes"][0]["label"], label)

    def test_a_conflict_is_spelled_as_it_was_written(self):
        reason = "cannot be used with {}: tiles send parts of the frame"
        for command in ("run", "serve", "detector"):
            done = self.tideline(command, "fixed.onnx", "--cluster", "site.yaml", "--tiles", "2x2", "--keep-on-source", 1, exit_code=3)
            self.assertIn("--tiles " + reason.format("--keep-on-source"), done.stderr)
        keys = {"tiles": "2x2", "keep_on_source": 1}
        self.assertIn("`tiles` " + reason.format("`keep_on_source`"), self.library(keys, "fixed", "site.yaml").stderr)
        write_json(self.folder / "fleet.yaml", {"version": 1, "cluster": "site.yaml", "models": [{"name": "m", "file": "fixed.onnx"}],
                                                "tasks": [{"name": "a", "model": "m", "source": "gateway", "rate": 1, "deadline": 1} | keys]})
        self.assertIn("`tiles` " + reason.format("`keep_on_source`"), self.tideline("config", "validate", "fleet.yaml", exit_code=3).stderr)


class Sources(Task):
    def levels(self):
        levels = [event["answer"]["values"]["level"] for event in self.events()]
        (self.folder / "events.jsonl").unlink()
        return levels

    def test_readings_need_neither_a_cluster_nor_a_named_config(self):
        self.model("pump", "(float[1, 2, 1] x) => (float[1, 1] y) { y = ReduceMean<axes = [1], keepdims = 0>(x) }",
                   {"input": {"window": {"length": 2, "hop": 1}, "fields": ["v"]}, "values": [{"name": "level"}]})
        (self.folder / "pump.csv").write_text("v\n1\n3\n7\n9\n")
        self.tideline("run", "pump.onnx", "--input", "pump.csv", "--events", "events.jsonl", "--report", "pump.html")
        self.assertEqual(self.levels(), [2, 5, 8])
        self.assertIn("local computes", (self.folder / "pump.html").read_text())
        self.tideline("plan", "pump.onnx", "--input", "pump.csv", "--profile-time", 0.1)
        self.tideline("watch", "pump.onnx", "pump.csv", *WATCH)
        self.assertEqual(self.levels(), [2, 5, 8])

    def test_compress_takes_a_table_and_its_result_does_too(self):
        weights = numpy.random.default_rng(1).random(64).round(3)
        self.model("load", f"""(float[1, 8] x) => (float[1, 1] y) <float[8, 8] w = {{{", ".join(map(str, weights))}}}> {{
            h = MatMul(x, w)  y = ReduceMean<axes = [1]>(h) }}""",
                   {"input": {"window": {"length": 8, "hop": 8}, "fields": ["v"], "std": 100}, "values": [{"name": "level"}]})
        readings = numpy.random.default_rng(2).integers(0, 100, (200, 8))
        (self.folder / "load.csv").write_text("\n".join(map(str, ["v", *readings.ravel(), ""])))
        done = self.tideline("compress", "load.onnx", "--method", "int8", "--input", "load.csv", "--samples", 90, "--out", "small.onnx")
        self.assertIn("using 90 evenly spaced windows", done.stderr)
        self.tideline("run", "small.onnx", "--input", "load.csv", "--events", "events.jsonl")
        numpy.testing.assert_allclose(self.levels(), (readings / 100 @ weights.reshape(8, 8)).mean(1), rtol=0.05)

    def test_sound_likewise(self):
        self.model("hum", "(float[1, 4000] x) => (float[1, 1] y) { y = ReduceMean<axes = [1]>(x) }",
                   {"input": {"type": "sound", "rate": 8000, "window": {"length": 4000, "hop": 4000}}, "values": [{"name": "level"}]})
        with wave.open(str(self.folder / "hum.wav"), "wb") as file:
            file.setparams((1, 2, 8000, 0, "NONE", ""))
            file.writeframes(numpy.repeat([4096, 8192, 16384], 4000).astype("<i2").tobytes())
        for command in (["run", "hum.onnx", "--input", "hum.wav", "--events", "events.jsonl"], ["watch", "hum.onnx", "hum.wav", *WATCH]):
            self.tideline(*command)
            self.assertEqual(self.levels(), [0.125, 0.25, 0.5])


class Files(Task):
    def validate(self, tasks, exit_code):
        write_json(self.folder / "one.yaml", {"version": 2, "nodes": [{"name": "gateway", "tier": "edge", "address": "127.0.0.1:1"}]})
        write_json(self.folder / "fleet.yaml", {"version": 1, "cluster": "one.yaml", "tasks": tasks,
                                                "models": [{"name": "m", "file": "fixed.onnx", "input": "both.png"}]})
        return self.tideline("config", "validate", "fleet.yaml", exit_code=exit_code).stderr

    def test_the_errors_of_a_cluster_are_reported_together(self):
        write_json(self.folder / "bad.yaml", {
            "version": 2, "source": "c", "result_to": "d", "links": [{"from": "a", "to": "e", "bandwidth": "fast", "rtt": 2}],
            "nodes": [{"name": "a", "tier": "fog", "address": "127.0.0.1:1", "threads": 0, "memory": "much"}]})
        errors = self.tideline("config", "validate", "bad.yaml", exit_code=3).stderr
        for key in ("tier", "threads", "memory", "].bandwidth", "rtt", "].to", "source", "result_to"):
            self.assertEqual(errors.count(f"{key}: "), 1, errors)

    def test_a_plain_time_is_seconds_unless_it_is_ambiguous(self):
        for gate, error in (({"cache": "picture", "max_age": 600}, ""), ({"cache": "picture", "max_age": 10**7}, "must be 1ms to"),
                            ({"filter": "silence", "hold": 500}, "write 500ms or 500s")):
            write_json(self.folder / "gated.yaml", {"input": {"size": [8, 8]}, "gates": [gate]})
            self.assertIn(error, self.tideline("config", "validate", "gated.yaml", exit_code=3 if error else 0).stderr)

    def test_a_table_is_checked_and_gives_the_sample(self):
        self.model("level", "(float[1, 2, 1] x) => (float[1, 2, 1] y) { y = Neg(x) }",
                   {"input": {"window": {"length": 2, "hop": 1}, "fields": ["volts"]}})
        for name, text in (("good", "volts,b\n1,2\n3,4\n"), ("short", "volts,b\n1,2\n"), ("other", "a,b\n1,2\n3,4\n")):
            (self.folder / f"{name}.csv").write_text(text)
        for command in (["inspect"], ["profile", "--time", 0.02], ["plan", "--profile-time", 0.02]):
            self.assertNotIn("no values", self.tideline(*command, "level.onnx", "--input", "good.csv").stderr)
            self.assertIn("volts", self.tideline(*command, "level.onnx", "--input", "other.csv", exit_code=3).stderr)
        self.assertIn("synthetic", self.tideline("inspect", "level.onnx", "--input", "short.csv").stderr)

    def test_private_serving_says_where_its_sample_goes(self):
        self.assertIn("as fixed.sample.jpg", self.tideline("serve", "fixed.onnx", "--private", "--cluster", "site.yaml", "--listen",
                                                           f"{own_loopback_address()}:{SERVE_PORT}", exit_code=3).stderr)

    def test_a_fleet_and_a_plan_without_a_cluster_use_this_machine(self):
        done = self.tideline("plan", "fixed.onnx", "--input", "both.png", "--profile-time", 0.1, "-o", "json")
        self.assertEqual([segment["node"] for segment in json.loads(done.stdout)["segments"]], ["local"])
        fleet = {"version": 1, "models": [{"name": "m", "file": "fixed.onnx", "input": "both.png"}],
                 "events": [{"file": "events.jsonl"}], "tasks": [{"name": "a", "model": "m", "rate": 5, "deadline": 5}]}
        write_json(self.folder / "fleet.yaml", fleet)
        self.tideline("fleet", "plan", "fleet.yaml", "--profile-time", 0.1)
        self.new_command("fleet up fleet.yaml --profile-time 0.1 --dashboard off", ready="tasks run").start()
        fleet["tasks"].append(fleet["tasks"][0] | {"name": "b"})
        write_json(self.folder / "fleet.yaml", fleet)
        self.tideline("fleet", "reload", "fleet.yaml")
        wait_for("a task has no events", lambda: self.events("a") and self.events("b"))
        for cluster, reason in ((None, "an empty value"), ("site.yaml", "restart `fleet up`")):
            write_json(self.folder / "fleet.yaml", fleet | {"cluster": cluster, "tasks": [fleet["tasks"][0] | {"source": "gateway"}]})
            self.assertIn(reason, self.tideline("fleet", "reload", "fleet.yaml", exit_code=3).stderr)
        self.tideline("fleet", "down", "fleet.yaml")

    def test_evaluate_measures_a_detector(self):
        for name in ("images", "labels"):
            (self.folder / name).mkdir()
        self.both.save(self.folder / "images/a.png")
        evaluate = ["evaluate", "fixed.onnx", "--data", "boxes:images", "-o", "json"]
        self.assertIn("no image has a NAME.txt", self.tideline(*evaluate, exit_code=3).stderr)
        # Of the lines, the first and the third by score are right. The word overlaps its label by 0.72.
        rows = [f"{label} {(x1 + x2) / 2} {(y1 + y2) / 2} {(x2 - x1) * (0.72 if label else 1)} {y2 - y1}\r\n"
                for x1, y1, x2, y2, _, label in (BOXES[0], *BOXES[2:])]
        (self.folder / "labels/a.txt").write_text("".join(rows), "utf-8-sig")
        found, lines = self.tideline(*evaluate).json(), (51 + 50 * 2 / 3) / 101
        numpy.testing.assert_allclose([found["map50"], found["map"]], [(lines + 1) / 2, (lines + 0.5) / 2])
        (self.folder / "labels/a.txt").write_text("0 120 80 40 20\n")
        self.assertIn("a.txt:1: expected", self.tideline(*evaluate, exit_code=3).stderr)

    def test_a_fleet_reports_all_errors(self):
        errors = self.validate([{"name": "a", "model": "m"}, {"name": "b", "model": "m", "rate": 5, "deadline": 200, "prio": 1}], 3)
        self.assertRegex(errors, r"tasks\[0\].rate.*\n.*tasks\[0\].deadline.*\n.*write 200ms or 200s\n.*unknown key 'prio'")

    def test_a_fleet_finds_the_config_and_checks_its_classes(self):
        task = {"name": "a", "model": "m", "rate": 5, "deadline": 0.5}
        self.validate([task | {"events": [{"file": "e.jsonl", "classes": ["word", 7]}]}], 0)
        self.assertRegex(self.validate([task | {"events": [{"file": "e.jsonl", "classes": ["words"]}]}], 3), "'words'.*did you mean 'word'")

    def test_a_broken_config_is_reported_and_a_foreign_file_is_not_used(self):
        self.tideline("zoo", "lenet5", "-o", "digits.onnx")
        (self.folder / "digits.yaml").write_text("input: {sise: [32, 32]}\n")
        self.assertIn("digits.yaml:1:", self.tideline("inspect", "digits.onnx", "--input", "both.png", exit_code=3).stderr)
        (self.folder / "digits.yaml").write_text("nc: 80\nbackbone: []\n")
        self.assertIn("no model.yaml given", self.tideline("inspect", "digits.onnx", "--input", "both.png").stderr)

    def test_a_shape_comes_before_a_config_of_another_size(self):
        shutil.copy(reference.CLASSIFIER, self.folder / "turn.onnx")
        write_json(self.folder / "turn.yaml", {"input": {"size": [192, 48]}})
        for width, note in ((192, "using turn.yaml"), (320, "turn.yaml is not used")):
            self.assertIn(note, self.tideline("inspect", "turn.onnx", "--shape", f"x=1,3,48,{width}", "--input", "both.png").stderr)

    def test_a_compressed_model_in_another_folder_takes_images(self):
        self.tideline("zoo", "lenet5", "-o", "digits.onnx")
        self.tideline("init", "digits.onnx")
        (self.folder / "names.txt").write_text("".join(f"digit {n}\n" for n in range(10)))
        config = (self.folder / "digits.yaml").read_text().replace("\noutput:", "\n# names.txt\noutput:\n  labels: 'names.txt'")
        (self.folder / "digits.yaml").write_text(config)
        for name in ("photos", "out"):
            (self.folder / name).mkdir()
        for n in range(16):
            self.both.rotate(10 * n).save(self.folder / f"photos/{n}.jpg")
        compress = ["compress", "digits.onnx", "--method", "int8", "--input", "photos", "--out", "out/small.onnx"]
        self.tideline(*compress)
        self.tideline("run", "out/small.onnx", "--input", "both.png", "-n", 1, "--events", "events.jsonl")
        self.assertRegex(self.events()[0]["answer"]["classes"][0]["label"], r"digit \d")
        shutil.copy(self.folder / "fixed.yaml", self.folder / "out/small.yaml")
        self.assertIn("exists with other settings", self.tideline(*compress).stderr)
        self.assertEqual((self.folder / "out/small.yaml").read_text(), (self.folder / "fixed.yaml").read_text())

    def test_a_file_name_that_suggests_another_sink_gets_a_warning(self):
        done = self.tideline("run", "fixed.onnx", "--input", "both.png", "-n", 1, "--events", "127.0.0.1:1883", "--events", "r.csv")
        self.assertRegex(done.stderr, "write mqtt://127.0.0.1:1883\n.*'r.csv' gets one JSON event per line")


if __name__ == "__main__":
    unittest.main()
