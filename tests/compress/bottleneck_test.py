"""A bottleneck's cut is profiled, planned and sent with the range codec although nobody names it."""
import json
import unittest
from typing import Any

import onnx
from stripes import StripesCase

FRAME = "--config model.yaml --input frames/000.png"
SITE = {"version": 2, "source": "gateway",
        "nodes": [{"name": "gateway", "tier": "edge", "address": "127.0.0.1:1", "slowdown": 10},
                  {"name": "server", "tier": "cloud", "address": "127.0.0.1:2"}],
        "links": [{"from": "gateway", "to": "server", "bandwidth": "10kbit/s", "rtt": "1ms", "metered": False}]}


class Bottleneck(StripesCase):
    def profile(self, model: str) -> Any:
        self.tideline(f"profile {model} {FRAME} --time 0.1s --out profile.json")
        return json.loads((self.folder / "profile.json").read_text())

    def json_of(self, words: str) -> Any:
        return self.tideline(f"{words} -o json").json()

    def test_other_models_are_not_profiled_with_it(self) -> None:
        self.assertNotIn("raw+range", [codec["name"] for codec in self.profile("model.onnx")["codecs"]])

    def test_the_input_size_is_fixed_because_the_code_fits_no_other(self) -> None:
        model = onnx.load(self.folder / "model.onnx")
        for dim in model.graph.input[0].type.tensor_type.shape.dim[2:]:
            dim.dim_param = "side"
        onnx.save(model, self.folder / "open.onnx")
        words = "--method bottleneck --set epochs=0 --input frames --out fixed.onnx"
        self.assertIn("fixed at", "".join(self.compress(words, model="open.onnx")["notes"]))
        dims = onnx.load(self.folder / "fixed.onnx").graph.input[0].type.tensor_type.shape.dim
        self.assertEqual([dim.dim_param or dim.dim_value for dim in dims], ["n", 1, 16, 16])
        following = (self.folder / "model.yaml").read_text().replace("[16, 16]", "{shortest: 16, longest: 32, multiple: 4}")
        (self.folder / "follow.yaml").write_text(following)
        self.assertIn("size: [WIDTH, HEIGHT]",
                      self.tideline(f"compress open.onnx --config follow.yaml {words}", exit_code=3).stderr)

    def test_plans_runs_and_fleets_choose_it(self) -> None:
        self.compress("--method bottleneck --set bytes=120 --data npy:train --test-data npy:test --out neck.onnx")
        profile = self.profile("neck.onnx")
        sizes = next(codec["bytes"] for codec in profile["codecs"] if codec["name"] == "raw+range")
        cut = 1 + [block["name"] for block in profile["blocks"]].index("bottleneck_code")
        self.assertLess(sizes[cut], min(150, profile["cuts"][cut]["bytes"]))
        # Fixed times, so that plans do not depend on this machine: the gateway can afford only the blocks before the cut.
        for number, block in enumerate(profile["blocks"]):
            block["time_ms"] = 0.01 if number < cut else 50
        for entry in profile["cuts"]:
            entry.update(start_ms=0, end_ms=0)
        for codec in profile["codecs"]:
            codec["encode_ms"] = codec["decode_ms"] = [0.01] * len(profile["cuts"])
        (self.folder / "fixed.json").write_text(json.dumps(profile))
        (self.folder / "site.yaml").write_text(json.dumps(SITE))

        self.tideline(f"plan neck.onnx --cluster site.yaml {FRAME} --measure-here --profile-time 0.1 --profile-out own.json")
        self.assertEqual([codec["name"] for codec in json.loads((self.folder / "own.json").read_text())["codecs"]], ["raw+range"])

        run = f"local run site.yaml neck.onnx {FRAME} --profile fixed.json --tiles off --links none -n 1 --verify"
        report = self.json_of(run)
        # It repeats the frames of the warm-up, so only a packet's head is left.
        self.assertEqual(report["stages"][0]["bytes"], 48)
        self.assertEqual(self.json_of(run + " --cuts bottleneck_code")["stages"][0]["bytes"], 48)
        model = {"name": "neck", "file": "neck.onnx", "config": "model.yaml", "input": "frames/000.png", "profiles": "fixed.json"}
        task = {"name": "door", "model": "neck", "source": "gateway", "rate": "1/s", "deadline": "1.5s"}
        fleet = {"version": 1, "cluster": "site.yaml", "models": [model], "tasks": [task]}
        (self.folder / "fleet.yaml").write_text(json.dumps(fleet))
        self.assertEqual(self.json_of("fleet plan fleet.yaml")["tasks"][0]["codec"], "raw+range")


if __name__ == "__main__":
    unittest.main()
