#!/usr/bin/env python3
"""What `plan` prints can be typed into `run` and `serve`, and means the same there."""
import http.client
import json
import re
import shutil
import signal
import unittest

import numpy
import onnx
import onnx.numpy_helper
import onnx.parser
from harness import ROOT, Case, frozen_costs, write_json
from PIL import Image

# The branch from `stem` to `sum` has most of the work, so `plan` allows cuts of two tensors.
GRAPH = """(float[1,3,32,32] x) => (float[1,16] mean) {
    stem = Conv<strides=[4,4]>(x, first)
    a = Conv<pads=[1,1,1,1]>(stem, wa)
    b = Conv<pads=[1,1,1,1]>(a, wb)
    c = Conv<pads=[1,1,1,1]>(b, wc)
    sum = Add(c, stem)
    mean = ReduceMean<axes=[2,3], keepdims=0>(sum) }"""
TENSOR_BYTES = 16 * 8 * 8 * 4
MODEL = "net.onnx --input photos/0.jpg --cluster site.yaml"
QUESTION = "--keep-on-source input --tolerance 0.05 --profile-time 200ms"


class OnePlan(Case):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.use_folder()
        self.model("net", GRAPH, first=(16, 3, 4, 4), **dict.fromkeys(("wa", "wb", "wc"), (16, 16, 3, 3)))
        write_json(self.folder / "net.yaml", {"input": {"size": [32, 32]},
                                              "output": {"steps": [{"topk": {"k": 1}}], "labels": [f"kind{i}" for i in range(16)]}})
        (self.folder / "photos").mkdir()
        for number, colour in enumerate(("red", "green", "blue")):
            Image.new("RGB", (64, 48), colour).save(self.folder / f"photos/{number}.jpg")

    def model(self, name, graph, **weights):
        model = onnx.parser.parse_model(f'<ir_version: 8, opset_import: ["": 13]> {name} {graph}')
        for node in model.graph.node:
            node.name = node.output[0]
        random = numpy.random.default_rng(1)
        model.graph.initializer.extend(onnx.numpy_helper.from_array(random.normal(0, 0.1, shape).astype("f"), key)
                                       for key, shape in weights.items())
        onnx.save(model, self.folder / f"{name}.onnx")

    def start_nodes(self, *server_options):
        gateway, self.server = self.new_node("gateway").start(), self.new_node("server", *server_options).start()
        write_json(self.folder / "site.yaml", {
            "nodes": [{"name": "gateway", "tier": "edge", "address": gateway.address, "slowdown": 1000},
                      {"name": "server", "tier": "cloud", "address": self.server.address}],
            "links": [{"from": "gateway", "to": "server", "bandwidth": "2Mbit/s", "rtt": "1ms"}]})

    def serve(self, line):
        return self.new_command(f"serve {line} --listen 127.0.0.1:0", ready="serving at").start()

    def post(self, service, model, body):
        client = http.client.HTTPConnection(re.search(r"serving at http://([\d.:]+)", service.output)[1], timeout=60)
        self.addCleanup(client.close)
        client.request("POST", f"/v2/models/{model}/infer", body)
        return json.load(client.getresponse())

    def events(self):
        return [json.loads(line) for line in (self.folder / "events.jsonl").read_text().splitlines()]

    def test_the_printed_command_and_the_question_give_the_same_plan(self):
        self.start_nodes("--slowdown", 2)
        planned = self.tideline(f"plan {MODEL} {QUESTION}")
        self.assertIn("node 'server' runs with --slowdown 2", planned.stderr)
        first, *_, last = planned.stdout.splitlines()
        self.assertRegex(first, "^Best: split after stem from gateway to server in (int8|fp16)")
        self.assertIn(f"tideline run {MODEL} --cuts stem --codec ", last)
        for line in (last.removeprefix("  tideline "), f"run {MODEL} {QUESTION}"):
            done = self.tideline(f"{line} -n 1")
            self.assertEqual(done.stdout.splitlines()[0], first.replace("Best", "Plan"))
            self.assertRegex(done.stdout, r"(?s)kind\d.*gateway computes decode \.\. stem")
            self.assertNotIn("profiled", done.stderr)
        verified = self.tideline(f"run {MODEL} {QUESTION} --verify -n 1")
        self.assertNotRegex(verified.stdout, "int8|fp16")
        self.assertIn("--tolerance chooses no codec", verified.stderr)
        self.assertNotIn("(slowdown", self.tideline("status site.yaml -o json").stdout)
        log = self.serve(f"{MODEL} {QUESTION}").output
        self.assertIn(first[len("Best: "):first.index(" (")], log)
        self.assertNotIn("profiled", log)

        # As if the nodes had been too busy to measure any error.
        for file in (self.folder / "site.yaml.profiles").iterdir():
            profile = json.loads(file.read_text())
            for codec in profile["codecs"]:
                codec["max_rel_error"] = [None] * len(codec["bytes"])
            write_json(file, profile | {"whole_wall_ms": 100})
        again = self.tideline(f"plan {MODEL} {QUESTION}")
        self.assertEqual(again.stdout.splitlines()[0], first)
        self.assertIn("is from a busy host", again.stderr)

    def test_a_name_cuts_after_its_layer_and_a_number_keeps_its_meaning(self):
        self.start_nodes()
        for cut, tensors in (("a", 2), ("5", 1)):
            done = self.tideline(f"run --cuts {cut} {MODEL} -n 1 --verify -o json")
            self.assertEqual(done.json()["stages"][0]["bytes"], tensors * TENSOR_BYTES)
            self.assertEqual("cut 5 is after sum" in done.stderr, cut == "5")
        self.assertFalse((self.folder / "site.yaml.profiles").exists())
        self.assertIn("did you mean 'stem'", self.tideline(f"run {MODEL} --cuts stemm", exit_code=3).stderr)
        self.assertIn("ends with 'sum'", self.tideline(f"run {MODEL} --cuts a --cut-width 1", exit_code=3).stderr)
        self.tideline("inspect net.onnx --extract a:b --out part.onnx")
        self.assertEqual([node.op_type for node in onnx.load(self.folder / "part.onnx").graph.node].count("Conv"), 2)

    def test_a_given_cut_fails_over_and_returns(self):
        self.start_nodes()
        service = self.serve(f"{MODEL} --cuts b --switch-interval 100ms")
        photo = (self.folder / "photos/1.jpg").read_bytes()
        label = self.post(service, "net", photo)["result"]["classes"][0]["label"]
        self.server.stop(signal.SIGKILL)
        self.assertEqual(self.post(service, "net", photo)["result"]["classes"][0]["label"], label)
        self.tideline(f"run {MODEL} --cuts b -n 1", exit_code=5)
        report = self.tideline(f"run {MODEL} --cuts b -n 1 --adapt --verify -o json").json()
        self.assertEqual([stage["node"] for stage in report["stages"]], ["gateway"])
        self.server.start()
        self.wait_for("the split", lambda: "switching to 'split after b from gateway to server'" in service.output)

    def test_each_input_is_processed_once(self):
        done = self.tideline("run net.onnx --input photos --events -")
        self.assertEqual([json.loads(line)["file"] for line in done.stdout.splitlines()], ["0.jpg", "1.jpg", "2.jpg"])
        self.assertNotIn("kind", done.stderr)
        self.tideline("run net.onnx --input photos --events events.jsonl -n 5")
        self.assertEqual(len(self.events()), 5)
        self.assertEqual(len(self.tideline("run net.onnx --input photos/0.jpg --events -").stdout.splitlines()), 1)
        names = ["a/b/deep.jpg", "cover.jpg", *(f"many/{number:02}.jpg" for number in range(21))]
        for name in names:
            (self.folder / "tree" / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / "tree" / name).write_bytes((self.folder / "photos/0.jpg").read_bytes())
        self.assertEqual(self.tideline("run net.onnx --input tree --save-output tree/results --verify -o json").json()["requests"], 23)
        results = self.folder / "tree/results"
        self.assertEqual(sorted(str(file.parent.relative_to(results)) for file in results.rglob("answer.json")), names)
        (self.folder / "tree/a/phone.heic").write_text("an image in another format")
        report = self.tideline("run net.onnx --input tree -q -o json", exit_code=3).json()
        self.assertEqual((report["requests"], [one["file"] for one in report["unread"]]), (23, ["tree/a/phone.heic"]))
        (self.folder / "phone").mkdir()
        (self.folder / "phone/a.heic").write_bytes(b"\0\0\0\x18ftypheic\0\0\0\0")
        for source in ("phone", "phone/a.heic"):
            refusal = self.tideline(f"run net.onnx --input {source}", exit_code=3).stderr
            self.assertIn("neither JPEG nor PNG; it is a HEIC image: save it as JPEG or PNG", refusal)
            self.assertNotIn("is not used", refusal)

    def test_a_constant_follows_the_request(self):
        self.model("text", "(float[n,length] ids, float[n,length] kinds) => (float[n,m] y) { y = Concat<axis=1>(ids, kinds) }")
        write_json(self.folder / "text.yaml", {"constants": {"kinds": 7}})
        (self.folder / "texts/long").mkdir(parents=True)
        for name, length in (("a", 1), ("long/b", 3)):
            numpy.save(self.folder / f"texts/{name}.npy", numpy.ones((1, length), "f"))
        self.tideline("run text.onnx --config text.yaml --input texts --events events.jsonl")
        self.assertEqual([event["answer"]["outputs"][0]["values"] for event in self.events()], [[1, 7], [1, 1, 1, 7, 7, 7]])
        request = {"inputs": [{"name": "ids", "datatype": "FP32", "shape": [1, 2], "data": [1, 2]}]}
        reply = self.post(self.serve("text.onnx --config text.yaml"), "text", json.dumps(request))
        self.assertEqual(reply["outputs"][0]["data"], [1, 2, 7, 7])

    def test_a_released_plan_and_profile_with_constants_still_fit(self):
        shutil.copytree(ROOT / "tests/stored/constants-a1518c54", self.folder, dirs_exist_ok=True)
        self.start_nodes()
        model = "t.onnx --config t.yaml --input t.npy --cluster site.yaml"
        self.tideline(f"plan {model} --profile t.profile.json")
        self.tideline(f"run {model} --plan t.plan.json --verify -n 1")
        # As a client of that release sends the constant to a node.
        numpy.save(self.folder / "kinds.npy", numpy.full((1, 1), 7, "f"))
        self.tideline("profile t.onnx --config t.yaml --input ids=t.npy --input kinds=kinds.npy --time 100ms --out new.json")
        old, new = (json.loads((self.folder / name).read_text())["chain_sha256"] for name in ("t.profile.json", "new.json"))
        self.assertEqual(new, old)

    def test_an_upload_that_is_mostly_the_result_says_so(self):
        graph = "wide (float[1,50] x) => (float[1,5000] y) <int64[2] times = {1, 100}> { a = Relu(x) y = Tile(a, times) }"
        onnx.save(onnx.parser.parse_model('<ir_version: 8, opset_import: ["" : 13]>' + graph), self.folder / "wide.onnx")
        self.assertRegex(self.tideline("plan wide.onnx --bandwidth 1Mbit/s").stderr, r"comes back has 20(\.0)? kB")

    def test_a_fleet_names_layers(self):
        self.start_nodes()
        self.tideline("profile net.onnx --input photos/0.jpg --time 100ms --out net.json")

        def plan(exit_code=0, **keys):
            write_json(self.folder / "fleet.yaml", {
                "version": 1, "cluster": "site.yaml",
                "models": [{"name": "net", "file": "net.onnx", "config": "net.yaml", "input": "photos/0.jpg", "profiles": "net.json"}],
                "tasks": [{"name": "t", "model": "net", "source": "gateway", "rate": "1/min", "deadline": "50s", **keys}]})
            return self.tideline("fleet plan fleet.yaml -o json", exit_code=exit_code)

        self.assertRegex(plan(allowed_cuts=["a"]).stdout, r'"blocks_on_edge": ?5')
        self.assertRegex(plan(allowed_cuts=["stem", "b"], keep_on_source="a").stdout, r'"blocks_on_edge": ?6')
        self.assertIn("ends with 'stemm'", plan(3, keep_on_source="stemm").output)


if __name__ == "__main__":
    unittest.main()
