#!/usr/bin/env python3
"""Two devices, a gateway and a server as real processes. Results are compared with Python's onnxruntime on the unsplit model."""
import base64
import contextlib
import itertools
import json
import pathlib
import signal
import sys
import tempfile
import unittest
import urllib.error

sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("chaos", "cascade", "matrix", "metrics"))

import numpy
import onnx
import reference
import scraping
from harness import BINARY, Case, own_loopback_address, write_json
from onnx import TensorProto, helper, numpy_helper
from PIL import Image
from testbed import Cameras

HOST = own_loopback_address()
PORTS = {"a": 27461, "b": 27462, "gateway": 27463, "server": 27464, "metrics": 27465, "cameras": 27466, "serve": 27467}
TIERS = {"a": "device", "b": "device", "gateway": "edge", "server": "cloud"}
SIDE, CLASSES = 32, 4
# `relu1` is block 4, so cut 5 is the cache's.
CACHE = {"cache": "features", "at": "relu1", "distance": 40, "max_age": "1h", "shared": "lobby"}
FRONT_GATES = [{"cache": "features", "at": "conv1", "max_age": "1h"}, {"filter": "motion", "max_age": "1h"},
               {"cache": "picture", "max_age": "1h"}]
CONFIG = {"version": 1, "input": {"size": [SIDE, SIDE]}, "output": {"steps": [{"topk": {"k": CLASSES}}]}}
# Events have four decimals.
TOLERANCE = 2e-4


def write_model(path, head_seed, has_exit=False):
    """All have the same features at the cache, and differ behind it."""
    make = helper.make_node
    nodes = [make("Conv", ["x", "kernels"], ["conv1"], "conv1", strides=[2, 2]), make("Relu", ["conv1"], ["relu1"], "relu1"),
             make("Flatten", ["relu1"], ["flat"], "flat"), make("MatMul", ["flat", "weights"], ["logits"], "logits"),
             make("Softmax", ["logits"], ["scores"], "scores")]
    nodes += [make("Neg", ["logits"], ["negated"]), make("Softmax", ["negated"], ["early"])] * has_exit
    kernels = numpy.random.default_rng(0).normal(size=(4, 3, 2, 2))
    weights = {"kernels": kernels - kernels.mean((1, 2, 3), keepdims=True),
               "weights": numpy.random.default_rng(head_seed).normal(0, 0.05, (SIDE * SIDE, CLASSES))}
    graph = helper.make_graph(
        nodes, "net", [helper.make_tensor_value_info("x", TensorProto.FLOAT, [1, 3, SIDE, SIDE])],
        [helper.make_tensor_value_info(name, TensorProto.FLOAT, [1, CLASSES]) for name in ["scores"] + ["early"] * has_exit],
        [numpy_helper.from_array(value.astype(numpy.float32), name) for name, value in weights.items()])
    onnx.save(helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)]), path)


def address(name):
    return f"{HOST}:{PORTS[name]}"


def scores_of(event):
    return [one["score"] for one in sorted(event["answer"]["classes"], key=lambda one: one["class"])]


class Site(Case):
    @classmethod
    def setUpClass(cls):
        """Images `a/N.png` are three scenes, and `b/N.png` the same with noise, and a fourth."""
        cls.files = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        random, images = numpy.random.default_rng(1), {}
        for number, scene in enumerate(random.integers(8, 248, (4, SIDE, SIDE, 3))):
            images[f"b/{number}.png"] = scene + random.integers(-8, 9, scene.shape)
            if number < 3:
                images[f"a/{number}.png"] = scene
        for name, pixels in images.items():
            (cls.files / name).parent.mkdir(exist_ok=True)
            Image.fromarray(pixels.astype(numpy.uint8)).save(cls.files / name)
        write_model(cls.files / "net.onnx", 1)
        write_model(cls.files / "retrained.onnx", 2)
        write_model(cls.files / "exits.onnx", 1, has_exit=True)
        tensors = [(pixels / 255).transpose(2, 0, 1)[None].astype(numpy.float32) for pixels in images.values()]
        cls.expected = dict(zip(images, reference.infer(cls.files / "net.onnx", tensors)))

    def setUp(self):
        self.use_folder()
        self.lines, self.nodes = [], {}
        for file in self.files.iterdir():
            (self.folder / file.name).symlink_to(file)
        self.configure()
        for device in "ab":
            self.write_cluster(f"{device}.yaml", [device, "gateway", "server"])

    def configure(self, *more_gates, config=CONFIG, **changes):
        cache = {key: value for key, value in (CACHE | changes).items() if value is not None}
        write_json(self.folder / "model.yaml", config | {"gates": [cache, *more_gates]})

    def write_cluster(self, file, names):
        write_json(self.folder / file, {
            "version": 2, "nodes": [{"name": name, "tier": TIERS[name], "address": address(name)} for name in names],
            "links": [{"from": one, "to": other, "bandwidth": "100Mbit/s", "rtt": "20ms", "metered": False}
                      for one, other in itertools.pairwise(names)]})

    def write_profile(self):
        """All blocks take no time, so without the cache the device alone is best. No load can change a plan."""
        profile = self.tideline("profile net.onnx --config model.yaml --input a/0.png --codecs none --time 0.02s -o json").json()
        for block in profile["blocks"]:
            block.update(time_ms=0.005, spread_ms=0)
        for cut in profile["cuts"]:
            cut.update(start_ms=0, end_ms=0)
        whole_ms = 0.005 * len(profile["blocks"])
        write_json(self.folder / "profile.json",
                   profile | {"whole_ms": whole_ms, "whole_wall_ms": whole_ms, "whole_spread_ms": 0, "segment_overhead_ms": 0})

    def start_nodes(self, gateway="", each=""):
        for name in TIERS:
            options = f"--metrics {address('metrics')} {gateway}" if name == "gateway" else ""
            self.nodes[name] = self.new_node(name, *f"{each.format(name)} {options}".split(), listen=address(name),
                                             store=f"store-{name}").start()

    def events(self, file="events.jsonl"):
        path = self.folder / file
        return [json.loads(line) for line in (path.read_text().split("\n")[:-1] if path.exists() else [])]

    def run_on(self, device, options="--cuts 0,5", images=None, model="net.onnx", exit_code=0):
        """For each request: - if it was computed, o for an own hit, s for a shared one."""
        (self.folder / "events.jsonl").unlink(missing_ok=True)
        count = "" if "-n " in options else f"-n {1 if images else len(list((self.folder / device).iterdir()))}"
        self.output = self.tideline(f"run {model} --config model.yaml --cluster {device}.yaml --input {images or device} {count} "
                                    f"--warmup 0 --events events.jsonl {options}", exit_code=exit_code).stdout
        return "".join("s" if event.get("shared") else "o" if event.get("repeated") else "-" for event in self.events())

    def assert_results_of(self, events, *images):
        numpy.testing.assert_allclose([scores_of(event) for event in events], [self.expected[image] for image in images],
                                      atol=TOLERANCE)

    def metrics(self):
        return scraping.samples(scraping.fetch(f"http://{address('metrics')}/metrics"))

    def wait_until_idle(self):
        """A cache is in use until the gateway has noticed that its run ended."""
        self.wait_for("the gateway still has a caller", lambda: self.metrics()["node_connections"] == 0)


class Runs(Site):
    def test_a_result_of_one_device_answers_a_similar_request_of_another(self):
        self.assertGreater(abs(self.expected["a/0.png"] - self.expected["b/0.png"]).max(), 5 * TOLERANCE)
        self.start_nodes()
        self.assertEqual(self.run_on("a"), "---")
        self.assertEqual(self.run_on("b", "--cuts 0,5 -n 8 -o json"), "sss-ssso")
        self.assert_results_of(self.events(), *["a/0.png", "a/1.png", "a/2.png", "b/3.png"] * 2)
        self.assertEqual(["server" in event["nodes"] for event in self.events()], [False] * 3 + [True] + [False] * 4)
        gate, = json.loads(self.output)["gates"]
        self.assertEqual((gate["seen"], gate["answered"], gate["own_hits"], gate["shared_hits"]), (8, 7, 1, 6))
        scraping.check_with_promtool(scraping.fetch(f"http://{address('metrics')}/metrics"))
        metrics = self.metrics()
        self.assertEqual([metrics[f'node_shared_cache_lookups_total{{outcome="{outcome}"}}']
                          for outcome in ("own_hit", "shared_hit", "miss")], [1, 6, 4])
        # Other plans: the gateway computes all, only the cache's block, the blocks behind the cut, or nothing.
        for cuts in ("0,9", "4,5", "5,7", "5,5"):
            self.assertEqual(self.run_on("b", f"--cuts {cuts} --save-output saved", "b/1.png"), "s", cuts)
            self.assert_results_of(self.events(), "a/1.png")
        self.assertIn("1 hit in 1 request (0 own, 1 shared)", self.output)

    def test_a_gate_that_repeats_a_shared_hit_keeps_its_mark(self):
        self.start_nodes()
        self.run_on("a", images="a/0.png")
        for front in FRONT_GATES:
            with self.subTest(front):
                write_json(self.folder / "model.yaml", CONFIG | {"gates": [front, CACHE]})
                self.assertEqual(self.run_on("b", "--cuts 0,5 -n 2", "b/0.png"), "ss")
                self.assertEqual(len({event["gate"] for event in self.events()}), 2)

    def test_whatever_changes_a_result_has_another_cache(self):
        self.start_nodes()
        self.assertEqual(self.run_on("a", images="a/0.png"), "-")
        self.assertEqual(self.run_on("b", images="a/0.png", model="retrained.onnx"), "-")
        self.assertEqual(self.run_on("b", "--cuts 0,5 --codec raw,fp16", "a/0.png"), "-")
        for changes in ({"shared": "yard"}, {"shared": None}, {"distance": 41}, {"at": "flat"},
                        {"config": CONFIG | {"input": CONFIG["input"] | {"std": 0.5}}},
                        {"config": CONFIG | {"output": {"steps": [{"topk": {"k": 2}}]}}}):
            self.configure(**changes)
            self.assertEqual(self.run_on("b", "--cuts 0,6", "a/0.png"), "-", changes)
        for threshold, marks, taken in ((0.01, "-", "early"), (1, "-", None), (0.01, "s", "early")):
            self.configure({"exit": "early", "probability": threshold})
            self.assertEqual(self.run_on("b", images="a/0.png", model="exits.onnx"), marks)
            self.assertEqual(self.events()[0].get("exit"), taken)
        self.configure()
        self.assertEqual(self.run_on("b", images="a/0.png"), "s")

    def test_callers_that_read_different_outputs_do_not_share(self):
        self.start_nodes()
        for device, tensor, marks in (("a", "scores", "-"), ("b", "early", "-"), ("b", "scores", "s")):
            self.configure(config=CONFIG | {"output": CONFIG["output"] | {"tensor": tensor}})
            self.assertEqual(self.run_on(device, "--cuts 0,5", "a/0.png", model="exits.onnx"), marks, tensor)

    def test_callers_with_different_noise_do_not_share(self):
        self.start_nodes()
        noise = {"after": "conv1", "mechanism": "gaussian", "epsilon": 1e9, "delta": 1e-5, "clip": 1}
        for device, section, marks in (("a", {"noise": noise}, "-"), ("b", {"noise": noise}, "s"),
                                       ("b", {"noise": noise | {"clip": 2}}, "-"), ("b", {}, "-")):
            self.configure(config=CONFIG | section)
            self.assertEqual(self.run_on(device, "--cuts 5,7", "a/0.png"), marks, section)

    def test_results_with_positions_need_frames_of_one_size(self):
        self.start_nodes()
        with Image.open(self.folder / "a/0.png") as image:
            image.resize((2 * SIDE, 2 * SIDE), Image.NEAREST).save(self.folder / "large.png")
        boxes = {"steps": [{"boxes": {"format": "detections", "score": 0.1, "relative": True}}]}
        model = onnx.load(self.folder / "net.onnx")
        model.graph.initializer.append(numpy_helper.from_array(numpy.ones((1, CLASSES, 6), numpy.float32) * numpy.float32(
            [0.1, 0.1, 0.5, 0.5, 0.9, 0]), "rows"))
        model.graph.node.append(helper.make_node("MatMul", ["scores", "rows"], ["found"]))
        model.graph.output[0].CopyFrom(helper.make_tensor_value_info("found", TensorProto.FLOAT, [1, 1, 6]))
        onnx.save(model, self.folder / "boxes.onnx")
        self.configure(config=CONFIG | {"output": boxes}, distance=256)
        for device, image, marks, right in (("a", "a/0.png", "-", 16), ("b", "large.png", "-", 32), ("b", "b/0.png", "s", 16)):
            self.assertEqual(self.run_on(device, images=image, model="boxes.onnx"), marks)
            self.assertAlmostEqual(self.events()[0]["answer"]["boxes"][0]["x2"], right, delta=0.1)

    def test_memory_is_bounded_and_expired_results_are_freed(self):
        self.start_nodes("--shared-cache-bytes 3MB")
        for name in ("one", "two", "three"):
            self.configure(shared=name)
            self.assertEqual(self.run_on("a", images="a/0.png"), "-")
            self.wait_until_idle()
            self.assertLessEqual(self.metrics()["node_shared_cache_reserved_bytes"], 3e6)
        self.assertEqual(self.metrics()["node_shared_caches"], 2)
        self.configure(size=100_000)
        self.run_on("a", exit_code=7)
        self.assertIn("--shared-cache-bytes", self.completed[-1].stderr)
        self.configure(shared="three")
        self.assertEqual(self.run_on("b", images="b/0.png"), "s")
        self.configure(size=10, max_age="1ms")
        self.run_on("a")
        self.wait_for("the cache is not freed", lambda: self.metrics()["node_shared_caches"] == 2)
        self.assertEqual(self.metrics()["node_shared_cache_results"], 2)

    def test_an_unused_cache_gives_its_memory_to_a_private_cache_and_to_a_model(self):
        self.start_nodes("--memory 4MB --shared-cache-bytes 4MB")
        model = onnx.load(self.folder / "net.onnx")
        model.graph.initializer[1].CopyFrom(numpy_helper.from_array(numpy.ones((SIDE * SIDE, 500), numpy.float32), "weights"))
        model.graph.output[0].type.tensor_type.shape.dim[1].dim_value = 500
        onnx.save(model, self.folder / "large.onnx")
        # Each takes more than half of the node's memory.
        for gates, name in (([CACHE | {"size": 2000}], "net.onnx"), ([], "large.onnx")):
            self.configure(size=2000)
            self.wait_until_idle()
            self.run_on("a", images="a/0.png")
            self.wait_until_idle()
            self.assertEqual(self.metrics()["node_shared_caches"], 1)
            private = [{key: value for key, value in gate.items() if key != "shared"} for gate in gates]
            write_json(self.folder / "model.yaml", CONFIG | ({"gates": private} if private else {}))
            self.assertEqual(self.run_on("b", "--cuts 0,9", "a/0.png", name), "-")
            self.assertEqual(self.metrics()["node_shared_caches"], 0)

    def test_with_trust_only_the_listed_callers_share(self):
        self.tideline("trust init authority")
        for name in (*TIERS, "alice", "bob", "carol"):
            self.tideline(f"trust issue authority {name} --role {'node' if name in TIERS else 'caller'} --out trust-{name}")
        self.tideline("node --trust trust-gateway --shared-cache lobby", exit_code=3)
        self.assertIn("list the callers", self.completed[-1].stderr)
        self.start_nodes("--shared-cache lobby=alice,bob --shared-cache yard=*", "--trust trust-{}")
        self.assertEqual(self.run_on("a", "--cuts 0,5 --trust trust-alice"), "---")
        self.assertEqual(self.run_on("b", "--cuts 0,5 --trust trust-carol", exit_code=6), "")
        self.assertIn("'carol' may not use the shared cache 'lobby'", self.completed[-1].stderr)
        self.assertEqual(self.run_on("b", "--cuts 0,5 --trust trust-bob"), "sss-")
        self.configure(shared="yard")
        self.assertEqual(self.run_on("b", "--cuts 0,5 --trust trust-carol"), "----")
        self.configure(shared="unlisted")
        self.run_on("a", "--cuts 0,5 --trust trust-alice", exit_code=6)

    def test_the_planner_places_it_on_the_gateway_and_other_plans_have_a_note(self):
        self.write_profile()
        plan = "plan net.onnx --config model.yaml --input a/0.png --cluster a.yaml --profile profile.json --plan-out plan.json"

        def holder(options=""):
            self.tideline(f"{plan} {options}")
            segments = json.loads((self.folder / "plan.json").read_text())["segments"]
            self.assertEqual(segments[-1]["node"], "gateway" if len(segments) > 1 else segments[0]["node"])
            return [one["node"] for one in segments if one["first_block"] <= 5 and one["last_block"] >= 4]

        for options in ("", "--planner exhaustive", "--objective period", "--keep-on-source 5"):
            self.assertIn("gateway", holder(options), options)
        for options in ("--limit latency=5ms", "--keep-on-source 6"):
            self.assertEqual(holder(options), ["a"])
            self.assertIn("does not place the shared cache", self.completed[-1].stderr)
        self.start_nodes()
        for cuts, note in (("9,9", "is on the device 'a'"), ("0,2", "is on 'server', so its hits save no traffic")):
            self.run_on("a", f"--cuts {cuts}", "a/0.png")
            self.assertIn(note, self.output + self.completed[-1].stderr)
        self.configure(shared=None)
        self.assertEqual(holder(), ["a"])

    def test_a_device_outlives_the_gateway_and_returns_to_it(self):
        self.write_profile()
        self.start_nodes()
        run = self.new_command("run net.onnx --config model.yaml --cluster a.yaml --profile profile.json --input a/0.png "
                               "--adapt --switch-interval 0.2s --rate 10 --duration 1h --events events.jsonl").start()

        def hits_at(nodes):
            known = len(self.events())
            self.wait_for(f"no hit at {nodes}", lambda: any(event.get("repeated") and event["nodes"] == nodes
                                                           for event in self.events()[known:]))

        hits_at(["a", "gateway"])
        self.nodes["gateway"].stop(signal.SIGKILL)
        hits_at(["a"])
        self.nodes["gateway"].start()
        hits_at(["a", "gateway"])
        run.stop(signal.SIGINT)
        self.assert_results_of(self.events(), *["a/0.png"] * len(self.events()))
        self.assertFalse(any(event.get("shared") for event in self.events()), "its own results stay its own under a new plan")
        self.assertEqual(self.run_on("b", images="b/0.png"), "s")

    def test_settings_that_cannot_be_shared_are_refused(self):
        noise = {"after": "flat", "mechanism": "laplace", "epsilon": 100, "clip": 20}
        for changes, message in (({"cache": "picture", "at": None}, "cannot be shared"), ({"shared": False}, "the cache's name"),
                                 ({"shared": "a b"}, "the name of a shared cache"),
                                 ({"config": CONFIG | {"noise": noise}}, "in front of the `noise`")):
            self.configure(**changes)
            self.run_on("a", "--cuts 7,7", exit_code=3)
            self.assertIn(message, self.completed[-1].stderr)


class EntryPoints(Site):
    def start_fleet(self, gateway=""):
        """A node's camera and a folder, which both show scene 0."""
        self.write_profile()
        with Image.open(self.folder / "b/0.png") as image:
            image.save(self.folder / "door.jpg", quality=100, subsampling=0)
        frame = (self.folder / "door.jpg").read_bytes()
        cameras = self.enterContext(contextlib.closing(Cameras((HOST, PORTS["cameras"]), frame)))
        write_json(self.folder / "cameras.yaml", {"door": cameras.url("door")})
        self.start_nodes(f"--cameras cameras.yaml {gateway}")
        self.write_cluster("site.yaml", ["b", "gateway", "server"])
        common = {"model": "net", "rate": "5/s", "deadline": "30s", "node": "gateway"}
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "site.yaml", "events": [{"file": "fleet.jsonl"}],
            "models": [{"name": "net", "file": "net.onnx", "config": "model.yaml", "input": "b/0.png",
                        "profiles": "profile.json"}],
            "tasks": [common | {"name": "hall", "source": "b"},
                      common | {"name": "door", "source": "gateway", "frames": {"camera": "door"}}]})

    def tasks_with_hits(self):
        self.new_command("fleet up fleet.yaml --page off", ready="control at").start()

        def tasks():
            found = self.tideline("fleet status fleet.yaml -o json").json()["tasks"]
            return all(task["gates"] and task["gates"][0]["answered"] > 0 for task in found) and found

        return self.wait_for("a task has no hits", tasks)

    def test_fleet_tasks_cameras_serve_and_the_library_use_the_results_of_a_run(self):
        self.start_fleet()
        self.run_on("a")
        for task in self.tasks_with_hits():
            gate, = task["gates"]
            self.assertEqual((gate["own_hits"], gate["shared_hits"], task["notes"]), (0, gate["seen"], []), task["name"])
        path = self.folder / "fleet.jsonl"
        self.wait_for("no events", lambda: path.exists() and all(f'"{name}"' in path.read_text() for name in ("hall", "door")))
        events = [json.loads(line) for line in path.read_text().split("\n")[:-1]]
        self.assert_results_of(events, *["a/0.png"] * len(events))
        self.assertTrue(all(event["shared"] for event in events))

        cluster = json.loads((self.folder / "b.yaml").read_text())
        nodes = [one | {"profile": "profile.json"} for one in cluster["nodes"]]
        write_json(self.folder / "measured.yaml", cluster | {"nodes": nodes})
        lines = self.tideline("net.onnx model.yaml measured.yaml auto b/1.png b/3.png",
                              program=BINARY.parent / "matrix_driver").stdout
        self.assert_results_of(map(json.loads, lines.splitlines()), "a/1.png", "b/3.png")

        entry = self.folder / "repository/net"
        (entry / "1").mkdir(parents=True)
        (entry / "1/model.onnx").write_bytes((self.folder / "net.onnx").read_bytes())
        (entry / "model.yaml").write_text((self.folder / "model.yaml").read_text())
        self.new_command(f"serve --models repository --cluster measured.yaml --listen {address('serve')}",
                         ready="serving at").start()
        image = base64.b64encode((self.folder / "b/2.png").read_bytes()).decode()
        body = json.dumps({"inputs": [{"name": "x", "datatype": "BYTES", "shape": [1], "data": [image]}]}).encode()

        def infer():
            with contextlib.suppress(urllib.error.URLError):
                return json.loads(scraping.fetch(f"http://{address('serve')}/v2/models/net/infer", body))

        reply = self.wait_for("serve is not ready", infer)
        self.assertTrue(reply["parameters"]["shared"])
        self.assert_results_of([{"answer": reply["result"]}], "a/2.png")

    def test_the_motion_filter_of_a_camera_keeps_the_mark_of_a_shared_hit(self):
        self.start_fleet()
        self.run_on("a", images="a/0.png")
        write_json(self.folder / "model.yaml", CONFIG | {"gates": [FRONT_GATES[1], CACHE]})
        self.new_command("fleet up fleet.yaml --page off", ready="control at").start()

        def marks():
            repeats = [event for event in self.events("fleet.jsonl") if event.get("gate") == "filter motion"]
            found = {event["task"]: event.get("shared") for event in repeats}
            return len(found) == 2 and found

        self.assertEqual(self.wait_for("a task repeats nothing", marks), {"hall": True, "door": True})

    def test_a_fleet_keeps_running_with_private_caches_where_the_name_is_not_allowed(self):
        self.start_fleet("--shared-cache yard")
        for task in self.tasks_with_hits():
            self.assertEqual(task["gates"][0]["shared_hits"], 0)
            self.assertRegex(" ".join(task["notes"]), "the cache is private: .*has no shared cache 'lobby'")


if __name__ == "__main__":
    unittest.main()
