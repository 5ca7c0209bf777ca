"""What may leave a source, judged by the bytes that a server receives; and recordings that are analysed in full."""
import hashlib
import json
import re
import shutil
import signal
import subprocess
import unittest
import urllib.error
import urllib.request

import numpy
import onnx
from noise_test import NOISE, RANDOM, SECRET, NoiseTest, write_model
from onnx import helper
from PIL import Image

FRAMES = 24
PAUSED_MS = [100 * k + 45_000 * (k >= 4) for k in range(FRAMES)]
QUICK = "--profile-time 0.1"
WEIGHTS = {"w": RANDOM.normal(size=(64, 64))}


class Site(NoiseTest):
    def setUp(self):
        super().setUp()
        self.start_site(["camera"], ["server"], slowdown=1)
        self.site = json.loads((self.folder / "site.yaml").read_text())

    def make_the_server_profile(self):
        """Nodes of one kind share a profile if they have the same host name."""
        self.site["nodes"][0]["address"] = self.site["nodes"][0]["address"].replace("127.0.0.1", "localhost")
        self.write("site.yaml", self.site)

    def events(self, name="events.jsonl"):
        path = self.folder / name
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def write_fleet(self, model, **task):
        self.write("fleet.yaml", {
            "version": 1, "cluster": "site.yaml", "models": [{"name": "m", "file": "m.onnx", **model}],
            "events": [{"file": "events.jsonl"}],
            "tasks": [{"name": "door", "model": "m", "source": "camera", "rate": "20/s", "deadline": "60s", **task}]})


class Arrays(Site):
    def setUp(self):
        super().setUp()
        write_model(self.folder / "m.onnx", [("MatMul", ["x", "w"], "front"), ("Cos", ["front"], "mid"), ("Neg", ["mid"], "y")],
                    [1, 64], WEIGHTS)
        numpy.save(self.folder / "x.npy", SECRET)

    def has_leaked(self):
        return self.relays["server"].has_seen(SECRET[0, :4].tobytes())

    def test_no_command_sends_the_sample_for_a_profile(self):
        self.make_the_server_profile()
        model = "m.onnx --input x.npy --cluster site.yaml"
        self.write_fleet({"input": "x.npy"})
        for command in (f"run {model} {QUICK} -n 1 --split --keep-on-source 1", f"plan {model} {QUICK}",
                        f"profile {model} --time 0.1s", f"fleet plan fleet.yaml {QUICK}"):
            self.relays["server"].sent.clear()
            shutil.rmtree(self.folder / "site.yaml.profiles", ignore_errors=True)
            self.tideline(command)
            self.assertTrue(list(self.folder.glob("site.yaml.profiles/*-server-*")), command)
            self.assertFalse(self.has_leaked(), command)
        self.tideline(f"run {model} -n 1 --cuts 0")
        self.assertTrue(self.has_leaked(), "the relay would not notice a leak")

    def test_the_profile_of_a_node_has_the_sizes_and_errors_of_the_real_sample(self):
        def results(path):
            profile = json.loads(path.read_text())
            return [[cut["bytes"] for cut in profile["cuts"]],
                    *({key: value for key, value in codec.items() if not key.endswith("_ms")} for codec in profile["codecs"])]

        self.make_the_server_profile()
        write_model(self.folder / "m.onnx", [("Floor", ["x"], "front"), ("NonZero", ["front"], "places"),
                                             ("Cast", ["places"], "y", {"to": onnx.TensorProto.FLOAT})], [1, 64], {})
        command = "profile m.onnx --input x.npy --time 0.1s --codecs fp16,int8c,int8c+zstd,raw+zstd"
        self.tideline(f"{command} --cluster site.yaml")
        self.tideline(f"{command} --out here.json")
        self.assertFalse(self.has_leaked())
        (there,) = self.folder.glob("site.yaml.profiles/*-server-*")
        self.assertEqual(results(there), results(self.folder / "here.json"))

    def test_the_profile_of_a_node_has_the_time_that_the_real_sample_takes(self):
        """Only the real sample has scores above the threshold, and comparing its boxes takes hundreds of times as long."""
        corners = RANDOM.uniform(0, 500, (1, 4000, 2))
        write_model(self.folder / "m.onnx",
                    [("MatMul", ["x", "w"], "scores"), ("NonMaxSuppression", ["boxes", "scores", "most", "overlap", "least"], "kept"),
                     ("Cast", ["kept"], "y", {"to": onnx.TensorProto.FLOAT})], [1, 1, 64],
                    {"w": RANDOM.random((64, 4000)), "boxes": numpy.concatenate([corners, corners + 10], 2),
                     "most": numpy.array([4000]), "overlap": numpy.array([0.5]), "least": numpy.array([100.0])})
        numpy.save(self.folder / "x.npy", numpy.full((1, 1, 64), 9, numpy.float32))
        self.tideline("profile m.onnx --input x.npy --cluster site.yaml --time 0.1s --node server")
        (path,) = self.folder.glob("site.yaml.profiles/*-server-*")
        product, suppression, cast = (block["time_ms"] for block in json.loads(path.read_text())["blocks"])
        self.assertGreater(suppression, 10 * (product + cast))

    def test_a_task_does_not_warm_up_with_the_frames_of_another(self):
        numpy.save(self.folder / "ones.npy", numpy.ones_like(SECRET))
        self.write_fleet({"input": "x.npy", "frames": "stdin"}, allowed_cuts=[0])
        fleet = self.spawn(f"fleet up fleet.yaml {QUICK}", log="run.log", stdin=subprocess.PIPE)
        fleet.stdin.buffer.write((self.folder / "ones.npy").read_bytes())
        fleet.stdin.flush()
        self.assertIn("server", self.wait_until(fleet, self.events)[0]["nodes"])
        self.assertFalse(self.has_leaked())

    def test_a_node_deletes_the_samples_in_its_store(self):
        self.nodes["server"].stop()
        stored = {}
        for name in ("x.npy", "m.onnx"):
            content = (self.folder / name).read_bytes()
            stored[name] = self.folder / f"server/{hashlib.sha256(content).hexdigest()}.segment"
            stored[name].write_bytes(content)
        self.new_node("server").start()
        self.assertEqual([name for name, path in stored.items() if path.exists()], ["m.onnx"])

    def write_two_inputs(self, nodes, **default):
        write_model(self.folder / "m.onnx", nodes, [1, 64], WEIGHTS | default)
        model = onnx.load(self.folder / "m.onnx")
        model.graph.input.append(helper.make_tensor_value_info("z", onnx.TensorProto.FLOAT, [1, 64]))
        onnx.save(model, self.folder / "m.onnx")
        numpy.save(self.folder / "ones.npy", numpy.ones_like(SECRET))

    def kept_blocks(self, options):
        plan = self.tideline(f"plan m.onnx --cluster site.yaml --measure-here {QUICK} {options} -o json").json()
        return int(re.search(r"the first (\d*) ?blocks? must stay", plan["candidates"][1]["infeasible"])[1] or 1)

    def test_only_features_cross_the_cut_behind_the_kept_blocks(self):
        weights = WEIGHTS | {"mean": RANDOM.normal(size=(1, 64)), "colours": numpy.eye(2), "pairs": numpy.array([32, 2]),
                             "row": numpy.array([1, 64])}
        for kept, nodes in (
                (2, [("Sub", ["x", "mean"], "in")]),
                (4, [("Reshape", ["x", "pairs"], "a"), ("MatMul", ["a", "colours"], "b"), ("Reshape", ["b", "row"], "in")]),
                (4, [("Neg", ["x"], "a"), ("MatMul", ["a", "w"], "b"), ("Add", ["a", "b"], "in")])):
            write_model(self.folder / "m.onnx", [*nodes, ("MatMul", ["in", "w"], "front"), ("Cos", ["front"], "y")], [1, 64], weights)
            self.assertEqual(self.kept_blocks("--cut-width 2 --keep-on-source input"), kept, nodes)
        self.assertEqual(self.kept_blocks("--cut-width 2 --keep-on-source 5"), 5)
        write_model(self.folder / "m.onnx", [("Sin", ["x"], "front"), ("Cos", ["front"], "y")], [1, 64], {})
        self.assertEqual(self.kept_blocks("--keep-on-source front"), 2)
        done = self.tideline(f"run m.onnx --cluster site.yaml {QUICK} -n 1 --split --keep-on-source input", exit_code=4)
        self.assertIn("no cut is left for a split", done.stderr)

    def test_a_convolution_with_a_fixed_filter_is_no_learned_layer(self):
        haar = numpy.kron(numpy.eye(3), numpy.kron([[1, 1], [1, -1]], [[1, 1], [1, -1]])) / 2
        waves = numpy.cos(numpy.pi * numpy.outer(range(4), numpy.arange(4) + 0.5) / 4)
        cosines = numpy.kron(waves, waves).reshape(16, 1, 4, 4) * numpy.reshape([0.299, 0.587, 0.114], (3, 1, 1))
        sobel = numpy.outer([1.0, 2, 1], [1, 0, -1])
        edges = numpy.stack([[each] * 3 for each in (sobel, sobel.T, -sobel, -sobel.T)])
        for kept, fixed in ((2, numpy.eye(12).reshape(12, 3, 2, 2)), (2, RANDOM.normal(size=(3, 3, 2, 2))), (2, edges), (2, cosines),
                            (2, numpy.tile(haar, (2, 1)).reshape(24, 3, 2, 2)), (1, RANDOM.normal(size=(12, 3, 2, 2)))):
            nodes = [("Conv", ["x", "fixed"], "pixels", {"strides": [2, 2]}), ("Conv", ["pixels", "w"], "front"), ("Cos", ["front"], "y")]
            write_model(self.folder / "m.onnx", nodes, [1, 3, 8, 8], {"fixed": fixed, "w": RANDOM.normal(size=(8, len(fixed), 1, 1))})
            self.assertEqual(self.kept_blocks("--keep-on-source input"), kept, fixed.shape)

    def test_a_second_input_stays_until_a_learned_layer_has_read_it(self):
        nodes = [("MatMul", ["x", "w"], "front"), ("Mul", ["front", "z"], "both"), ("MatMul", ["both", "w"], "mid"),
                 ("Neg", ["mid"], "y")]
        self.write("constant.yaml", {"constants": {"z": 1}})
        self.make_the_server_profile()
        for default in ({}, {"z": 0 * SECRET}):
            self.write_two_inputs(nodes, **default)
            options = "--cut-width 2 --input x=ones.npy --keep-on-source 1"
            done = self.tideline(f"run m.onnx {options} --input z=x.npy --cluster site.yaml {QUICK} -n 1 --split --verify")
            self.assertIn("the layers through mid stay on the source", done.stdout + done.stderr)
            self.assertFalse(self.has_leaked())
            self.assertEqual(self.kept_blocks(f"{options} --config constant.yaml"), 1)

    def test_a_value_that_replaces_a_default_obeys_the_noise(self):
        self.make_the_server_profile()
        self.write("noise.yaml", {"noise": NOISE})
        run = f"run m.onnx --config noise.yaml --input x=ones.npy --input z=x.npy --cluster site.yaml {QUICK} -n 1 --split"
        self.write_two_inputs([("Sub", ["x", "z"], "front"), ("Neg", ["front"], "y")], z=0 * SECRET)
        self.tideline(run)
        self.assertTrue(list(self.folder.glob("site.yaml.profiles/*-server-*")))
        self.write_two_inputs([("Sin", ["x"], "front"), ("Abs", ["z"], "size"), ("Sub", ["front", "size"], "y")], z=0 * SECRET)
        self.refused(run, "'z' would reach the layer 'y' without noise")
        self.assertFalse(self.has_leaked())

    def test_listed_and_submitted_tasks_on_a_server_send_it_features(self):
        write_model(self.folder / "m.onnx", [("Abs", ["x"], "same"), ("MatMul", ["same", "w"], "front"), ("Neg", ["front"], "y")],
                    [1, 64], WEIGHTS)
        self.write_fleet({"input": "x.npy"}, keep_on_source="input", node="server")
        fleet = self.spawn(f"fleet up fleet.yaml {QUICK} --dashboard off", log="run.log")
        self.wait_until(fleet, self.events)
        self.tideline("fleet submit fleet.yaml yard --model m --source camera --rate 20/s --deadline 60s --node server "
                      "--keep-on-source input")
        self.wait_until(fleet, lambda: any(event["task"] == "yard" for event in self.events()))
        self.assertEqual({tuple(event["nodes"]) for event in self.events()}, {("camera", "server")})
        self.assertFalse(self.has_leaked())

    def test_a_cloud_is_the_source_only_by_name(self):
        self.write("noise.yaml", {"noise": NOISE})
        cloud_first = {"version": 2, "nodes": self.site["nodes"][::-1], "links": self.site["links"]}
        self.write("site.yaml", cloud_first)
        run = f"run m.onnx --input x.npy --cluster site.yaml {QUICK} -n 1"
        for options in ("--config noise.yaml", "--config noise.yaml --cuts 4", "--keep-on-source 1"):
            self.refused(f"{run} {options}", "names no `source`")
        self.assertFalse(self.has_leaked())
        self.write("site.yaml", {**cloud_first, "source": "server"})
        self.tideline(f"{run} --config noise.yaml")

    def test_noise_above_a_model_counts_unless_it_is_another_models(self):
        below = ["deep/runs/detect/train/weights/best.onnx", "named/onnx/model.onnx", "beside/onnx/model.onnx",
                 "twin/int8/model.onnx", "twin/onnx/model_int8.onnx", "faces/v2/model.onnx", "faces/v3/onnx/model.onnx",
                 "faces/version_4/model.onnx", "twin/model_int8.onnx", "own/door_int8.onnx", "own/small/door.q8.onnx"]
        for model in (*below, "twin/model.onnx", "pair/faces.onnx", "pair/faces-int8.onnx", "pair/more/cars.onnx",
                      "faces/v1/model.onnx", "own/door.onnx", "own/doorbell.onnx"):
            (self.folder / model).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(self.folder / "m.onnx", self.folder / model)
        for name in ("deep/model", "named/named", "beside", "twin/model", "pair/model", "faces/v1/model", "own/door"):
            self.write(f"{name}.yaml", {"noise": NOISE})
        self.write("pair/more/cars.yaml", {"version": 1})
        for model in below:
            self.refused(f"run {model} --cluster site.yaml --input x.npy --cuts 0", "`noise: off`")
        for model in ("pair/more/cars.onnx", "own/doorbell.onnx"):
            self.tideline(f"run {model} --cluster site.yaml --cuts 0 -n 1")

    def test_noise_in_a_second_document_is_not_ignored(self):
        for marker in ("---", "..."):
            (self.folder / "m.yaml").write_text(f"version: 1\n{marker}\nnoise: {json.dumps(NOISE)}\n")
            self.refused("run m.onnx --cluster site.yaml --input x.npy --cuts 0", "noise")
            self.refused("run m.onnx --config m.yaml --cluster site.yaml --input x.npy --cuts 0", f"`{marker}`")
        self.assertFalse(self.has_leaked())
        self.write("m.yaml", {"noise": NOISE})
        self.assertIn("epsilon", self.tideline("config validate m.yaml").stdout)

    def test_files_that_disagree_about_noise_are_refused(self):
        noisy, plain, off = {"noise": NOISE}, {"version": 1}, {"noise": "off"}
        nested = ["hub/onnx/model.onnx", "hub/onnx/model_int8.onnx", "hub/export/int8/model.onnx", "hub/weights/best.onnx"]
        models = ["flat.onnx", "top/1/model.onnx", "own/1/model.onnx", "other/1/model.onnx", "other/2/model.onnx",
                  "off/1/model.onnx", "all/1/model.onnx", *nested]
        configs = {"model.yaml": noisy, "flat.yaml": plain, "own/model.yaml": noisy, "own/1/model.yaml": plain,
                   "other/1/model.yaml": noisy, "other/2/model.yaml": plain, "off/model.yaml": noisy, "off/1/model.yaml": off,
                   "all/model.yaml": noisy, "hub/model.yaml": noisy}
        for model in models:
            (self.folder / "models" / model).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(self.folder / "m.onnx", self.folder / "models" / model)
        for name, config in configs.items():
            self.write(f"models/{name}", config)
        for model in ("flat.onnx", "top/1/model.onnx", "own/1/model.onnx", "other/2/model.onnx", *nested):
            self.refused(f"run models/{model} --cluster site.yaml --input x.npy --cuts 0", "`noise: off`")
        self.assertFalse(self.has_leaked())
        self.tideline("run models/off/1/model.onnx --cluster site.yaml --cuts 0 -n 1")
        server = self.spawn("serve --models models --cluster site.yaml --listen 127.0.0.1:0 --profile-time 0.1s", log="run.log")
        address = server.stdout.readline().split()[-1].removeprefix("http://")

        def reply(model):
            tensor = {"inputs": [{"name": "x", "shape": [1, 64], "datatype": "FP32", "data": [0] * 64}]}
            request = urllib.request.Request(f"http://{address}/v2/models/{model}/infer", json.dumps(tensor).encode())
            try:
                with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60):
                    return "served"
            except urllib.error.HTTPError as error:
                with error:
                    text = error.read().decode()
                return None if "is loading" in text else "refused"

        expected = {"flat": "refused", "top": "refused", "own": "refused", "other/versions/2": "refused",
                    "other/versions/1": "served", "off": "served", "all": "served"}
        self.assertEqual({model: self.wait_until(server, lambda model=model: reply(model)) for model in expected}, expected)
        self.assertEqual((self.folder / "run.log").read_text().count("no noise is added"), 4)


class Recordings(Site):
    """Frame k is a texture around the grey level 40 + 7k, and the model's result gives that level."""

    def setUp(self):
        super().setUp()
        write_model(self.folder / "m.onnx", [("Conv", ["x", "mean"], "front"), ("Flatten", ["front"], "flat"), ("Abs", ["flat"], "y")],
                    [1, 1, 32, 32], {"mean": RANDOM.normal(1, 0.01, (4, 1, 32, 32)) / 1024})
        self.write("m.yaml", {"input": {"size": [32, 32], "channels": "grey"}})
        texture = RANDOM.integers(-20, 21, (48, 64))
        for k in range(FRAMES):
            Image.fromarray((texture + 40 + 7 * k).astype(numpy.uint8)).save(self.folder / f"{k:02}.png")
        # No node keeps up with 1,000 frames a second.
        subprocess.run("ffmpeg -v error -framerate 1000 -i %02d.png -pix_fmt yuv420p -c:v mpeg4 -q 2 -bf 2 clip.mp4".split(),
                       cwd=self.folder, check=True, stdin=subprocess.DEVNULL)

    def assert_every_frame_in_order(self):
        events = self.events()
        levels = [255 * numpy.ravel(event["answer"]["outputs"][0]["values"])[0] for event in events]
        self.assertEqual([round((level - 40) / 7) for level in levels], list(range(FRAMES)))

    def test_a_split_run_has_every_frame_and_the_server_sees_none(self):
        self.make_the_server_profile()
        report = self.tideline(
            f"run m.onnx --config m.yaml --cluster site.yaml --input clip.mp4 {QUICK} --keep-on-source input --split "
            "--in-flight 2 --verify --events events.jsonl -o json").json()
        self.assertEqual((report["requests"], report["dropped"]), (FRAMES, 0))
        self.assertEqual({tuple(event["nodes"]) for event in self.events()}, {("camera", "server")})
        self.assert_every_frame_in_order()
        # The only image that the server has is the synthetic sample, which is the same for any video.
        subprocess.run("ffmpeg -v error -i clip.mp4 -vf negate other.mp4".split(), cwd=self.folder, check=True,
                       stdin=subprocess.DEVNULL)
        self.assertEqual(self.images_sent(), 1)
        shutil.rmtree(self.folder / "site.yaml.profiles")
        self.tideline(f"run m.onnx --config m.yaml --cluster site.yaml --input other.mp4 {QUICK} --keep-on-source front -n 1")
        self.assertEqual(self.images_sent(), 1)

    def write_detector(self, **config):
        """It finds the same box in every frame."""
        box = numpy.array([[[4, 4, 20, 20, 0.9, 0]]])
        write_model(self.folder / "d.onnx", [("GlobalAveragePool", ["x"], "front"),
                                             ("ReduceMean", ["front"], "mean", {"keepdims": 0}),
                                             ("Mul", ["mean", "zeros"], "nothing"), ("Add", ["nothing", "box"], "y")],
                    [1, 1, 32, 32], {"zeros": 0 * box, "box": box})
        self.write("d.yaml", {"input": {"size": [32, 32], "channels": "grey"},
                              "output": {"steps": [{"boxes": {"format": "detections", "score": 0.5}}]}, **config})

    def write_uneven_videos(self):
        for arguments in ("-framerate 10 -i %02d.png -vf setpts=PTS+gte(N\\,4)*45/TB -fps_mode vfr -c:v mjpeg paused.mkv",
                          "-framerate 10 -i %02d.png -c:v mjpeg even.mkv",
                          "-i even.mkv -c copy -bsf:v setts=ts=floor(N/2)*200 bursts.mkv",
                          "-framerate 10 -i %02d.png -c:v mpeg4 part.ts"):
            subprocess.run(f"ffmpeg -v error {arguments}".split(), cwd=self.folder, check=True, stdin=subprocess.DEVNULL)
        (self.folder / "joined.ts").write_bytes(2 * (self.folder / "part.ts").read_bytes())

    def test_times_and_visits_follow_the_recording(self):
        self.write_detector()
        self.write_uneven_videos()
        for video, positions in (("paused.mkv", PAUSED_MS), ("joined.ts", [100 * k for k in range(2 * FRAMES)]),
                                 ("bursts.mkv", [100 * k for k in range(FRAMES)])):
            (self.folder / "events.jsonl").unlink(missing_ok=True)
            done = self.tideline(f"run d.onnx --config d.yaml --cluster site.yaml --cuts 4 --input {video} --drop none "
                                 '--events events.jsonl --events {"file":"-","visits":true}')
            self.assertEqual([event["position_ms"] for event in self.events()], positions)
            visits = [json.loads(line)["visit"] for line in done.stdout.splitlines() if line.startswith("{")]
            self.assertEqual([visit.get("duration_ms") for visit in visits], [None, positions[-1]])

    def test_the_sample_of_crops_stays_if_the_detector_has_noise(self):
        self.make_the_server_profile()
        self.write_detector(noise=NOISE)
        # The second task makes the server profile the model of the crops.
        task = {"source": "camera", "rate": "1/s", "deadline": "60s", "frames": "clip.mp4"}
        self.write("fleet.yaml", {
            "version": 1, "cluster": "site.yaml",
            "models": [{"name": "d", "file": "d.onnx", "config": "d.yaml"},
                       {"name": "m", "file": "m.onnx", "config": "m.yaml", "input": "00.png"}],
            "tasks": [{"name": "door", "model": "d", "then": {"model": "m", "rate": "1/s", "node": "camera"}, **task},
                      {"name": "yard", "model": "m", **task}]})
        self.tideline(f"fleet plan fleet.yaml {QUICK}")
        self.assertEqual(len(list(self.folder.glob("site.yaml.profiles/*-server-*"))), 2)
        self.assertFalse(self.relays["server"].has_seen((self.folder / "00.png").read_bytes()))

    def images_sent(self):
        return sum(stream.count(start) for stream in self.relays["server"].sent
                   for start in (b"\xff\xd8\xff\xe0", b"\xff\xd8\xff\xdb", b"\xff\xd8\xff\xfe", b"\x89PNG"))

    def run_fleet(self, frames):
        self.write_fleet({"config": "m.yaml"}, frames=frames, drop="none", keep_on_source=4)
        fleet = self.spawn(f"fleet up fleet.yaml {QUICK}", log="run.log")
        self.wait_until(fleet, lambda: len(self.events()) >= FRAMES)
        fleet.send_signal(signal.SIGINT)
        fleet.wait()
        self.assert_every_frame_in_order()

    def test_a_coordinator_reads_every_frame(self):
        self.run_fleet("clip.mp4")

    def start_reader(self, video, options=""):
        self.write("cameras.yaml", {"door": video})
        node = self.new_node("camera", "--cameras", "cameras.yaml", *options.split(), store="reader").start()
        self.site["nodes"][0]["address"] = node.address
        self.write("site.yaml", self.site)

    def test_a_node_reads_every_frame(self):
        self.start_reader("clip.mp4")
        self.run_fleet({"camera": "door"})

    def test_a_visit_includes_a_pause_of_the_video_that_a_node_reads(self):
        self.write_detector()
        self.write_uneven_videos()
        self.write("sinks.yaml", {"own": {"file": "own.jsonl", "visits": True}})
        self.start_reader("paused.mkv", "--sinks sinks.yaml")
        self.write_fleet({"file": "d.onnx", "config": "d.yaml"}, frames={"camera": "door"}, drop="none",
                         events=[{"file": "events.jsonl"}, {"file": "visits.jsonl", "visits": True}, {"node_sink": "own"}])
        fleet = self.spawn(f"fleet up fleet.yaml {QUICK}", log="run.log")
        self.wait_until(fleet, lambda: len(self.events()) >= FRAMES)
        self.tideline("fleet remove fleet.yaml door")
        for name in ("visits.jsonl", "own.jsonl"):
            self.wait_until(fleet, lambda name=name: len(self.events(name)) >= 2)
            self.assertEqual([event["visit"].get("duration_ms") for event in self.events(name)], [None, PAUSED_MS[-1]])
        self.assertEqual([event["position_ms"] for event in self.events()], PAUSED_MS)


if __name__ == "__main__":
    unittest.main()
