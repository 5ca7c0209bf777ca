#!/usr/bin/env python3
"""An update of a model changes weights and labels together or not at all, in `run`, `serve`, a fleet and a site."""
import contextlib
import json
import pathlib
import signal
import sys
import unittest

import numpy
import onnx
from onnx import helper, numpy_helper

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "serve"))

import frames
from harness import Case, write_json
from served import Server

CAMERA = 1
SEEN = frames.LABELS[CAMERA]
QUICK = ("--profile-time", "0.1s", "--dashboard", "off")


def exported(swapped, names=True, slower=1, width=0):
    """Its metadata names its classes. A slower one enlarges the image and shrinks it again."""
    model = onnx.load_from_string(frames.large_detector(width, swapped) if width else frames.detector(swapped))
    if names:
        helper.set_model_props(model, {"names": str(dict(enumerate(frames.labels(swapped) if names is True else names)))})
    if slower > 1:
        model.graph.initializer.append(numpy_helper.from_array(numpy.array([1, 1, slower, slower], numpy.float32), "scales"))
        model.graph.node[0].input[0] = "shrunk"
        model.graph.node.insert(0, helper.make_node("AveragePool", ["large"], ["shrunk"], kernel_shape=[slower] * 2,
                                                    strides=[slower] * 2))
        model.graph.node.insert(0, helper.make_node("Resize", ["image", "", "scales"], ["large"]))
    return model.SerializeToString()


def settings(**output):
    config = frames.model_config(swapped=False)
    del config["output"]["labels"]
    config["output"] |= output
    return config


def outcome(result):
    """The number and the name of the camera's class."""
    return result["boxes"][0]["class"], result["boxes"][0].get("label")


FIRST, SWAPPED = (CAMERA, SEEN), (frames.class_index(CAMERA, swapped=True), SEEN)


class Updates(Case):
    def setUp(self):
        self.use_folder()
        self.put("photo.jpg", frames.jpeg(CAMERA, 0))
        self.put("m.onnx", exported(swapped=False))
        write_json(self.folder / "m.yaml", settings())

    def put(self, name, content):
        (self.folder / "next").write_bytes(content)
        (self.folder / "next").rename(self.folder / name)

    def camera(self):
        cameras = frames.Cameras(("127.0.0.1", 0), frames.Clock())
        self.addCleanup(cameras.close)
        return cameras.url(CAMERA)

    def events(self, task=None):
        path = self.folder / "events.jsonl"
        lines = path.read_text().split("\n")[:-1] if path.exists() else []
        return [event for event in map(json.loads, lines) if task in (None, event.get("task"))]

    def wait_for_result(self, expected, task=None):
        """Returns the version of a new event with that outcome."""
        before = len(self.events(task))
        return self.wait_for(f"a result with {expected}", lambda: next(
            (event["model_hash"] for event in self.events(task)[before:] if outcome(event["answer"]) == expected), None))


class Run(Updates):
    def result(self):
        self.tideline("run m.onnx --input photo.jpg -n 1 --events events.jsonl")
        return outcome(self.events()[-1]["answer"]), self.events()[-1]["model_hash"]

    def test_names_come_from_the_file_and_a_renaming_follows_them(self):
        write_json(self.folder / "m.yaml", settings(rename={SEEN: "mine"}))
        first, version = self.result()
        self.assertEqual(first, (CAMERA, "mine"))
        (self.folder / "m.yaml").write_text("# A comment.\n" + json.dumps(settings(rename={SEEN: "mine"})))
        self.assertEqual(self.result(), (first, version))
        self.put("m.onnx", exported(swapped=True))
        second, other_version = self.result()
        self.assertEqual(second, (SWAPPED[0], "mine"))
        self.assertNotEqual(other_version, version)

    def test_a_list_that_contradicts_the_file_needs_the_hash_of_the_weights(self):
        self.put("m.onnx", exported(swapped=True))
        write_json(self.folder / "m.yaml", settings(labels=frames.LABELS))
        refusal = self.tideline("run m.onnx --input photo.jpg", exit_code=3).stderr
        self.assertIn(f"class 0 is '{frames.LABELS[0]}' in the `labels` of m.yaml, but '{frames.LABELS[-1]}' by `names`", refusal)
        write_json(self.folder / "m.yaml", settings(labels=frames.LABELS) | {"model_sha256": refusal.split()[-1].strip("`")})
        self.assertEqual(self.result()[0], (SWAPPED[0], frames.LABELS[SWAPPED[0]]))

    def test_a_hubs_preprocessing_and_names_are_read_at_each_load(self):
        graph = helper.make_graph(
            [helper.make_node("Conv", ["pixel_values", "same"], ["copy"]),
             helper.make_node("GlobalAveragePool", ["copy"], ["means"]), helper.make_node("Flatten", ["means"], ["logits"])],
            "colours", [helper.make_tensor_value_info("pixel_values", onnx.TensorProto.FLOAT, [1, 3, 32, 32])],
            [helper.make_tensor_value_info("logits", onnx.TensorProto.FLOAT, [1, 3])],
            [numpy_helper.from_array(numpy.eye(3, dtype=numpy.float32)[:, :, None, None], "same")])
        self.put("m.onnx", helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)]).SerializeToString())

        def best_class(names, mean):
            write_json(self.folder / "config.json", {"model_type": "vit", "id2label": dict(enumerate(names))})
            write_json(self.folder / "preprocessor_config.json", {"size": 32, "image_mean": mean, "image_std": [0.5] * 3})
            if not (self.folder / "events.jsonl").exists():
                self.tideline("init m.onnx --force")
            self.tideline("run m.onnx --input photo.jpg -n 1 --events events.jsonl")
            return self.events()[-1]["answer"]["classes"][0]["label"]

        # The photo is grey, so the channel with the least mean wins.
        self.assertEqual(best_class("abc", [0.1, 0.5, 0.5]), "a")
        (self.folder / "photos").mkdir()
        for number in range(8):
            self.put(f"photos/{number}.jpg", frames.jpeg(CAMERA, 999 * number))
        self.tideline("compress m.onnx --config m.yaml --method int8 --input photos --out small.onnx")
        self.assertEqual(best_class("cba", [0.5, 0.5, 0.1]), "a")
        self.assertEqual(self.events()[-1]["answer"]["classes"][0]["class"], 2)
        self.tideline("init small.onnx --force --out again.yaml")
        self.assertIn("read from `class_names` in the file", (self.folder / "again.yaml").read_text())
        self.tideline("run small.onnx --input photo.jpg -n 1 --events events.jsonl")
        self.assertEqual([self.events()[-1]["answer"]["classes"][0][key] for key in ("class", "label")], [0, "a"])
        self.assertEqual(self.tideline("config validate m.yaml -o json").json()["config"]["input"]["std"], "from the model's files")
        (self.folder / "preprocessor_config.json").unlink()
        self.assertIn("which do not state it", self.tideline("run m.onnx --input photo.jpg", exit_code=3).stderr)


class Serve(Updates):
    def start(self):
        self.server = self.enterContext(contextlib.closing(Server(self.folder, "m.onnx", "--threads", 1)))
        self.wait_for("the model", lambda: self.server.ask("/v2/models/m/ready").status == 200)

    def ask(self):
        reply = self.server.ask("/v2/models/m/infer", frames.jpeg(CAMERA, 0)).json()
        return outcome(reply["result"]), reply["parameters"]["model_hash"]

    def wait_for_log(self, text):
        self.wait_for(text, lambda: self.assertEqual(self.ask()[0][1], SEEN) or text in self.server.output)

    def test_half_a_file_changes_nothing_also_after_a_restart(self):
        self.start()
        first = self.ask()
        self.put("m.onnx", exported(swapped=True)[:300])
        self.wait_for_log("the loaded version stays in use")
        self.server.stop(signal.SIGKILL)
        self.start()
        self.assertEqual(self.ask(), first)
        self.put("m.onnx", exported(swapped=True))
        self.wait_for_log("reloaded")
        result, version = self.ask()
        self.assertEqual(result, SWAPPED)
        self.assertEqual(self.server.metric(f'tideline_model_info{{model="m",model_hash="{version}"}}'), 1)

    def test_weights_and_their_file_of_labels_arrive_in_either_order(self):
        self.put("m.txt", "\n".join(frames.LABELS).encode())
        write_json(self.folder / "m.yaml", settings(labels="m.txt"))
        self.start()
        for swapped, order in ((True, ("m.onnx", "m.txt")), (False, ("m.txt", "m.onnx"))):
            files = {"m.onnx": exported(swapped), "m.txt": "\n".join(frames.labels(swapped)).encode()}
            self.server.lines[:] = [f"serving at {self.server.address}"]
            for name, logged in zip(order, ("stays in use: class 0 is", "reloaded"), strict=True):
                self.put(name, files[name])
                self.wait_for_log(logged)
            self.assertEqual(self.ask()[0], SWAPPED if swapped else FIRST)

    def test_new_weights_wait_for_a_hubs_names(self):
        for swapped, logged in ((False, None), (True, "wait 10 s")):
            self.put("m.onnx", exported(swapped, names=False))
            if logged:
                self.wait_for_log(logged)
            config = {"model_type": "detr", "id2label": dict(enumerate(frames.labels(swapped)))}
            self.put("config.json", json.dumps(config).encode())
            if not logged:
                self.start()
        self.wait_for_log("reloaded")
        self.assertEqual(self.ask()[0], SWAPPED)


class Fleet(Updates):
    def start(self, tasks, **keys):
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "events": [{"file": "events.jsonl"}],
            "models": [{"name": name, "file": f"{name}.onnx", "config": "m.yaml"} for name in tasks],
            "tasks": [{"name": name, "model": name, "rate": "0.5/s", "deadline": "2s", "frames": self.camera()} | task
                      for name, task in tasks.items()]} | keys)
        self.fleet = self.new_command("fleet up fleet.yaml", *QUICK, ready="tasks run").start()

    def restart(self):
        self.fleet.stop(signal.SIGKILL)
        self.fleet.start()

    def cluster(self, nodes, **keys):
        links = [{"from": "gateway", "to": node.name, "bandwidth": "1Gbit/s", "rtt": "1ms"} for node in nodes[1:]]
        write_json(self.folder / "cluster.yaml", {"version": 2, "links": links, "nodes": [
            {"name": node.name, "tier": tier, "address": node.address} | keys
            for node, tier in zip(nodes, ("edge", "cloud"), strict=False)]})

    def test_a_broken_model_stops_neither_itself_nor_another_one(self):
        self.put("other.onnx", exported(swapped=False))
        self.start({"m": {"rate": "5/s"}, "other": {"rate": "5/s"}})
        version = self.wait_for_result(FIRST, "m")
        self.put("m.onnx", exported(swapped=True)[:300])
        self.put("other.onnx", exported(swapped=True))
        self.tideline("fleet reload fleet.yaml", exit_code=3)
        self.restart()
        self.assertIn("model 'm' runs in its previous version", self.fleet.output)
        self.assertRegex(self.tideline("fleet status fleet.yaml").stdout, rf"edited +m.onnx;[\s\S]*m is version {version}")
        self.assertEqual(self.wait_for_result(FIRST, "m"), version)
        newer = self.wait_for_result(SWAPPED, "other")
        self.put("m.onnx", exported(swapped=True))
        self.tideline("fleet reload fleet.yaml")
        self.assertEqual(self.wait_for_result(SWAPPED, "m"), newer)
        self.assertEqual({task["model_hash"] for task in self.tideline("fleet status fleet.yaml -o json").json()["tasks"]}, {newer})

    def test_a_list_of_other_names_does_not_outlast_the_files_names(self):
        write_json(self.folder / "m.yaml", settings(labels=[f"my {name}" for name in frames.LABELS]))
        self.start({"m": {}})
        self.put("m.onnx", exported(swapped=True))
        self.assertIn("name other classes than before", self.tideline("fleet reload fleet.yaml", exit_code=3).stderr)

    def test_a_slower_model_is_refused_also_after_a_restart(self):
        self.cluster([self.new_node("gateway").start()], slowdown=200)
        self.start({"m": {"source": "gateway"}}, cluster="cluster.yaml")
        version = self.wait_for_result(FIRST)
        self.put("m.onnx", exported(swapped=True, slower=128))
        self.assertIn("task 'm' no longer fits", self.tideline("fleet reload fleet.yaml", exit_code=4).stderr)
        self.restart()
        self.assertEqual(self.wait_for_result(FIRST), version)

    def test_a_nodes_task_keeps_its_route_if_a_store_refuses_the_weights(self):
        write_json(self.folder / "cameras.yaml", {"door": self.camera()})
        self.cluster([self.new_node("gateway", "--cameras", "cameras.yaml").start(),
                      self.new_node("server", "--store-bytes", "3MB").start()])
        self.put("m.onnx", exported(swapped=False, width=100))
        self.start({"m": {"source": "gateway", "node": "server", "rate": "5/s", "frames": {"camera": "door"}}},
                   cluster="cluster.yaml")
        self.wait_for_result(FIRST)
        self.put("m.onnx", exported(swapped=True, width=100))
        self.tideline("fleet reload fleet.yaml")
        version = self.wait_for_result(SWAPPED)
        self.put("m.onnx", exported(swapped=False, width=20_000))
        self.assertIn("store", self.tideline("fleet reload fleet.yaml", exit_code=7).stderr)
        self.assertEqual(self.wait_for_result(SWAPPED), version)
        self.assertEqual({outcome(event["answer"]) for event in self.events()}, {FIRST, SWAPPED})


class Site(Updates):
    def test_new_weights_keep_the_settings_and_previous_returns_to_the_old_ones(self):
        write_json(self.folder / "m.yaml", settings(labels=frames.LABELS))
        self.new_command("watch m.onnx --site home --events", self.folder / "events.jsonl", self.camera(), *QUICK).start()
        first = self.wait_for_result(FIRST)
        self.assertIn("has been replaced yet", self.tideline("watch --site home --previous", exit_code=3).stderr)
        self.put("retrained.onnx", exported(swapped=True))
        self.tideline("watch retrained.onnx --site home")
        second = self.wait_for_result(SWAPPED)
        self.put("retrained.onnx", exported(swapped=False)[:300])
        self.tideline("watch retrained.onnx --site home", exit_code=3)
        for expected, version in ((FIRST, first), (SWAPPED, second)):
            self.tideline("watch --site home --previous")
            self.assertEqual(self.wait_for_result(expected), version)
        self.assertEqual({outcome(event["answer"]) for event in self.events()}, {FIRST, SWAPPED})


if __name__ == "__main__":
    unittest.main()
