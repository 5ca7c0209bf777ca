"""`tideline privacy` against known answers and NumPy, and `--limit leakage` through the commands that take it."""
import json
import os
import pathlib
import sys
import unittest
from xml.etree import ElementTree

from harness import ROOT, Case


os.environ["OPENBLAS_NUM_THREADS"] = "1"
sys.path.insert(0, str(pathlib.Path(__file__).parent.parent / "compress"))

import numpy as np
import onnx
import onnxruntime
from onnx import TensorProto, helper, numpy_helper
from stripes import write_png

SIDE = 16
RANDOM = np.random.default_rng(1)
POOL = {"kernel_shape": [2, 2], "strides": [2, 2]}


def node(kind, inputs, name, **attributes):
    return helper.make_node(kind, inputs, [name], name, **attributes)


def model_of(nodes, weights, outputs):
    graph = helper.make_graph(
        nodes, "net", [helper.make_tensor_value_info("image", TensorProto.FLOAT, [1, 1, SIDE, SIDE])],
        [helper.make_tensor_value_info(name, TensorProto.FLOAT, None) for name in outputs],
        [numpy_helper.from_array(np.asarray(value, np.float32), name) for name, value in weights.items()])
    model = helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8)
    return onnx.shape_inference.infer_shapes(model)


def funnel(outputs=("scores",)):
    """Each layer keeps less of the image. `early` is an exit behind `pool`."""
    random = np.random.default_rng(2)
    nodes = [node("Conv", ["image", "w1"], "conv", kernel_shape=[3, 3], pads=[1, 1, 1, 1], strides=[2, 2]),
             node("MaxPool", ["conv"], "pool", **POOL), node("Flatten", ["pool"], "flat"),
             node("MatMul", ["flat", "w2"], "hidden"), node("MatMul", ["hidden", "w3"], "scores")]
    weights = {"w1": random.normal(size=(4, 1, 3, 3)), "w2": random.normal(size=(64, 12)), "w3": random.normal(size=(12, 3))}
    if "early" in outputs:
        nodes += [node("GlobalAveragePool", ["pool"], "mean"), node("Flatten", ["mean"], "means"),
                  node("MatMul", ["means", "w4"], "early")]
        weights["w4"] = random.normal(size=(4, 3))
    return model_of(nodes, weights, outputs)


def blobs(count):
    y, x = np.mgrid[:SIDE, :SIDE]
    centres = RANDOM.uniform(3, SIDE - 4, (2, count, 1, 1))
    return (255 * np.exp(-((y - centres[0]) ** 2 + (x - centres[1]) ** 2) / 6)).astype(np.uint8)


def clouds(count):
    frequency = np.hypot(*np.meshgrid(np.fft.fftfreq(SIDE), np.fft.fftfreq(SIDE)))
    field = np.fft.ifft2(np.fft.fft2(RANDOM.normal(size=(count, SIDE, SIDE))) / (frequency + 0.05) ** 1.5).real
    return (128 + 45 * field / field.std()).clip(0, 255).astype(np.uint8)


def features(model, tensor, images):
    model = onnx.ModelProto.FromString(model.SerializeToString())
    model.graph.output.add().name = tensor
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession(model.SerializeToString(), options)
    return np.stack([session.run([tensor], {"image": image[None, None]})[0].ravel() for image in images]).astype(float)


def ssim(a, b):
    a, b = (np.lib.stride_tricks.sliding_window_view(each, (7, 7), (-2, -1)).reshape(-1, 49).astype(float) for each in (a, b))
    covariance = ((a - a.mean(1)[:, None]) * (b - b.mean(1)[:, None])).sum(1) / 48
    return np.mean((2 * a.mean(1) * b.mean(1) + 1e-4) * (2 * covariance + 9e-4)
                   / ((a.mean(1) ** 2 + b.mean(1) ** 2 + 1e-4) * (a.var(1, ddof=1) + b.var(1, ddof=1) + 9e-4)))


def reseed():
    """So that a test's data, and with them its margins, do not depend on the tests before it."""
    RANDOM.bit_generator.state = np.random.default_rng(1).bit_generator.state


class PrivacyTest(Case):
    def setUp(self):
        reseed()

    @classmethod
    def setUpClass(cls):
        reseed()
        cls.use_folder()

    @classmethod
    def save(cls, name, images):
        (cls.folder / name).mkdir()
        np.save(cls.folder / name / "x.npy", images)

    @classmethod
    def measure(cls, model, words):
        onnx.save(model, cls.folder / "net.onnx")
        found = cls.tideline(f"privacy net.onnx {words} -o json").json()
        return {cut["after"]: cut for cut in found["cuts"]}


class Measuring(PrivacyTest):
    def test_white_noise_leaks_the_share_of_its_dimensions_that_cross(self):
        pixels = RANDOM.integers(256, size=(1500, SIDE, SIDE), dtype=np.uint8)
        header = np.array([0x803, *pixels.shape], ">u4").tobytes()
        (self.folder / "white-images-idx3-ubyte").write_bytes(header + pixels.tobytes())
        # While `dark` is computed, which is constant, the pooled image passes it by.
        nodes = [node("AveragePool", ["image"], "half", **POOL), node("Mul", ["half", "zero"], "dark"),
                 node("Add", ["dark", "half"], "sum"), node("AveragePool", ["sum"], "quarter", **POOL),
                 node("Mul", ["quarter", "zero"], "nothing")]
        cuts = self.measure(model_of(nodes, {"zero": 0}, ["nothing"]), "--data idx:white --cut-width 2 --steps 8")
        self.assertEqual((cuts[""]["leakage"], cuts[""]["basis"]), (1, "input"))
        for name, share in (("half", 1 / 4), ("dark", 1 / 4), ("quarter", 1 / 16), ("nothing", 0)):
            self.assertAlmostEqual(cuts[name]["measured"]["leakage"], share, delta=0.015, msg=name)

    def test_numpy_agrees_with_the_scores_and_its_ridge_regression_is_no_better(self):
        train, test = clouds(600), clouds(100)
        self.save("train", train)
        self.save("test", test)
        cuts = self.measure(funnel(), "--data npy:train --test-data npy:test --mean 0.5 --std 0.25 --steps 0 --save-images saved")
        originals = np.load(self.folder / "saved/originals.npy")[:, 0]
        self.assertEqual({each.tobytes() for each in np.rint(originals * 255).astype(np.uint8)},
                         {each.tobytes() for each in test})
        known = (train / 255).astype(np.float32)
        blind = np.mean((originals - known.mean(0)) ** 2)
        for name in ("conv", "pool", "hidden", "scores"):
            measured, images = cuts[name]["measured"], np.load(self.folder / f"saved/cut-{cuts[name]['cut']}.npy")[:, 0]
            error = np.mean((images - originals) ** 2)
            self.assertAlmostEqual(measured["leakage"], 1 - error / blind, delta=0.005)
            self.assertAlmostEqual(measured["psnr_db"], -10 * np.log10(error), delta=0.01)
            self.assertAlmostEqual(measured["ssim"], ssim(images, originals), delta=1e-4)
            x, held = (features(funnel(), name, (each - 0.5) / 0.25) for each in (known[:measured["train"]], originals))
            x, held, y = x - x.mean(0), held - x.mean(0), (known[:len(x)] - known.mean(0)).reshape(len(x), -1)
            wanted = (originals - known.mean(0)).reshape(len(held), -1)
            best = min(np.mean((held @ np.linalg.solve(x.T @ x + penalty * np.eye(x.shape[1]), x.T @ y) - wanted) ** 2)
                       for penalty in 10.0 ** np.arange(-2, 6))
            self.assertGreater(measured["leakage"], 1 - best / blind - 0.01, name)
        self.assertEqual((cuts["flat"]["leakage"], cuts["flat"]["basis"]), (cuts["pool"]["leakage"], "earlier"))

    def test_the_network_finds_what_no_linear_decoder_can(self):
        self.save("blobs", blobs(500))
        centre = np.stack(np.mgrid[:SIDE, :SIDE]).reshape(2, -1).T
        model = model_of([node("Flatten", ["image"], "flat"), node("MatMul", ["flat", "w"], "centre")], {"w": centre}, ["centre"])
        self.assertLess(self.measure(model, "--data npy:blobs --steps 0")["centre"]["leakage"], 0.55)
        self.assertGreater(self.measure(model, "--data npy:blobs --steps 150")["centre"]["leakage"], 0.8)

    def test_the_decoder_behind_noise_sees_noisy_features(self):
        self.save("secret", clouds(300))
        leakages = []
        for epsilon in (0.1, 1e5):
            (self.folder / "noisy.yaml").write_text(
                f"version: 1\nnoise: {{after: pool, mechanism: laplace, epsilon: {epsilon}, clip: 500}}\n")
            cuts = self.measure(funnel(), "--config noisy.yaml --data npy:secret --steps 0")
            self.assertGreater(cuts["pool"]["leakage"], 0.5)
            leakages.append(cuts["noise"]["leakage"])
        # Over fresh noise: 0.001 +- 0.002, with a standard error of up to 0.02, and 0.699 +- 0.001.
        self.assertLess(leakages[0], 0.25)
        self.assertGreater(leakages[1], 0.5)

    def test_behind_noise_the_decoder_is_as_good_as_one_that_knows_the_noise(self):
        known, test = clouds(300), clouds(300)
        self.save("few", known)
        self.save("fresh", test)
        # Nothing is clipped, and the noise has a variance of 2 x (2 x clip / epsilon)^2.
        (self.folder / "mixed.yaml").write_text("noise: {after: mixed, mechanism: laplace, epsilon: 2000, clip: 256}\n")
        # A rotation hides nothing, but leaves no map whose positions could share weights.
        nodes = [node("Flatten", ["image"], "flat"), node("MatMul", ["flat", "rotation"], "mixed"), node("Neg", ["mixed"], "y")]
        model = model_of(nodes, {"rotation": np.linalg.qr(RANDOM.normal(size=(SIDE * SIDE, SIDE * SIDE)))[0]}, ["y"])
        cuts = self.measure(model, "--config mixed.yaml --data npy:few --test-data npy:fresh --steps 0")
        mean = known.reshape(300, -1).mean(0) / 255
        known, test = (images.reshape(300, -1) / 255 - mean for images in (known, test))
        covariance = known.T @ known / 300
        weights = np.linalg.solve(covariance + 2 * 0.256 ** 2 * np.eye(SIDE * SIDE), covariance)
        guess = (test + RANDOM.laplace(0, 0.256, test.shape)) @ weights
        # The bound is 0.565. Over fresh noise the leakage is 0.596 +- 0.003, and 0.54 with one draw per image.
        self.assertGreater(cuts["noise"]["leakage"], 1 - ((guess - test) ** 2).mean() / (test ** 2).mean() - 0.055)
        (self.folder / "site.yaml").write_text(Planning.CLUSTER.replace(" MEMORY", ""))
        plan = self.tideline("plan net.onnx --config mixed.yaml --cluster site.yaml --measure-here --profile-time 0.1 "
                             "--limit leakage=0.9")
        self.assertIn("one request per image", plan.stdout + plan.stderr)

    def test_a_folder_without_labels_gives_a_page_and_unmeasured_cuts_are_bounded(self):
        (self.folder / "photos/more").mkdir(parents=True)
        images = clouds(60)
        for number, image in enumerate([*images, images[0]]):
            write_png(self.folder / f"photos/{'more/' * (number % 2)}{number}.png", image)
        (self.folder / "photos/broken.png").write_bytes((self.folder / "photos/0.png").read_bytes()[:60])
        (self.folder / "net.yaml").write_text(
            "version: 1\ninput: {size: [16, 16], channels: grey}\noutput: {steps: [topk: {k: 1}]}\n")
        cuts = self.measure(funnel(), "--config net.yaml --data photos --cuts pool --steps 8 --report page.html")
        pool = cuts["pool"]["leakage"]
        self.assertTrue(0.3 < pool < 1)
        self.assertEqual([cut["leakage"] for cut in cuts.values()], [1] * 5 + [pool] * 5)
        self.assertEqual(sum(cuts["pool"]["measured"][part] for part in ("train", "validation", "test")), 60)
        page = (self.folder / "page.html").read_text()
        for text in ("no guarantee", "broken.png", "1 images of"):
            self.assertIn(text, page)
        self.assertEqual([image.get("alt") for image in ElementTree.fromstring(page).iter("img")],
                         ["Originals", "Cut 5, after pool", "Mean image"])


class Planning(PrivacyTest):
    """The source is so slow that it computes only what it must."""
    MODEL = "net.onnx --config net.yaml --profile net.profile.json"
    CLUSTER = """
nodes:
  - {name: camera, tier: edge, address: "127.0.0.1:1", slowdown: 1000 MEMORY}
  - {name: server, tier: cloud, address: "127.0.0.1:2"}
links:
  - {from: camera, to: server, bandwidth: 10Gbit/s, rtt: 0ms}
"""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.save("train", clouds(300))
        (cls.folder / "net.yaml").write_text("version: 1\naccuracy: 0.9\nexits: [{output: early, accuracy: 0.8}]\n"
                                             "output: {steps: [softmax]}\n")
        cls.cuts = list(cls.measure(funnel(["scores", "early"]), "--config net.yaml --data npy:train --steps 0").values())
        cls.tideline("profile net.onnx --config net.yaml --time 200ms --out net.profile.json")
        # Fixed times, so that the best plan does not depend on this machine.
        profile = json.loads((cls.folder / "net.profile.json").read_text())
        for part in (profile, *profile["exits"]):
            for block in part["blocks"]:
                block["time_ms"] = 0.01
            for cut in part["cuts"]:
                cut.update(start_ms=0, end_ms=0)
        profile["segment_overhead_ms"] = 0
        (cls.folder / "net.profile.json").write_text(json.dumps(profile))
        (cls.folder / "site.yaml").write_text(cls.CLUSTER.replace(" MEMORY", ""))
        (cls.folder / "small.yaml").write_text(cls.CLUSTER.replace(" MEMORY", ", memory: 100B"))
        cls.limit = f"--limit leakage={cls.cuts[4]['leakage']}"

    def kept(self, words):
        plan = self.tideline(f"plan {self.MODEL} --cluster site.yaml {words} -o json").json()
        first = plan["segments"][0]
        return first["last_block"] + 1 if first["node"] == "camera" else 0

    def test_the_plan_cuts_at_the_first_cut_within_the_limit(self):
        leakages = [cut["leakage"] for cut in self.cuts]
        self.assertEqual(len(set(leakages)), 5)
        for limit in [*leakages, leakages[2] - 0.0001, 0]:
            expected = next((cut for cut, leakage in enumerate(leakages) if leakage <= limit), len(leakages) - 1)
            for planner in ("auto", "exhaustive"):
                self.assertEqual(self.kept(f"--limit leakage={limit} --planner {planner}"), expected, (limit, planner))

    def test_other_ways_to_plan_respect_it_or_refuse(self):
        self.assertEqual(self.kept(f"{self.limit} --planner min-cut"), 4)
        self.assertEqual(self.kept("--limit accuracy=0.7"), 0)
        # The exit has four blocks, and its third would send scores that nobody measured.
        self.assertEqual(self.kept(f"{self.limit} --limit accuracy=0.7"), 4)
        plan = f"plan {self.MODEL} --cluster site.yaml"
        self.assertIn("leakage", self.tideline(f"{plan} {self.limit} --tiles 2x2", exit_code=3).stderr)
        self.assertIn("the result itself", self.tideline(f"{plan} --limit leakage=0 --result-to server", exit_code=4).stderr)
        table = ROOT / "examples/tables/site.json"
        self.assertIn("needs a MODEL", self.tideline(f"plan --table {table} {self.limit}", exit_code=3).stderr)
        sweep = self.tideline(f"sweep {self.MODEL} --cluster site.yaml {self.limit} "
                              "--vary links:bandwidth=1..10Gbit/s -o csv").stdout
        self.assertTrue(all("camera 0-3" in line for line in sweep.splitlines()[1:]), sweep)

    def test_runs_keep_the_blocks(self):
        # Nodes really sleep for their slowdown: at 1000, one slow page fault would exceed the timeout.
        (self.folder / "run.yaml").write_text(self.CLUSTER.replace("1000 MEMORY", "20"))
        run = f"local run {self.MODEL} --cluster run.yaml -n 1 --warmup 0 --timeout 300s"
        kept = "split after hidden|everything on camera|camera +0-3"
        for words in ("--split", "--adapt", "--deadline 300s", "--exit early"):
            self.assertRegex(self.tideline(f"{run} {self.limit} {words}").stdout, kept, words)
        self.assertNotRegex(self.tideline(run).stdout.splitlines()[0], kept)

    def test_a_shared_cache_in_front_of_the_cut_is_refused(self):
        def plan(places, code):
            gates = [{"cache": "features", "at": at, "shared": at} for at in places]
            (self.folder / "shared.yaml").write_text((self.folder / "net.yaml").read_text() + f"gates: {json.dumps(gates)}\n")
            model = self.MODEL.replace("net.yaml", "shared.yaml")
            return self.tideline(f"plan {model} --cluster site.yaml {self.limit}", exit_code=code).stderr

        plan(["hidden"], 0)
        self.assertIn("shared cache after flat", plan(["hidden", "flat"], 3))

    def test_a_fleet_keeps_the_blocks_that_a_plan_keeps(self):
        def fleet(command, code=0, config="net.yaml", **keys):
            model = {"name": "net", "file": "net.onnx", "config": config} | ({} if code else {"profiles": "net.profile.json"})
            task = {"name": "door", "model": "net", "source": "camera", "node": "server", "rate": "1/s", "deadline": "1s"}
            (self.folder / "fleet.yaml").write_text(json.dumps(
                {"version": 1, "cluster": "site.yaml", "models": [model], "tasks": [task | keys]}))
            done = self.tideline(f"{command} fleet.yaml -o json", exit_code=code)
            return done.stderr if code else json.loads(done.stdout)["tasks"][0]["cut"]

        limit = self.limit.split()[1]
        self.assertEqual(fleet("fleet plan", limit=limit), fleet("fleet plan", keep_on_source=self.kept(self.limit)))
        self.assertNotEqual(fleet("fleet plan", limit=limit), fleet("fleet plan", keep_on_source="input"))
        self.assertIn("write `limit: leakage=0.5`", fleet("fleet plan", 3, leakage=0.5))
        self.assertIn("other limits are", fleet("fleet plan", 3, limit="upload=1kB"))
        self.assertIn("in the fleet's task", fleet(f"fleet plan {self.limit}", 2))
        (self.folder / "other.yaml").write_text("output: {steps: [softmax, argmax], tensor: scores}\n")
        self.assertIn("measured with other settings", fleet("local fleet --profile-time 0.1", 3, "other.yaml", limit=limit))

    def test_keeping_the_input_warns_of_inversion_unless_leakage_is_limited_or_nothing_leaves(self):
        model = {"name": "net", "file": "net.onnx", "config": "net.yaml", "profiles": "net.profile.json"}
        task = {"name": "door", "model": "net", "source": "camera", "rate": "1/s", "deadline": "1s"}
        for keys, warns in (({"keep_on_source": "input"}, True), ({"keep_on_source": 3}, True), ({}, False),
                            ({"keep_on_source": len(self.cuts) - 1}, False),
                            ({"keep_on_source": "input", "limit": self.limit.split()[1]}, False)):
            (self.folder / "fleet.yaml").write_text(json.dumps(
                {"version": 1, "cluster": "site.yaml", "models": [model], "tasks": [task | keys]}))
            options = " ".join(f"--{key.replace('_', '-')} {value}" for key, value in keys.items())
            for command in ("fleet plan fleet.yaml", f"plan {self.MODEL} --cluster site.yaml {options}"):
                self.assertEqual("can be inverted" in self.tideline(command).stderr, warns, (command, keys))

    def test_a_deadline_refuses_the_limits_that_it_cannot_keep(self):
        done = self.tideline(f"local run {self.MODEL} --cluster site.yaml --deadline 10s --limit upload=1B", exit_code=3)
        self.assertIn("any --limit but leakage", done.stderr)

    def test_an_infeasible_limit_is_named(self):
        for words in ("--cluster small.yaml", "--cluster site.yaml --limit latency=5ms"):
            found = self.tideline(f"plan {self.MODEL} {words} {self.limit} -o json", exit_code=4).json()
            self.assertIn("leakage <= ", found["message"])
            self.assertIn(("leakage", True), [(limit["quantity"], limit["clashes"]) for limit in found["limits"]])

    def test_a_missing_stale_or_foreign_file_is_refused_with_the_command(self):
        good = json.loads((self.folder / "net.leakage.json").read_text())
        other = "0" * 64
        for change, why in ((None, "other.json"), ({"model_sha256": other}, "other weights"), ({"version": 2}, "version 1"),
                            ({"chain_sha256": other, "structure_sha256": other}, "other settings"),
                            ({"cuts": good["cuts"][:-1]}, "other settings"), ({"format": "profile"}, "format")):
            if change:
                (self.folder / "other.json").write_text(json.dumps(good | change))
            message = self.tideline(f"plan {self.MODEL} --cluster site.yaml {self.limit} --leakage-file other.json",
                                    exit_code=3).stderr
            self.assertIn(why, message)
            self.assertIn("tideline privacy net.onnx --config net.yaml --data SET --out other.json", message)


if __name__ == "__main__":
    unittest.main()
