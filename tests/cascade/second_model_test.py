#!/usr/bin/env python3
"""A second model on a detector's crops: real nodes, PP-OCR's trained networks and a photographed page."""
import json
import pathlib
import shutil
import signal
import sys
import unittest

import numpy
import onnx
import onnx.helper
import onnx.numpy_helper
from harness import Case, own_loopback_address, wait_for, write_json
from PIL import Image, ImageOps

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import reference
from deployment import PORTS

EXAMPLES = pathlib.Path(__file__).resolve().parents[2] / "examples/models"
PAGE = Image.open(reference.THIRD_PARTY / "photos/page.png").convert("RGB")
TITLE = "Region-based segmentation"

# x1, y1, x2, y2 from 0 to 1, score and class, on the page above its copy upside down.
BOXES = [[0.02, 0.03, 0.76, 0.09, 0.9, 0], [0.24, 0.91, 0.98, 0.97, 0.8, 0], [0.1, 0.2, 0.6, 0.25, 0.7, 1],
         [0.3, 0.12, 0.9, 0.17, 0.4, 0]]


def write_fixed_detector(path):
    """It costs nothing, and its boxes are known."""
    nodes = [onnx.helper.make_node("ReduceMean", ["x"], ["mean"], keepdims=0), onnx.helper.make_node("Mul", ["mean", "zero"], ["none"]),
             onnx.helper.make_node("Add", ["none", "rows"], ["found"])]
    constants = [onnx.numpy_helper.from_array(numpy.array(value, numpy.float32), name) for name, value in (("zero", 0), ("rows", [BOXES]))]
    graph = onnx.helper.make_graph(nodes, "fixed", [onnx.helper.make_tensor_value_info("x", onnx.TensorProto.FLOAT, [1, 3, 32, 32])],
                                   [onnx.helper.make_tensor_value_info("found", onnx.TensorProto.FLOAT, [1, len(BOXES), 6])], constants)
    onnx.save(onnx.helper.make_model(graph, opset_imports=[onnx.helper.make_opsetid("", 13)], ir_version=8), path)


def outcomes(event):
    """For each box: the second model's best label, the reason why it has none, or None if it was not selected."""
    seconds = [box.get("then") for box in event["answer"]["boxes"]]
    return [second and (second.get("skipped") or second["classes"][0]["label"]) for second in seconds]


class Site(Case):
    def setUp(self):
        self.use_folder()
        host = own_loopback_address()
        nodes = [{"name": name, "tier": tier, "address": f"{host}:{PORTS[name]}"} for name, tier in (("gateway", "edge"), ("server", "cloud"))]
        links = [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "0.1ms", "metered": False}]
        write_json(self.folder / "site.yaml", {"version": 2, "nodes": nodes, "links": links, "source": "gateway"})
        self.gateway, self.server = (self.new_node(node["name"], listen=node["address"]) for node in nodes)
        write_fixed_detector(self.folder / "fixed.onnx")
        write_json(self.folder / "fixed.yaml", {
            "version": 1, "input": {"size": [32, 32], "orientation": "exif"},
            "output": {"steps": [{"boxes": {"format": "detections", "score": 0.1, "relative": True}}], "labels": ["line", "word"]}})
        self.both = Image.new("RGB", (PAGE.width, 2 * PAGE.height))
        self.both.paste(PAGE)
        self.both.paste(PAGE.transpose(Image.ROTATE_180), (0, PAGE.height))
        self.both.save(self.folder / "both.png")

    def events(self, task=None):
        path = self.folder / "events.jsonl"
        events = map(json.loads, path.read_text().split("\n")[:-1] if path.exists() else [])
        return [event for event in events if task in (None, event["task"])]

    def assert_classified(self, image, boxes, pad=0.0, delta=0.02):
        for box, expected in zip(boxes, reference.classify([reference.crop(image, box, pad) for box in boxes]), strict=True):
            for found in box["then"]["classes"]:
                self.assertAlmostEqual(found["score"], expected[found["class"]], delta=delta, msg=box)


class Run(Site):
    def setUp(self):
        super().setUp()
        self.gateway.start()
        self.server.start()

    def boxes_of_run(self, model, config, image, *options):
        done = self.tideline("run", model, "--config", config, "--cluster", "site.yaml", "--input", image, "-n", 1, "--warmup", 0,
                             "--cuts", 3, "--events", "events.jsonl", "--save-output", "saved", *options)
        self.stderr = done.stderr
        return self.events()[-1]["answer"]["boxes"]

    def test_a_recogniser_on_another_node_reads_slanted_and_vertical_text(self):
        title = PAGE.crop((0, 4, 320, 40))
        image = Image.new("RGB", (480, 352), "white")
        image.paste(title.rotate(12, Image.BICUBIC, expand=True, fillcolor="white"), (40, 100))
        image.paste(title.transpose(Image.ROTATE_270), (420, 16))
        image.save(self.folder / "turned.png")
        shutil.copy(reference.CHARACTERS, self.folder)
        (self.folder / "rec.yaml").write_text((EXAMPLES / "rec-text.yaml").read_text().replace("input:", "input:\n  encoding: png"))
        (self.folder / "det.yaml").write_text((EXAMPLES / "det-page.yaml").read_text().replace("shortest: 192", "shortest: 352"))
        boxes = self.boxes_of_run(reference.DETECTOR, "det.yaml", "turned.png", "--then", reference.RECOGNISER, "--then-config", "rec.yaml",
                                  "--then-cuts", 0, "--reader", reference.RECOGNISER, "--characters", reference.CHARACTERS)
        self.assertIn("the second model runs on server", self.stderr)
        self.assertEqual([box["then"]["text"].strip() for box in boxes], [TITLE, TITLE])
        saved = json.loads((self.folder / "saved/answer.json").read_text())["boxes"]
        for box, kept, (text, score) in zip(boxes, saved, reference.read([reference.crop(image, box) for box in boxes]), strict=True):
            for found in (box["then"], kept["then"], kept):
                self.assertEqual(found["text"], text)
                self.assertAlmostEqual(found["text_score"], score, delta=0.02)

    def test_a_split_classifier_gets_padded_crops_of_the_upright_image(self):
        exif = Image.Exif()
        exif[0x0112] = 6
        self.both.transpose(Image.ROTATE_90).save(self.folder / "turned.jpg", quality=98, exif=exif)
        boxes = self.boxes_of_run("fixed.onnx", "fixed.yaml", "turned.jpg", "--then", reference.CLASSIFIER, "--then-config",
                                  EXAMPLES / "cls-label.yaml", "--then-cuts", 6, "--then-classes", "line,1", "--then-pad", 0.1,
                                  "--then-max-boxes", 3)
        self.assertIn("the second model runs on gateway, server", self.stderr)
        first, second, _, fourth = outcomes(self.events()[0])
        self.assertEqual([first, second, fourth], ["upright", "upside down", "max_boxes"])
        with Image.open(self.folder / "turned.jpg") as stored:
            self.assert_classified(ImageOps.exif_transpose(stored), boxes[:3], pad=0.1, delta=0.005)


class Fleet(Site):
    THEN = {"model": "turn", "classes": ["line"], "score": 0.5, "rate": "12/s", "deadline": "2s"}
    READ = ["upright", "upside down", None, None]
    DOWN = ["down", "down", None, None]

    def write_fleet(self, then, **keys):
        models = [{"name": "lines", "file": "fixed.onnx", "config": "fixed.yaml", "input": "both.png"},
                  {"name": "turn", "file": str(reference.CLASSIFIER), "config": str(EXAMPLES / "cls-label.yaml")}]
        task = {"name": "page", "model": "lines", "source": "gateway", "node": "gateway", "rate": "4/s", "deadline": "2s",
                "then": self.THEN | then, **keys}
        write_json(self.folder / "fleet.yaml", {"version": 1, "cluster": "site.yaml", "models": models, "tasks": [task],
                                                "events": [{"file": "events.jsonl"}, {"file": "visits.jsonl", "visits": True}]})

    def up(self):
        self.gateway.start()
        self.server.start()
        self.coordinator = self.new_command("fleet up fleet.yaml --page off --profile-time 0.2", ready="control at")
        self.coordinator.start()

    def expect(self, wanted, task="page"):
        """Waits for a new event with these outcomes."""
        before = len(self.events(task))
        return wait_for(lambda: "\n".join([f"no {wanted} in {[outcomes(each) for each in self.events(task)[-3:]]}", *self.lines[-30:]]),
                        lambda: next((event for event in self.events(task)[before:] if outcomes(event) == wanted), None))

    def tasks(self):
        done = self.tideline("fleet status fleet.yaml -o json", exit_code=None)
        return {task["name"]: task for task in json.loads(done.stdout)["tasks"]}

    def test_events_outlive_the_node_of_the_second_model(self):
        self.write_fleet({"node": "server", "deadline": "1s"})
        self.up()
        # As JPEG over the link.
        self.assert_classified(self.both, self.expect(self.READ)["answer"]["boxes"][:2], delta=0.05)
        self.assertEqual(self.tasks()["page.then"]["nodes"], ["server"])
        self.server.signal(signal.SIGSTOP)
        self.expect(["late", "late", None, None])
        self.server.stop(signal.SIGKILL)
        self.assertIn("page.then", self.expect(self.DOWN)["answer"]["boxes"][0]["then"]["why"])
        self.server.start()
        self.expect(self.READ)
        self.tideline("fleet", "down", "fleet.yaml")
        wait_for("the coordinator goes on", lambda: self.coordinator.process.poll() is not None)
        numbers = [event["number"] for event in self.events()]
        self.assertEqual(numbers, list(range(len(numbers))))
        visits = map(json.loads, (self.folder / "visits.jsonl").read_text().splitlines())
        left = [outcomes(event)[0] for event in visits if event["visit"]["type"] == "leave"]
        self.assertLessEqual({"upright", "upside down"}, set(left))

    def test_second_tasks_follow_reload_submit_restart_and_remove(self):
        self.write_fleet({"rate": "2/s"})
        self.up()
        self.expect(["upright", "rate", None, None])
        wait_for("no crop counts as dropped", lambda: self.tasks()["page.then"]["dropped"] > 0)
        self.write_fleet({"rate": "100000/s"})
        self.tideline("fleet", "reload", "fleet.yaml")
        self.expect(self.DOWN)
        self.assertEqual(self.tasks()["page.then"]["state"], "refused")
        # Neither edit has restarted the first task.
        self.assertEqual(len({event["number"] for event in self.events()}), len(self.events()))
        self.tideline("fleet", "remove", "fleet.yaml", "page")
        self.tideline("fleet", "submit", "fleet.yaml", "more", "--model", "lines", "--source", "gateway", "--rate", "4/s", "--deadline", "2s",
                      "--node", "gateway", "--count", 2, "--then", "{model: turn, rate: 6/s, classes: line, score: 0.850}")
        self.coordinator.stop(signal.SIGKILL)
        self.coordinator.start()
        wait_for("the crops of more-2 are not run", lambda: self.tasks().get("more-2.then", {}).get("state") == "running")
        self.expect(["upright", None, None, None], "more-2")
        self.tideline("fleet", "remove", "fleet.yaml", "more-1")
        self.assertEqual(list(self.tasks()), ["more-2", "more-2.then"])

    def test_what_cannot_work_is_refused(self):
        for then, keys, reason in (({}, {"frames": {"camera": "door", "video": "1Mbit/s"}}, "without decoding"),
                                   ({}, {"keep_on_source": 3}, "crops are raw pixels"),
                                   ({"pad": 10}, {}, "from 0 to 2"),
                                   ({"then": self.THEN}, {}, "unknown key"),
                                   ({}, {"name": "p" * 60}, "a name must be")):
            with self.subTest(reason):
                self.write_fleet(then, **keys)
                done = self.tideline("config", "validate", "fleet.yaml", exit_code=3)
                self.assertIn(reason, done.stdout + done.stderr)
        done = self.tideline("local", "run", "site.yaml", "fixed.onnx", "--config", "fixed.yaml", "--input", "both.png", "--cuts", 3,
                             "--then", reference.CLASSIFIER, "--then-classes", "lnie", exit_code=3)
        self.assertIn("did you mean 'line'", done.stderr)


if __name__ == "__main__":
    unittest.main()
