"""Models as the current onnx package saves them give the results of its reference evaluator, or a refusal with the remedy."""
import unittest

import numpy
import onnx
import onnx.parser
import onnxruntime
from harness import THIRD_PARTY, Case
from onnx.reference import ReferenceEvaluator

OPSET = onnx.defs.onnx_opset_version()
X = numpy.array([[1, -2], [3, 4]], numpy.float32)
CONSTANTS = "<float[2, 2] w = {1, 2, -3, 4}, int64[2, 1] rows = {1, 0}, int64[2, 2] cells = {1, 0, 0, 1}, bool yes = {1}>"
# The operators that the newest opset only extends: a use that is older, and one that is new.
EXTENDED = {
    "Gemm": ("y = Gemm(x, w)", "cube = Gather(x, cells) g = Gemm(cube, w) y = Flatten(g)"),
    "GatherND": ("y = GatherND(x, rows)", "short = Cast<to = 6>(rows) y = GatherND(x, short)"),
    "ScatterND": ('y = ScatterND<reduction = "add">(x, rows, w)', 'y = ScatterND<reduction = "mean">(x, rows, w)'),
    "ScatterElements": ("y = ScatterElements(x, cells, w)", 'y = ScatterElements<reduction = "mean">(x, cells, w)'),
}
QUANTISE = "step = Constant<value_float = 0.5>() q = QuantizeLinear(x, step) d = DequantizeLinear(q, step)"
WITHOUT_NEWEST_KERNEL = (f"{QUANTISE} y = Gemm(d, w)", "maybe = Optional(x) y = OptionalGetElement(maybe)")


def model_of(body, ir_version=onnx.IR_VERSION, opset=OPSET, function=""):
    text = (f'<ir_version: {ir_version}, opset_import: ["": {opset}, "own": 1]> '
            f"g (float[2, 2] x) => (float[?, ?] y) {CONSTANTS} {{ {body} }}")
    if function:
        text += f'<domain: "own", opset_import: ["": {opset}]> Own (a) => (b) {{ b = {function}(a) }}'
    return onnx.parser.parse_model(text)


class CurrentOnnx(Case):
    def setUp(self):
        self.use_folder()
        numpy.save(self.folder / "x.npy", X)

    def run_model(self, model, *options, code):
        onnx.save(model, self.folder / "m.onnx")
        return self.tideline("run m.onnx -n 1", *options, exit_code=code).stderr

    def test_the_default_versions_run(self):
        for model in *(model_of(older) for older, _ in EXTENDED.values()), model_of("y = own.Own(x)", function="Relu"):
            with self.subTest(model.graph.node[0].op_type):
                self.run_model(model, "--input", "x=x.npy", "--save-output", "out", code=0)
                (saved,) = self.folder.glob("out/*.npy")
                numpy.testing.assert_equal(numpy.load(saved), *ReferenceEvaluator(model).run(None, {"x": X}))

    def test_operators_run_whose_kernels_end_at_an_earlier_opset(self):
        for body, expected in zip(WITHOUT_NEWEST_KERNEL, ([[1, 2], [-9, 22]], X)):
            for opset in OPSET - 1, OPSET:
                self.run_model(model_of(body, opset=opset), "--input", "x=x.npy", "--save-output", "out", code=0)
                (saved,) = self.folder.glob("out/*.npy")
                numpy.testing.assert_equal(numpy.load(saved), expected)

    def test_a_quantised_model_loses_no_new_attribute(self):
        body = (f"{QUANTISE} axes = Constant<value_ints = [0, 1]>() image = Unsqueeze(d, axes) "
                'deep = SpaceToDepth<blocksize = 2, mode = "CRD">(image) y = Flatten(deep)')
        self.assertIn("attribute: mode", self.run_model(model_of(body), code=3))

    def test_int8_writes_a_model_that_onnxruntime_loads(self):
        self.tideline("zoo lenet5")
        onnx.save(onnx.helper.make_model(onnx.load(self.folder / "lenet5.onnx").graph), self.folder / "m.onnx")
        (self.folder / "samples").mkdir()
        for number, sample in enumerate(numpy.random.default_rng(1).random((16, 1, 1, 32, 32), numpy.float32)):
            numpy.save(self.folder / f"samples/{number}.npy", sample)
        self.tideline("compress m.onnx --method int8 --input samples --out small.onnx")
        self.assertIn("QuantizeLinear", [node.op_type for node in onnx.load(self.folder / "small.onnx").graph.node])
        onnxruntime.InferenceSession(self.folder / "small.onnx")

    def test_an_operator_without_a_kernel_gets_a_remedy_that_works(self):
        self.assertRegex(self.run_model(model_of("y = Swish(x)"), code=3), "Swish.* with an earlier opset, .* operator$")
        self.run_model(model_of("y = Swish(x)", opset=24), code=0)

    def test_nothing_that_is_new_in_the_opset_runs_with_its_old_meaning(self):
        for name in (schema.name for schema in onnx.defs.get_all_schemas() if schema.since_version == OPSET):
            with self.subTest(name):
                if name in EXTENDED:
                    self.run_model(model_of(EXTENDED[name][1]), code=3)
                else:
                    self.assertIn(f"too old for opset {OPSET}", self.run_model(model_of(f"y = {name}(x)"), code=3))

    def test_branches_and_functions_count_too(self):
        branches = ("y = If(yes) <then_branch = a () => (float[2, 2] p) { p = Relu(x) }, "
                    "else_branch = b () => (float[2, 2] q) { q = MeanVarianceNormalization<axes = [0]>(x) }>")
        for model in model_of(branches), model_of("y = own.Own(x)", function="Log1p"):
            self.assertIn(f"too old for opset {OPSET}", self.run_model(model, code=3))

    def test_a_newer_model_gets_the_remedy_and_no_other_advice(self):
        photo = THIRD_PARTY / "photos/flower.jpg"
        for kind, ir_version, opset in ("IR version", 30, 18), ("opset", 10, 60):
            model = onnx.parser.parse_model(f'<ir_version: {ir_version}, opset_import: ["": {opset}]> '
                                            "g (float[1, 3, 32, 32] x) => (float[1, 3, 32, 32] y) { y = Relu(x) }")
            for options in (), ("--input", photo):
                message = self.run_model(model, *options, code=3)
                self.assertRegex(message, rf"model: ONNX Runtime is too old for {kind} \d0; update .* {kind} \d+ or earlier$")
                self.assertNotIn("model.yaml", message)


if __name__ == "__main__":
    unittest.main()
