"""An accuracy budget that int8 alone cannot keep, on one machine, across a link and in a fleet. Python's onnxruntime judges.

The classifier has 100 classes whose logits lie close together. It has one layer, so that a fit finds the same int8 form on
whichever live inputs it records. Costs are frozen, with int8 at 0.3 of the original's time.
"""
import itertools
import json
import os
import re
import unittest
import urllib.request

import numpy
import onnx
import onnxruntime
from harness import Case, frozen_costs, wait_for, write_json
from onnx import TensorProto, helper, numpy_helper

WIDTH = 256
BUDGET = 0.03


def save_model(path, nodes, inputs, output, weights):
    graph = helper.make_graph([helper.make_node(op, reads.split(), [writes]) for op, reads, writes in nodes], path.stem,
                              [helper.make_tensor_value_info(*inputs)], [helper.make_tensor_value_info(*output)],
                              [numpy_helper.from_array(numpy.float32(value), name) for name, value in weights.items()])
    onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 17)], ir_version=8), path)


def write_classifier(path):
    random = numpy.random.default_rng(1)
    weights = {"b": random.normal(size=(WIDTH, 1)) / 8 + random.normal(size=(WIDTH, 100)) / 40}
    save_model(path, [("Relu", "x", "g"), ("MatMul", "g b", "logits")],
               ("x", TensorProto.FLOAT, ["batch", WIDTH]), ("logits", TensorProto.FLOAT, ["batch", 100]), weights)


class Budgeted(Case):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.use_folder()
        self.environment = os.environ | {"XDG_CACHE_HOME": str(self.folder / "cache"),
                                         "TIDELINE_BUDGET_SETTINGS": "frozen_quick_time=0.3"}
        self.random = numpy.random.default_rng(2)
        write_classifier(self.folder / "net.onnx")
        self.original = onnxruntime.InferenceSession(self.folder / "net.onnx")

    def sample(self, scale=1):
        return numpy.float32(scale * self.random.normal(size=(1, WIDTH)))

    def write_samples(self, count=200):
        (self.folder / "samples").mkdir()
        for number in range(count):
            numpy.save(self.folder / f"samples/{number:03}.npy", self.sample())

    def serve(self, flags=""):
        self.service = self.new_command(f"serve net.onnx --listen 127.0.0.1:0 --max-loss 3% {flags}", ready="serving at").start()
        self.address = re.search(r"127.0.0.1:\d+", self.service.ready_line)[0]

    def infer(self, name, value, datatype):
        """The first output, and the stage that has answered."""
        body = {"inputs": [{"name": name, "shape": value.shape, "datatype": datatype, "data": value.ravel().tolist()}]}
        with urllib.request.urlopen(f"http://{self.address}/v2/models/net/infer", json.dumps(body).encode(), 60) as response:
            reply = json.load(response)
        return numpy.reshape(reply["outputs"][0]["data"], reply["outputs"][0]["shape"]), reply["parameters"].get("variant")

    def classify(self, scale=1):
        """The stage that has answered a new input, and whether it agrees. The original's answers must be exact."""
        x = self.sample(scale)
        (logits, stage), wanted = self.infer("x", x, "FP32"), self.original.run(None, {"x": x})[0]
        if stage is None:
            numpy.testing.assert_allclose(logits, wanted, atol=1e-4)
        return stage, logits.argmax() == wanted.argmax()

    def wait_for_cascade(self):
        self.wait_for("a result of the first stage", lambda: any(self.classify()[0] for _ in range(40)))

    def assert_cascade_keeps_budget(self):
        stages, agrees = zip(*(self.classify() for _ in range(1500)), strict=True)
        self.assertEqual(set(stages), {"int8", None})
        self.assertGreater(stages.count("int8") / len(stages), 0.5)
        self.assertGreaterEqual(numpy.mean(agrees), 1 - BUDGET)


class OneMachine(Budgeted):
    def test_a_service_starts_exact_fits_a_cascade_and_keeps_it(self):
        self.serve()
        self.assertEqual(self.classify(), (None, True))
        self.wait_for_cascade()
        self.assert_cascade_keeps_budget()
        # The first stage alone would not have done.
        (file,) = (self.folder / "cache").rglob("*.onnx")
        x = numpy.concatenate([self.sample() for _ in range(2000)])
        classes = [model.run(None, {"x": x})[0].argmax(1) for model in (self.original, onnxruntime.InferenceSession(file))]
        self.assertLess(numpy.mean(classes[0] == classes[1]), 1 - BUDGET)

        self.service.stop()
        self.serve()
        self.assertIn("int8", [self.classify()[0] for _ in range(20)])
        self.assertNotIn("exact until", self.service.output)

    def test_inputs_that_drift_withdraw_it_until_the_next_fit(self):
        self.write_samples()
        self.serve("--input samples")
        self.wait_for("the fit of the sample", lambda: "the new plan uses int8 first" in self.service.output)
        # Such small inputs fall between the steps of int8.
        agrees = []
        while "saves nothing" not in self.service.output:
            agrees.append(self.classify(0.02)[1])
            self.assertLess(len(agrees), 5000, self.service.output)
        self.assertGreaterEqual(numpy.mean(agrees), 1 - BUDGET - 0.02)
        self.wait_for("a new fit", lambda: any(self.classify(0.02)[0] for _ in range(40)))
        self.assertEqual(self.service.output.count("within the budget: a cascade with int8"), 2)

    def test_a_slower_form_is_never_taken(self):
        self.write_samples()
        self.environment["TIDELINE_BUDGET_SETTINGS"] = "frozen_quick_time=0.9"
        done = self.tideline("run net.onnx --input samples --max-loss 3% --events events.jsonl")
        self.assertIn("no int8: it takes 90 % of the time", done.stderr)
        self.assertNotIn("variant", (self.folder / "events.jsonl").read_text())

    def test_embeddings_are_judged_by_their_cosine(self):
        weights = {"table": self.random.normal(size=(500, 64)), "a": self.random.normal(size=(64, 256)) / 8,
                   "b": self.random.normal(size=(256, 64)) / 16}
        save_model(self.folder / "net.onnx",
                   [("Gather", "table ids", "e"), ("MatMul", "e a", "h"), ("Relu", "h", "g"), ("MatMul", "g b", "last_hidden_state")],
                   ("ids", TensorProto.INT64, [1, "length"]), ("last_hidden_state", TensorProto.FLOAT, [1, "length", 64]), weights)
        self.serve()
        texts = (self.random.integers(500, size=(1, length)) for length in itertools.cycle(range(5, 40)))
        self.wait_for("int8", lambda: any(self.infer("ids", next(texts), "INT64")[1] for _ in range(40)))
        ids = next(texts)
        (found, stage), (wanted,) = self.infer("ids", ids, "INT64"), onnxruntime.InferenceSession(self.folder / "net.onnx").run(None, {"ids": ids})
        cosines = (found * wanted).sum(2) / numpy.linalg.norm(found, axis=2) / numpy.linalg.norm(wanted, axis=2)
        self.assertEqual(stage, "int8")
        self.assertTrue(1 - BUDGET < cosines.mean() < 1 - 1e-6, cosines)


class Nodes(Budgeted):
    def write_site(self, gateway_ms):
        """The server is quick, and far away."""
        self.write_samples()
        self.nodes = {name: self.new_node(name).start() for name in ("gateway", "server")}
        write_json(self.folder / "site.yaml", {
            "version": 2, "source": "gateway", "links": [{"from": "gateway", "to": "server", "bandwidth": "10Mbit/s", "rtt": "80ms"}],
            "nodes": [{"name": name, "tier": tier, "workers": 1, "address": self.nodes[name].address, "profile": f"{name}.json"}
                      for name, tier in (("gateway", "edge"), ("server", "cloud"))]})
        self.tideline("profile net.onnx --input samples --time 0.1s --out server.json")
        profile = json.loads((self.folder / "server.json").read_text())
        for node, time_ms in ("server", 1), ("gateway", gateway_ms):
            for block in profile["blocks"]:
                block["time_ms"] = time_ms / len(profile["blocks"])
            write_json(self.folder / f"{node}.json", profile | {"whole_ms": time_ms})

    def plan(self, flags=""):
        return self.tideline(f"plan net.onnx --input samples --cluster site.yaml --max-loss 3% {flags} -o json").json()

    def test_the_gateway_answers_what_it_can_and_the_rest_fails_over(self):
        self.write_site(gateway_ms=120)
        planned = self.plan()
        passed, (cascade, *others) = planned["cascade"]["passed"], planned["options"]
        offload = next(option for option in others if option["option"] == "everything on server")
        self.assertEqual(cascade["option"], f"int8 on gateway, then {100 * passed:.0f} %: everything on server")
        self.assertAlmostEqual(cascade["upload_bytes"], passed * offload["upload_bytes"])
        self.assertAlmostEqual(cascade["latency_ms"], 0.3 * 120 + passed * offload["latency_ms"], delta=1)
        # The inputs that it passes on would be late.
        self.assertNotIn("cascade", self.plan("--limit latency=100ms"))

        self.serve("--cluster site.yaml --input samples --switch-interval 600s")
        self.wait_for_cascade()
        self.nodes["server"].close()
        self.assert_cascade_keeps_budget()

    def test_a_variant_that_agrees_on_the_whole_sample_is_no_second_stage(self):
        save_model(self.folder / "net.onnx", [("Relu", "x", "g"), ("MatMul", "g b", "logits")],
                   ("x", TensorProto.FLOAT, ["batch", WIDTH]), ("logits", TensorProto.FLOAT, ["batch", 100]),
                   {"b": numpy.eye(WIDTH, 100) + self.random.normal(size=(WIDTH, 100)) / 100})
        self.sample = lambda: numpy.float32(numpy.eye(1, WIDTH, self.random.integers(100)) + self.random.random((1, WIDTH)) / 10)
        write_json(self.folder / "net.yaml", {"output": {"steps": ["softmax"]}})
        self.write_samples()
        write_json(self.folder / "site.yaml", {
            "version": 2, "links": [{"from": "gateway", "to": "server", "bandwidth": "10Mbit/s", "rtt": "1ms"}],
            "nodes": [{"name": name, "tier": tier, "slowdown": slowdown, "address": self.new_node(name).start().address}
                      for name, tier, slowdown in (("gateway", "edge", 1000), ("server", "cloud", 1))]})
        done = self.tideline("plan net.onnx --config net.yaml --input samples --cluster site.yaml --max-loss 3% --profile-time 20ms "
                             "-o json")
        self.assertNotIn("profiling this host", done.stderr)
        options = {option["option"]: option["agreement"] for option in done.json()["options"]}
        self.assertTrue(any(", then" in name for name in options), options)
        variants = [name for name in options if "int8:" in name]
        self.assertTrue(variants, options)
        for name in variants:
            self.assertNotIn(", then", name)
            self.assertLess(options[name], 1)

    def test_a_slow_gateway_offloads_everything(self):
        self.write_site(gateway_ms=1000)
        planned = self.plan()
        self.assertFalse(planned["cascade"]["chosen"])
        self.assertEqual(planned["options"][0]["option"], "everything on server")

    def test_a_fleet_runs_it_on_the_gateway(self):
        self.write_samples()
        node = self.new_node("gateway").start()
        write_json(self.folder / "site.yaml", {"version": 2, "nodes": [{"name": "gateway", "tier": "edge", "address": node.address}]})
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "site.yaml", "events": [{"file": "events.jsonl"}],
            "models": [{"name": "net", "file": "net.onnx", "input": "samples"}],
            "tasks": [{"name": "sort", "model": "net", "source": "gateway", "rate": "100/s", "deadline": "5s", "max_loss": "3%"}]})
        self.new_command("fleet up fleet.yaml --dashboard off --profile-time 0.1", ready="tasks run").start()

        def stages():
            lines = (self.folder / "events.jsonl").read_text().split("\n")[-101:-1]
            return [json.loads(line).get("variant") for line in lines]

        self.wait_for("both stages", lambda: 50 < stages().count("int8") < 100)
        wait_for("the status", lambda: "passes on" in self.tideline("fleet status fleet.yaml").stdout)


if __name__ == "__main__":
    unittest.main()
