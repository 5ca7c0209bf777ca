"""Fully connected layers divided among real nodes give NumPy's result, send the predicted bytes, and outlive a worker."""
import json
import pathlib
import signal
import tempfile
import unittest

import numpy as np
import onnx
from harness import Case, own_loopback_address, wait_for
from onnx import helper, numpy_helper

PORTS = {"gateway": 27431, "left": 27432, "right": 27433}
NODES = list(PORTS)
MLP = "mlp.onnx --input x.npy"
TILES = f"tiles {MLP} --cluster site.yaml -n 2 --verify -o json"
PLAN = f"plan {MLP} --profile slow.json -o json"
SPARSE, DENSE, LAST = 0, 2, 5


def make_weights(random):
    """The first layer has three shuffled blocks of 40 neurons and 100 inputs, and a few weights outside them."""
    neurons, inputs = random.permutation(120) % 3, random.permutation(300) % 3
    is_set = random.random((120, 300)) < np.where(neurons[:, None] == inputs, 0.5, 0.005)
    shapes = {"w1": (120, 300), "b1": (120,), "w2": (120, 600), "b2": (600,), "w3": (10, 600)}
    weights = {name: random.normal(0, 0.2, shape).astype(np.float32) for name, shape in shapes.items()}
    weights["w1"] *= is_set
    return weights


def make_model(weights):
    nodes = [helper.make_node("Gemm", ["x", "w1", "b1"], ["a"], transB=1, alpha=0.5), helper.make_node("Relu", ["a"], ["b"]),
             helper.make_node("MatMul", ["b", "w2"], ["c"]), helper.make_node("Add", ["c", "b2"], ["d"]),
             helper.make_node("Tanh", ["d"], ["e"]), helper.make_node("Gemm", ["e", "w3"], ["y"], transB=1)]
    x, y = (helper.make_tensor_value_info(name, onnx.TensorProto.FLOAT, [2, size]) for name, size in (("x", 300), ("y", 10)))
    graph = helper.make_graph(nodes, "mlp", [x], [y], [numpy_helper.from_array(value, name) for name, value in weights.items()])
    return helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)])


class Neurons(Case):
    @classmethod
    def setUpClass(cls):
        cls.use_folder()
        random = np.random.default_rng(1)
        w = make_weights(random)
        onnx.save(make_model(w), cls.folder / "mlp.onnx")
        x = random.normal(size=(2, 300)).astype(np.float32)
        np.save(cls.folder / "x.npy", x)
        cls.expected = np.tanh(np.maximum(0.5 * x @ w["w1"].T + w["b1"], 0) @ w["w2"] + w["b2"]) @ w["w3"].T
        cls.write_site("site.yaml")
        cls.write_profile(MLP, "slow.json", lambda number, _: number in (SPARSE, DENSE))
        cls.nodes = {name: cls.new_node(name, listen=f"{own_loopback_address()}:{port}").start() for name, port in PORTS.items()}

    @classmethod
    def write(cls, name, value):
        (cls.folder / name).write_text(json.dumps(value))

    @classmethod
    def write_site(cls, file, rtt="1ms", **keys):
        nodes = [{"name": name, "tier": "edge", "address": f"{own_loopback_address()}:{port}", **keys.get(name, {})}
                 for name, port in PORTS.items()]
        links = [{"from": "gateway", "to": name, "bandwidth": "1Gbit/s", "rtt": rtt} for name in NODES[1:]]
        cls.write(file, {"version": 2, "source": "gateway", "nodes": nodes, "links": links})

    @classmethod
    def write_profile(cls, model, file, is_slow):
        """The choice must not depend on this machine: some blocks take 90 ms, and all else nothing."""
        cls.tideline(f"profile {model} --out {file} --time 100ms --codecs none")
        profile = json.loads((cls.folder / file).read_text())
        for number, block in enumerate(profile["blocks"]):
            block["time_ms"] = 90 if is_slow(number, block) else 0.01
        for cut in profile["cuts"]:
            cut.update(start_ms=0, end_ms=0)
        cls.write(file, profile | {"segment_overhead_ms": 0, "host": "board"})

    def json(self, arguments):
        return self.tideline(arguments).json()

    def expect_numpy_result(self, command):
        with tempfile.TemporaryDirectory() as folder:
            report = self.json(f"{command} --save-output {folder}/out")
            np.testing.assert_allclose(np.load(next(pathlib.Path(folder).rglob("output0.npy"))), self.expected, atol=1e-4)
        self.assertTrue(report["verified"])
        return report

    def test_rows_are_bit_identical_for_uneven_shares_and_an_idle_worker(self):
        report = self.expect_numpy_result(f"{TILES} --neurons --layers {SPARSE},{LAST} --partition rows --shares 1,0.001,4")
        self.assertTrue(report["bit_identical"])
        self.assertEqual([[part["neurons"] for part in layer["parts"]] for layer in report["layers"]], [[24, 0, 96], [2, 0, 8]])
        self.assertEqual([node["sent_bytes"] for node in report["nodes"]], [2 * 900 * 4, 0, 2 * 900 * 4])

    def test_a_worker_gets_only_the_inputs_of_its_cluster(self):
        report = self.expect_numpy_result(f"{TILES} --neurons")
        self.assertEqual([layer["block"] for layer in report["layers"]], [SPARSE, DENSE, LAST])
        for part in report["layers"][0]["parts"]:
            self.assertEqual(part["neurons"], 40)
            self.assertIn(part["inputs"], range(95, 101))
        self.assertGreater(report["layers"][0]["outliers"], 0)

    def test_the_planner_divides_the_layers_that_pay_and_predicts_their_bytes(self):
        self.write_site("uneven.yaml", right={"slowdown": 2})
        plan = self.json(f"{PLAN} --cluster uneven.yaml --plan-out divided.json")
        tiling = plan["tiling"]
        self.assertEqual((tiling["kind"], tiling["nodes"]), ("neurons", NODES))
        self.assertEqual((tiling["neurons"]["blocks"], tiling["neurons"]["shares"]), ([SPARSE, DENSE], [16, 16, 8]))
        command = plan["tiles"]["command"].replace("tideline tiles MODEL --cluster FILE", TILES)
        counted = [(node["node"], node["sent_bytes"], node["returned_bytes"]) for node in self.json(command)["nodes"][1:]]
        self.assertEqual([(hop["to"], hop["bytes"], hop["result_bytes"]) for hop in plan["hops"]], counted)
        run = self.expect_numpy_result(f"run {MLP} --cluster uneven.yaml --plan divided.json --profile slow.json -n 2 "
                                       "--verify -o json")
        self.assertEqual(run["tiling"], tiling)
        self.assertAlmostEqual(run["predicted_ms"], plan["latency_ms"], places=3)

    def test_slow_links_exclude_neurons_unless_memory_demands_them(self):
        self.write_site("far.yaml", rtt="500ms")
        self.assertNotIn("tiling", self.json(f"{PLAN} --cluster far.yaml"))
        # The largest layer has 288 kB.
        self.write_site("small.yaml", rtt="500ms", gateway={"memory": "100kB"}, left={"memory": "250kB"},
                        right={"memory": "250kB"})
        self.tideline(f"{PLAN} --cluster small.yaml --tiles off", exit_code=4)
        plan = self.json(f"{PLAN} --cluster small.yaml")
        self.assertEqual(plan["tiling"]["neurons"]["blocks"], [SPARSE, DENSE])
        report = self.json(plan["tiles"]["command"].replace("tideline tiles MODEL --cluster FILE", TILES))
        held = [sum(layer["parts"][i]["weight_bytes"] for layer in report["layers"]) for i in range(3)]
        self.assertTrue(held[0] < 100_000 - 24_000 and max(held) < 250_000, held)
        self.write_site("tiny.yaml", **{name: {"memory": "70kB"} for name in NODES})
        self.assertIn("too little memory", self.tideline(f"{PLAN} --cluster tiny.yaml --tiles neurons", exit_code=4).stderr)

    def test_a_caller_away_from_the_source_keeps_its_plan_with_cuts(self):
        self.write_site("away.yaml", gateway={"address": "192.0.2.1:7411"})
        plan = self.json(f"{PLAN} --cluster away.yaml")
        self.assertNotIn("tiling", plan)
        self.assertIn("--neurons", plan["tiles"]["command"])
        self.assertIn("tiling", self.json(f"{PLAN} --cluster away.yaml --tiles neurons"))
        self.assertIn("tiling", self.json(f"local run {MLP} --cluster away.yaml --profile slow.json --links none -n 1 -o json"))

    def test_a_layer_whose_rows_depend_on_the_data_stays_whole(self):
        nodes = [helper.make_node("ReduceMax", ["x"], ["top"], axes=[1], keepdims=0),
                 helper.make_node("Cast", ["top"], ["used"], to=onnx.TensorProto.BOOL),
                 helper.make_node("Compress", ["x", "used"], ["rows"], axis=0), helper.make_node("Gemm", ["rows", "w"], ["y"])]
        x = helper.make_tensor_value_info("x", onnx.TensorProto.FLOAT, [4, 8])
        y = helper.make_tensor_value_info("y", onnx.TensorProto.FLOAT, ["rows", 30])
        graph = helper.make_graph(nodes, "rows", [x], [y], [numpy_helper.from_array(np.ones((8, 30), np.float32), "w")])
        onnx.save(helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)]), self.folder / "rows.onnx")
        (self.folder / "rows").mkdir()
        for count in (2, 3):
            np.save(self.folder / f"rows/{count}.npy", np.diag(np.arange(8) < count)[:4].astype(np.float32))
        self.write_profile("rows.onnx --input rows", "rows.json", lambda _, block: block["name"].startswith("Gemm"))
        run = "run rows.onnx --input rows --cluster site.yaml --profile rows.json -n 2 --verify -o json"
        self.assertTrue(self.json(run)["verified"])
        self.assertIn("fixed shape", self.tideline(f"{run} --tiles neurons", exit_code=3).stderr)

    def test_a_pruned_network_runs_in_strips_and_neurons(self):
        self.tideline("zoo lenet5 -o whole.onnx")
        (self.folder / "samples").mkdir()
        for number in range(8):
            np.save(self.folder / f"samples/{number}.npy", np.random.default_rng(number).random((1, 1, 32, 32), np.float32))
        self.tideline("compress whole.onnx --method prune --set prune.unit=weights --set prune.amount=0.9 --input samples "
                      "--out pruned.onnx")
        self.write_profile("pruned.onnx", "pruned.json", lambda _, block: "dense" in block)
        model = "pruned.onnx --input samples --cluster site.yaml -n 2 --verify -o json"
        run = self.json(f"run {model} --profile pruned.json --tiles strips+neurons")
        self.assertEqual((run["verified"], run["tiling"]["kind"]), (True, "strips"))
        self.assertTrue(run["tiling"]["neurons"]["blocks"])
        self.assertNotIn("neurons", self.json(f"run {model} --profile pruned.json --tiles strips")["tiling"])
        report = self.json(f"tiles {model} --strips --neurons")
        self.assertTrue(report["verified"])
        self.assertGreater(report["border_bytes"], 0)
        self.assertGreater(report["layers"][0]["outliers"], 0)

    def test_results_go_on_while_a_worker_is_dead_and_it_works_again_afterwards(self):
        events = self.folder / "events.jsonl"
        words = f"tiles {MLP} --cluster site.yaml --neurons --rate 20 -n 6000 --verify --events {events} -o json"
        run = self.spawn(words, log="run.log")

        def last_event():
            lines = events.read_text().split("\n")[:-1] if events.exists() else []
            return json.loads(lines[-1]) if lines else {}

        wait_for("no event", last_event)
        self.nodes["left"].stop(signal.SIGKILL)
        try:
            wait_for("no event names the dead node", lambda: "left" in str(last_event().get("missing")))
        finally:
            self.nodes["left"].start()
        wait_for("the node does not return", lambda: not last_event().get("missing"))
        run.send_signal(signal.SIGINT)
        self.assertTrue(json.loads(run.communicate()[0])["verified"])
        answers = [json.loads(line)["answer"] for line in events.read_text().splitlines()]
        self.assertEqual(answers, answers[:1] * len(answers))

    def test_a_fleet_divides_layers_when_asked_or_when_no_cut_is_fast_enough(self):
        for task in ({"tiles": "neurons", "deadline": "20s"}, {"deadline": "150ms"}):
            self.write("fleet.yaml", {"version": 1, "cluster": "site.yaml", "arrivals": "periodic",
                                      "models": [{"name": "mlp", "file": "mlp.onnx", "profiles": "slow.json"}],
                                      "tasks": [{"name": "door", "model": "mlp", "source": "gateway", "rate": "4/s", **task}]})
            self.assertEqual(self.json("fleet plan fleet.yaml -o json")["tasks"][0]["tiles"], "neurons")
            if "tiles" in task:
                door = self.json("local fleet fleet.yaml --duration 1s --links none --verify --page off -o json")["tasks"][0]
                self.assertEqual((door["tiles"], door["verified"], door["failed"]), ("neurons", True, 0))
                self.assertGreater(door["requests"], 0)

    def test_wrong_settings_are_refused_by_name(self):
        for more, message in {"--neurons --layers 1": "these are: 0, 2, 5", "--neurons --layers 2,2": "each once",
                              "--neurons --shares 1,2": "2 shares and 3 nodes", "--neurons --shares 0,0,0": "not all 0",
                              "--neurons --shares 1,-1,1": "shares must be", "--neurons --strips": "feature map"}.items():
            self.assertIn(message, self.tideline(f"{TILES} {more}", exit_code=3).stderr)
        for more in ("--layers 0", "--neurons --grid 2x2", "--neurons --last-block 2", "--neurons --partition rows --outliers 0"):
            self.assertIn("--", self.tideline(f"{TILES} {more}", exit_code=2).stderr)


if __name__ == "__main__":
    unittest.main()
