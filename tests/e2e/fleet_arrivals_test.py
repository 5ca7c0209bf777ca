#!/usr/bin/env python3
"""Tasks arrive at a full server on real nodes. The profiles are made up, so the host's speed decides nothing."""
import json
import unittest

from harness import Case, frozen_costs, write_json

GATEWAYS = [f"g{n}" for n in range(5)]
# At 2 requests a second the server fits two whole models, and a gateway none.
WHOLE_MS = {"server": 200, "gateway": 600}


class FleetArrivals(Case):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.use_folder()
        self.tideline("zoo lenet5 -o net.onnx")
        self.tideline("profile net.onnx --time 1s --out net.json")
        profile = json.loads((self.folder / "net.json").read_text())
        # Without the last one there are no replicas on the gateways.
        self.cuts = list(range(len(profile["blocks"])))
        for role, whole_ms in WHOLE_MS.items():
            blocks = [block | {"time_ms": whole_ms / len(self.cuts)} for block in profile["blocks"]]
            write_json(self.folder / f"{role}.json", profile | {"blocks": blocks, "whole_ms": whole_ms})
        nodes = [{"name": name, "tier": "cloud" if name == "server" else "edge", "workers": 1,
                  "address": self.new_node(name, "--workers", 1).start().address} for name in (*GATEWAYS, "server")]
        links = [{"from": name, "to": "server", "bandwidth": "1Gbit/s", "rtt": "1ms", "metered": False} for name in GATEWAYS]
        write_json(self.folder / "site.yaml", {"version": 2, "nodes": nodes, "links": links, "source": "g0"})
        profiles = dict.fromkeys(GATEWAYS, "gateway.json") | {"server": "server.json"}
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "site.yaml", "models": [{"name": "net", "file": "net.onnx", "profiles": profiles}],
            "events": [{"file": "events.jsonl"}],
            "tasks": [{"name": "g0", "model": "net", "source": "g0", "rate": "2/s", "deadline": "60s",
                       "allowed_cuts": self.cuts}]})
        self.new_command("fleet up fleet.yaml --dashboard off --switch-interval 0.5s", ready="1 of 1 tasks").start()

    def tasks(self):
        return {task["name"]: task for task in self.tideline("fleet status fleet.yaml -o json").json()["tasks"]}

    def wait_for_results(self):
        before = self.tasks()
        self.wait_for("no new results",
                      lambda: all(task["requests"] > before[name]["requests"] + 1 for name, task in self.tasks().items()))
        self.assertEqual({(task["state"], task["dropped"]) for task in self.tasks().values()}, {("running", 0)})

    def test_cuts_deepen_and_relax_without_losing_a_frame(self):
        self.wait_for_results()
        self.assertEqual(self.tasks()["g0"]["cut"], "the input")
        for name in GATEWAYS[1:]:
            reply = self.tideline(f"fleet submit fleet.yaml {name} --model net --source {name} --rate 2/s --deadline 60s -o json",
                                  "--allowed-cuts", ",".join(map(str, self.cuts))).json()
            self.assertEqual(reply["tasks"][0]["evicted"], [])
        self.wait_for_results()
        self.assertNotEqual(self.tasks()["g0"]["cut"], "the input")
        for name in GATEWAYS[1:]:
            self.tideline(f"fleet remove fleet.yaml {name}")
        self.wait_for("the cut stays deep", lambda: self.tasks()["g0"]["cut"] == "the input")
        self.wait_for_results()
        events = map(json.loads, (self.folder / "events.jsonl").read_text().split("\n")[:-1])
        frames = [event["number"] for event in events if event["task"] == "g0"]
        self.assertEqual(frames, list(range(frames[0], frames[-1] + 1)))


if __name__ == "__main__":
    unittest.main()
