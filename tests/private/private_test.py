#!/usr/bin/env python3
"""`plan --private`, `run --private` and the nodes' two roles. NumPy judges the results, and taps on the links the traffic."""
import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import re
import shutil
import signal
import struct
import threading
import unittest

import numpy as np
import onnx
from harness import BINARY, TIMEOUT_S, Case, Node, Service, own_loopback_address, wait_for, wire, write_json
from onnx import helper, numpy_helper
from PIL import Image

import tap

HOST = own_loopback_address()
PORTS = dict(zip(("device", "server", "dealer", "server_tap", "dealer_tap", "other", "other_dealer"), itertools.count(27561)))
INPUTS = 8
RANDOM = np.random.default_rng(1)
WEIGHTS = {name: RANDOM.normal(0, 0.4, shape).astype(np.float32)
           for name, shape in {"conv": (4, 1, 3, 3), "hidden": (36, 16), "last": (16, 5)}.items()}
PIXELS = RANDOM.integers(0, 256, (INPUTS, 8, 8), dtype=np.uint8)
SAMPLES = (PIXELS / 255).astype(np.float32)
NOT_FOUND, OVERLOADED, PERMISSION_DENIED = 2, 4, 12


def address(name):
    return f"{HOST}:{PORTS[name]}"


def expected(image):
    windows = np.lib.stride_tricks.sliding_window_view(image, (3, 3))
    features = np.maximum(np.einsum("yxij,cij->cyx", windows, WEIGHTS["conv"][:, 0]), 0).reshape(4, 3, 2, 3, 2).max((2, 4))
    scores = np.exp(np.maximum(features.ravel() @ WEIGHTS["hidden"], 0) @ WEIGHTS["last"])
    return scores / scores.sum()


def save_model(path, nodes, weights, shape_in, shape_out):
    graph = helper.make_graph(nodes, path.stem, [helper.make_tensor_value_info("x", 1, shape_in)],
                              [helper.make_tensor_value_info("y", 1, shape_out)],
                              [numpy_helper.from_array(value, name) for name, value in weights.items()])
    onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 17)], ir_version=8), path)


def save_classifier(path, activation="Relu", last="Softmax"):
    node = helper.make_node
    save_model(path, [node("Conv", ["x", "conv"], ["c"]), node(activation, ["c"], ["r"]),
                      node("MaxPool", ["r"], ["p"], kernel_shape=[2, 2], strides=[2, 2]), node("Flatten", ["p"], ["f"]),
                      node("MatMul", ["f", "hidden"], ["h"]), node("Relu", ["h"], ["a"]), node("MatMul", ["a", "last"], ["l"]),
                      node(last, ["l"], ["y"])], WEIGHTS, [1, 1, 8, 8], [1, 5])


def cluster(server, dealer, dealer_name="dealer"):
    nodes = {"device": address("device"), "server": server, dealer_name: dealer}
    return {"version": 2, "nodes": [{"name": name, "tier": "edge", "address": at} for name, at in nodes.items()],
            "links": [{"from": a, "to": b, "bandwidth": "100Mbit/s", "rtt": "1ms"} for a, b in itertools.combinations(nodes, 2)]}


def traces_of(values):
    """Four neighbouring numbers, as floats and in the protocol's two fixed-point formats."""
    first = values.ravel()[:4]
    return [first.tobytes(), *(np.round(first.astype(np.float64) * 2**bits).astype("<i8").tobytes() for bits in (16, 24))]


class Private(Case):
    @classmethod
    def setUpClass(cls):
        folder = cls.use_folder()
        for name in ("arrays", "images", "weights"):
            (folder / name).mkdir()
        for i in range(INPUTS):
            np.save(folder / f"arrays/{i}.npy", SAMPLES[i][None, None])
            Image.fromarray(PIXELS[i]).save(folder / f"images/{i}.png")
        save_classifier(folder / "net.onnx")
        cls.config = {"input": {"size": [8, 8], "channels": "grey"}, "output": {"steps": [{"topk": {"k": 1}}]}}
        write_json(folder / "net.yaml", cls.config)
        write_json(folder / "site.yaml", cluster(address("server_tap"), address("dealer_tap")))
        cls.plan = cls.export("net", "net.onnx", "--cluster", "site.yaml")
        cls.taps = {name: cls.enterClassContext(contextlib.closing(tap.Tap((HOST, PORTS[f"{name}_tap"]), (HOST, PORTS[name]))))
                    for name in ("server", "dealer")}
        # A service dies with the thread that started it, so that thread must stay.
        cls.starter = cls.enterClassContext(concurrent.futures.ThreadPoolExecutor(1))
        cls.nodes = {"dealer": cls.node("dealer", "dealer", "--dealer"),
                     "server": cls.node("server", "server", "--private-models", "weights", "--private-dealer",
                                        f"dealer={address('dealer_tap')}")}
        for node in cls.nodes.values():
            cls.enterClassContext(contextlib.closing(node)).start()

    def setUp(self):
        shutil.rmtree(self.folder / "out", ignore_errors=True)
        for each in self.taps.values():
            each.frames, each.on_frame = [], None

    @classmethod
    def node(cls, name, port, *options):
        return Node(name, *options, listen=address(port), store=f"store-{port}", folder=cls.folder)

    def start_node(self, *arguments):
        self.enterContext(self.node(*arguments))

    @classmethod
    def export(cls, name, *options):
        done = cls.tideline("plan", *options, "--private", "--public-out", f"{name}.public", "--weights-out",
                            f"weights/{name}.weights", "-o", "json")
        return json.loads(done.stdout)["private"]

    @staticmethod
    def run_arguments(model="net.public", site="site.yaml", inputs="arrays"):
        return ["run", model, "--private", "--cluster", site, "--input", inputs, "-n", str(INPUTS), "--warmup", "0",
                "--save-output", "out", "-o", "json"]

    def run_private(self, *options, **keys):
        return self.tideline(*self.run_arguments(**keys), *options).json()

    def refused(self, text, *arguments, code=3):
        self.assertIn(text, self.tideline(*arguments, exit_code=code).stderr)

    def check_results(self):
        for i in range(INPUTS):
            np.testing.assert_allclose(np.load(self.folder / f"out/{i}.npy/output0.npy")[0], expected(SAMPLES[i]), atol=2e-4)

    def check_material_is_used_once(self):
        halves = [frame.payload for frame in self.taps["dealer"].of(tap.MATERIAL)]
        tickets = [frame.meta[:32] for frame in self.taps["server"].of(tap.BEGIN)]
        # Equal masks on an equal input would give an equal message.
        masked = [frame.payload[-32:] for frame in self.taps["server"].of(tap.BEGIN, tap.ROUND) if len(frame.payload) >= 32]
        for values in (halves, tickets, masked):
            self.assertGreaterEqual(len(values), INPUTS)
            self.assertEqual(len(set(values)), len(values))

    def test_public_file_gives_the_models_results_and_the_planned_traffic(self):
        report = self.run_private()
        self.check_results()
        planned = {key: self.plan[key] for key in report["private"]["counted"]}
        self.assertEqual(report["private"]["counted"], planned)
        # A tap that gets no processor for a second misses heartbeats, and the device then retries.
        attempts = self.taps["server"].attempts()
        self.assertLessEqual(len(attempts), INPUTS + report["private"]["retries"])
        traffic = [(sum(not frame.is_request for frame in frames),
                    *(sum(len(frame.payload) for frame in frames if frame.is_request == way) for way in (True, False)))
                   for frames in attempts]
        whole = (planned["rounds"], planned["to_server_bytes"], planned["from_server_bytes"])
        self.assertGreaterEqual(traffic.count(whole), INPUTS)
        for caller, key in {"caller": "device_material_bytes", "server": "server_material_bytes"}.items():
            sizes = [len(frame.payload) for frame in self.taps["dealer"].of(tap.MATERIAL, caller=caller)]
            self.assertEqual(set(sizes), {planned[key]})
            self.assertLessEqual(len(sizes), INPUTS + report["private"]["retries"])
        self.assertGreater(self.plan["latency_ms"], self.plan["rounds"])
        self.check_material_is_used_once()

    def test_no_link_and_no_public_file_has_input_or_weights(self):
        self.run_private()
        frames = self.taps["server"].frames + self.taps["dealer"].frames
        seen = b"".join(frame.meta + frame.payload for frame in frames) + (self.folder / "net.public").read_bytes()
        secret = [*WEIGHTS.values(), WEIGHTS["hidden"].T, WEIGHTS["last"].T, *SAMPLES]
        self.assertFalse([trace for values in secret for trace in traces_of(values) if trace in seen])
        self.assertIn(traces_of(WEIGHTS["conv"])[2], (self.folder / "weights/net.weights").read_bytes())
        self.assertEqual((self.folder / "weights/net.weights").stat().st_mode & 0o077, 0)
        # Beside the protocol only heartbeats, credit, and the errors of a retry; the dealer gets the circuit and nothing else.
        self.assertLessEqual({frame.type for frame in frames}, {wire.ERROR, 2, 3, 5, wire.CREDIT, *range(tap.OPEN, tap.ROUND + 1)})
        self.assertEqual({frame.type for frame in self.taps["dealer"].frames if frame.is_request and frame.payload}, {tap.CIRCUIT})

    def test_server_and_dealer_are_killed_within_requests(self):
        rounds = self.plan["rounds"]
        kills = {rounds + 2: "server", 3 * rounds: "dealer", 5 * rounds: "server"}
        counter, restarts = itertools.count(1), []

        def kill(name):
            # In turn with the previous start, which would take this kill for a crash.
            self.starter.submit(self.nodes[name].close).result()
            restarts.append(self.starter.submit(self.nodes[name].start))

        def on_round(frame):
            if frame.is_request and frame.type in (tap.BEGIN, tap.ROUND) and (name := kills.get(next(counter))):
                kill(name)

        def on_fetch(frame):
            # Between the two halves of a deal.
            if frame.type == tap.FETCH and len(self.taps["dealer"].of(tap.FETCH)) == INPUTS:
                kill("dealer")

        self.taps["server"].on_frame, self.taps["dealer"].on_frame = on_round, on_fetch
        report = self.run_private("--timeout", "60s")
        for restart in restarts:
            restart.result()
        self.assertEqual((len(restarts), report["requests"]), (4, INPUTS))
        self.assertGreaterEqual(report["private"]["retries"], 3)
        self.check_results()
        self.check_material_is_used_once()

    def write_fleet(self, *tasks, file="net.public", site="site.yaml"):
        common = {"model": "net", "source": "device", "rate": 2, "deadline": "30s", "private": True}
        models = [{"name": "net", "file": file, "config": "net.yaml", "input": "images"}]
        write_json(self.folder / "fleet.yaml", {"version": 1, "cluster": site, "models": models, "tasks": [
            common | {"name": f"task{i}"} | task for i, task in enumerate(tasks)], "events": [{"file": "fleet.jsonl"}]})

    def test_a_fleet_runs_a_public_file_and_outlasts_its_dealer(self):
        def events():
            return [json.loads(line) for line in (self.folder / "fleet.jsonl").read_text().split("\n")[:-1]]

        def wait_for_both_tasks():
            before = len(events())
            wait_for(lambda: "\n".join(log), lambda: len({event["task"] for event in events()[before + 2:]}) == 2)

        self.start_node("device", "device")
        self.write_fleet({})
        (self.folder / "fleet.jsonl").touch()
        log, command = [], [BINARY, *"fleet up fleet.yaml --dashboard off --profile-time 0.1".split()]
        with contextlib.closing(Service("fleet", command, "", lambda *words: log.append(str(words)), self.folder)) as fleet:
            fleet.start()
            wait_for(lambda: "\n".join(log), lambda: any("control at" in line for line in log))
            submit = "fleet submit fleet.yaml task1 --model net --source device --rate 2 --deadline 30s".split()
            self.refused("all tasks of model 'net' need", *submit)
            self.tideline(*submit, "--private")
            wait_for_both_tasks()
            self.starter.submit(self.nodes["dealer"].close).result()
            try:
                wait_for(lambda: "\n".join(log), lambda: any("task0: down: node 'dealer' cannot" in line for line in log))
            finally:
                self.starter.submit(self.nodes["dealer"].start).result()
            wait_for_both_tasks()
        for event in events():
            self.assertAlmostEqual(event["answer"]["classes"][0]["score"], expected(SAMPLES[event["number"] % INPUTS]).max(), 2)
        seen = b"".join(frame.meta + frame.payload for each in self.taps.values() for frame in each.frames)
        self.assertFalse([trace for values in SAMPLES for trace in (*traces_of(values), b"\x89PNG") if trace in seen])

    def test_admission_adds_the_times_of_private_tasks_that_share_nodes(self):
        def plan(*tasks):
            self.write_fleet(*tasks)
            return self.tideline(*"fleet plan fleet.yaml --profile-time 0.1 -o json".split()).json()["tasks"]

        first, second = plan({}, {})
        self.assertGreater(first["predicted_ms"], self.plan["rounds"])
        self.assertGreaterEqual(first["bound_ms"], first["predicted_ms"] + second["predicted_ms"])
        # Each round takes a millisecond.
        crowd = plan({"count": 500 // self.plan["rounds"] + 1})
        self.assertEqual({task["admitted"] for task in crowd}, {True, False})
        self.write_fleet({}, {"private": False})
        self.refused("all tasks of model 'net' need `private`", "fleet", "plan", "fleet.yaml")

    def export_wide(self, width, *options):
        node, shapes = helper.make_node, {"a": (64, width), "b": (width, 4), "c": (4, 5)}
        save_model(self.folder / "wide.onnx", [node("Flatten", ["x"], ["f"]), node("MatMul", ["f", "a"], ["g"]),
                                               node("MatMul", ["g", "b"], ["h"]), node("MatMul", ["h", "c"], ["y"])],
                   {name: np.full(shape, 0.01, np.float32) for name, shape in shapes.items()}, ["n", 1, 8, 8], ["n", 5])
        return self.export("wide", "wide.onnx", "--shape", "x=1,1,8,8", *options)

    def plan_with_memory(self, node, memory, count=1, code=0):
        site = cluster(address("server"), address("dealer"))
        next(each for each in site["nodes"] if each["name"] == node)["memory"] = memory
        write_json(self.folder / "small.yaml", site)
        self.write_fleet({"count": count, "rate": "1/min"}, site="small.yaml", file="wide.public")
        return self.tideline(*"fleet plan fleet.yaml --profile-time 0.1 -o json".split(), exit_code=code)

    def test_admission_counts_the_memory_of_each_party(self):
        self.export_wide(200)
        for node in ("device", "server", "dealer"):
            refusal = self.plan_with_memory(node, "100kB", code=4).stderr
            number, unit = re.search(rf"would need (\S+) (\w+) on node '{node}'", refusal).groups()
            tasks = json.loads(self.plan_with_memory(node, f"{2.2 * float(number):.1f}{unit}", count=3).stdout)["tasks"]
            self.assertEqual([task["admitted"] for task in tasks], [True, True, False])

    def test_admission_counts_the_layers_before_the_cut_of_a_public_file(self):
        self.assertEqual(self.export_wide(40_000, "--cuts", "3")["hidden_weights"], 20)
        self.assertIn("MB on node 'device'", self.plan_with_memory("device", "10MB", code=4).stderr)

    def test_device_is_killed_within_a_request(self):
        device = self.new_command(*self.run_arguments())
        started = threading.Event()

        def on_round(frame):
            if frame.type == tap.ROUND and started.wait(TIMEOUT_S):
                device.process.kill()

        self.taps["server"].on_frame = on_round
        device.start()
        started.set()
        self.assertEqual(device.process.wait(TIMEOUT_S), -signal.SIGKILL)
        self.taps["server"].on_frame = None
        self.run_private("--in-flight", "3")
        self.check_results()
        self.check_material_is_used_once()

    def test_lines_open_at_once_and_share_a_session(self):
        counter, together = itertools.count(), threading.Barrier(3)

        def on_open(frame):
            if frame.type == tap.OPEN and next(counter) in (1, 2, 3):
                together.wait(TIMEOUT_S)

        self.taps["server"].on_frame = on_open
        self.run_private("--in-flight", "4")
        self.check_results()
        self.assertEqual(len({frame.session for frame in self.taps["server"].of(tap.OPEN)[:4]}), 1)
        self.assertEqual(len({frame.session for frame in self.taps["dealer"].of(tap.CIRCUIT)[:4]}), 1)

    def test_device_waits_for_a_dealer_that_others_have_filled(self):
        self.run_private("--in-flight", "1")
        order = self.taps["dealer"].of(tap.CIRCUIT)[0]
        self.start_node("dealer", "other_dealer", "--dealer", "--memory", "1MB")
        write_json(self.folder / "full.yaml", cluster(address("server"), address("other_dealer")))
        device = self.new_command(*self.run_arguments("net.onnx", "full.yaml"), "--timeout", f"{TIMEOUT_S}s",
                                  ready="are in use (--memory)")
        with contextlib.ExitStack() as others:
            # A deal that no server fetches keeps its memory.
            for _ in range(100):
                other = others.enter_context(contextlib.closing(tap.Client((HOST, PORTS["other_dealer"]), "caller")))
                self.assertEqual(other.call(tap.CIRCUIT, order.meta, order.payload)[0], tap.READY)
                kind, meta, _ = other.call(tap.DEAL)
                if kind == wire.ERROR:
                    break
            self.assertEqual((kind, struct.unpack_from("<H", meta)[0]), (wire.ERROR, OVERLOADED))
            device.start()
        self.assertEqual(device.process.wait(TIMEOUT_S), 0)
        self.check_results()

    def test_only_the_server_gets_its_half_and_only_once(self):
        self.run_private()
        order = self.taps["dealer"].of(tap.CIRCUIT)[0]
        device, server, other = (self.enterContext(contextlib.closing(tap.Client((HOST, PORTS["dealer"]), name, name != "caller")))
                                 for name in ("caller", "server", "other"))

        def error_of(client, ticket):
            kind, meta, _ = client.call(tap.FETCH, ticket)
            return struct.unpack_from("<H", meta)[0] if kind == wire.ERROR else None

        self.assertEqual(device.call(tap.CIRCUIT, order.meta, order.payload[:-1])[0], wire.ERROR)
        self.assertEqual(device.call(tap.DEAL)[0], wire.ERROR)
        self.assertEqual(device.call(tap.CIRCUIT, order.meta, order.payload)[0], tap.READY)
        replaced, ticket = (device.call(tap.DEAL)[1][:32] for _ in range(2))
        self.assertEqual(error_of(server, replaced), NOT_FOUND)
        self.assertEqual([error_of(client, ticket) for client in (device, other, server, server)],
                         [PERMISSION_DENIED, PERMISSION_DENIED, None, NOT_FOUND])

    def test_images_gates_and_events_with_a_later_cut(self):
        self.export("later", "net.onnx", "--config", "net.yaml", "--cuts", "5")
        public = (self.folder / "later.public").read_bytes()
        self.assertEqual([values.tobytes() in public for values in WEIGHTS.values()], [True, False, False])
        write_json(self.folder / "gated.yaml", {**self.config, "gates": [{"cache": "picture", "distance": 0, "max_age": "1h"}]})
        done = self.tideline("run", "later.public", "--private", "--cluster", "site.yaml", "--config", "gated.yaml", "--input",
                             "images", "-n", str(2 * INPUTS), "--warmup", "0", "--events", "-")
        classes = [json.loads(line)["answer"]["classes"][0]["class"] for line in done.stdout.splitlines()]
        self.assertEqual(classes, [int(expected(sample).argmax()) for sample in SAMPLES] * 2)
        retries = sum(map(int, re.findall(r"retries, each with new material: (\d+)", done.stderr)))
        self.assertIn(len(self.taps["server"].attempts()), range(INPUTS, INPUTS + retries + 1))

    def test_sensor_readings(self):
        weights = np.arange(1, 5, dtype=np.float32).reshape(4, 1) * np.float32(2**24)
        save_model(self.folder / "sum.onnx", [helper.make_node("Flatten", ["x"], ["f"]), helper.make_node("MatMul", ["f", "w"], ["y"])],
                   {"w": weights}, [1, 4, 1], [1, 1])
        write_json(self.folder / "sum.yaml", {"input": {"window": {"length": 4, "hop": 4}, "fields": ["a"]}, "values": [{"name": "sum"}]})
        (self.folder / "readings.csv").write_text("a\n" + "".join(f"{i / 2**24}\n" for i in range(8)))
        self.export("sum", "sum.onnx", "--config", "sum.yaml")
        done = self.tideline("run", "sum.public", "--private", "--cluster", "site.yaml", "--config", "sum.yaml", "--input",
                             "readings.csv", "--events", "-")
        self.assertEqual([json.loads(line)["answer"]["values"]["sum"] for line in done.stdout.splitlines()], [20, 60])

    def test_local_trial_equals_fixed_point_inference(self):
        report = self.tideline("local", *self.run_arguments("net.onnx"), "--verify", "--tolerance", "0.001").json()
        self.assertEqual((report["verified"], report["private"]["fixed_point_identical"]), (True, True))
        self.check_results()

    def test_tls_and_its_roles(self):
        self.tideline("trust", "init", "ca")
        for name, role in {"server": "node", "dealer": "node", "device": "caller", "viewer": "observer"}.items():
            self.tideline("trust", "issue", "ca", name, "--role", role, "--out", f"trust-{name}")
        self.start_node("dealer", "other_dealer", "--dealer", "--trust", "trust-dealer")
        self.start_node("server", "other", "--trust", "trust-server", "--private-models", "weights", "--private-dealer",
                        f"dealer={address('other_dealer')}")
        write_json(self.folder / "tls.yaml", cluster(address("other"), address("other_dealer")))
        self.run_private("--trust", "trust-device", site="tls.yaml")
        self.check_results()
        self.refused("needs role caller", *self.run_arguments(site="tls.yaml"), "--trust", "trust-viewer", code=6)
        self.refused("three different certificates", *self.run_arguments(site="tls.yaml"), "--trust", "trust-server", code=6)

    def test_server_keeps_to_its_own_dealer(self):
        self.start_node("mine", "other_dealer", "--dealer")
        write_json(self.folder / "mine.yaml", cluster(address("server_tap"), address("other_dealer"), "mine"))
        self.refused("only with the dealer 'dealer'", *self.run_arguments(site="mine.yaml"), "--dealer", "mine", code=6)
        self.assertFalse(self.taps["server"].of(tap.BEGIN))

    def test_nodes_that_cannot_take_their_role_are_named(self):
        write_json(self.folder / "other.yaml", cluster(address("other"), address("dealer_tap")))
        self.start_node("server", "other", "--dealer")
        self.refused("node 'server' is a dealer", *self.run_arguments("net.onnx", "other.yaml"))
        self.start_node("dealer", "other_dealer")
        write_json(self.folder / "other.yaml", cluster(address("server_tap"), address("other_dealer")))
        self.refused("node 'dealer' is no dealer", *self.run_arguments(site="other.yaml"))

    def test_missing_and_damaged_files(self):
        self.export("second", "net.onnx")
        weights = self.folder / "weights/second.weights"
        weights.write_bytes(weights.read_bytes()[:-40] + bytes(40))
        self.refused("cannot be used", *self.run_arguments("second.public"))
        weights.unlink()
        self.refused("are not installed", *self.run_arguments("second.public"))
        (self.folder / "second.public").write_bytes((self.folder / "net.public").read_bytes()[:-1])
        self.refused("damaged or incomplete", *self.run_arguments("second.public"))
        self.refused("run --private", "inspect", "net.public")

    def test_interrupted_copies_and_failed_plans_leave_the_pair_working(self):
        weights = (self.folder / "weights/net.weights").read_bytes()
        for i in range(8):
            copy = self.folder / f"weights/.net.weights.{i}"
            copy.write_bytes(weights[:100])
            self.addCleanup(copy.unlink)
        for public, hidden in (("missing/net.public", "weights/net.weights"), ("net.public", "missing/net.weights")):
            self.refused("missing/", "plan", "net.onnx", "--private", "--public-out", public, "--weights-out", hidden)
        self.run_private()
        self.check_results()

    def test_plan_replaces_only_files_of_its_own_kind(self):
        (self.folder / "labels.txt").write_text("cat\n")
        for public, hidden, text in (("site.yaml", "new.weights", "the input 'site.yaml'"),
                                     ("new.public", "./net.yaml", "the input 'net.yaml'"),
                                     ("new.public", "net.onnx", "the input 'net.onnx'"),
                                     ("labels.txt", "new.weights", "not a public file"),
                                     ("new.public", "net.public", "not a weights file"),
                                     ("weights/net.weights", "net.public", "not a public file")):
            self.refused(text, "plan", "net.onnx", "--private", "--config", "net.yaml", "--cluster", "site.yaml",
                         "--public-out", public, "--weights-out", hidden)
        self.assertFalse(list(self.folder.glob("new.*")))

    def test_plan_states_the_inputs_that_cannot_overflow(self):
        gain = max(np.abs(WEIGHTS["conv"]).sum((1, 2, 3)).max(), *(np.abs(WEIGHTS[name]).sum(0).max() for name in ("hidden", "last")))
        self.assertEqual(self.plan["max_magnitude"], 2 ** np.floor(np.log2(2**22 / gain)))
        for model in ("net.onnx", "net.public"):
            self.assertIn(f"within +-{self.plan['max_magnitude']:.0f};", self.tideline("plan", model, "--private").stdout)
        for factor, text in ((2, "has an element that is not finite or too large"), (1, "a hidden value of this request")):
            np.save(self.folder / "large.npy", (factor * self.plan["max_magnitude"] * np.sign(SAMPLES[:1, None] - 0.5)).astype("f"))
            self.refused(text, *self.run_arguments(inputs="large.npy"))

    def test_the_worst_input_at_the_safe_magnitude_has_its_result(self):
        random, node = np.random.default_rng(204), helper.make_node
        a, b = (random.normal(size=shape).astype("f") for shape in ((256, 64), (64, 5)))
        save_model(self.folder / "worst.onnx", [node("MatMul", ["x", "a"], ["h"]), node("Relu", ["h"], ["r"]),
                                                node("MatMul", ["r", "b"], ["y"])], {"a": a, "b": b}, [1, 256], [1, 5])
        plan, signs = self.export("worst", "worst.onnx"), np.sign(a[None, :, np.abs(a).sum(0).argmax()])
        worst = plan["safe_magnitude"] * signs
        np.save(self.folder / "worst.npy", worst)
        self.run_private(model="worst.public", inputs="worst.npy")
        np.testing.assert_allclose(np.load(self.folder / "out/output0.npy"), np.maximum(worst @ a, 0) @ b, rtol=1e-3)
        np.save(self.folder / "worst.npy", plan["max_magnitude"] * signs)
        self.refused("a hidden value of this request", *self.run_arguments("worst.public", inputs="worst.npy"))

    def test_small_readings_that_the_graph_standardises(self):
        node, unit = helper.make_node, np.float32(2e-6)
        save_model(self.folder / "small.onnx",
                   [node("Div", ["x", "unit"], ["s"]), node("MatMul", ["s", "last"], ["l"]), node("Sigmoid", ["l"], ["y"])],
                   {"unit": np.array(unit), "last": 10 * WEIGHTS["last"]}, [1, 16], [1, 5])
        self.assertEqual(self.export("small", "small.onnx")["approximations"], [])
        readings = SAMPLES[0, :2].reshape(1, 16)
        np.save(self.folder / "small.npy", unit * readings)
        self.run_private(model="small.public", inputs="small.npy")
        np.testing.assert_allclose(np.load(self.folder / "out/output0.npy"), 1 / (1 + np.exp(-10 * readings @ WEIGHTS["last"])), rtol=1e-3)
        np.save(self.folder / "small.npy", 1e-6 * unit * readings)
        self.refused("too small for fixed point", *self.run_arguments("small.public", inputs="small.npy"))

    def test_verify_judges_by_the_float_model(self):
        # The approximation of Tanh is off by 2 % near zero.
        save_model(self.folder / "tanh.onnx", [helper.make_node("Tanh", ["x"], ["t"]), helper.make_node("Mul", ["t", "two"], ["y"])],
                   {"two": np.array(2, np.float32)}, [1, 1], [1, 1])
        np.save(self.folder / "near.npy", np.full((1, 1), 0.02, np.float32))
        report = self.tideline(*self.run_arguments("tanh.onnx", inputs="near.npy"), "--verify", exit_code=8).json()
        self.assertEqual((report["verified"], report["tolerance"], report["private"]["fixed_point_identical"]), (False, 0.01, True))

    def test_stored_files_of_each_version(self):
        stored = pathlib.Path(__file__).resolve().parent.parent / "stored"
        for version in (1, 2):
            shutil.copy(stored / f"private-{version}/net.weights", self.folder / f"weights/stored{version}.weights")
            done = self.tideline(*self.run_arguments(str(stored / f"private-{version}/net.public")))
            self.check_results()
            self.assertEqual("has no range checks" in done.stderr, version == 1)

    def test_exporters_layouts_and_computed_weights(self):
        node = helper.make_node
        kernel, last = WEIGHTS["conv"], WEIGHTS["hidden"].astype(np.float16)
        save_model(self.folder / "nhwc.onnx",
                   [node("Transpose", ["x"], ["t"], perm=[0, 3, 1, 2]), node("Conv", ["t", "conv"], ["c"]),
                    node("Pad", ["c", "pads"], ["z"]), node("AveragePool", ["z"], ["p"], kernel_shape=[3, 3], strides=[2, 2]),
                    node("Transpose", ["p"], ["q"], perm=[0, 2, 3, 1]), node("Flatten", ["q"], ["f"]),
                    node("Cast", ["half"], ["full"], to=1), node("Transpose", ["full"], ["w"]), node("MatMul", ["f", "w"], ["y"])],
                   {"conv": kernel, "half": last.T, "pads": np.array([0, 0, 1, 0, 0, 0, 0, 1])}, [1, 8, 8, 1], [1, 16])
        self.assertEqual(self.export("nhwc", "nhwc.onnx")["hidden_weights"], kernel.size + last.size)
        np.save(self.folder / "nhwc.npy", SAMPLES[0][None, :, :, None])
        done = self.tideline("run", "nhwc.public", "--private", "--cluster", "site.yaml", "--input", "nhwc.npy", "-n", "1",
                             "--events", "-")
        view = np.lib.stride_tricks.sliding_window_view
        padded = np.pad(np.einsum("yxij,cij->yxc", view(SAMPLES[0], (3, 3)), kernel[:, 0]), ((1, 0), (0, 1), (0, 0)))
        pooled = view(padded, (3, 3), (0, 1))[::2, ::2].mean((3, 4))
        np.testing.assert_allclose(json.loads(done.stdout)["answer"]["outputs"][0]["values"], pooled.ravel() @ last, atol=2e-4)

    def test_unsupported_operator_is_named_with_the_cut_that_avoids_it(self):
        save_classifier(self.folder / "early.onnx", activation="Erf")
        self.assertRegex(self.tideline("plan", "early.onnx", "--private", exit_code=3).stderr, "Erf.*--cuts 2 avoids")
        self.tideline("plan", "early.onnx", "--private", "--cuts", "2")
        save_classifier(self.folder / "late.onnx", last="Erf")
        self.assertRegex(self.tideline("plan", "late.onnx", "--private", exit_code=3).stderr, "Erf.*no later cut")

    def test_weight_on_both_sides_of_the_cut_is_refused(self):
        save_model(self.folder / "tied.onnx", [helper.make_node("MatMul", ["x", "w"], ["h"]), helper.make_node("MatMul", ["h", "w"], ["y"])],
                   {"w": WEIGHTS["last"][:5]}, [1, 5], [1, 5])
        self.refused("'w' is also used before the cut", "plan", "tied.onnx", "--private", "--cuts", "1")

    def test_what_does_not_combine_is_refused_before_anything_is_sent(self):
        for option in (["--adapt"], ["--then", "net.onnx"], ["--codec", "int8"], ["--deadline", "1s"], ["--tiles", "2x2"],
                       ["--result-to", "server"], ["--limit", "latency=1s"], ["--verify"], ["--cuts", "1"]):
            self.refused(option[0], *self.run_arguments(), *option)
        self.refused("three different nodes", *self.run_arguments(), "--server", "dealer")
        self.refused("--dealer needs --private", "run", "net.onnx", "--cluster", "site.yaml", "--dealer", "dealer")
        self.refused("--dealer or --private-models", "node", "--listen", address("other"), "--dealer", "--private-models", "weights",
                     "--private-dealer", f"dealer={address('dealer')}")
        write_json(self.folder / "cached.yaml", {**self.config, "gates": [{"cache": "features", "at": 4}]})
        self.refused("feature caches", *self.run_arguments("net.onnx", inputs="images"), "--config", "cached.yaml")
        write_json(self.folder / "noisy.yaml", {**self.config, "noise": {"after": "p", "mechanism": "laplace", "epsilon": 1, "clip": 1}})
        for model in ("net.onnx", "net.public"):
            self.refused("cannot be used with `noise`", *self.run_arguments(model, inputs="images"), "--config", "noisy.yaml")
        # Never dialled, even without the check: the server uses its own address for the dealer.
        site = cluster(address("server_tap"), address("dealer_tap"))
        site["links"][-1]["address"] = "dealer.invalid:7413"
        write_json(self.folder / "plain.yaml", site)
        self.refused("needs --trust", *self.run_arguments(site="plain.yaml"))
        self.assertFalse(self.taps["server"].of(tap.OPEN) + self.taps["dealer"].of(tap.CIRCUIT))


if __name__ == "__main__":
    unittest.main()
