"""The codec h264 on real nodes, the short form of `plan`, and --max-loss."""
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import unittest

import numpy
import onnx.numpy_helper
from harness import BINARY, Case

DIGITS = {"input": {"size": [32, 32], "channels": "grey"}, "output": {"steps": ["softmax"]}}
MODEL = "digits.onnx --config digits.yaml"
PLAN = f"plan {MODEL} --profile-time 0.1"
# The warm-up takes the key frame.
RUN = f"--links none --warmup 1 {MODEL} --input frames -o json"


def site(*names):
    return {"version": 2, "source": names[0],
            "nodes": [{"name": name, "tier": "cloud" if name == "server" else "edge", "address": f"127.0.0.1:{number + 1}",
                       "workers": 2} for number, name in enumerate(names)],
            "links": [{"from": a, "to": b, "bandwidth": "10kbit/s", "rtt": "1ms"} for a, b in zip(names, names[1:], strict=False)]}


def children(pid):
    found = subprocess.run(["grep", "-ls", f"^PPid:.{pid}$", *pathlib.Path("/proc").glob("[0-9]*/status")], capture_output=True,
                           check=False)
    return [int(path.split(b"/")[2]) for path in found.stdout.split()]


class ScaledVideo(Case):
    @classmethod
    def setUpClass(cls):
        cls.use_folder()
        cls.environment = os.environ | {"XDG_CACHE_HOME": str(cls.folder / "cache")}
        for name, value in {"digits": DIGITS, "two": site("gateway", "server"), "three": site("gateway", "relay", "server")}.items():
            (cls.folder / f"{name}.yaml").write_text(json.dumps(value))
        (cls.folder / "frames").mkdir()
        subprocess.run("ffmpeg -nostdin -v error -f lavfi -i testsrc=s=128x128:r=5:d=12 frames/%02d.png clip.mp4".split(),
                       cwd=cls.folder, check=True)
        cls.tideline("zoo lenet5 -o digits.onnx")

    def json_of(self, words):
        return self.tideline(words).json()

    def test_overlapping_requests_cross_one_hop_or_two_as_video(self):
        for cluster, cuts, quality in ("two", "2", "20"), ("three", "2,2", "20"), ("three", "2,2", "qp24"):
            report = self.json_of(f"local run {cluster}.yaml {RUN} --cuts {cuts} --codec h264:{quality} -n 40 --in-flight 4 "
                                  "--verify --tolerance 0.1")
            self.assertGreater(report["max_rel_diff"], 0)
            self.assertEqual([hop["bytes"] < 32 * 32 / 4 for hop in report["stages"][:-1]], [True] * len(cuts.split(",")))

    def test_no_request_is_lost_with_a_decoder(self):
        words = f"local run two.yaml --links none {MODEL} --input frames --cuts 2 --codec h264:20 --rate 20 --duration 200s --events -"
        run = self.spawn(words)
        first = json.loads(run.stdout.readline())
        decoder, = (coder for node in children(run.pid) for coder in children(node)
                    if b"name\0server" in pathlib.Path(f"/proc/{node}/cmdline").read_bytes().replace(b"=", b"\0"))
        os.kill(decoder, signal.SIGKILL)
        self.assertEqual([json.loads(run.stdout.readline())["number"] - first["number"] for _ in range(40)], list(range(1, 41)))

    def test_adaptation_leaves_a_given_codec_and_returns_to_it(self):
        cluster = site("gateway", "server")
        cluster["nodes"][0]["slowdown"] = 1000
        cluster["links"][0]["bandwidth"] = "100Mbit/s"
        subprocess.run("ffmpeg -nostdin -v error -i frames/01.png -s 32x32 small.jpg".split(), cwd=self.folder, check=True)
        (self.folder / "weak.yaml").write_text(json.dumps(cluster))
        (self.folder / "trace.csv").write_text("time,target,state\n0.5s,server,down\n2s,server,up\n")
        words = (f"local run weak.yaml {MODEL} --profile-time 0.1 --input small.jpg --codec h264:20 --adapt --switch-interval 200ms "
                 "--trace trace.csv --warmup 0 --duration 200s -o json")
        run = self.spawn(words, stderr=subprocess.PIPE, env=os.environ | {"XDG_CACHE_HOME": str(self.folder)})
        for route in "to 'everything on gateway'", " in h264:20': ":
            self.assertTrue(any(route in line for line in run.stderr), route)
        run.send_signal(signal.SIGINT)
        self.assertEqual(json.loads(run.communicate()[0])["failed"], 0)

    def test_video_needs_an_image_and_a_rate_factor(self):
        self.assertIn("holds no image", self.tideline(f"local run two.yaml {RUN} --cuts 4 --codec h264:20", exit_code=3).stderr)
        self.assertIn("h264:CRF", self.tideline(f"local run two.yaml {RUN} --cuts 2 --codec h264:52", exit_code=2).stderr)
        self.assertIn("h264:qpN", self.tideline(f"local run two.yaml {RUN} --cuts 2 --codec h264:qp9", exit_code=2).stderr)

    def test_plan_needs_no_cluster_file_and_stays_exact(self):
        done = self.tideline(f"{PLAN} --input clip.mp4 --bandwidth 1kbit/s")
        self.assertRegex(done.stdout, "^Best: everything on gateway")
        self.assertIn("--max-loss", done.stderr)
        options = self.json_of(f"{PLAN} --input clip.mp4 --bandwidth 1Gbit/s --slowdown 100000 -o json")["options"]
        self.assertEqual(options[0]["option"], "everything on server")
        self.assertIsNone(options[0]["agreement"], "its frames become JPEG files")
        self.assertEqual({option["agreement"] for option in options}, {1, None})

    def test_a_black_start_does_not_set_the_size_of_frames(self) -> None:
        (self.folder / "faded").mkdir()
        for output in "faded/%02d.png", "faded.mp4":
            subprocess.run(f"ffmpeg -nostdin -v error -r 5 -i frames/%02d.png -vf fade=in:8:1 {output}".split(), cwd=self.folder,
                           check=True)
        for sources in ("faded", "frames"), ("faded.mp4", "clip.mp4"):
            plans = (self.json_of(f"{PLAN} --input {source} --bandwidth 1Gbit/s --slowdown 100000 -o json") for source in sources)
            faded, usual = (plan["options"][0]["upload_bytes"] for plan in plans)
            self.assertAlmostEqual(faded / usual, 1, delta=0.25, msg=sources)

    def test_a_budget_is_measured_once_and_then_planned_and_run(self):
        # Fixed times, so that plans do not depend on this machine: the gateway can afford the input steps and no layer.
        self.tideline(f"profile {MODEL} --input frames/01.png --time 0.1s --out server.json")
        profile = json.loads((self.folder / "server.json").read_text())
        for block in profile["blocks"][2:]:
            block["time_ms"] = 5000
        (self.folder / "gateway.json").write_text(json.dumps(profile))
        budget = "--max-loss 20% --profile gateway=gateway.json --profile server=server.json"
        plan = f"{PLAN} --input frames --cluster two.yaml {budget} -o json"
        first = self.tideline(plan)
        self.assertRegex(first.stderr, r"(?s)measured \d+ lossy options.*libx264 \(.*GPL")
        options = json.loads(first.stdout)["options"]
        self.assertIn("h264", options[0]["option"])
        self.assertGreaterEqual(min(option["agreement"] for option in options), 0.8)
        run = self.tideline(f"local run two.yaml {RUN} {budget} -n 20")
        self.assertNotIn("lossy options", run.stderr)
        self.assertLess(json.loads(run.stdout)["stages"][0]["bytes"], 150)
        measured_here = self.json_of(f"{PLAN} --input frames --cluster two.yaml --max-loss 20% -o json")["options"]
        self.assertIn("int8: everything on gateway", [option["option"] for option in measured_here])

    def test_neither_images_nor_the_mean_scene_leave_a_source_that_keeps_its_input(self):
        done = self.tideline(f"{PLAN} --input frames --cluster two.yaml --max-loss 20% --keep-on-source 3")
        stored = pathlib.Path(done.stderr.partition("kept for a day in ")[2].splitlines()[0], "options.json")
        self.assertNotRegex(stored.read_text(), "jpeg|h264")
        means = [onnx.numpy_helper.to_array(weight) for file in stored.parent.glob("*.onnx")
                 for weight in onnx.load(file).graph.initializer if weight.name.startswith("bottleneck_mean")]
        self.assertEqual({numpy.ptp(mean, axis=(2, 3)).max() for mean in means}, {0})

    def test_few_frames_cannot_prove_a_small_budget(self):
        options = self.json_of(f"{PLAN} --input clip.mp4 --bandwidth 10kbit/s --max-loss 0.5% -o json")["options"]
        self.assertEqual([option for option in options if ":" in option["option"]], [])

    def test_a_budget_that_cannot_work_is_refused(self):
        plan = f"{PLAN} --cluster two.yaml --input"
        for words, code, message in ((f"{plan} frames --max-loss 0.03", 2, "such as 3%"),
                                     (f"{plan} frames/01.png --max-loss 3%", 3, "at least 40 frames"),
                                     (f"{plan} frames --max-loss 3% --limit leakage=0.5", 3, "original model only"),
                                     (f"{plan} frames --bandwidth 1Mbit/s", 2, "replaces --cluster")):
            with self.subTest(words):
                self.assertIn(message, self.tideline(words, exit_code=code).stderr)

    def test_a_bottleneck_is_fitted_without_the_training_program(self):
        # Beside `bin`, so that the copy finds the same libraries.
        alone = self.enterContext(tempfile.TemporaryDirectory(dir=pathlib.Path(BINARY).parents[1]))
        program = shutil.copy(BINARY, alone)
        words = f"compress {MODEL} --input frames --method bottleneck --out neck.onnx -o json"
        self.assertIn("is not installed", self.tideline(f"{words} --set epochs=1", exit_code=3, program=program).stderr)
        self.assertIn("principal components", self.tideline(words, exit_code=0, program=program).stdout)


if __name__ == "__main__":
    unittest.main()
