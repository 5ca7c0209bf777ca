#!/usr/bin/env python3
"""Video is scaled for each model in the decoder process, and results and images are still those of the camera's own frame.

The camera shows a red square. The model returns the centre of the red pixels of its input as a box.
"""
import io
import json
import os
import pathlib
import signal
import subprocess
import time
import unittest
import urllib.request

import numpy
import onnx
from harness import Case, frozen_costs, own_loopback_address, write_json
from onnx import TensorProto, helper, numpy_helper
from PIL import Image

SIZE, SQUARE, CENTRE = (640, 360), (360, 80, 440, 160), (400, 120)
SIDE = 64
NO_DEVICE = "vaapi:/nonexistent"


def write_model(path):
    position = numpy.arange(SIDE, dtype=numpy.float32) + 0.5
    moments = numpy.stack([numpy.tile(position, SIDE), numpy.repeat(position, SIDE), *numpy.zeros((3, SIDE * SIDE))], axis=1)
    constants = {"redness": numpy.float32([1, -1, 0]).reshape(1, 3, 1, 1), "threshold": numpy.float32([-0.2]),
                 "moments": numpy.float32(moments), "ones": numpy.ones((SIDE * SIDE, 1), numpy.float32),
                 "column": numpy.int64([1, 5, 1]), "rest": numpy.tile(numpy.float32([0, 0, 4, 4, 0.9]).reshape(1, 5, 1), 8)}
    make = helper.make_node
    nodes = [make("Conv", ["x", "redness", "threshold"], ["red"]), make("Relu", ["red"], ["mask"]),
             make("Flatten", ["mask"], ["flat"]), make("MatMul", ["flat", "moments"], ["sums"]),
             make("MatMul", ["flat", "ones"], ["area"]), make("Div", ["sums", "area"], ["centre"]),
             make("Reshape", ["centre", "column"], ["box"]), make("Add", ["box", "rest"], ["y"])]
    graph = helper.make_graph(nodes, "centre", [helper.make_tensor_value_info("x", TensorProto.FLOAT, [1, 3, SIDE, SIDE])],
                              [helper.make_tensor_value_info("y", TensorProto.FLOAT, [1, 5, 8])],
                              [numpy_helper.from_array(value, name) for name, value in constants.items()])
    onnx.save(helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)]), path)


class ScaledFrames(Case):
    def setUp(self):
        self.use_folder()
        scene = Image.new("RGB", SIZE, (90, 110, 120))
        scene.paste((230, 20, 20), SQUARE)
        scene.save(self.folder / "scene.jpg", quality=95)
        write_model(self.folder / "m.onnx")
        steps = [{"boxes": {"format": "yolov8", "score": 0.25}}, {"nms": {"iou": 0.45}}]
        for name, keys, gates in (("letterbox", {}, []), ("stretch", {"encoding": "jpeg"}, []), ("crop", {}, []),
                                  ("gated", {"resize": "letterbox"}, [{"filter": "motion", "least": 0.5}])):
            write_json(self.folder / f"{name}.yaml", {"version": 1, "input": {"size": [SIDE, SIDE], "resize": name, **keys},
                                                      "output": {"steps": steps}} | ({"gates": gates} if gates else {}))
        self.camera = self.new_camera("rtsp", "--image", "scene.jpg", "--size", "640x360", "--fps", 5,
                                      "--key-frames", 5).start().address
        write_json(self.folder / "cameras.yaml", {"door": {"address": self.camera, "hwaccel": NO_DEVICE}})
        nodes = [{"name": name, "tier": tier, "address": self.new_node(name, "--cameras", "cameras.yaml").start().address}
                 for name, tier in (("gateway", "edge"), ("server", "cloud"))]
        write_json(self.folder / "site.yaml", {"version": 2, "source": "gateway", "nodes": nodes, "links": [
            {"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "1ms", "metered": False}]})

    def log(self, name):
        return "\n".join(line for line in self.lines if line.startswith(f"{name}: "))

    def events(self, task=None):
        path = self.folder / "events.jsonl"
        lines = path.read_text(encoding="utf-8").split("\n")[:-1] if path.exists() else []
        return [event for event in map(json.loads, lines) if task in (None, event["task"])]

    def check_boxes(self):
        self.assertTrue(self.events())
        for event in self.events():
            answer = event["answer"]
            self.assertEqual((answer["picture"]["width"], answer["picture"]["height"]), SIZE, event)
            left, top, right, bottom = (answer["boxes"][0][key] for key in ("x1", "y1", "x2", "y2"))
            self.assertAlmostEqual((left + right) / 2, CENTRE[0], delta=4, msg=event)
            self.assertAlmostEqual((top + bottom) / 2, CENTRE[1], delta=4, msg=event)

    def test_a_link_carries_a_scaled_jpeg_and_results_verify(self):
        run = ("run", "site.yaml", "m.onnx", "--config", "letterbox.yaml", "--input", self.camera, "--requests", "2",
               "--profile-time", "0.1", "--verify", "--answers", "events.jsonl", "-o", "json")
        done = self.tideline(*run, "--cuts", "0", "--hwaccel", NO_DEVICE)
        self.assertEqual(done.stderr.count(f"hwaccel {NO_DEVICE} is not used, decoding in software"), 1, done.stderr)
        self.assertLess(json.loads(done.stdout)["stages"][0]["bytes"], 64 * 36 * 3 / 3)
        self.check_boxes()
        self.assertIn("expected one of vaapi", self.tideline(*run, "--hwaccel", "gpu", exit_code=3).stderr)

    def test_a_plan_does_not_call_scaled_jpegs_exact(self):
        plan = f"plan m.onnx --config letterbox.yaml --input {self.camera} --bandwidth 1Gbit/s --profile-time 0.1"
        table = self.tideline(plan).stdout
        self.assertRegex(table, r"everything on gateway .* exact")
        self.assertRegex(table, r"everything on server .* \? \(JPEG\)")

    def test_a_link_carries_the_cameras_own_video_if_that_is_smaller(self):
        # Its texture makes each JPEG large, and costs video only once in each group of pictures.
        scene = Image.fromarray(numpy.random.default_rng(1).integers(0, 255, (36, 64), numpy.uint8)).resize(SIZE).convert("RGB")
        scene.paste((230, 20, 20), SQUARE)
        scene.save(self.folder / "textured.png")
        subprocess.run("ffmpeg -nostdin -v error -loop 1 -r 20 -i textured.png -frames:v 40 -pix_fmt yuv420p -crf 40 group.mp4 && "
                       "ffmpeg -nostdin -v error -stream_loop 300 -i group.mp4 -c copy door.mp4", shell=True, check=True, cwd=self.folder)
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "site.yaml", "events": [{"file": "events.jsonl"}],
            "models": [{"name": "m", "file": "m.onnx", "config": "letterbox.yaml"}],
            "tasks": [{"name": "a", "model": "m", "source": "gateway", "rate": "20/s", "deadline": "20s", "frames": "door.mp4",
                       "allowed_cuts": [0]}]})
        self.new_command("fleet up fleet.yaml --page off --profile-time 0.1").start()
        self.wait_for("no events", self.events)

        def task():
            return self.tideline("fleet status fleet.yaml -o json").json()["tasks"][0]

        self.wait_for("the link carries JPEGs", lambda: [route["codec"] for route in task()["routes"]] == ["video"])
        known = len(self.events())
        self.wait_for("no events of video", lambda: len(self.events()) > known + 60)
        self.assertEqual(task()["failed"], 0)
        self.assertNotIn("cannot decode", self.log("fleet"))
        self.check_boxes()

    def test_with_a_budget_a_server_gets_the_gateways_pixels(self):
        # All frames are equal, and their codec cannot be forwarded.
        subprocess.run("ffmpeg -nostdin -v error -loop 1 -r 5 -i scene.jpg -frames:v 5 -pix_fmt yuv420p -c:v ffv1 second.mkv && "
                       "ffmpeg -nostdin -v error -stream_loop 300 -i second.mkv -c copy door.mkv", shell=True, check=True, cwd=self.folder)
        # Without boxes there is no option until a fit, and a slow gateway leaves the model to the server.
        write_json(self.folder / "values.yaml", {"version": 1, "input": {"size": [SIDE, SIDE], "resize": "letterbox"}})
        site = json.loads((self.folder / "site.yaml").read_text())
        site["nodes"][0]["slowdown"] = 100
        write_json(self.folder / "site.yaml", site)
        task = {"model": "m", "source": "gateway", "rate": "2/s", "deadline": "20s", "frames": "door.mkv"}
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "site.yaml", "events": [{"file": "events.jsonl"}],
            "models": [{"name": "m", "file": "m.onnx", "config": "values.yaml"}],
            "tasks": [task | {"name": "local", "node": "gateway"}, task | {"name": "jpeg", "node": "server"},
                      task | {"name": "budget", "max_loss": "3%"}]})
        self.enterContext(frozen_costs())
        self.new_command("fleet up fleet.yaml --page off --profile-time 0.1").start()
        self.wait_for("too few events", lambda: all(len(self.events(name)) > 3 for name in ("local", "jpeg", "budget")))
        (route,) = self.tideline("fleet status fleet.yaml -o json").json()["tasks"][2]["routes"]
        self.assertEqual((route["server"], route["cut"], route["codec"]), ("server", "the input", "raw"))
        local, jpeg, budget = (self.events(name)[-1]["answer"]["outputs"] for name in ("local", "jpeg", "budget"))
        self.assertEqual(budget, local)
        self.assertNotEqual(jpeg, local)

    def test_tasks_share_a_camera_and_get_whole_images_on_demand(self):
        own = {"address": self.camera, "hwaccel": NO_DEVICE, "timeout": "60s"}
        tasks = [("a", "letterbox", own), ("b", "stretch", own), ("c", "gated", own), ("d", "crop", {"camera": "door"}),
                 ("e", "gated", {"camera": "door"})]
        sinks = [{"file": "events.jsonl"}]
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "site.yaml",
            "models": [{"name": name, "file": "m.onnx", "config": f"{name}.yaml"}
                       for name in ("letterbox", "stretch", "crop", "gated")],
            "tasks": [{"name": name, "model": model, "source": "gateway", "rate": "5/s", "deadline": "20s", "frames": frames,
                       "answers": [*sinks, {"pictures": "snapshots"}] if name == "d" else sinks}
                      for name, model, frames in tasks]})
        page = f"{own_loopback_address()}:27451"
        fleet = self.new_command(f"fleet up fleet.yaml --page {page} --profile-time 0.1").start().process
        for name, _, _ in tasks:
            self.wait_for(f"no events of {name}", lambda task=name: len(self.events(task)) >= 2)
        for name in ("c", "e"):
            self.wait_for("the motion filter repeats nothing", lambda task=name: any("gate" in one for one in self.events(task)))
        for name in ("fleet", "gateway"):
            self.assertIn("decoding in software", self.log(name))
        self.wait_for("no snapshot", lambda: len(list((self.folder / "snapshots").glob("*.jpg"))) > 1)
        with Image.open(min((self.folder / "snapshots").glob("*.jpg"))) as snapshot:
            self.assertEqual(snapshot.size, SIZE)

        browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def shown_image():
            shown = json.load(browser.open(f"http://{page}/state"))["answers"].values()
            numbers = [one["picture"] for one in shown if "picture" in one and one["task"] in "abc"]
            return numbers and browser.open(f"http://{page}/picture/{numbers[0]}").read()

        with browser.open(f"http://{page}/events"):
            self.assertEqual(Image.open(io.BytesIO(self.wait_for("the dashboard shows no image", shown_image))).size, SIZE)

        def dropped():
            status = self.tideline("fleet", "status", "fleet.yaml", "-o", "json").json()
            return next(task["dropped"] for task in status["tasks"] if task["name"] == "a")

        before = dropped()
        threads = pathlib.Path(f"/proc/{fleet.pid}/task")
        readers = [int(pid) for children in threads.glob("*/children") for pid in children.read_text().split()]
        self.assertEqual(len(readers), 1, "one decoder serves three tasks")
        os.kill(readers[0], signal.SIGSTOP)
        time.sleep(3)
        os.kill(readers[0], signal.SIGCONT)
        self.wait_for("a stalled reader drops nothing", lambda: dropped() >= before + 5)
        self.check_boxes()


if __name__ == "__main__":
    unittest.main()
