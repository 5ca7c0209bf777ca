#!/usr/bin/env python3
"""One cluster file serves all gateways: where requests start, and what commands say about it."""
import json
import re
import unittest

import numpy as np
import onnx
from harness import Case, free_port, own_loopback_address, write_json
from onnx import helper, numpy_helper

# Reserved for documentation. Only plans with --measure-here have it, and these contact no node.
ELSEWHERE = "192.0.2.1"


class SourceNode(Case):
    def setUp(self):
        self.use_folder()
        x, y = (helper.make_tensor_value_info(name, 1, [1, 4]) for name in "xy")
        nodes = [helper.make_node("MatMul", [before, "w"], [name], name) for before, name in ("xa", "ay")]
        graph = helper.make_graph(nodes, "m", [x], [y], [numpy_helper.from_array(np.ones((4, 4), "f"), "w")])
        onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8), self.folder / "m.onnx")

    def write_cluster(self, gw1=f"{ELSEWHERE}:1", gw2="127.0.0.1:2", gw3=f"{ELSEWHERE}:3", server="127.0.0.1:4", **keys):
        gateways = {"gw1": gw1, "gw2": gw2, "gw3": gw3}
        write_json(self.folder / "all.yaml", {
            "version": 2,
            "nodes": [*({"name": name, "tier": "edge", "address": address} for name, address in gateways.items()),
                      {"name": "server", "tier": "cloud", "address": server}],
            "links": [{"from": name, "to": "server", "bandwidth": "100Mbit/s", "rtt": "2ms"} for name in gateways], **keys})

    def plan(self, flags="", **options):
        return self.tideline(f"plan m.onnx --cluster all.yaml --measure-here --profile-time 0.02s {flags}", **options)

    def test_a_plan_is_the_same_on_every_host(self):
        for keys, flags, source in (({}, "", "gw1"), ({"source": "gw3"}, "", "gw3"), ({"source": "gw1"}, "--source gw3", "gw3")):
            with self.subTest(keys=keys, flags=flags):
                self.write_cluster(**keys)
                done = self.plan(f"{flags} --plan-out m.plan")
                self.assertEqual(json.loads((self.folder / "m.plan").read_text())["route"][0], source)
                self.assertEqual(re.findall(r"requests start at '(\w+)'", done.stderr), [source])

    def test_a_service_starts_at_the_gateway_of_its_host(self):
        self.write_cluster(gw1="gw1.invalid:1", gw3="gw3.invalid:3",
                           **{name: self.new_node(name).start().address for name in ("gw2", "server")})
        serve = self.new_command("serve m.onnx --cluster all.yaml --split --profile-time 0.02s --listen 127.0.0.1:0",
                                 ready="serving at").start()
        self.wait_for("a split from gw2", lambda: "from gw2 to server" in serve.output)
        self.assertIn("requests start at 'gw2', the node on this host", serve.output)

    def test_a_service_that_cannot_start_names_its_source(self):
        self.write_cluster(gw1="gw1.invalid:1", gw3="gw3.invalid:3",
                           **{name: self.new_node(name).start().address for name in ("gw2", "server")})
        done = self.tideline("serve m.onnx --cluster all.yaml --deadline 0.000001ms --profile-time 0.02s --listen 127.0.0.1:0",
                             exit_code=4)
        self.assertRegex(done.stderr, "no plan meets .*requests start at 'gw2'; --source chooses another node")

    def test_the_verdict_is_for_one_gateway(self):
        self.write_cluster()
        self.assertIn("start and end at gw1", self.tideline("config validate all.yaml").stdout)
        self.assertIn("the node on this host is --source gw2", self.plan().stderr)
        done = self.plan("--source gw2")
        self.assertRegex(done.stderr, "for 'gw2' alone, but 3 nodes .* `tideline fleet plan`")
        self.assertRegex(done.stdout, "tideline run .* --source gw2")
        self.assertNotIn("fleet plan", self.plan("--source server").stderr)

    def test_a_cut_means_the_same_on_each_gateway(self):
        self.write_cluster()
        for name in "gw1", "gw2", "gw3":
            self.plan(f"--source {name} --cuts a --plan-out m.plan")
            parts = json.loads((self.folder / "m.plan").read_text())["segments"]
            self.assertEqual([part["node"] for part in parts], [name, "server"])

    def test_a_cut_without_a_source_counts_from_the_first_node(self):
        pairs = ("gw1", "server"), ("gw2", "server"), ("server", "gw1")
        self.write_cluster(links=[{"from": a, "to": b, "bandwidth": "100Mbit/s", "rtt": "2ms"} for a, b in pairs])
        self.assertIn("from gw1 to server", self.plan("--cuts a").stdout)

    def test_a_sweep_varies_the_first_gateway_on_every_host(self):
        self.write_cluster()
        done = self.tideline("sweep m.onnx --cluster all.yaml --measure-here --profile-time 0.02s --points 2 "
                             "--vary node:gw1:slowdown=1..20")
        self.assertIn("everything on gw1", done.stdout)

    def test_a_wrong_source_is_refused_at_the_start(self):
        self.write_cluster(gw1="127.0.0.1:1", gw3="127.0.0.1:3")
        for command in "plan", "sweep", "run", "serve", "detector":
            self.assertIn("no node 'gw4'", self.tideline(f"{command} m.onnx --cluster all.yaml --source gw4", exit_code=3).stderr)
            self.assertIn("needs --cluster", self.tideline(f"{command} m.onnx --source gw2", exit_code=None).stderr)

    def test_other_gateways_are_not_needed(self):
        host = own_loopback_address()
        running = {name: self.new_node(name).start().address for name in ("gw2", "gw3", "server")}
        self.write_cluster(gw1=f"{host}:{free_port(host)}", **running)
        np.save(self.folder / "x.npy", np.ones((1, 4), "f"))
        done = self.tideline("run m.onnx --input x.npy --cluster all.yaml --source gw2 --split --profile-time 0.02s -n 1 --verify")
        self.assertIn("gw2 -> server", done.stdout)
        self.assertNotIn("gw1", done.output)
        profiled = {name for name in running for _ in self.folder.glob(f"all*/*-{name}-*")}
        self.assertEqual(profiled, {"gw2", "server"})


if __name__ == "__main__":
    unittest.main()
