"""Noise at the cut on real nodes. NumPy judges their outputs, and relays record every byte that the servers are sent.

The noise cannot be seeded, so each statistical bound is at least 7 standard deviations from the expected value.
"""
import json
import shutil
import signal
import unittest
import urllib.error
import urllib.request

import numpy
import onnx
from harness import Case, Proxy, wait_for
from onnx import helper, numpy_helper
from PIL import Image

RANDOM = numpy.random.default_rng(1)
SECRET = RANDOM.uniform(1, 2, (1, 64)).astype(numpy.float32)
NOISE = {"after": "front", "mechanism": "gaussian", "epsilon": 100, "delta": 1e-5, "clip": 10}
SHARED_CACHE = {"cache": "features", "at": "front", "shared": "lobby"}
# The source is so much slower than the servers that no load on this machine changes which plan is best.
SLOWDOWN = 25


def write_model(path, nodes, shape, weights, outputs=("y",)):
    """Each node is (type, inputs, output), and is named as its output."""
    graph = helper.make_graph(
        [helper.make_node(kind, inputs, [output], name=output, **dict(*more)) for kind, inputs, output, *more in nodes], "test",
        [helper.make_tensor_value_info("x", onnx.TensorProto.FLOAT, shape)],
        [helper.make_tensor_value_info(name, onnx.TensorProto.FLOAT, None) for name in outputs],
        [numpy_helper.from_array(value.astype(numpy.float32) if value.dtype.kind == "f" else value, name)
         for name, value in weights.items()])
    onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8), path)


class NoiseTest(Case):
    def setUp(self):
        self.use_folder()
        self.nodes, self.relays = {}, {}

    def write(self, name, value):
        (self.folder / name).write_text(json.dumps(value))

    def refused(self, arguments, reason):
        self.assertIn(reason, self.tideline(arguments, exit_code=3).stderr)

    def start_site(self, sources, servers, slowdown=SLOWDOWN):
        nodes = []
        for name in (*sources, *servers):
            factor = slowdown if name in sources else 1
            self.nodes[name] = self.new_node(name, "--slowdown", factor).start()
            address = self.nodes[name].address
            if name in servers:
                self.relays[name] = self.enterContext(Proxy(address))
                address = self.relays[name].address
            nodes.append({"name": name, "tier": "edge" if name in sources else "cloud", "address": address, "slowdown": factor})
        self.write("site.yaml", {"version": 2, "source": sources[0], "nodes": nodes, "links": [
            {"from": source, "to": server, "bandwidth": "1Gbit/s", "rtt": "1ms", "metered": False}
            for source in sources for server in servers]})

    def kill_server(self, name):
        # Another test may get its port.
        self.relays[name].target = None
        self.nodes[name].close()

    def wait_until(self, process, condition):
        log = self.folder / "run.log"
        return wait_for(log.read_text, lambda: condition() or self.assertIsNone(process.poll(), log.read_text()), 200)


class Outputs(NoiseTest):
    """The layers behind the noise only negate it, so the result shows what crossed the cut."""

    def setUp(self):
        super().setUp()
        write_model(self.folder / "m.onnx", [
            ("Relu", ["x"], "left"), ("Add", ["left", "left"], "right"), ("Concat", ["left", "right"], "joined", {"axis": 1}),
            ("Neg", ["joined"], "y")], [1, 10000], {})
        numpy.save(self.folder / "x.npy", numpy.ones((1, 10000), numpy.float32))

    def test_two_tensors_are_clipped_as_one_and_get_fresh_noise(self):
        self.start_site(["camera"], ["server"], slowdown=1)
        self.write("m.yaml", {"noise": {"after": ["left", "right"], "mechanism": "laplace", "epsilon": 20000, "clip": 15000}})
        cut = self.tideline("inspect m.onnx --config m.yaml --cut-width 2 -o json").json()["noise"]["cut"]
        results = []
        for _ in range(2):
            self.tideline(f"run m.onnx --config m.yaml --cut-width 2 --cluster site.yaml --input x.npy --cuts {cut} -n 1 "
                          "--save-output out")
            results.append(-numpy.load(next((self.folder / "out").rglob("*.npy")))[0])
        # The L1 norm of 30,000 is halved, and b = 2 x 15,000 / 20,000.
        noise = results[0] - numpy.repeat([0.5, 1], 10000)
        self.assertLess(max(abs(noise[:10000].mean()), abs(noise[10000:].mean())), 0.15)
        self.assertAlmostEqual(numpy.abs(noise).mean(), 1.5, delta=0.08)
        self.assertLess(abs(numpy.corrcoef(noise, results[1] - numpy.repeat([0.5, 1], 10000))[0, 1]), 0.05)
        self.assertTrue(self.relays["server"].has_seen(results[1][:16].tobytes()))

    def test_a_tensor_that_would_bypass_the_noise_is_named(self):
        self.write("m.yaml", {"noise": {**NOISE, "after": "right"}})
        self.refused("inspect m.onnx --config m.yaml", "'left' would bypass the noise")
        self.write("m.yaml", {"noise": {**NOISE, "after": "lefft"}})
        self.refused("inspect m.onnx --config m.yaml", "did you mean 'left'")

    def test_an_exit_in_front_of_the_noise_is_refused(self):
        write_model(self.folder / "m.onnx", [("Relu", ["x"], "first"), ("Neg", ["first"], "early"), ("Abs", ["first"], "front"),
                                             ("Neg", ["front"], "y")], [1, 4], {}, ("y", "early"))
        config = {"accuracy": 0.9, "exits": [{"output": "early", "accuracy": 0.5}]}
        self.write("m.yaml", {**config, "noise": NOISE})
        self.refused("inspect m.onnx --config m.yaml", "'first' would bypass the noise")
        self.write("m.yaml", {**config, "noise": {**NOISE, "after": "first"}})
        self.tideline("inspect m.onnx --config m.yaml")

    def test_serve_takes_no_tensors_past_the_noise(self):
        (self.folder / "models").mkdir()
        write_model(self.folder / "models/m.onnx", [("Relu", ["x"], "front"), ("Neg", ["front"], "y")], [1, 1, 2, 2], {})
        self.write("models/m.yaml", {"input": {"size": [2, 2], "channels": "grey"}, "noise": NOISE})
        Image.new("L", (2, 2)).save(self.folder / "black.png")
        server = self.spawn("serve --models models --listen 127.0.0.1:0", log="run.log")
        address = server.stdout.readline().split()[-1].removeprefix("http://")

        def post(body, kind):
            request = urllib.request.Request(f"http://{address}/v2/models/m/infer", body, {"Content-Type": kind})
            try:
                with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as response:
                    return json.load(response)["outputs"][0]["data"]
            except urllib.error.HTTPError as error:
                with error:
                    return None if error.code == 503 else error.code

        values = self.wait_until(server, lambda: post((self.folder / "black.png").read_bytes(), "image/png"))
        self.assertNotEqual(values, [0] * 4)
        tensor = {"inputs": [{"name": "x", "shape": [1, 1, 2, 2], "datatype": "FP32", "data": [0] * 4}]}
        self.assertEqual(post(json.dumps(tensor).encode(), "application/json"), 400)


class Plans(NoiseTest):
    """Without noise the best plan sends the input itself: it is the smallest cut, and the source is slow."""

    def setUp(self):
        super().setUp()
        write_model(self.folder / "m.onnx", [
            ("Concat", ["x"] * 4, "wide", {"axis": 1}), ("Relu", ["wide"], "front"), ("Reshape", ["front", "square"], "map"),
            ("Tile", ["map", "repeats"], "large"), ("Conv", ["large", "kernel"], "conv"), ("GlobalAveragePool", ["conv"], "y")],
            [1, 64], {"square": numpy.array([1, 16, 4, 4]), "repeats": numpy.array([1, 1, 16, 16]),
                      "kernel": RANDOM.normal(size=(32, 16, 5, 5))})
        numpy.save(self.folder / "x.npy", SECRET)
        self.write("noise.yaml", {"noise": NOISE})
        self.model = "m.onnx --config noise.yaml --input x.npy"

    def assert_secret_stayed(self):
        # The clean features repeat the input, so this finds them too.
        for name, relay in self.relays.items():
            self.assertFalse(relay.has_seen(SECRET[0, :4].tobytes()), name)

    def events(self):
        path = self.folder / "events.jsonl"
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def wait_for_results(self, process, condition, start=0):
        """The nodes of the first result from `start` on that meets the condition."""
        return self.wait_until(process,
                               lambda: next(filter(condition, (event["nodes"] for event in self.events()[start:])), None))

    def test_no_plan_cuts_in_front_of_the_noise(self):
        self.start_site(["camera"], ["server"])
        self.tideline(f"profile {self.model} --time 0.1s --codecs none --out p.json")
        self.tideline("plan --cluster site.yaml --profile p.json --plan-out plan.json")
        plan = json.loads((self.folder / "plan.json").read_text())
        self.assertEqual([segment["node"] for segment in plan["segments"]], ["camera", "server"])
        self.assertGreaterEqual(plan["segments"][0]["last_block"], 2)
        plan["segments"][0]["last_block"], plan["segments"][1]["first_block"] = 1, 2
        self.write("plan.json", plan)
        run = f"run {self.model} --cluster site.yaml -n 1"
        for option in ("--cuts 0", "--cuts 2", "--plan plan.json"):
            self.refused(f"{run} {option}", "in front of the noise")
        self.refused(f"{run} --profile p.json --tiles 2x2", "the model's `noise`")
        self.refused(f"{run} --cuts 3 --verify", "the model's `noise`")
        self.tideline(f"{run} --profile p.json --keep-on-source 0 --split")
        self.write("other.yaml", {"noise": {**NOISE, "after": "map"}})
        self.refused("plan m.onnx --config other.yaml --cluster site.yaml --profile p.json", "measure it again")
        self.assert_secret_stayed()
        self.tideline("run m.onnx --input x.npy --cluster site.yaml -n 1 --cuts 2")
        self.assertTrue(self.relays["server"].has_seen(SECRET[0, :4].tobytes()), "the relay would not notice a leak")

    def test_a_model_is_not_deployed_without_the_noise_beside_it(self):
        self.start_site(["camera"], ["server"])
        for name in ("model.onnx", "trained.onnx"):
            shutil.copy(self.folder / "m.onnx", self.folder / name)
        self.write("model.yaml", {"noise": NOISE})
        shutil.copy(self.folder / "m.onnx", self.folder / "typo.onnx")
        (self.folder / "typo.yaml").write_text(f"noise: {json.dumps(NOISE)}\noutptu: {{}}\n")
        for command in ("run model.onnx --cuts 0", "run trained.onnx --cuts 0", "run typo.onnx --cuts 0",
                        "tiles model.onnx --grid 2x2", "plan model.onnx --profile-time 0.1", "profile model.onnx --time 0.1s"):
            self.refused(f"{command} --cluster site.yaml --input x.npy -q", "no noise is added")
        for start in ("\ufeffnoise:", "'noise':", "noise :", "noise: ["):
            (self.folder / "typo.yaml").write_text(f"{start} {json.dumps(NOISE)}\noutptu: {{}}\n", encoding="utf-8")
            self.refused("run typo.onnx --cuts 0 --cluster site.yaml --input x.npy -q", "no noise is added")
        for model, config in (("a/net.onnx", "a/net.yml"), ("b/net.onnx", "b/model.yaml"), ("c/1/model.onnx", "c/model.yaml"),
                              ("d/1/net.onnx", "d/d.yaml"), ("e/model.onnx", "e.yaml"), ("f/net.onnx", "f.yaml"),
                              ("g/1/model.onnx/model.onnx", "g/model.yaml"), ("h/1/net.onnx", "h/net.yml"),
                              ("i/2/model.onnx", "i/1/model.yaml")):
            for file in (model, config):
                (self.folder / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(self.folder / "m.onnx", self.folder / model)
            self.write(config, {"noise": NOISE})
            link = self.folder / f"link-{model[0]}.onnx"
            link.symlink_to(model)
            for name in (model, link.name):
                self.refused(f"run {name} --cuts 0 --cluster site.yaml --input x.npy -q", f"{config} has a `noise` section")
        self.tideline("plan model.onnx --cluster site.yaml --input x.npy --measure-here --profile-time 0.1")
        self.write("fleet.yaml", {"version": 1, "cluster": "site.yaml",
                                  "models": [{"name": "m", "file": "model.onnx", "input": "x.npy"}],
                                  "tasks": [{"name": "door", "model": "m", "source": "camera", "rate": "1/s", "deadline": "5s"}]})
        self.refused("fleet plan fleet.yaml", "no noise is added")
        for command in ("inspect trained.onnx", "sweep trained.onnx --input x.npy --profile-time 0.1"):
            self.assertIn("no noise is added", self.tideline(command).stderr)
        self.assert_secret_stayed()
        self.write("plain.yaml", {"version": 1})
        self.tideline("run model.onnx --config plain.yaml --cluster site.yaml --input x.npy --cuts 0 -n 1")

    def test_a_node_measures_the_model_without_the_sample(self):
        self.start_site(["camera"], ["server"])
        # Only one node of a kind measures, which would be the source.
        options = "--cluster site.yaml --node server --time 0.1s"
        self.tideline(f"profile {self.model} {options}")
        self.assert_secret_stayed()
        self.tideline(f"profile m.onnx --input x.npy {options}")
        self.assertTrue(list(self.folder.glob("site.yaml.profiles/*server*")), "the server did not measure")
        self.assert_secret_stayed()

    def test_a_second_model_keeps_the_crops_private(self):
        self.start_site(["camera"], ["server"], slowdown=1)
        write_model(self.folder / "boxes.onnx", [("Relu", ["x"], "front"), ("Reshape", ["front", "rows"], "y")], [1, 1, 2, 3],
                    {"rows": numpy.array([1, 1, 6])})
        image = {"input": {"size": [3, 2], "channels": "grey"}}
        boxes = {"format": "detections", "score": 0.5}
        self.write("boxes.yaml", {**image, "noise": NOISE, "output": {"steps": [{"boxes": boxes}]}})
        self.write("model.yaml", {**image, "noise": NOISE})
        self.write("shared.yaml", {**image, "gates": [SHARED_CACHE]})
        shutil.copy(self.folder / "boxes.onnx", self.folder / "trained.onnx")
        Image.new("L", (8, 8)).save(self.folder / "black.png")
        run = "run boxes.onnx --config boxes.yaml --cluster site.yaml --input black.png --cuts 5 -n 1 --then trained.onnx"
        self.refused(run, "no noise is added")
        self.refused(f"{run} --then-config shared.yaml", "could probe")
        self.write("boxes.yaml", {**image, "output": {"steps": [{"boxes": boxes}]}})
        self.write("plain.yaml", image)
        kept = run.replace("--cuts 5", "--keep-on-source front --profile-time 0.1")
        self.refused(f"{kept} --then-config plain.yaml --then-cuts 3", "would send the crops")

    def test_fail_over_keeps_the_input_from_every_server(self):
        self.start_site(["camera"], ["one", "two"])
        # Without --profile, so that the nodes measure the model.
        run = self.spawn(f"run {self.model} --cluster site.yaml --profile-time 0.1 --adapt --switch-interval 200ms -n 1000000 "
                         "--rate 5 --timeout 120s --answers events.jsonl -o json", log="run.log")
        alive = {"one", "two"}
        while alive:
            server = self.wait_for_results(run, lambda nodes: nodes[-1] in alive)[-1]
            self.kill_server(server)
            alive.remove(server)
        self.wait_for_results(run, lambda nodes: nodes == ["camera"], len(self.events()))
        run.send_signal(signal.SIGINT)
        self.assertEqual(json.loads(run.stdout.read())["failed"], 0)
        self.assert_secret_stayed()
        results = [json.dumps(event["answer"]) for event in self.events()]
        self.assertEqual(len(set(results)), len(results))

    def test_a_fleet_noises_at_each_source_and_replaces_none(self):
        self.start_site(["left", "right"], ["server"])
        self.tideline(f"profile {self.model} --time 0.1s --codecs none --out p.json")
        # A source alone needs about 40 ms per request, and must be admitted on a machine that is ten times slower too.
        task = {"name": "door", "model": "m", "source": {"left": 0.5, "right": 0.5}, "rate": "2/s", "deadline": "60s"}
        fleet = {"version": 1, "cluster": "site.yaml", "tasks": [task], "events": [{"file": "events.jsonl"}],
                 "models": [{"name": "m", "file": "m.onnx", "config": "noise.yaml", "input": "x.npy", "profiles": "p.json"}]}
        fleet["models"].append({"name": "plain", "file": "m.onnx"})
        self.write("shared.yaml", {"gates": [SHARED_CACHE]})
        fleet["models"].append({"name": "shared", "file": "m.onnx", "config": "shared.yaml"})
        for keys, reason in (({"tiles": "2x2", "source": "left"}, "tiles send parts"),
                             ({"then": {"model": "plain", "rate": "1/s"}}, "raw pixels"),
                             ({"then": {"model": "shared", "rate": "1/s", "node": "left"}, "source": "left"}, "shared cache")):
            self.write("fleet.yaml", {**fleet, "tasks": [{**task, **keys}]})
            self.refused("fleet plan fleet.yaml", reason)
        del fleet["models"][1:]
        self.write("fleet.yaml", fleet)
        run = self.spawn("fleet up fleet.yaml --switch-interval 200ms", log="run.log")
        for source in ("left", "right"):
            self.wait_for_results(run, lambda nodes, source=source: nodes == [source, "server"])
        self.kill_server("server")
        self.wait_for_results(run, lambda nodes: nodes == ["left"], len(self.events()))
        self.nodes["left"].close()
        self.wait_until(run, lambda: "'left' is down" in (self.folder / "run.log").read_text())
        self.assertTrue(all(event["nodes"][0] == event["source"] for event in self.events()))
        self.assert_secret_stayed()


class Training(NoiseTest):
    def test_training_with_noise_beats_the_clean_model_and_freezes_the_front(self):
        # A faint feature separates the classes perfectly, and a strong one nearly. Noise drowns the faint one.
        random = numpy.random.default_rng(1)
        for name, count in (("train", 2000), ("test", 1000)):
            labels = random.integers(0, 2, count)
            signs = 2 * labels - 1
            samples = numpy.column_stack([0.02 * signs, signs + random.normal(0, 0.5, count)])
            (self.folder / name).mkdir()
            numpy.save(self.folder / name / "x.npy", samples.astype(numpy.float32))
            numpy.save(self.folder / name / "y.npy", labels)
        write_model(self.folder / "m.onnx", [("MatMul", ["x", "frozen"], "front"), ("MatMul", ["front", "fitted"], "y")],
                    ["n", 2], {"frozen": numpy.eye(2), "fitted": numpy.array([[-3, 3], [-0.01, 0.01]])})
        self.write("job.yaml", {
            "version": 1, "model": "m.onnx", "data": {"train": "npy:train", "test": "npy:test"}, "workers": 2, "processes": 1,
            "noise": {"after": "front", "mechanism": "laplace", "epsilon": 10}, "strategy": {"name": "sync-sgd"}, "rounds": 100,
            "optimiser": {"name": "adam", "rate": 0.1, "weight_decay": 0.01}, "evaluate": {"every": 100}})
        self.tideline("train job.yaml --out noisy")

        def accuracy(arguments):
            return self.tideline(f"evaluate {arguments} --data npy:test -o json").json()["accuracy"]

        self.assertEqual(accuracy("m.onnx"), 1)
        # Expected: 0.55 +- 0.016, and 0.96 +- 0.006.
        self.assertLess(accuracy("m.onnx --config noisy/model.yaml"), 0.7)
        self.assertGreater(accuracy("noisy/model.onnx --config noisy/model.yaml"), 0.85)
        trained = onnx.load(self.folder / "noisy/model.onnx")
        weights = {each.name: numpy_helper.to_array(each) for each in trained.graph.initializer}
        numpy.testing.assert_array_equal(weights["frozen"], numpy.eye(2))
        numpy.save(self.folder / "x.npy", numpy.ones((1, 2), numpy.float32))
        plan = "--config noisy/model.yaml --input x.npy --bandwidth 1Mbit/s --profile-time 20ms"
        self.tideline(f"plan noisy/model.onnx {plan}")
        self.assertIn("is for other weights", self.tideline(f"plan m.onnx {plan}", exit_code=3).stderr)
        inspected = self.tideline("inspect noisy/model.onnx --config noisy/model.yaml --input x.npy -o json")
        self.assertAlmostEqual(json.loads(inspected.stdout)["noise"]["clip"], 1.02, delta=0.15)


if __name__ == "__main__":
    unittest.main()
