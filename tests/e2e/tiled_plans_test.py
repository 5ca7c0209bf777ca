"""Tiles are planned, saved and run like any plan, and are not chosen where they cannot hold."""
import json
import random
import struct
import unittest
import zlib

from harness import Case, local_cluster

NODES = ["gateway", "left", "right"]
SITE = {
    "version": 2,
    "source": "gateway",
    "nodes": [{"name": name, "tier": "edge", "address": f"127.0.0.1:{port}"} for port, name in enumerate(NODES, 1)],
    "links": [{"from": "gateway", "to": name, "bandwidth": "1Gbit/s", "rtt": "1ms"} for name in NODES[1:]],
}
CONFIG = {"input": {"size": [32, 32], "channels": "grey"}, "output": {"steps": [{"topk": {"k": 3}}]}}
MODEL = "lenet5.onnx --config model.yaml --input images"
PLAN = "plan --profile slow.json --cluster site.yaml"
RUN = f"run {MODEL} --cluster up.yaml -n 3 --warmup 0 --verify -o json"


def png(seed):
    def chunk(kind, data):
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    noise = random.Random(seed)
    rows = b"".join(b"\0" + noise.randbytes(32) for _ in range(32))
    header = struct.pack(">IIBBBBB", 32, 32, 8, 0, 0, 0, 0)
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", header) + chunk(b"IDAT", zlib.compress(rows)) + chunk(b"IEND", b"")


class TiledPlans(Case):
    @classmethod
    def setUpClass(cls):
        cls.use_folder()
        cls.tideline("zoo lenet5 -o lenet5.onnx")
        cls.write("site.yaml", SITE)
        cls.write("model.yaml", CONFIG)
        (cls.folder / "images").mkdir()
        for number in range(3):
            (cls.folder / f"images/{number}.png").write_bytes(png(number))
        cls.tideline(f"plan {MODEL} --cluster site.yaml --profile-out slow.json --profile-time 0.1")
        # The choice must not depend on this machine: the first convolution takes 300 ms, and all else nothing.
        profile = cls.read("slow.json")
        first = next(block for block in profile["blocks"] if "reach_rows" in block)
        for block in profile["blocks"]:
            block["time_ms"] = 300 if block is first else 0.01
        for cut in profile["cuts"]:
            cut.update(start_ms=0, end_ms=0)
        cls.write("slow.json", profile | {"segment_overhead_ms": 0, "host": "board"})
        cls.enterClassContext(local_cluster("site.yaml", "--links", "none", "--out", "up.yaml", cwd=cls.folder))
        cls.tideline(f"{RUN} --profile slow.json --tiles off --save-output whole")

    @classmethod
    def write(cls, name, value):
        (cls.folder / name).write_text(json.dumps(value))

    @classmethod
    def read(cls, name):
        return json.loads((cls.folder / name).read_text())

    def json(self, arguments):
        return self.tideline(arguments).json()

    def expect_results_of_the_whole(self, folder):
        for number in range(3):
            ours, whole = (self.read(f"{name}/{number}.png/answer.json")["classes"] for name in (folder, "whole"))
            self.assertEqual([one["class"] for one in ours], [one["class"] for one in whole])
            self.assertAlmostEqual(ours[0]["score"], whole[0]["score"], places=4)

    def test_tiles_and_strips_end_at_an_exit(self):
        self.tideline("zoo branchy-lenet -o branchy.onnx")
        self.write("branchy.yaml", CONFIG | {"input": {"size": [28, 28], "channels": "grey"}, "accuracy": 0.9,
                                             "exits": [{"output": "exit1", "accuracy": 0.8}]})
        model = "branchy.onnx --config branchy.yaml --input images"
        self.tideline(f"plan {model} --cluster site.yaml --profile-out branchy.json --profile-time 0.1")
        profile = self.read("branchy.json")
        head = profile["exits"][0]
        segment = {"at": 0, "node": "gateway", "first_block": 0, "last_block": head["after"] + len(head["blocks"]) - 1}
        self.write("early.json", {"version": 3, "planner": "tiles", "exit": "exit1", "route": ["gateway"], "segments": [segment],
                                  "model_sha256": profile["model_sha256"], "chain_sha256": head["chain_sha256"],
                                  "tiling": {"kind": "tiles", "rows": 2, "columns": 2}})

        def scores(options):
            done = self.tideline(f"run {model} --cluster up.yaml -n 1 --warmup 0 --verify --events - {options}")
            return [one["score"] for one in json.loads(done.stdout.splitlines()[0])["answer"]["classes"]]

        profiled = "--profile branchy.json"
        early = scores(f"{profiled} --exit exit1 --tiles off")
        self.assertNotAlmostEqual(early[0], scores(f"{profiled} --tiles 2x2")[0], delta=1e-3)
        for options in ("--plan early.json", f"{profiled} --plan early.json", f"{profiled} --exit exit1 --tiles 2x2",
                        f"{profiled} --exit exit1 --tiles strips"):
            for ours, untiled in zip(scores(options), early, strict=True):
                self.assertAlmostEqual(ours, untiled, delta=2e-4, msg=options)

    def test_the_planner_prefers_tiles_and_saves_them(self):
        plan = self.json(f"{PLAN} --plan-out tiled.json -o json")
        self.assertEqual(plan["tiling"]["nodes"], NODES)
        self.assertEqual(plan["latency_ms"], plan["tiles"]["latency_ms"])
        self.assertEqual(plan["period_ms"], plan["latency_ms"])
        self.assertTrue(100 < plan["latency_ms"] < 200)
        self.assertFalse(plan["do_not_split"])
        self.assertEqual([(one["kind"], one["latency_ms"]) for one in plan["candidates"] if one["chosen"]],
                         [("tiles", plan["latency_ms"])])
        self.assertEqual([row[0] for row in self.tideline(f"{PLAN} -o csv").stdout.splitlines()].count("*"), 1)
        self.assertEqual(self.read("tiled.json")["version"], 3)
        self.assertIn("Divide the image", self.tideline(f"{PLAN} --report plan.html --out figures").stdout)
        self.tideline("config validate tiled.json")
        run = self.json(f"{RUN} --plan tiled.json --profile slow.json --save-output saved")
        self.assertEqual((run["tiling"], run["verified"]), (plan["tiling"], True))
        self.assertAlmostEqual(run["predicted_ms"], plan["latency_ms"], places=3)
        self.expect_results_of_the_whole("saved")
        self.assertIn("leave out --tiles off", self.tideline(f"{RUN} --plan tiled.json --tiles off", exit_code=3).stderr)
        self.assertIn("cannot be used here", self.tideline(f"{PLAN} --compare tiled.json", exit_code=3).stderr)

    def test_tiles_keep_a_limit_that_no_cut_keeps(self):
        self.assertIn("tiling", self.json(f"{PLAN} --limit latency=200ms -o json"))
        self.tideline(f"{PLAN} --limit latency=200ms --tiles off", exit_code=4)
        self.tideline(f"{PLAN} --limit latency=50ms", exit_code=4)
        self.tideline(f"{PLAN} --limit latency=50ms --tiles 2x2", exit_code=4)

    def test_tiles_may_replace_the_plan_for_a_rate(self):
        done = self.tideline(f"{RUN} --profile slow.json --rate 5")
        self.assertIn("tiling", json.loads(done.stdout))
        self.assertNotIn("planned for", done.stderr)

    def test_other_wishes_exclude_tiles(self):
        self.assertNotIn("tiling", self.json(f"{PLAN} --tiles off -o json"))
        self.assertNotIn("tiling", self.json(f"{PLAN} --result-to left -o json"))
        self.assertIn("tiling", self.json(f"{PLAN} --result-to left --tiles 2x2 -o json"))
        planned = [f"{PLAN} -o json {more}" for more in ("--objective upload", "--keep-on-source 4")]
        run = [f"{RUN} --profile slow.json {more}" for more in ("--cuts 4", "--deadline 10s", "--split")]
        for command in planned + run:
            with self.subTest(command):
                self.assertNotIn("tiling", self.json(command))
                self.assertIn("cannot be used with", self.tideline(f"{command} --tiles 2x2", exit_code=3).stderr)
        self.assertIn("--tiles takes auto, off", self.tideline(f"{PLAN} --tiles 0x2", exit_code=3).stderr)

    def test_every_mode_returns_results_and_events(self):
        commands = [f"{RUN} --profile slow.json --tiles {mode}" for mode in ("auto", "2x1", "strips")]
        commands += [f"tiles {MODEL} --cluster up.yaml -n 3 --verify -o json {more}" for more in ("", "--strips")]
        for number, command in enumerate(commands):
            with self.subTest(command):
                report = self.json(f"{command} --save-output out{number} --events events{number}.jsonl")
                self.assertTrue(report["verified"])
                self.assertTrue({"tiling", "in_tiles_ms", "in_strips_ms"} & report.keys())
                self.expect_results_of_the_whole(f"out{number}")
                lines = (self.folder / f"events{number}.jsonl").read_text().splitlines()
                self.assertEqual([json.loads(line)["source"] for line in lines], ["gateway"] * 3)

    def test_a_gate_at_the_source_stands_before_the_tiles(self):
        self.write("gated.yaml", CONFIG | {"gates": [{"filter": "motion"}]})
        run = self.json("run lenet5.onnx --config gated.yaml --input images/0.png --cluster up.yaml --profile slow.json "
                        "-n 4 -o json")
        self.assertIn("tiling", run)
        self.assertGreater(run["gates"][0]["answered"], 0)


if __name__ == "__main__":
    unittest.main()
