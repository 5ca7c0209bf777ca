#!/usr/bin/env python3
"""Several sources share real nodes by work stealing: results, bytes on links, faults, and edits of a running fleet."""
import json
import signal
import unittest

from harness import Case, frozen_costs, own_loopback_address, write_json

CAMERAS = ["cam1", "cam2", "cam3"]
NODES = [*CAMERAS, "gateway"]
TILES = "tiles lenet5.onnx --cluster site.yaml --grid 2x3 --last-block 3 --gateway gateway --verify -o json"
FRAME_BYTES = 32 * 32 * 4


class WorkStealing(Case):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.use_folder()
        host = own_loopback_address()
        addresses = {name: f"{host}:{port}" for port, name in enumerate(NODES, 27451)}
        nodes = [{"name": name, "tier": "device" if name in CAMERAS else "edge", "address": addresses[name]} for name in NODES]
        links = [{"from": a, "to": b, "bandwidth": "1Gbit/s", "rtt": "0.1ms"}
                 for camera in CAMERAS for a, b in ((camera, "gateway"), ("gateway", camera))]
        write_json(self.folder / "site.yaml", {"version": 2, "nodes": nodes, "links": links})
        self.tideline("zoo lenet5 -o lenet5.onnx")
        self.nodes = {name: self.new_node(name, listen=addresses[name]) for name in NODES}

    def start_nodes(self):
        for node in self.nodes.values():
            node.start()

    def tiles(self, words):
        run = self.tideline(f"{TILES} {words}").json()
        self.assertTrue(run["bit_identical"], run)
        for source in run["sources"]:
            self.assertEqual(source["own_tiles"] + source["stolen_tiles"], source["frames"] * run["tiles"])
        return run, {(link["from"], link["to"]): link["sent_bytes"] for link in run["links"]}

    def test_only_stolen_tiles_cross_links(self):
        self.start_nodes()
        alone, links = self.tiles("--sources cam1,cam2 -n 5 --distribution none")
        self.assertEqual(alone["stolen_tiles"], 0)
        self.assertEqual(set(links), {("cam1", "gateway"), ("cam2", "gateway")})
        merged_bytes = links["cam1", "gateway"] // 5

        stolen, links = self.tiles("--sources cam1 -n 20")
        sent = {node["node"]: node["sent_bytes"] for node in stolen["nodes"]}
        self.assertGreater(stolen["stolen_tiles"], 0)
        self.assertEqual(links.pop(("cam1", "gateway")), 20 * merged_bytes + sent["cam2"] + sent["cam3"])
        self.assertEqual(links, {("gateway", thief): sent[thief] for thief in CAMERAS[1:] if sent[thief]})
        self.assertEqual(stolen["simulated"]["frames"], 20)

        shared, links = self.tiles("--sources cam1,cam2 -n 5 --distribution sharing")
        self.assertEqual((links.pop(("cam1", "gateway")), links.pop(("cam2", "gateway"))), (5 * FRAME_BYTES, 5 * FRAME_BYTES))
        self.assertEqual(links, {("gateway", node["node"]): node["sent_bytes"] for node in shared["nodes"] if node["requests"]})

        every, _ = self.tiles("--sources cam1,cam2,cam3 -n 10")
        self.assertEqual([source["frames"] for source in every["sources"]], [10, 10, 10])

    def test_a_default_grid_that_divides_unevenly_gets_a_note(self):
        self.start_nodes()
        for count, words, grid, is_noted in ((2, "", "1x2", False), (3, "", "2x2", True), (4, "", "2x2", False),
                                             (3, "--grid 2x2", "2x2", False), (3, "--grid 1x3", "1x3", False),
                                             (3, "--reuse yes", "2x2", False)):
            nodes = ",".join(NODES[-count:])
            done = self.tideline(f"tiles lenet5.onnx --cluster site.yaml --nodes {nodes} {words} -n 1 --verify -o json")
            self.assertEqual((done.json()["grid"], done.json()["bit_identical"]), (grid, True))
            self.assertEqual("4 tiles do not divide evenly among 3 nodes; --grid 1x3 " in done.stderr, is_noted, done.stderr)

    def test_options_that_cannot_work_are_refused(self):
        plain = "tiles lenet5.onnx --cluster site.yaml"
        for words, code, reason in [("--gateway gateway", 2, "needs --sources"), ("--sources cam1,cam1", 3, "named twice"),
                                    ("--sources cam9", 3, "no node 'cam9'"), ("--sources cam1 --strips", 2, "only tiles"),
                                    ("--sources cam1 --distribution sharing", 3, "--gateway"),
                                    ("--sources cam1,cam2 --save-output out", 2, "work_stealing")]:
            self.assertIn(reason, self.tideline(f"{plain} {words}", exit_code=code).output)

    def write_fleet(self, *sources):
        if not (self.folder / "profile.json").exists():
            self.tideline("plan lenet5.onnx --cluster site.yaml --profile-out profile.json --profile-time 0.1")
            # The tiled part must not depend on this machine: the first convolution takes 6 ms, and all else nothing.
            profile = json.loads((self.folder / "profile.json").read_text())
            for number, block in enumerate(profile["blocks"]):
                block["time_ms"] = 0.01 if number else 6
            for cut in profile["cuts"]:
                cut.update(start_ms=0, end_ms=0)
            write_json(self.folder / "profile.json", profile | {"segment_overhead_ms": 0})
        tasks = [{"name": f"at-{source}", "model": "net", "source": source, "rate": "10/s", "deadline": "30s", "tiles": "2x3",
                  "work_stealing": {"nodes": CAMERAS, "gateway": "gateway"}} for source in sources]
        models = [{"name": "net", "file": "lenet5.onnx", "profiles": "profile.json"}]
        write_json(self.folder / "fleet.yaml", {"version": 1, "cluster": "site.yaml", "models": models, "tasks": tasks})

    def test_local_fleet_verifies_counts_and_simulates(self):
        self.write_fleet("cam1", "cam2")
        words = "local fleet fleet.yaml --duration 1s --links none --verify --simulate --page off -o json"
        trial = self.tideline(words).json()
        for task in trial["tasks"]:
            self.assertEqual((task["verified"], task["failed"]), (True, 0))
            self.assertEqual(task["work_stealing"]["own_tiles"] + task["work_stealing"]["stolen_tiles"], 6 * task["requests"])
            self.assertGreater(task["simulated"]["requests"], 0)

    def wait_for_tasks(self, what, condition):
        def tasks():
            found = self.tideline("fleet status fleet.yaml -o json").json()["tasks"]
            return all(task["state"] == "running" and condition(task) for task in found) and found

        return self.wait_for(what, tasks)

    def wait_for_results(self, what, nodes):
        before = {task["name"]: task["requests"] for task in self.wait_for_tasks(what, lambda task: set(task["nodes"]) == nodes)}
        return self.wait_for_tasks(what, lambda task: task["requests"] >= before[task["name"]] + 5)

    def test_a_fleet_loses_no_frame_while_a_thief_freezes_and_dies(self):
        self.write_fleet("cam1")
        self.start_nodes()
        self.new_command("fleet up fleet.yaml --page off", ready="control at").start()
        self.wait_for_tasks("nothing is stolen", lambda task: task["work_stealing"]["stolen_tiles"] > 0)
        self.write_fleet("cam1", "cam2")
        self.tideline("fleet reload fleet.yaml")
        self.tideline("fleet submit fleet.yaml extra --model net --source cam2 --rate 5/s --deadline 30s --tiles 2x2",
                      "--work-stealing", "{nodes: [cam1, cam3], gateway: gateway}")
        self.assertEqual(len(self.wait_for_results("not all run", set(NODES))), 3)
        self.assertRegex(self.tideline("fleet status fleet.yaml").stdout, r"at-cam1: \d+ of \d+ tiles were stolen")

        self.nodes["cam3"].signal(signal.SIGSTOP)
        self.wait_for_results("frozen", set(NODES) - {"cam3"})
        self.nodes["cam3"].signal(signal.SIGCONT)
        self.wait_for_results("thawed", set(NODES))
        self.nodes["cam3"].stop(signal.SIGKILL)
        for task in self.wait_for_results("killed", set(NODES) - {"cam3"}):
            self.assertEqual((task["failed"], task["dropped"], task["lost"]), (0, 0, 0), task)
            self.assertEqual(task["retries"], 0, "the loss of a thief has aborted requests")


if __name__ == "__main__":
    unittest.main()
