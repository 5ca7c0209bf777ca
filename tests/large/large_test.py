"""Mapped weights, piecewise profiles, decoders, input sizes and uploads, on small models. Python's onnxruntime is the judge."""
import json
import os
import pathlib
import sys
import tempfile
import time
import unittest
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "bench/large"))

import networks
import numpy
import onnx
import rig
from harness import BINARY, Proxy, free_port
from onnx import helper, numpy_helper

node = helper.make_node
RANDOM = numpy.random.default_rng(0)
X = RANDOM.normal(size=(1, 8, 256)).astype("f4")
ROUNDING = 1e-5


def weight(name, *shape):
    return numpy_helper.from_array((RANDOM.normal(size=shape) / shape[0] ** 0.5).astype("f4"), name)


def graph(nodes, inputs, outputs, weights=(), kind=1):
    ends = [[helper.make_tensor_value_info(name, kind, shape) for name, shape in side.items()] for side in (inputs, outputs)]
    return helper.make_graph(nodes, "net", *ends, weights)


class CuttingProxy(Proxy):
    """After `cut_at` bytes it closes all connections, and for a second every new one."""

    def __init__(self, target, cut_at):
        self.cut_at, self.was_cut, self.down_until = cut_at, False, 0
        super().__init__(target, rig.HOST)

    def carried(self):
        return sum(map(len, self.sent + self.received))

    def passes(self, data, sent_bytes):
        if not self.was_cut and self.carried() > self.cut_at:
            self.was_cut, self.down_until = True, time.monotonic() + 1
            self.cut()
        return time.monotonic() >= self.down_until


class Large(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.site = self.folder / "site.yaml"

    def save(self, *parts):
        opsets = [helper.make_opsetid("", 17), helper.make_opsetid("com.microsoft", 1)]
        onnx.save(helper.make_model(graph(*parts), opset_imports=opsets, ir_version=8), self.folder / "net.onnx")
        return self.folder / "net.onnx"

    def stored(self, name):
        return sum(file.stat().st_size for file in (self.folder / name).glob("*.segment"))

    def test_nodes_measure_one_layer_and_run_their_part(self):
        model = networks.transformer(self.folder, 12, 256)
        with rig.cluster(self.folder, 3, "20MB"):
            rig.measure("profile", model, "--cluster", self.site, "--shape", "x=1,8,256", "-o", "json").json()
            self.assertTrue(3e6 < self.stored("n0") < 3.5e6, self.stored("n0"))
            report = rig.run(model, X, self.folder, "--verify").json()
        self.assertEqual({stage["node"] for stage in report["stages"]}, {"n0", "n1", "n2"})
        self.assertLess(rig.error_of_run(model, X, self.folder), ROUNDING)

    def test_many_layers_are_planned_on_nodes_that_they_fill(self):
        model = networks.transformer(self.folder, 30, 64)
        with rig.cluster(self.folder, 4, "3MB"):
            self.site.write_text(self.site.read_text().replace("3MB", "1900kB"))  # plans do not count the graph itself
            rig.run(model, X[..., :64], self.folder, "--profile-time", 0.1, "--tiles", "off").json()
        self.assertLess(rig.error_of_run(model, X[..., :64], self.folder), ROUNDING)

    def test_weights_inside_the_file_in_any_form(self):
        listed = helper.make_tensor("c", 1, [256, 256], RANDOM.normal(size=256 * 256))
        nodes = [node("Constant", [], ["b"], value=weight("", 5000, 256)), node("MatMul", ["x", "a"], ["t"]),
                 node("MatMul", ["t", "b"], ["u"]), node("Transpose", ["c"], ["d"]), node("MatMul", ["u", "d"], ["y"])]
        model = self.save(nodes, {"x": X.shape}, {"y": None}, [weight("a", 256, 5000), listed])
        with rig.cluster(self.folder, 2, "1GB"):
            rig.run(model, X, self.folder, "--cuts", 3, "--verify").json()
        self.assertLess(rig.error_of_run(model, X, self.folder), ROUNDING)
        # Earlier releases hand the package's model to the engine as it is.
        package = next((self.folder / "n0").glob("*.segment")).read_bytes()
        self.assertEqual(package[:8], b"TLSG\1\0\0\0")
        inside = package[20 + int.from_bytes(package[8:12], "little"):]
        numpy.testing.assert_allclose(rig.reference(inside, X), rig.reference(model, X), atol=1e-4)

    def test_a_node_maps_external_weights_beside_inline_ones(self):
        nodes = [node("Add", ["x", "table"], ["t"]), node("Mul", ["t", "scale"], ["y"])]
        model = self.save(nodes, {"x": [1]}, {"y": None}, [weight("table", 500, 5001), weight("scale", 5001)])
        onnx.save(onnx.load(model), str(model), save_as_external_data=True, location="table.bin", size_threshold=100_000)
        x = numpy.ones(1, "f4")
        with rig.cluster(self.folder, 2, "1GB") as (first, _):
            meter = first.process.pid
            maps = pathlib.Path("/proc", pathlib.Path(f"/proc/{meter}/task/{meter}/children").read_text().strip(), "maps")
            caller = rig.Metered(BINARY, "run", model, "--cluster", self.site, "--cuts", 2, "--rate", 1, "-n", 60)
            while ".segment" not in maps.read_text():
                self.assertIsNone(caller.process.poll())
                time.sleep(0.05)
            caller.stop()
            rig.run(model, x, self.folder, "--cuts", 2).json()
        self.assertLess(rig.error_of_run(model, x, self.folder), ROUNDING)

    def test_intermediate_tensors_are_not_kept(self):
        def peak(layers):
            nodes = [each for i in range(layers) for each in (
                node("Gemm", [f"t{i}", f"t{i}"], [f"s{i}"], transB=1), node("Softmax", [f"s{i}"], [f"p{i}"]),
                node("SequenceConstruct", [f"p{i}"], [f"l{i}"]), node("ConcatFromSequence", [f"l{i}"], [f"c{i}"], axis=0),
                node("MatMul", [f"c{i}", f"t{i}"], [f"t{i + 1}"]))]
            ended = rig.measure("inspect", self.save(nodes, {"t0": [1500, 8]}, {f"t{layers}": None}), "-o", "json")
            self.assertEqual(len(ended.json()["blocks"]), layers)
            return ended.megabytes
        self.assertLess(peak(16), peak(2) + 100)  # a layer has 36 MB

    def layers(self, op, count, shape, x, **attributes):
        """Their weights are zeros in a sparse file."""
        kind, size = helper.np_dtype_to_tensor_dtype(x.dtype), int(numpy.prod(shape)) * x.itemsize
        with (self.folder / "zeros").open("wb") as file:
            file.truncate(count * size)
        weights = [onnx.TensorProto(name=f"w{i}", data_type=kind, dims=shape, data_location=1, external_data=[
            {"key": "location", "value": "zeros"}, {"key": "offset", "value": str(i * size)}]) for i in range(count)]
        nodes = [node(op, [f"t{i}", f"w{i}"], [f"t{i + 1}"], **attributes) for i in range(count)]
        return self.save(nodes, {"t0": x.shape}, {f"t{count}": None}, weights, kind)

    def planned_bytes(self, model):
        blocks = rig.measure("profile", model, "--time", "1ms", "--memory", "128MB", "-o", "json").json()["blocks"]
        return sum(block["parameter_bytes"] for block in blocks) + max(block["activation_bytes"] for block in blocks)

    def test_a_node_with_exactly_the_planned_memory_runs(self):
        model = self.layers("MatMul", 130, [256, 256], X)
        with rig.cluster(self.folder, 2, f"{self.planned_bytes(model)}B"):
            rig.run(model, X, self.folder, "--cuts", 130).json()

    def test_plans_leave_room_for_the_process(self):
        x = numpy.ones((1, 1024), "f4")
        with rig.cluster(self.folder, 2, "128MB") as nodes:
            report = rig.run(self.layers("MatMul", 24, [1024, 1024], x), x, self.folder, "--tiles", "off").json()
        self.assertEqual({stage["node"] for stage in report["stages"]}, {"n0", "n1"})
        self.assertLess(max(each.wait().megabytes for each in nodes), 128)

    def test_a_node_refuses_what_it_cannot_load_and_goes_on(self):
        x = numpy.ones((1, 3900), "f4")
        with rig.cluster(self.folder, 2, "128MB") as (first, _):
            # The 61 MB fit, but not twice while they are packed.
            self.assertIn("would exceed --memory", rig.run(self.layers("MatMul", 1, [3900, 3900], x), x, self.folder, "--cuts", 1).errors)
            rig.run(self.layers("MatMul", 1, [256, 256], X), X, self.folder, "--cuts", 1).json()
        self.assertLess(first.wait().megabytes, 128)

    def test_a_profiler_stops_at_the_limit(self):
        # No estimate sees the 400 MB inside the branch.
        branch = graph([node("Expand", ["x", "size"], ["e"]), node("ReduceMax", ["e"], ["r"])], {}, {"r": [1]},
                       [numpy_helper.from_array(numpy.array([10**8]), "size")])
        nodes = [node("Equal", ["x", "x"], ["c"]), node("If", ["c"], ["y"], then_branch=branch, else_branch=branch)]
        with rig.cluster(self.folder, 1, "128MB") as (only,):
            ended = rig.run(self.save(nodes, {"x": [1]}, {"y": [1]}), numpy.ones(1, "f4"), self.folder)
        # If the other block can be measured, it is the run that is refused.
        self.assertRegex(ended.errors, "raise its --memory|more memory than is available")
        self.assertLess(only.wait().megabytes, 128)

    def test_a_refusal_reads_no_weights_that_tiles_cannot_divide(self):
        x = numpy.ones((1, 8200, 1), "f4")
        words = [self.layers("Conv", 1, [8200, 8200, 1], x), "--cluster", self.site, "--profile", self.folder / "profile.json"]
        rig.measure("profile", words[0], "--time", "1ms", "--out", words[-1], "-o", "json").json()
        with rig.cluster(self.folder, 1, "128MB"):
            ended = rig.measure("plan", *words)
        self.assertIn("memory limits", ended.errors)
        self.assertLess(ended.megabytes, 256)

    def test_verify_does_not_load_a_large_model_whole(self):
        x = numpy.ones((1, 1024), "f4")
        with rig.cluster(self.folder, 2, "1GB"):
            ended = rig.run(self.layers("MatMul", 64, [1024, 1024], x), x, self.folder, "--cuts", 64, "--verify")
        ended.json()
        self.assertIn("a few at a time", ended.out + ended.errors)
        self.assertLess(ended.megabytes, 268)

    def test_float16_weights_are_planned_as_float32(self):
        model = self.layers("MatMul", 128, [1024, 1024], numpy.ones((1, 1024), "f2"))
        self.assertGreater(self.planned_bytes(model), 128 * 1024 * 1024 * 4)

    def test_reordered_weights_are_in_memory_once(self):
        x = numpy.ones((1, 256, 4, 4), "f4")
        model = self.layers("Conv", 50, [256, 256, 3, 3], x, pads=[1] * 4)
        with rig.cluster(self.folder, 2, "1GB") as (busy, idle):
            rig.run(model, x, self.folder, "--cuts", 50).json()
        self.assertLess(busy.wait().megabytes - idle.wait().megabytes, 1.4 * 118)

    def test_profiling_writes_no_weights(self):
        model = self.layers("MatMul", 16, [256, 256], X)
        ended = rig.Metered("prlimit", "--fsize=2000000", BINARY, "profile", model, "--time", "1ms", "-o", "json").wait()
        self.assertEqual(len(ended.json()["blocks"]), 16)

    def test_a_decoder_with_a_cache_is_split(self):
        nodes, inputs, outputs = [], {"x0": [1, 512]}, {"x6": None}
        for i in range(6):
            nodes += [node("MatMul", [f"x{i}", f"w{i}"], [f"q{i}"]), node("Concat", [f"past{i}", f"q{i}"], [f"k{i}"], axis=0),
                      node("Gemm", [f"q{i}", f"k{i}"], [f"s{i}"], transB=1), node("Softmax", [f"s{i}"], [f"p{i}"]),
                      node("MatMul", [f"p{i}", f"k{i}"], [f"x{i + 1}"])]
            inputs[f"past{i}"], outputs[f"k{i}"] = [4, 512], None
        model = self.save(nodes, inputs, outputs, [weight(f"w{i}", 512, 512) for i in range(6)])
        words = ["run", model, "--cluster", self.site, "--profile-time", 0.1, "--tiles", "off", "-n", 1, "--verify", "-o", "json"]
        with rig.cluster(self.folder, 2, "5MB"):
            self.assertEqual({stage["node"] for stage in rig.measure(*words).json()["stages"]}, {"n0", "n1"})
            self.site.write_text(self.site.read_text().replace("5MB", "1MB"))
            self.assertRegex(rig.measure(*words).errors, r"block \d+ \('.+'\) has no cut inside")

    def flops(self, *parts):
        return sum(block["flops"] for block in rig.measure("inspect", self.save(*parts), "-o", "json").json()["blocks"])

    def test_fused_attention_is_counted(self):
        nodes = [node("Attention", ["x", "w", "b"], ["y"], domain="com.microsoft", num_heads=2)]
        self.assertEqual(self.flops(nodes, {"x": [1, 10, 16]}, {"y": None}, [weight("w", 16, 48), weight("b", 48)]),
                         2 * 10 * 16 * 48 + 4 * 10 * 16 * 10)

    def test_the_taken_branch_is_counted(self):
        nodes = [node("If", ["c"], ["y"], then_branch=graph([node("MatMul", ["x", "w"], ["a"])], {}, {"a": None}),
                      else_branch=graph([node("Relu", ["x"], ["b"])], {}, {"b": None}))]
        for condition, expected in ((True, 2 * 3 * 16 * 16), (False, 3 * 16)):
            weights = [weight("w", 16, 16), numpy_helper.from_array(numpy.array(condition), "c")]
            self.assertEqual(self.flops(nodes, {"x": [3, 16]}, {"y": None}, weights), expected)

    def test_plans_follow_the_lengths_in_any_order(self):
        model = self.save([node("MatMul", ["x", "w"], ["y"])], {"x": ["n", 1]}, {"y": None}, [weight("w", 1, 4)])

        def inputs(*lengths):
            folder = pathlib.Path(tempfile.mkdtemp(dir=self.folder))
            for i, length in enumerate(lengths):
                numpy.save(folder / str(i), numpy.ones((length, 1), "f4"))
            return ["--input", folder, "-o", "json"]

        profile = rig.measure("profile", model, "--time", "1ms", *inputs(10, 100, 300)).json()
        self.assertEqual([size["input_bytes"] for size in profile["sizes"]], [40, 1200])
        profile["sizes"][0]["blocks_ms"], profile["blocks"][0]["time_ms"], profile["sizes"][1]["blocks_ms"] = [500], 1000, [5000]
        (self.folder / "profile.json").write_text(json.dumps(profile))
        with rig.cluster(self.folder, 1, "1GB"):
            words = ["run", model, "--cluster", self.site, "--profile", self.folder / "profile.json", "--warmup", 0, "-n", 1,
                     "--corrected-plan", self.folder / "corrected.json"]
            for lengths, expected in (((2, 200, 290), 3000), ((200, 290, 2), 3000), ((10, 55, 90), 750)):
                ended = rig.measure(*words, *inputs(*lengths))
                self.assertAlmostEqual(ended.json()["predicted_ms"], expected, delta=5)
                # Only a request of the planned length says how fast the node is.
                self.assertEqual("than in the profile" in ended.out + ended.errors, lengths[0] == 200)

    def test_an_upload_resumes_after_a_cut(self):
        model = networks.transformer(self.folder, 4, 256)
        with rig.cluster(self.folder, 2, "1GB"):
            site = json.loads(self.site.read_text())
            for index, cuts in ((0, 8), (1, 0)):
                entry = site["nodes"][index]
                relay = self.enterContext(CuttingProxy(entry["address"], 8e6))
                entry["address"] = relay.address
                self.site.write_text(json.dumps(site))
                rig.run(model, X, self.folder, "--cuts", cuts).json()
                self.assertTrue(relay.was_cut)
                self.assertLess(relay.carried(), self.stored(entry["name"]) + 4e6)
                self.assertLess(rig.error_of_run(model, X, self.folder), ROUNDING)

    def test_a_full_store_and_a_truncated_file_are_named(self):
        model = networks.transformer(self.folder, 4, 256)
        with rig.cluster(self.folder, 2, "1GB", "--store-bytes", "5MB"):
            self.assertIn("--store-bytes", rig.run(model, X, self.folder, "--cuts", 8).errors)
            os.truncate(self.folder / "weights.bin", 10_000_000)
            self.assertIn("'weights.bin', which has 10000000", rig.run(model, X, self.folder, "--cuts", 8).errors)

    def test_a_served_model_survives_truncation(self):
        version = self.folder / "net/1"
        version.mkdir(parents=True)
        model = self.save([node("Add", ["x", "w"], ["t"]), node("ReduceMax", ["t"], ["y"])], {"x": [1]}, {"y": [1]},
                          [weight("w", 3_000_000)]).rename(version / "model.onnx")
        expected, port = rig.reference(model, numpy.zeros(1, "f4")), free_port(rig.HOST)
        server = rig.Metered(BINARY, "serve", "--models", self.folder, "--listen", f"{rig.HOST}:{port}")
        self.addCleanup(server.stop)
        server.wait_until_ready(port, "/v2/models/net/ready")
        os.truncate(model, 100)
        body = json.dumps({"inputs": [{"name": "x", "shape": [1], "datatype": "FP32", "data": [0]}]}).encode()
        request = urllib.request.Request(f"http://{rig.HOST}:{port}/v2/models/net/infer", body, {"Content-Type": "application/json"})
        with urllib.request.urlopen(request) as reply:
            numpy.testing.assert_allclose(json.load(reply)["outputs"][0]["data"], expected, rtol=1e-6)


if __name__ == "__main__":
    unittest.main()
