#!/usr/bin/env python3
"""`node --slowdown-profile`. The made-up times are far above the real ones, and are checked only as lower bounds."""
import json
import unittest

from harness import Case, write_json

BLOCK_MS, SLOWDOWN = 10, 3


class SlowdownProfile(Case):
    def test_only_the_segments_of_the_profiled_model_take_its_times(self):
        self.use_folder()
        self.tideline("zoo lenet5 -o net.onnx")
        self.tideline("profile net.onnx --time 1s --out net.json")
        profile = json.loads((self.folder / "net.json").read_text())
        blocks = [block | {"time_ms": BLOCK_MS} for block in profile["blocks"]]
        write_json(self.folder / "slow.json", profile | {"blocks": blocks})
        write_json(self.folder / "other.json", profile | {"cuts": [cut | {"bytes": 1} for cut in profile["cuts"]]})
        other = ("--slowdown", SLOWDOWN, "--slowdown-profile", self.folder / "other.json")
        head = self.new_node("head", *other).start()
        tail = self.new_node("tail", *other, "--slowdown-profile", self.folder / "slow.json").start()
        write_json(self.folder / "site.yaml", {
            "version": 2, "nodes": [{"name": node.name, "tier": "edge", "address": node.address} for node in (head, tail)],
            "links": [{"from": "head", "to": "tail", "bandwidth": "1Gbit/s", "rtt": "1ms"}]})
        self.tideline("run net.onnx --cluster site.yaml --cuts 2 -n 2 --verify --events events.jsonl")
        events = map(json.loads, (self.folder / "events.jsonl").read_text().splitlines())
        self.assertGreater(min(event["latency_ms"] for event in events), SLOWDOWN * BLOCK_MS * (len(blocks) - 3))
        self.assertIn("do not match exactly one --slowdown-profile", head.output)
        self.assertNotIn("--slowdown-profile", tail.output)

    def test_a_head_is_told_from_a_whole_model_with_as_many_blocks(self):
        self.use_folder()
        for model in "lenet5", "ds-cnn":
            self.tideline(f"zoo {model} -o {model}.onnx")
            self.tideline(f"profile {model}.onnx --time 1s --out {model}.json")
        cut = len(json.loads((self.folder / "lenet5.json").read_text())["blocks"])
        nodes = [self.new_node(name, "--slowdown-profile=lenet5.json", "--slowdown-profile=ds-cnn.json").start()
                 for name in ("head", "tail")]
        write_json(self.folder / "site.yaml", {
            "version": 2, "nodes": [{"name": node.name, "tier": "edge", "address": node.address} for node in nodes],
            "links": [{"from": "head", "to": "tail", "bandwidth": "1Gbit/s", "rtt": "1ms"}]})
        self.tideline(f"run ds-cnn.onnx --cluster site.yaml --cuts {cut} -n 2 --verify")
        self.assertNotIn("--slowdown-profile", nodes[0].output)


if __name__ == "__main__":
    unittest.main()
