"""Q-CNN's lookup tables against Python's onnxruntime, which expands the same file to float weights."""
import unittest

import numpy as np
import onnx
import onnxruntime
from harness import Case
from onnx import helper, numpy_helper

# Neither fills a whole word of codes or group of outputs.
INPUTS, HIDDEN, OUTPUTS = 78, 333, 301


class LookupTables(Case):
    def setUp(self):
        self.use_folder()
        self.random = np.random.default_rng(1)

    def write(self, nodes, shape, **shapes):
        weights = [numpy_helper.from_array(self.random.normal(0, 0.1, dims).astype("f"), name) for name, dims in shapes.items()]
        graph = helper.make_graph(nodes, "net", [helper.make_tensor_value_info("x", 1, shape)],
                                  [helper.make_tensor_value_info("y", 1, None)], weights)
        model = helper.make_model(graph, opset_imports=[helper.make_opsetid("", 17)], ir_version=8)
        onnx.save(onnx.shape_inference.infer_shapes(model), self.folder / "net.onnx")
        (self.folder / "samples").mkdir(exist_ok=True)
        for name in ("x", *(f"samples/{i}" for i in range(8))):
            np.save(self.folder / f"{name}.npy", self.random.normal(size=shape).astype("f"))

    def write_dense(self, kind, rows, transposed=False):
        first = helper.make_node(kind, ["x", "a", "bias"][:2 + (kind == "Gemm")], ["h"], **({"transB": 1} if transposed else {}))
        self.write([first, helper.make_node("Relu", ["h"], ["r"]), helper.make_node("MatMul", ["r", "b"], ["y"])],
                   [*rows, INPUTS], a=(HIDDEN, INPUTS) if transposed else (INPUTS, HIDDEN), bias=HIDDEN, b=(HIDDEN, OUTPUTS))

    def compress(self, *settings, exit_code=0):
        options = " ".join(f"--set {each}" for each in ("correction=off", *settings))
        return self.tideline(f"compress net.onnx --method q-cnn {options} --input samples --out q.onnx",
                             exit_code=exit_code).stderr

    def checked_result(self, model=None):
        if model:
            onnx.save(model, self.folder / "q.onnx")
        self.tideline("run q.onnx --input x.npy -n 1 --warmup 0 --save-output saved")
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads, options.log_severity_level = 1, 3
        expected, = onnxruntime.InferenceSession(self.folder / "q.onnx", options).run(None, {"x": np.load(self.folder / "x.npy")})
        result = np.load(self.folder / "saved/output0.npy")
        np.testing.assert_allclose(result, expected, rtol=0, atol=1e-5 * np.abs(expected).max())
        return result

    def test_every_code_size_and_layout_equals_the_expanded_model(self):
        layouts = [("Gemm", [1], True), ("Gemm", [3]), ("MatMul", [1, 2])]
        for bits in range(1, 9):
            with self.subTest(bits=bits):
                self.write_dense(*layouts[bits % 3])
                self.compress("tables=on", f"bits={bits}", f"dimension={1 + bits // 2}")
                earlier = self.checked_result()
                # Tables round differently, so removing a layer's mark shows that it has used them.
                model = onnx.load(self.folder / "q.onnx")
                marked = [tensor for tensor in model.graph.initializer if "lookup_codebook" in tensor.name]
                self.assertEqual(len(marked), 2)
                for tensor in marked:
                    cast, = [node for node in model.graph.node if tensor.name in node.input]
                    cast.input[0] = tensor.name = tensor.name.replace("lookup_", "")
                    self.assertFalse(np.array_equal(earlier, earlier := self.checked_result(model)))

    def test_an_edited_layer_keeps_its_meaning(self):
        self.write_dense("Gemm", [1])
        self.compress("tables=on")
        scaled, reordered = (onnx.load(self.folder / "q.onnx") for _ in range(2))
        next(node for node in scaled.graph.node if node.op_type == "Gemm").attribute.append(helper.make_attribute("alpha", 2.0))
        self.checked_result(scaled)
        name = next(node for node in reordered.graph.node if node.op_type == "Div").input[1]
        divisors = next(tensor for tensor in reordered.graph.initializer if tensor.name == name)
        divisors.raw_data = numpy_helper.to_array(divisors)[::-1].tobytes()
        self.checked_result(reordered)

    def test_tables_without_a_fully_connected_layer_are_refused(self):
        self.write([helper.make_node("Conv", ["x", "a"], ["y"])], [1, 16, 4, 4], a=(32, 16, 3, 3))
        self.assertIn("needs a fully connected layer", self.compress("tables=on", exit_code=3))


if __name__ == "__main__":
    unittest.main()
