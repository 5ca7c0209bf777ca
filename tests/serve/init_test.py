"""`tideline init`, then `tideline serve`: each row of a batch gets the class that Python's onnxruntime gives as the label.

The graphs have the forms that skl2onnx exports.
"""
import ast
import json
import pathlib
import tempfile
import unittest

import numpy as np
import onnx
import onnxruntime
from harness import tideline
from onnx import TensorProto, helper
from served import Server

RANDOM = np.random.default_rng(3)
ROWS = RANDOM.standard_normal((60, 4), np.float32)
WORDS = ["worn", "idle", "broken"]
METADATA = {"names": str({0: "cat's", 1: "T\u00fcr"}), "imgsz": "[320, 320]"}
# As earlier releases wrote them.
EARLIER = "version: 1\noutput: {tensors: [scores], steps: [%s{topk: {k: %d}}]%s}\nshapes: {X: [1, 4]}\n"


def floats(*shape):
    return RANDOM.standard_normal(shape, np.float32)


def node(kind, inputs, outputs, **attributes):
    is_ml = kind.endswith(("Classifier", "Regressor")) or kind in ("ZipMap", "ArrayFeatureExtractor", "OneHotEncoder")
    return helper.make_node(kind, inputs.split(), outputs.split(), domain="ai.onnx.ml" if is_ml else "", **attributes)


def listed(classes, integers="classlabels_ints"):
    return {"classlabels_strings" if isinstance(classes[0], str) else integers: classes}


def model(nodes, outputs, shape=("n", 4), **weights):
    """`outputs` maps names to (type, shape), or to the classes of a ZipMap, which is added."""
    declared = []
    for name, kind in outputs.items():
        if isinstance(kind, tuple):
            declared.append(helper.make_tensor_value_info(name, *kind))
            continue
        nodes = [*nodes, node("ZipMap", "s", name, **listed(kind, "classlabels_int64s"))]
        row = helper.make_map_type_proto(label_of(kind)[0], helper.make_tensor_type_proto(TensorProto.FLOAT, []))
        declared.append(helper.make_value_info(name, helper.make_sequence_type_proto(row)))
    graph = helper.make_graph(nodes, "g", [helper.make_tensor_value_info("X", TensorProto.FLOAT, shape)], declared,
                              [onnx.numpy_helper.from_array(value, name) for name, value in weights.items()])
    return helper.make_model(graph, ir_version=8, opset_imports=[helper.make_opsetid("", 13), helper.make_opsetid("ai.onnx.ml", 1)])


def label_of(classes):
    return TensorProto.STRING if isinstance(classes[0], str) else TensorProto.INT64, ["n"]


def table(width):
    return TensorProto.FLOAT, ["n", width]


def svc(classes, probabilities=False):
    count, pairs = len(classes), len(classes) * (len(classes) - 1) // 2
    # The offset moves the probabilities' boundary away from that of the votes.
    platt = {"prob_a": [-2.0] * pairs, "prob_b": [0.9] * pairs} if probabilities else {}
    svm = node("SVMClassifier", "X", "label s", kernel_type="LINEAR", kernel_params=[1.0, 0.0, 3.0], rho=[0.1] * pairs,
               vectors_per_class=[1] * count, support_vectors=floats(count * 4).tolist(),
               coefficients=floats((count - 1) * count).tolist(), **platt, **listed(classes))
    return model([svm], {"label": label_of(classes), "scores": classes})


def network(classes):
    nodes = [node("MatMul", "X w", "logits"), node("Softmax", "logits", "s"), node("ArgMax", "s", "best", axis=1),
             node("ArrayFeatureExtractor", "classes best", "found"), node("Reshape", "found flat", "label")]
    return model(nodes, {"label": label_of(classes), "scores": classes}, w=floats(4, len(classes)), flat=np.array([-1]),
                 classes=np.array(classes, object if isinstance(classes[0], str) else np.int64))


def linear_svc(classes):
    """One decision value for two classes."""
    weights = floats(4)
    linear = node("LinearClassifier", "X", "label both", coefficients=[*-weights, *weights], intercepts=[0.0, 0.0],
                  **listed(classes))
    return model([linear, node("ArrayFeatureExtractor", "both second", "scores")],
                 {"label": label_of(classes), "scores": table(1)}, second=np.array([1]))


def k_means():
    nodes = [node("MatMul", "X w", "d"), node("Mul", "d d", "squares"), node("ArgMin", "squares", "label", axis=1, keepdims=0),
             node("Sqrt", "squares", "scores")]
    return model(nodes, {"label": label_of([0]), "scores": table(3)}, w=floats(4, 3))


CLASSIFIERS = {"svc": svc([0, 1]), "svc-words": svc(WORDS[:2]), "svc-pairs": svc([1, 2, 3]), "platt": svc([1, 2], True),
               "platt-words": svc(WORDS, True), "network": network([1, 2, 3]), "network-words": network(WORDS),
               "linear": linear_svc([-1, 1]), "linear-words": linear_svc(WORDS[:2]), "k-means": k_means()}
EARLIER_FILES = {"svc": EARLIER % ("softmax, ", 2, ', labels: ["0", "1"]'), "k-means": EARLIER % ("softmax, ", 3, ""),
                 "platt-words": EARLIER % ("", 3, f", labels: {WORDS}"), "network": EARLIER % ("", 3, "")}
HEADS = [node("MatMul", "X v", "a"), node("Softmax", "a", "colour"), node("MatMul", "X w", "b"), node("Softmax", "b", "kind")]


def by_scikit_learn(graph):
    graph.producer_name = "skl2onnx"
    return graph


def categorical(kind, **categories):
    """Columns 2 and 0 have encoders that reject unknown categories."""
    (key, (first, second)), = categories.items()
    nodes = [node("ArrayFeatureExtractor", "X picked", "both"), node("Gather", "both zero", "a", axis=1),
             node("Gather", "both one", "b", axis=1), node("OneHotEncoder", "a", "c", zeros=0, **{key: first}),
             node("OneHotEncoder", "b", "d", zeros=0, **{key: second}), node("Concat", "c d", "row", axis=1),
             node("LinearClassifier", "row", "label s", coefficients=[1.0, 0, 0, 0, 0, 1, 0, 0], intercepts=[0.0, 0.0],
                  **listed(WORDS[:2]))]
    graph = model(nodes, {"label": label_of(WORDS), "scores": WORDS[:2]}, picked=np.array([2, 0]), zero=np.array(0), one=np.array(1))
    graph.graph.input[0].type.tensor_type.elem_type = kind
    return graph


CATEGORICAL = {
    "BYTES": (categorical(TensorProto.STRING, cats_strings=(["N", "S"], ["f", "m"])), ["m", "", "S", "", "f", "", "N", ""]),
    "INT64": (categorical(TensorProto.INT64, cats_int64s=([3, 4], [7, 9])), [9, 0, 4, 0, 7, 0, 3, 0]),
    "FP32": (categorical(TensorProto.FLOAT, cats_int64s=([3, 4], [7, 9])), [9, 0, 4, 0, 7, 0, 3, 0]),
}
OTHERS = {
    "targets": model([node("Sigmoid", "X", "probabilities"), node("Round", "probabilities", "flags"),
                      node("Cast", "flags", "label", to=TensorProto.INT64)],
                     {"label": (TensorProto.INT64, ["n", 4]), "probabilities": table(4)}),
    "shares": by_scikit_learn(model([node("Abs", "X", "sizes"), node("LpNormalization", "sizes", "variable", p=1)],
                                    {"variable": table(4)})),
    "heads": model(HEADS, {"colour": table(3), "kind": table(5)}, v=floats(4, 3), w=floats(4, 5)),
    "regression": model([node("LinearRegressor", "X", "y", coefficients=floats(12).tolist(), targets=3)], {"y": table(3)}),
    "pressures": model([node("Add", "X level", "y")], {"y": table(4)}, level=floats(4) + 1013),
    "embedding": model([node("MatMul", "X w", "embedding")], {"embedding": table(24)}, w=floats(4, 24)),
}


class Init(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        np.save(cls.folder / "rows.npy", ROWS[:3])
        (cls.folder / "models").mkdir()
        sample = ["--input", "rows.npy"]
        for number, (name, graph) in enumerate((CLASSIFIERS | OTHERS).items()):
            cls.add(name, graph, *(sample if number % 2 else []))
        cls.add("width", model(HEADS[:2], {"colour": table(3)}, shape=("n", "width"), v=floats(4, 3)), *sample)
        for name, text in EARLIER_FILES.items():
            cls.add(f"earlier-{name}", CLASSIFIERS[name], config=text)
        for name, (graph, _) in CATEGORICAL.items():
            cls.add(name, graph)
        cls.add("selected", CLASSIFIERS["svc-words"], config="output: {tensors: [scores]}")
        # The label belongs to another head with as many classes.
        beside = model([*HEADS, node("ArgMin", "colour", "label", axis=1, keepdims=0)],
                       {"label": label_of([0]), "kind": table(3), "colour": table(3)}, v=floats(4, 3), w=floats(4, 3))
        cls.add("beside", beside, config="output: {tensor: kind, steps: [argmax]}")
        named = k_means()
        helper.set_model_props(named, METADATA | {"description": "trained on /home/me/yard.yaml"})
        onnx.save(named, cls.folder / "models/named.onnx")
        cls.server = Server(cls.folder, "--models", "models", "--threads", "1")
        cls.addClassCleanup(cls.server.close)

    @classmethod
    def add(cls, name, graph, *options, config=None):
        path = cls.folder / f"models/{name}.onnx"
        onnx.save(graph, path)
        if config:
            path.with_suffix(".yaml").write_text(config)
            return
        done = tideline("init", path, *options, exit_code=None, cwd=cls.folder)
        if done.returncode != 0:
            raise AssertionError(f"init of {name}: {done.stderr}")

    def reference(self, name):
        return onnxruntime.InferenceSession(self.folder / f"models/{name}.onnx").run(None, {"X": ROWS})

    def infer(self, name, rows=ROWS):
        request = {"inputs": [{"name": "X", "datatype": "FP32", "shape": rows.shape, "data": rows.ravel().tolist()}]}
        reply = self.server.ask(f"/v2/models/{name}/infer", request)
        self.assertEqual(reply.status, 200, reply.body)
        return reply.json()

    def classes(self, name, rows=ROWS):
        result = self.infer(name, rows)["result"]
        return result["rows"] if len(rows) > 1 else [result["classes"]]

    def check_labels(self, name, rows):
        labels = [str(label) for label in self.reference(name)[0]]
        self.assertGreater(len(set(labels)), 1)
        self.assertEqual([row[0].get("label", str(row[0]["class"])) for row in rows], labels)

    def test_the_label_decides_the_class_of_each_row(self):
        for name in CLASSIFIERS:
            with self.subTest(name):
                self.check_labels(name, self.classes(name))

    def test_files_of_the_earlier_init_give_the_label_too(self):
        for name in EARLIER_FILES:
            with self.subTest(name):
                self.check_labels(name, [self.classes(f"earlier-{name}", row[None])[0] for row in ROWS])

    def test_scores_are_the_models_probabilities(self):
        for name in ("platt", "platt-words"):
            labels, maps = self.reference(name)
            self.assertTrue(any(max(row, key=row.get) != label for label, row in zip(labels, maps)), "no row disagrees")
            for found, label, row in zip(self.classes(name), labels, maps):
                expected = {str(key): value for key, value in row.items() if value <= row[label]}
                self.assertEqual({entry["label"] for entry in found}, set(expected))
                for entry in found:
                    self.assertAlmostEqual(entry["score"], expected[entry["label"]], places=3)

    def test_evaluate_judges_the_label(self):
        (self.folder / "data").mkdir()
        np.save(self.folder / "data/x.npy", ROWS)
        np.save(self.folder / "data/y.npy", [WORDS.index(label) for label in self.reference("svc-words")[0]])

        def evaluate(name):
            words = f"evaluate models/{name}.onnx --config models/{name}.yaml --data npy:data -o json".split()
            return tideline(*words, cwd=self.folder)

        self.assertEqual(json.loads(evaluate("svc-words").stdout)["accuracy"], 1)
        self.assertIn("need not be the model's label", evaluate("earlier-svc").stderr)

    def test_each_categorical_column_is_tried_with_a_known_category(self):
        for name, (_, data) in CATEGORICAL.items():
            with self.subTest(name):
                request = {"inputs": [{"name": "X", "datatype": name, "shape": [2, 4], "data": data}]}
                rows = self.server.ask(f"/v2/models/{name}/infer", request).json()["result"]["rows"]
                self.assertEqual([row[0]["label"] for row in rows], ["idle", "worn"])

    def test_the_configuration_has_the_metadata_as_a_python_literal(self):
        parameters = self.server.ask("/v2/models/named/config").json()["parameters"]
        self.assertEqual(ast.literal_eval(parameters["metadata"]["string_value"]), METADATA)
        self.assertNotIn("parameters", self.server.ask("/v2/models/svc/config").json())

    def test_decision_values_are_not_reported_as_scores(self):
        self.assertNotIn("score", self.classes("svc")[0][0])

    def test_outputs_that_no_step_reads_are_returned_whole(self):
        for name in OTHERS:
            with self.subTest(name):
                for output, expected in zip(self.infer(name)["outputs"], self.reference(name), strict=True):
                    np.testing.assert_allclose(np.reshape(output["data"], output["shape"]), expected, atol=1e-5)

    def test_tensors_without_steps_select_unchanged_outputs(self):
        output, = self.infer("selected")["outputs"]
        expected = [[row[word] for word in WORDS[:2]] for row in self.reference("svc-words")[1]]
        np.testing.assert_allclose(np.reshape(output["data"], output["shape"]), expected, atol=1e-5)

    def test_a_size_that_the_model_needs_is_fixed_without_its_batch(self):
        self.assertEqual([row[0]["class"] for row in self.classes("width")], self.reference("width")[0].argmax(1).tolist())

    def test_the_label_of_another_head_changes_nothing(self):
        self.assertEqual([row[0]["class"] for row in self.classes("beside")], self.reference("beside")[1].argmax(1).tolist())


if __name__ == "__main__":
    unittest.main()
