#!/usr/bin/env python3
"""Variants through every entry point, on real nodes whose server is killed and restarted.

Each file of the model gives another class, so a result shows which one computed it, whatever its event says. The profiles have
fixed times: on the gateway only the variants keep up with the rate.
"""
import base64
import contextlib
import json
import pathlib
import signal
import sys
import unittest
import urllib.error
import urllib.request
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import numpy
import onnx
from harness import BINARY, TIMEOUT_S, Case, own_loopback_address, write_json
from onnx import TensorProto, helper, numpy_helper
from PIL import Image
from testbed import Cameras

Json = dict[str, Any]

HOST = own_loopback_address()
PORTS = {"gateway": 27441, "server": 27442, "cameras": 27443, "serve": 27444}
CLASSES = {None: 0, "half": 1, "tiny": 2}
VARIANTS = [{"name": "half", "model": "half.onnx", "accuracy": 0.98}, {"name": "tiny", "model": "tiny.onnx", "accuracy": 0.9}]
CONFIG: Json = {"input": {"size": [16, 16]}, "output": {"steps": [{"topk": {"k": 1}}]}, "variants": VARIANTS}
MODEL = "models/full.onnx --config models/model.yaml --input frame.jpg"
# Of a block. The short time is below what the controller takes for a measurement, so the machine's load changes no plan.
FAST_MS, SLOW_MS = 0.005, 2000


def write_model(path: pathlib.Path, best: int, layers: int, classes: int = 3) -> None:
    """The files have different numbers of blocks, so a plan for one cannot run another. They share no head."""
    nodes = [helper.make_node("GlobalAveragePool", ["x"], ["pooled"]), helper.make_node("Flatten", ["pooled"], ["h0"])]
    nodes += [helper.make_node("Tanh", [f"h{i}"], [f"h{i + 1}"]) for i in range(layers)]
    nodes.append(helper.make_node("Gemm", [f"h{layers}", "weights", "bias"], ["scores"], name=f"{path.stem}_head"))
    weights = [numpy_helper.from_array(numpy.full((3, classes), 0.1, numpy.float32), "weights"),
               numpy_helper.from_array(numpy.eye(classes, dtype=numpy.float32)[best], "bias")]
    graph = helper.make_graph(nodes, path.stem, [helper.make_tensor_value_info("x", TensorProto.FLOAT, [1, 3, 16, 16])],
                              [helper.make_tensor_value_info("scores", TensorProto.FLOAT, [1, classes])], weights)
    onnx.save(helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)]), path)


def set_times(profile: Json, head_ms: float) -> None:
    for block in profile["blocks"]:
        block.update(time_ms=head_ms if block["name"] == "full_head" else FAST_MS, spread_ms=0)
    for cut in profile["cuts"]:
        cut.update(start_ms=0, end_ms=0)
    whole_ms = sum(block["time_ms"] for block in profile["blocks"])
    profile.update(whole_ms=whole_ms, whole_wall_ms=whole_ms, whole_spread_ms=0, segment_overhead_ms=0)


class Variants(Case):
    def setUp(self) -> None:
        self.use_folder()
        (self.folder / "models").mkdir()
        for name, best, layers in (("full", 0, 3), ("half", 1, 6), ("tiny", 2, 0)):
            write_model(self.folder / f"models/{name}.onnx", best, layers)
        write_json(self.folder / "models/model.yaml", CONFIG)
        Image.new("RGB", (32, 32), "teal").save(self.folder / "frame.jpg")
        profile = self.tideline(f"profile {MODEL} --codecs none --time 0.02s -o json").json()
        for variant in profile["variants"]:
            set_times(variant["profile"], FAST_MS)
        for node, head_ms in (("gateway", SLOW_MS), ("server", FAST_MS)):
            set_times(profile, head_ms)
            write_json(self.folder / f"{node}.json", profile)
        nodes = [{"name": name, "tier": tier, "address": f"{HOST}:{PORTS[name]}", "workers": 1}
                 for name, tier in (("gateway", "edge"), ("server", "cloud"))]
        site = {"version": 2, "source": "gateway",
                "links": [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "1ms"}]}
        write_json(self.folder / "unmeasured.yaml", site | {"nodes": nodes})
        measured = [node | {"profile": f"{node['name']}.json"} for node in nodes]
        write_json(self.folder / "site.yaml", site | {"nodes": measured})
        write_json(self.folder / "alone.yaml", site | {"nodes": measured[:1], "links": []})

    def start_nodes(self) -> None:
        image = (self.folder / "frame.jpg").read_bytes()
        cameras = self.enterContext(contextlib.closing(Cameras((HOST, PORTS["cameras"]), image)))
        write_json(self.folder / "cameras.yaml", {"door": cameras.url("door")})
        write_json(self.folder / "sinks.yaml", {"local": {"file": "node.jsonl"}})
        self.gateway, self.server = (
            self.new_node(name, "--cameras", "cameras.yaml", *more.split(), listen=f"{HOST}:{PORTS[name]}").start()
            for name, more in (("gateway", "--sinks sinks.yaml"), ("server", "")))

    def write_fleet(self, *tasks: Json, cluster: str = "site.yaml") -> None:
        model = {"name": "net", "file": "models/full.onnx", "config": "models/model.yaml", "input": "frame.jpg"}
        profiles = {node: f"{node}.json" for node in ("gateway", "server") if node == "gateway" or cluster == "site.yaml"}
        common = {"model": "net", "source": "gateway", "rate": "10/s", "deadline": "30s"}
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": cluster, "events": [{"file": "events.jsonl"}], "tasks": [common | task for task in tasks],
            "models": [model | ({} if cluster == "unmeasured.yaml" else {"profiles": profiles})]})

    def events(self, task: str | None = None, file: str = "events.jsonl") -> list[Json]:
        """Checks that each names the file that computed it."""
        path = self.folder / file
        lines = path.read_text().splitlines(keepends=True) if path.exists() else []
        events = [json.loads(line) for line in lines if line.endswith("\n")]
        for event in events:
            self.assertEqual(event["answer"]["classes"][0]["class"], CLASSES[event.get("variant")], event)
        return [event for event in events if task in (None, event["task"])]

    def wait_for_variant(self, variant: str | None, task: str | None = None, file: str = "events.jsonl") -> None:
        known = len(self.events(task, file))
        self.wait_for(f"{task} does not run {variant}",
                      lambda: [event.get("variant") for event in self.events(task, file)[known:][-3:]] == [variant] * 3)

    def assert_no_gap(self, events: list[Json]) -> None:
        numbers = sorted({event["number"] for event in events})
        self.assertEqual(numbers, list(range(numbers[0], numbers[-1] + 1)))

    def status(self) -> dict[str, Json]:
        done = self.tideline("fleet status fleet.yaml -o json", exit_code=None)
        return {task["name"]: task for task in json.loads(done.stdout)["tasks"]}

    def test_plan_uses_a_variant_only_within_a_stated_limit(self) -> None:
        plan = f"plan {MODEL} --cluster alone.yaml"
        unlimited = self.tideline(plan)
        self.assertIn("variants of model.yaml are not used", unlimited.stderr)
        self.assertNotRegex(unlimited.stdout, "(tiny|half): ")
        for limit, variant in ((0.99, None), (0.98, "half"), (0.5, "tiny")):
            self.tideline(f"{plan} --limit accuracy={limit} --plan-out plan.json")
            self.assertEqual(json.loads((self.folder / "plan.json").read_text()).get("variant"), variant)
        self.assertIn("Requests run the variant half", self.tideline(
            f"plan {MODEL} --cluster site.yaml --limit accuracy=0.95 --limit upload=0B --report plan.html").stdout)
        self.assertIn("tiny: everything", self.tideline("plan --cluster alone.yaml --pareto latency,accuracy").stdout)
        self.tideline(f"{plan} --limit accuracy=0.99 --limit latency=1s", exit_code=4)

    def test_a_variant_with_other_outputs_is_refused(self) -> None:
        write_model(self.folder / "models/half.onnx", 1, 0, classes=4)
        self.write_fleet({"name": "hall", "min_accuracy": 0.95})
        for command in (f"inspect {MODEL}", f"profile {MODEL}", f"run {MODEL} --cluster site.yaml --limit accuracy=0.95"):
            self.assertRegex(self.tideline(command, exit_code=3).stderr, "variant 'half' must have .* output 'scores' is")
        self.assertIn("net/half", self.tideline("fleet up fleet.yaml --page off", exit_code=3).stderr)
        (self.folder / "models/half.onnx").unlink()
        for command in (f"inspect {MODEL}", "fleet up fleet.yaml --page off"):
            self.assertIn("variant 'half' (models/half.onnx) must load", self.tideline(command, exit_code=3).stderr)

    def test_run_local_run_and_the_library_name_the_variant(self) -> None:
        self.start_nodes()
        self.tideline(f"plan {MODEL} --cluster alone.yaml --limit accuracy=0.95 --plan-out plan.json")
        for command, variant in (("run --cluster alone.yaml", None),
                                 ("run --cluster alone.yaml --limit accuracy=0.95 --report run.html", "half"),
                                 ("run --cluster alone.yaml --plan plan.json", "half"),
                                 ("local run --cluster alone.yaml --limit accuracy=0.9", "tiny")):
            (self.folder / "events.jsonl").unlink(missing_ok=True)
            report = self.tideline(f"{command} {MODEL} -n 2 --verify --answers events.jsonl -o json").json()
            self.assertEqual([event.get("variant") for event in self.events()], [variant] * 2, command)
            self.assertEqual((report["verified"], report.get("variants")), (True, variant and {variant: 2}))
        # A result that a gate repeats keeps its variant.
        write_json(self.folder / "models/model.yaml", CONFIG | {"gates": [{"filter": "motion", "max_age": "1h"}]})
        driver = BINARY.parent / "matrix_driver"
        arguments = "models/full.onnx models/model.yaml alone.yaml auto frame.jpg frame.jpg"
        self.assertIn("variants of model.yaml are not used", self.tideline(arguments, program=driver).stderr)
        events = map(json.loads, self.tideline(f"--min-accuracy 0.95 {arguments}", program=driver).stdout.splitlines())
        self.assertEqual([(event["variant"], event["answer"]["classes"][0]["class"], "repeated" in event) for event in events],
                         [("half", 1, False), ("half", 1, True)])

    def test_the_limit_chooses_among_variants_and_exits(self) -> None:
        self.start_nodes()
        for name in ("full", "half", "tiny"):
            model = onnx.load(self.folder / f"models/{name}.onnx")
            model.graph.node.append(helper.make_node("Relu", ["h0"], ["early"]))
            model.graph.output.append(helper.make_tensor_value_info("early", TensorProto.FLOAT, [1, 3]))
            onnx.save(model, self.folder / f"models/{name}.onnx")
        exits = {"accuracy": 0.99, "exits": [{"output": "early", "accuracy": 0.7}]}
        write_json(self.folder / "models/model.yaml", CONFIG | exits)
        profile = self.tideline(f"profile {MODEL} --codecs none --time 0.02s -o json").json()
        for each in (profile, *(variant["profile"] for variant in profile["variants"])):
            set_times(each, SLOW_MS if each is profile else SLOW_MS / 2)
        # On a busy host, its measured times could exceed the fixed ones of a variant.
        (early,) = profile["exits"]
        for block in early["blocks"]:
            block.update(time_ms=0, spread_ms=0)
        for cut in early["cuts"]:
            cut.update(start_ms=0, end_ms=0)
        write_json(self.folder / "gateway.json", profile)
        for options, expected in (("0.95", (None, {"half": 1})), ("0.5", ("early", None)), ("0.5 --adapt", (None, None))):
            run = f"run {MODEL} --cluster alone.yaml -n 1 --verify -o json --limit accuracy={options}"
            report = self.tideline(run).json()
            self.assertEqual((report["exit"], report.get("variants")), expected, options)

    def test_nodes_profile_variants(self) -> None:
        self.start_nodes()
        self.write_fleet({"name": "hall", "min_accuracy": 0.95}, cluster="unmeasured.yaml")
        self.tideline("fleet plan fleet.yaml --profile-time 0.1")
        files = self.folder.glob("unmeasured.yaml.profiles/*.profile.json")
        kept = {json.loads(file.read_text())["model_name"] for file in files}
        self.assertEqual(kept, {"full", "half"})
        answer = self.tideline(f"plan {MODEL} --cluster unmeasured.yaml --profile-time 0.1 --limit accuracy=0.9 -o json")
        self.assertEqual({one.get("variant") for one in json.loads(answer.stdout)["candidates"]}, set(CLASSES))

    def test_run_falls_back_and_returns(self) -> None:
        self.start_nodes()
        run = self.new_command(f"run {MODEL} --cluster site.yaml --adapt --switch-interval 0.5s --limit accuracy=0.9 --rate 10 "
                               "--duration 1h --verify --answers events.jsonl").start()
        self.wait_for_variant(None)
        self.server.stop(signal.SIGKILL)
        self.wait_for_variant("half")
        self.server.start()
        self.wait_for_variant(None)
        run.stop(signal.SIGINT)
        self.assert_no_gap(self.events())
        self.assertNotIn("tiny", [event.get("variant") for event in self.events()])

    def test_serve_falls_back_and_returns(self) -> None:
        self.start_nodes()
        entry = self.folder / "repository/net"
        (entry / "1").mkdir(parents=True)
        (entry / "1/model.onnx").write_bytes((self.folder / "models/full.onnx").read_bytes())
        write_json(entry / "model.yaml", CONFIG | {"variants": [VARIANTS[0] | {"model": "../../models/half.onnx"}]})
        self.new_command(f"serve --models repository --cluster site.yaml --listen {HOST}:{PORTS['serve']} "
                         "--switch-interval 0.5s --min-accuracy 0.9 --deadline 1s", ready="serving at").start()
        image = base64.b64encode((self.folder / "frame.jpg").read_bytes()).decode()
        body = json.dumps({"inputs": [{"name": "x", "datatype": "BYTES", "shape": [1], "data": [image]}]}).encode()
        client = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def runs(variant: str | None) -> bool:
            with client.open(f"http://{HOST}:{PORTS['serve']}/v2/models/net/infer", body, TIMEOUT_S) as response:
                reply = json.load(response)
            named = reply.get("parameters", {}).get("variant")
            self.assertEqual(reply["outputs"][1]["data"], [CLASSES[named]])
            return bool(named == variant)

        self.assertTrue(runs(None))
        self.server.stop(signal.SIGKILL)
        self.wait_for("no fall-back", lambda: runs("half"))
        self.server.start()
        self.wait_for("no return", lambda: runs(None))

    def test_fleet_plan_and_local_fleet_admit_a_task_on_a_variant(self) -> None:
        self.write_fleet({"name": "hall"}, cluster="alone.yaml")
        self.tideline("fleet plan fleet.yaml", exit_code=4)
        self.write_fleet({"name": "hall", "min_accuracy": 0.99}, cluster="alone.yaml")
        self.assertIn("no variant with an accuracy of at least 0.99", self.tideline("fleet plan fleet.yaml", exit_code=4).stderr)
        self.write_fleet({"name": "hall", "min_accuracy": 0.9}, cluster="alone.yaml")
        self.assertIn("variant half", self.tideline("fleet plan fleet.yaml").stdout)
        task = self.tideline("local fleet fleet.yaml --duration 1s --verify --page off -o json").json()["tasks"][0]
        self.assertEqual((task["variant"], task["verified"]), ("half", True))
        self.assertEqual({event["variant"] for event in self.events()}, {"half"})

    def test_a_fleet_falls_back_and_returns(self) -> None:
        self.start_nodes()
        self.write_fleet({"name": "hall", "min_accuracy": 0.9},
                         {"name": "door", "min_accuracy": 0.9, "frames": {"camera": "door"}})
        self.new_command("fleet up fleet.yaml --page off --switch-interval 0.5s", ready="control at").start()

        def expect(variant: str | None, *names: str) -> None:
            self.wait_for("the status", lambda: {name: (task["state"], task["variant"]) for name, task in self.status().items()}
                          == dict.fromkeys(names, ("running", variant)))
            for name in names:
                self.wait_for_variant(variant, name)

        expect(None, "hall", "door")
        self.server.stop(signal.SIGKILL)
        expect("half", "hall", "door")
        self.assertRegex(" ".join(self.status()["hall"]["notes"]), "variant 'half'.*'server' cannot be reached")
        self.tideline("fleet reload fleet.yaml")
        self.assertIn("variant half", self.tideline(
            "fleet submit fleet.yaml yard --model net --source gateway --rate 10/s --deadline 30s --min-accuracy 0.95").stdout)
        self.server.start()
        expect(None, "hall", "door", "yard")
        for name, task in self.status().items():
            self.assertEqual((task["failed"], task["lost"]), (0, 0), name)
            self.assert_no_gap(self.events(name))

    def test_a_node_falls_back_without_its_coordinator(self) -> None:
        self.start_nodes()
        self.write_fleet({"name": "door", "min_accuracy": 0.9, "frames": {"camera": "door"},
                          "events": [{"file": "events.jsonl"}, {"node_sink": "local"}]})
        coordinator = self.new_command("fleet up fleet.yaml --page off", ready="control at").start()
        self.wait_for_variant(None)
        coordinator.stop(signal.SIGKILL)
        self.server.stop(signal.SIGKILL)
        self.wait_for_variant("half", file="node.jsonl")
        # The stream and its results come from the node's store.
        self.gateway.stop(signal.SIGTERM)
        self.gateway.start()
        self.wait_for_variant("half", file="node.jsonl")
        self.server.start()
        self.wait_for_variant(None, file="node.jsonl")
        published = {event["id"]: event.get("variant") for event in self.events(file="node.jsonl")}
        coordinator.start()
        self.wait_for("events are missing",
                      lambda: published.items() <= {event["id"]: event.get("variant") for event in self.events()}.items())
        self.assert_no_gap(self.events())


if __name__ == "__main__":
    unittest.main()
