#!/usr/bin/env python3
"""`serve` under overlapping node faults and edits of its models, while a client keeps asking.

Every result comes from a complete file, none from an older file than the one before, and the metrics count every request.
SEED and ROUNDS in the environment select the sequence.
"""
import concurrent.futures
import json
import os
import pathlib
import random
import shutil
import signal
import struct
import sys
import tempfile
import threading
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "serve"))

import onnx
from harness import Node, own_loopback_address, wait_for
from onnx import TensorProto, helper
from served import Server

REQUEST = {"inputs": [{"name": "x", "shape": [1, 1], "datatype": "FP32", "data": [1]}]}


def model(factor):
    """Its result for REQUEST is the factor."""
    x, y = (helper.make_tensor_value_info(name, TensorProto.FLOAT, [1, 1]) for name in "xy")
    graph = helper.make_graph([helper.make_node("Mul", ["x", "k"], ["y"])], "times", [x], [y],
                              [helper.make_tensor("k", TensorProto.FLOAT, [], struct.pack("<f", factor), raw=True)])
    return helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)]).SerializeToString()


class Chaos(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.write(1, model(1))

    def write(self, version, content):
        path = self.folder / f"models/m/{version}/model.onnx"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)

    def serve(self, *options):
        self.server = Server(self.folder, "--models", "models", *options)
        self.addCleanup(self.server.close)

    def ask(self):
        """The factor, or None for a refusal."""
        reply = self.server.ask("/v2/models/m/infer", REQUEST)
        self.assertIn(reply.status, (200, 503, 504), reply.body)
        return reply.json()["outputs"][0]["data"][0] if reply.status == 200 else None

    def wait_for(self, what, condition):
        wait_for(lambda: "\n".join([what, *self.server.lines[-30:]]), condition)

    def damage(self, version, content):
        seen = len(self.server.lines)
        self.write(version, content)
        self.wait_for("the bad file is not reported",
                      lambda: any("stays in use" in line or "failed to load" in line for line in self.server.lines[seen:]))

    def test_versions_come_and_go_without_a_refusal(self):
        (self.folder / "models/m/2").mkdir()
        self.serve()
        self.assertEqual(self.ask(), 1)
        self.damage(1, model(2)[:40])
        self.assertEqual(self.ask(), 1)
        policy = self.folder / "models/m/config.pbtxt"
        for factor, edit in ((2, lambda: self.write(2, model(2))),
                             (1, lambda: policy.write_text("# latest\nversion_policy: { specific: { versions: [1] } }\n")),
                             (2, policy.unlink),
                             (1, lambda: shutil.rmtree(self.folder / "models/m/2"))):
            edit()
            self.wait_for(f"no switch to {factor}", lambda factor=factor: (self.ask() or self.fail("refused")) == factor)

    def test_external_weights_change_only_with_the_version(self):
        def files(factor):
            folder = self.folder / f"export-{factor}"
            folder.mkdir()
            onnx.save(onnx.load_from_string(model(factor)), str(folder / "model.onnx"), save_as_external_data=True,
                      location="weights.bin", size_threshold=0)
            return (folder / "model.onnx").read_bytes(), (folder / "weights.bin").read_bytes()

        (graph, weights), (next_graph, next_weights) = files(1), files(2)
        self.write(1, graph)
        (self.folder / "models/m/1/weights.bin").write_bytes(weights)
        self.serve()
        self.damage(1, next_graph)
        self.assertEqual(self.ask(), 1)
        self.write(2, next_graph)
        (self.folder / "models/m/2/weights.bin").write_bytes(next_weights)
        self.wait_for("no switch", lambda: self.ask() == 2)

    def test_faults_overlap_edits(self):
        chance = random.Random(int(os.environ.get("SEED", "4")))
        # An address of its own, so that no other test takes the port of a node that is restarted.
        host = own_loopback_address()
        site = [{"name": "near", "tier": "edge", "address": f"{host}:7411"},
                {"name": "far", "tier": "cloud", "address": f"{host}:7412"}]
        links = [{"from": "near", "to": "far", "bandwidth": "1Gbit/s", "rtt": "1ms"}]
        (self.folder / "site.yaml").write_text(json.dumps({"nodes": site, "links": links}))
        self.serve(*"--cluster site.yaml --profile-time 0.1 --timeout 1s --switch-interval 200ms".split())
        self.assertEqual(self.server.ask("/v2/health/ready").status, 503)
        nodes = []
        for node in site:
            nodes.append(Node(node["name"], listen=node["address"], folder=self.folder).start())
            self.addCleanup(nodes[-1].close)
            self.wait_for("not ready", lambda: self.server.ask("/v2/health/ready").status == 200)
        self.wait_for("the late node is not profiled", lambda: list(self.folder.glob("site.yaml.profiles/*-far-*")))
        results, done = [], threading.Event()

        def keep_asking():
            while not done.wait(0.02):
                results.append(self.ask())

        client = self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(keep_asking)
        self.addCleanup(done.set)

        def wait_for_result(factor):
            seen = len(results)
            self.wait_for(f"no result of model {factor}", lambda: factor in results[seen:] or (client.done() and client.result()))

        wait_for_result(1)
        version, rounds = 1, int(os.environ.get("ROUNDS", "2"))
        for factor in range(2, 2 + rounds):
            victim, fault = chance.choice(nodes), chance.choice([signal.SIGKILL, signal.SIGTERM, signal.SIGSTOP])
            version += chance.randrange(2)
            is_repaired_first = chance.random() < 0.5
            print(f"model {factor} as version {version}: {fault.name} for {victim.address}, {is_repaired_first=}", flush=True)
            (victim.signal if fault == signal.SIGSTOP else victim.stop)(fault)
            self.damage(version, model(factor)[:chance.randrange(60)])
            if is_repaired_first:
                self.write(version, model(factor))
                done.wait(chance.uniform(1, 3))
            if fault == signal.SIGSTOP:
                victim.signal(signal.SIGCONT)
            else:
                victim.start()
            if not is_repaired_first:
                wait_for_result(factor - 1)
                self.write(version, model(factor))
            wait_for_result(factor)
        done.set()
        client.result()
        answered = [each for each in results if each is not None]
        self.assertEqual(answered, sorted(answered))
        self.assertEqual(set(answered), set(range(1, 2 + rounds)))
        self.assertEqual(self.server.metric('tideline_requests_total{model="m",outcome="ok"}'), len(answered))
        self.assertEqual(self.server.metric("tideline_requests_total"), len(results))
        print(f"{len(answered)} of {len(results)} requests have a result")


if __name__ == "__main__":
    unittest.main()
