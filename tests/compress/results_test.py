"""`tideline compress` judges each output by its type, and `int8` finds every layer and keeps its result usable.

Small untrained models; figures are compared with Python's onnxruntime.
"""
import json
import unittest

import numpy as np
import onnx
import onnxruntime
from harness import Case
from onnx import TensorProto, helper, numpy_helper
from stripes import write_png

WIDTH = 64
RANDOM = np.random.default_rng(1)
INPUTS = RANDOM.normal(size=(24, 1, WIDTH)).astype(np.float32)


def weights(*shape, random=RANDOM):
    return random.normal(0, WIDTH ** -0.5, shape)


class Net:
    """A graph, one call for each node. Arrays become initialisers."""

    def __init__(self):
        self.nodes, self.constants = [], []

    def constant(self, value):
        if isinstance(value, str):
            return value
        value = np.asarray(value)
        value = value.astype(np.float32) if value.dtype == np.float64 else value
        self.constants.append(numpy_helper.from_array(value, f"w{len(self.constants)}"))
        return self.constants[-1].name

    def __call__(self, kind, *inputs, name=None, **attributes):
        name = name or f"t{len(self.nodes)}"
        self.nodes.append(helper.make_node(kind, [self.constant(value) for value in inputs], [name], name, **attributes))
        return name


class Results(Case):
    def setUp(self):
        self.use_folder()
        (self.folder / "in").mkdir()

    def save(self, net, outputs, inputs=INPUTS):
        self.inputs = inputs
        for number, value in enumerate(inputs):
            np.save(self.folder / f"in/{number:02}.npy", value)
        given = helper.make_tensor_value_info("x", helper.np_dtype_to_tensor_dtype(inputs.dtype), inputs.shape[1:])
        graph = helper.make_graph(net.nodes, "net", [given], [onnx.ValueInfoProto(name=name) for name in outputs], net.constants)
        model = helper.make_model(graph, opset_imports=[helper.make_opsetid("", 17), helper.make_opsetid("ai.onnx.ml", 1)], ir_version=8)
        onnx.save(onnx.shape_inference.infer_shapes(model), self.folder / "m.onnx")

    def compress(self, words, config=None, code=0):
        (self.folder / "m.yaml").write_text(json.dumps(config or {"version": 1}))
        words = f"compress m.onnx --config m.yaml --input in --test-input in --out q.onnx {words}"
        done = self.tideline(words, exit_code=None)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def report(self, words="--method int8", config=None, code=0):
        return json.loads(self.compress(f"{words} -o json", config, code).stdout)

    def both(self, output=0):
        """The results of the model and of its compressed form."""
        sessions = [onnxruntime.InferenceSession(str(self.folder / name)) for name in ("m.onnx", "q.onnx")]
        return [np.concatenate([session.run(None, {"x": x})[output] for x in self.inputs]) for session in sessions]

    def error(self):
        before, after = self.both()
        return np.linalg.norm(after - before) / np.linalg.norm(before)

    def test_the_type_comes_from_the_configuration_and_the_model(self):
        net = Net()
        row = net("Gemm", "x", weights(WIDTH, WIDTH))
        net("Identity", net("Softmax", row), name="a")
        net("ArgMax", row, axis=1, name="b")
        net("Div", row, net("ReduceL2", row, axes=[1]), name="c")
        net("LayerNormalization", row, np.ones(WIDTH), name="d")
        net("Softmax", net("Reshape", row, [1, 4, 4, 4]), axis=1, name="e")
        net("Softmax", row, name="named")
        for name in ("logits", "text_embeds", "plain", "declared"):
            net("Neg", row, name=name)
        expected = {"a": "top_class", "b": "top_class", "c": "cosine", "d": "cosine", "e": "masks", "named": "outputs",
                    "logits": "top_class", "text_embeds": "cosine", "plain": "outputs", "declared": "cosine"}
        self.save(net, expected)
        report = self.report(config={"values": [{"name": "v", "tensor": "named"}], "results": [{"tensor": "declared", "type": "embeddings"}]})
        self.assertEqual({part["name"]: part["measure"] for part in report["outputs"]}, expected | {"v": "outputs"})
        self.assertEqual(report["after"]["accuracy"], min(part["accuracy"] for part in report["outputs"]))
        self.assertEqual([note.split("'")[1] for note in report["notes"] if "nothing tells its type" in note], ["plain"])
        for part in report["outputs"]:
            least, most = part["loss_interval"]
            self.assertTrue(least <= 1 - part["accuracy"] < most, part)
        for results, cause in (([{"tensor": "z", "type": "text"}], "names 'z'"), ([{"type": "boxes"}], "the step `boxes`"),
                               ([{"type": "scores"}], "found 'scores'"), ([{"type": "text"}] * 2, "only one entry")):
            self.assertIn(cause, self.compress("--method int8", {"results": results}, 3).stderr)

    def test_a_large_value_hides_no_error_and_an_unusable_result_is_not_offered(self):
        net = Net()
        net("Gemm", net("Relu", net("Gemm", "x", weights(WIDTH, WIDTH))), weights(WIDTH, 2), np.array([0, 9000.0]), name="y")
        self.save(net, ["y"])
        config = {"values": [{"name": "wear"}, {"name": "speed", "index": 1}]}
        report = self.report("--method svd --set error=0.9 --max-loss 1%", config, 4)
        before, after = (values[:, 0] for values in self.both())
        self.assertAlmostEqual(report["loss"], np.linalg.norm(after - before) / np.linalg.norm(before), delta=1e-4)
        self.assertEqual((report["outputs"][0]["name"], report["usable"]), ("wear", False))
        done = self.compress("--method svd --set error=0.9", config)
        self.assertIn("q.onnx is unusable", done.stderr)
        self.assertNotIn("variants:", done.stdout)

    def test_an_image_models_raw_outputs_get_no_verdict(self):
        net, random = Net(), np.random.default_rng(3)
        net("Gemm", net("Flatten", "x"), weights(WIDTH, WIDTH, random=random), name="y")
        self.save(net, ["y"], INPUTS.reshape(-1, 1, 1, 8, 8))
        for file in list(self.folder.glob("in/*.npy")):
            write_png(file.with_suffix(".png"), random.integers(0, 256, (8, 8), np.uint8))
            file.unlink()
        config = {"input": {"size": [8, 8], "channels": "grey", "mean": 0.5}}
        self.assertTrue(self.report("--method svd --set error=0.9", config)["usable"])
        self.assertFalse(self.report("--method svd --set error=0.9", config | {"results": [{"type": "values"}]})["usable"])

    def test_an_offset_hides_no_error(self):
        net = Net()
        matrix = weights(WIDTH, 4, random=np.random.default_rng(2))
        net("Gemm", "x", matrix, np.array([12, 65, 1013, 5000]) - 1013 * matrix.sum(0), name="y")
        self.save(net, ["y"], INPUTS + 1013)
        report = self.report("--method int8 --set float-layers=0")
        before, after = self.both()
        self.assertLess(report["loss"], 0.01)
        self.assertFalse(report["usable"])
        note, = (note for note in report["notes"] if "standard deviation" in note)
        told = float(note.split(" % ")[0].split()[-1]) / 100
        self.assertAlmostEqual(told, max(np.sqrt(np.mean((after - before) ** 2, 0)) / before.std(0)), delta=0.002)

    def test_a_classifier_with_named_classes_and_a_zip_map_is_judged_by_its_classes(self):
        net, names = Net(), [f"class {letter}" for letter in "abcdefgh"]
        first, second = (weights(WIDTH, width, random=np.random.default_rng(width)) for width in (WIDTH, len(names)))
        scores = net("Softmax", net("Gemm", net("Tanh", net("Gemm", "x", first)), second))
        net("Gather", np.array(names, object), net("ArgMax", scores, axis=1, keepdims=0), name="label")
        net("ZipMap", scores, name="probabilities", domain="ai.onnx.ml", classlabels_strings=names)
        self.save(net, ["label", "probabilities"])
        configs = [None, {"output": {"tensor": "probabilities", "steps": [{"topk": {"k": 2}}]}},
                   {"output": {"tensor": "label", "steps": ["argmax"]}}]
        for config in configs:
            with self.subTest(config):
                report = self.report("--method svd --set error=0.8", config)
                before, after = self.both()
                self.assertLess(np.mean(before == after), 0.9)
                for part in report["outputs"]:
                    self.assertEqual(part["measure"], "top_class")
                    self.assertAlmostEqual(part["accuracy"], np.mean(before == after))
                self.assertIn("ZipMap", [node.op_type for node in onnx.load(self.folder / "q.onnx").graph.node])
                self.assertTrue(self.report("--method int8", config)["usable"])

    def test_int8_keeps_sensitive_layers_in_float_by_default(self):
        net = Net()
        outlier, ignored = np.zeros(WIDTH), weights(WIDTH, WIDTH)
        outlier[0], ignored[0] = 1000, 0
        row = net("Gemm", net("Tanh", net("Gemm", "x", weights(WIDTH, WIDTH))), weights(WIDTH, WIDTH), outlier, name="wide")
        net("Gemm", net("Tanh", net("Gemm", row, ignored, name="reader")), weights(WIDTH, 8), name="y")
        self.save(net, ["y"])
        self.assertFalse(self.report("--method int8 --set float-layers=0")["usable"])
        report = self.report()
        self.assertEqual({kept["layer"] for kept in report["methods"][0]["kept"]}, {"reader"})
        self.assertTrue(report["usable"])
        self.assertLess(self.error(), 0.05)

    def test_a_layer_is_found_however_its_constants_are_stored(self):
        net = Net()
        shared, bias = net.constant(weights(WIDTH, WIDTH)), net.constant(weights(1, WIDTH))
        row = net("Gemm", net("Gemm", "x", shared, bias), shared, bias)
        row = net("Gemm", net("Gemm", row, shared, 0.5), weights(WIDTH, WIDTH), weights(WIDTH), alpha=0.5, beta=2.0)
        row = net("Gemm", row, net("Constant", value=numpy_helper.from_array(weights(WIDTH, WIDTH).astype(np.float32))),
                  net("Constant", value_floats=weights(WIDTH).tolist()))
        half = net("Cast", weights(WIDTH * WIDTH).astype(np.float16), to=TensorProto.FLOAT)
        row = net("Gemm", row, net("Identity", net("Reshape", half, [WIDTH, WIDTH])), net("Unsqueeze", weights(WIDTH), [0]))
        row = net("Add", net("MatMul", row, net("Transpose", weights(WIDTH, WIDTH))), weights(WIDTH))
        net("Gemm", net("Transpose", row), weights(WIDTH, WIDTH), "x", transA=1, name="y")
        self.save(net, ["y"])
        report = self.report()
        self.assertEqual((report["methods"][0]["changed_layers"], report["methods"][0]["kept"]), (8, []))
        self.assertLess(report["after"]["file_bytes"], 0.5 * report["before"]["file_bytes"])
        self.assertLess(self.error(), 0.03)
        self.assertEqual(self.report("--method svd --set error=0.7")["methods"][0]["changed_layers"], 8)

    def test_int8_covers_embedding_tables(self):
        tokens = RANDOM.integers(-500, 500, (8, 1, 6))
        # Rows of very different sizes need a scale each.
        table = weights(500, WIDTH) * 10 ** RANDOM.uniform(-3, 1, (500, 1))
        for is_tied in (False, True):
            with self.subTest(is_tied=is_tied):
                net = Net()
                stored = net.constant(table)
                rows = net("Gather", stored, "x", name="embeddings")
                self.save(net, [rows, net("MatMul", rows, net("Transpose", stored))] if is_tied else [rows], tokens)
                report = self.report("--method int8 --set float-layers=0")
                before, after = self.both()
                cosines = (before * after).sum(-1) / np.linalg.norm(before, axis=-1) / np.linalg.norm(after, axis=-1)
                self.assertGreater(cosines.min(), 0.9999)
                self.assertAlmostEqual(report["outputs"][-1]["accuracy"], cosines.mean(), delta=1e-6)
                self.assertLess(report["after"]["file_bytes"], (0.56 if is_tied else 0.28) * report["before"]["file_bytes"])
        kept = self.report("--method int8 --set keep=embeddings")["methods"][0]["kept"]
        self.assertEqual(kept, [{"layer": "embeddings", "reason": "int8.keep names it"}])


if __name__ == "__main__":
    unittest.main()
