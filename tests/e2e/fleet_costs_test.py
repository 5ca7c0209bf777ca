"""A fleet starts with short profiles and without offline nodes, and its plan follows full profiles and measured cameras."""
import json
import os
import pathlib
import shutil
import socket
import tempfile
import unittest
from unittest import mock

import numpy
import onnx
from harness import Case, frozen_costs, own_loopback_address, tideline
from onnx import TensorProto, helper, numpy_helper
from PIL import Image

# Above the time that is waited for.
PROFILE_TIME = ("--profile-time", "1.1")
CLASSES = 512


def classifier(best_class):
    """Its weights make one class the best for every image."""
    weights = numpy.zeros((3, CLASSES), numpy.float32)
    weights[:, best_class] = 1
    nodes = [helper.make_node("GlobalAveragePool", ["x"], ["mean"]), helper.make_node("Flatten", ["mean"], ["row"]),
             helper.make_node("MatMul", ["row", "w"], ["y"])]
    graph = helper.make_graph(nodes, "m", [helper.make_tensor_value_info("x", TensorProto.FLOAT, [1, 3, 64, 64])],
                              [helper.make_tensor_value_info("y", TensorProto.FLOAT, [1, CLASSES])],
                              [numpy_helper.from_array(weights, "w")])
    return helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8)


class FleetCosts(Case):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.use_folder()
        self.host = own_loopback_address()
        self.addresses = {"gateway": f"{self.host}:27431", "server": f"{self.host}:27432"}
        nodes = [{"name": name, "tier": tier, "address": self.addresses[name]}
                 for name, tier in (("gateway", "edge"), ("server", "cloud"))]
        self.write("site.yaml", {"version": 2, "nodes": nodes,
                                 "links": [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "1ms",
                                            "metered": False}]})
        onnx.save(classifier(3), self.folder / "m.onnx")
        self.write("m.yaml", {"version": 1, "input": {"size": [64, 64]}, "output": {"steps": [{"topk": {"k": 1}}]}})

    def write(self, name, value):
        (self.folder / name).write_text(json.dumps(value), encoding="utf-8")

    def write_fleet(self, tasks, **model):
        self.write("fleet.yaml", {
            "version": 1, "cluster": "site.yaml", "answers": [{"file": "events.jsonl"}],
            "models": [{"name": "m", "file": "m.onnx", "config": "m.yaml", **model}],
            "tasks": [{"name": name, "model": "m", "source": "gateway", "rate": "2/s", "deadline": "10s", **keys}
                      for name, keys in tasks.items()]})

    def image(self, width, height):
        name = f"{width}x{height}.jpg"
        noise = numpy.random.default_rng(1).integers(0, 256, (height // 8, width // 8, 3), numpy.uint8)
        Image.fromarray(noise).resize((width, height)).save(self.folder / name)
        return name

    def start_node(self, name, *options):
        return self.new_node(name, *options, listen=self.addresses[name]).start()

    def start_camera(self, width, height, *options):
        return self.new_camera("http", self.image(width, height), *options).start().address + "/mjpeg"

    def start_fleet(self, *options):
        return self.new_command("fleet up fleet.yaml --page off", *options, ready="control at").start().ready_line

    def log(self):
        return "\n".join(self.lines)

    def fleet_json(self, command, *options):
        report = self.tideline("fleet", command, "fleet.yaml", "-o", "json", *options).json()
        return report | {"tasks": {task["name"]: task for task in report["tasks"]}}

    def answers(self):
        path = self.folder / "events.jsonl"
        lines = path.read_text(encoding="utf-8").split("\n")[:-1] if path.exists() else []
        return [json.loads(line)["answer"] for line in lines]

    def profiles(self):
        """By the node and what follows the machine in the file's name."""
        found = {}
        for path in self.folder.glob("site.yaml.profiles/*.profile.json"):
            _, node, rest = path.name.split("-")
            found[node + rest[8:].removesuffix(".profile.json")] = json.loads(path.read_text(encoding="utf-8"))
        return found

    def test_each_task_is_planned_with_its_own_camera(self):
        with socket.create_server(("127.0.0.1", 0)) as reserved:
            late_port = reserved.getsockname()[1]
        self.write("cameras.yaml", {"yard": self.start_camera(1920, 1080)})
        self.write_fleet({"small": {"frames": self.start_camera(160, 120)}, "large": {"frames": {"camera": "yard"}},
                          "late": {"frames": f"http://127.0.0.1:{late_port}/mjpeg"}})
        self.start_node("gateway", "--cameras", "cameras.yaml")
        self.start_node("server")
        self.start_fleet("--profile-time", "0.1")

        def measured():
            status = self.fleet_json("status")
            small, large = (status["tasks"][name]["camera"] for name in ("small", "large"))
            return small and large and large["decode_cores"] > 0 and status
        status = self.wait_for("the cameras are not measured", measured)
        small, large, late = (status["tasks"][name] for name in ("small", "large", "late"))
        self.assertEqual([(task["camera"]["width"], task["camera"]["height"]) for task in (small, large)],
                         [(160, 120), (1920, 1080)])
        self.assertIsNone(late["camera"])
        # A hundred times the pixels.
        self.assertGreater(large["predicted_ms"], 2 * small["predicted_ms"])
        gateway = next(node for node in status["nodes"] if node["name"] == "gateway")
        self.assertGreater(gateway["reserved_cores"], small["camera"]["decode_cores"] + large["camera"]["decode_cores"])

        planned = self.fleet_json("plan")["tasks"]
        self.assertGreater(planned["large"]["predicted_ms"], 2 * planned["small"]["predicted_ms"])
        self.assertIn("has not yet measured the camera of 1 task:", self.tideline("fleet", "plan", "fleet.yaml").stderr)
        self.start_camera(320, 240, "--port", str(late_port))
        camera = self.wait_for("the late camera is not measured", lambda: self.fleet_json("status")["tasks"]["late"]["camera"])
        self.assertEqual(camera["width"], 320)

    def test_a_profile_is_for_one_size_of_image_and_a_synthetic_one_is_marked(self):
        self.start_node("gateway")
        self.start_node("server")
        for model, name, synthetic in (({}, "640x360", ["x"]), ({"input": self.image(1280, 720)}, "1280x720", None),
                                       ({"input": self.image(640, 360)}, "640x360", None)):
            self.write_fleet({"door": {"frames": {"camera": "door"}}}, **model)
            self.assertIn("profiled m", self.tideline("fleet", "plan", "fleet.yaml", "--profile-time", "0.1").stderr)
            self.assertEqual(self.profiles()[f"gateway.{name}"].get("made_up_inputs"), synthetic)
        self.write_fleet({"door": {"frames": {"camera": "door"}}}, input="1280x720.jpg")
        self.assertNotIn("profiled m", self.tideline("fleet", "plan", "fleet.yaml").stderr)

    def test_a_fleet_starts_without_its_server_and_keeps_the_weights_that_it_started_with(self):
        self.write_fleet({"door": {}, "pinned": {"node": "server"}}, input=self.image(320, 240))
        gateway = self.start_node("gateway")
        self.assertIn("1 of 2 tasks run", self.start_fleet(*PROFILE_TIME))
        self.assertIn("planning with a short profile", self.log())
        self.assertIn("node 'server' is unreachable and has no profile", self.log())
        self.assertEqual(self.fleet_json("status")["tasks"]["pinned"]["state"], "down")
        first = self.wait_for("no event", self.answers)[0]

        self.start_node("server")

        def is_complete():
            status = self.fleet_json("status")
            return status["tasks"]["pinned"]["state"] == "running" and not status["short_profiles"]
        self.wait_for("the full profiles are not adopted", is_complete)
        self.assertEqual({name: "short" in profile for name, profile in self.profiles().items()},
                         {"gateway.320x240": False, "server.320x240": False})

        onnx.save(classifier(7), self.folder / "m.onnx")
        self.tideline("fleet", "remove", "fleet.yaml", "pinned")
        gateway.close()
        shutil.rmtree(self.folder / "gateway")
        before = len(self.answers())
        self.start_node("gateway")
        self.wait_for("no events after the node lost its store", lambda: len(self.answers()) > before + 2)
        self.assertEqual([answer for answer in self.answers() if answer != first], [])

    def test_a_fleet_waits_for_nodes_that_are_all_offline(self):
        self.write_fleet({"door": {}}, input=self.image(320, 240))
        self.assertIn("0 of 1 tasks run", self.start_fleet("--profile-time", "0.1"))
        self.assertIn("cannot be reached", self.fleet_json("status")["tasks"]["door"]["why"])
        self.start_node("gateway")
        self.wait_for("no event", self.answers)

    def test_a_fleet_starts_with_an_unwritable_cache_and_a_busy_port(self):
        self.write("site.yaml.profiles", "a file in place of the folder")
        self.write_fleet({"door": {}, "posted": {"frames": {"listen": f"{self.host}:27433"}}}, input=self.image(320, 240))
        self.start_node("gateway")
        self.start_node("server")
        with socket.create_server((self.host, 27433)):
            self.assertIn("1 of 2 tasks run", self.start_fleet(*PROFILE_TIME))
            self.assertIn("in use", self.fleet_json("status")["tasks"]["posted"]["why"])
        self.wait_for("the port is not retried", lambda: self.fleet_json("status")["admitted"] == 2)
        self.wait_for("the full profiles are not adopted", lambda: not self.fleet_json("status")["short_profiles"])
        self.tideline("fleet", "reload", "fleet.yaml")
        # A short and a full one of each node, and none for the reload.
        self.assertEqual(self.log().count("kept in memory only"), 4, self.log())
        self.assertNotIn("saved in", self.log())

    def test_run_answers_with_a_short_profile_and_a_later_run_collects_the_full_one(self):
        self.start_node("gateway")
        self.start_node("server")

        def run(image):
            return self.tideline("run", "m.onnx", "site.yaml", "--config", "m.yaml", "--input", image, *PROFILE_TIME).stderr
        image = self.image(320, 240)
        self.assertIn("short profile", run(image))
        self.assertEqual({name: profile["short"] for name, profile in self.profiles().items()},
                         {"gateway.320x240.short": True, "server.320x240.short": True})
        self.wait_for("the node does not finish", lambda: self.log().count("measured m.onnx") == 2)
        self.assertNotIn("short profile", run(image))
        self.assertEqual(set(self.profiles()), {"gateway.320x240", "server.320x240"})

        # Another size is scaled from that profile. `plan` does not take the result for a full one.
        image = self.image(640, 480)
        self.assertIn("short profile", run(image))
        self.tideline("plan", "m.onnx", "--cluster", "site.yaml", "--config", "m.yaml", "--input", image, *PROFILE_TIME)
        self.assertEqual(set(self.profiles()), {"gateway.320x240", "server.320x240", "gateway.640x480", "server.640x480"})

    def test_a_wall_clock_profile_that_is_far_slower_than_the_short_one_is_discarded(self):
        self.start_node("gateway", "--threads", "2")
        self.start_node("server")
        model = ("--config", "m.yaml", "--input", self.image(1920, 1080), *PROFILE_TIME)
        self.tideline("run", "m.onnx", "site.yaml", *model)
        # As if the host had been far less busy during the short profiles.
        for path in self.folder.glob("site.yaml.profiles/*.profile.json"):
            self.write(path, json.loads(path.read_text(encoding="utf-8")) | {"whole_ms": 0.01})
        notes = self.tideline("plan", "m.onnx", "--cluster", "site.yaml", *model).stderr
        self.assertIn("node 'gateway' was too busy", notes)
        # The server is timed by processor time.
        self.assertEqual(set(self.profiles()), {"gateway.1920x1080.short", "server.1920x1080"})

    def test_frozen_figures_are_marked_and_never_serve_a_measured_plan(self):
        self.write_fleet({"door": {"frames": self.start_camera(160, 120)}})
        nodes = [self.start_node(name) for name in self.addresses]
        self.start_fleet("--profile-time", "0.1")
        self.wait_for("the camera is not stored", lambda: list(self.folder.glob("site.yaml.profiles/camera-*.json")))
        self.tideline("fleet", "down", "fleet.yaml")
        self.assertIn("TIDELINE_FROZEN_COSTS is set", self.log())
        gateway, server = self.profiles().values()
        self.assertEqual((gateway["host"], gateway["blocks"]), ("frozen costs", server["blocks"]))
        self.enterContext(mock.patch.dict(os.environ, TIDELINE_FROZEN_COSTS="0"))
        self.write("frozen.json", gateway)
        refused = self.tideline("plan", "--cluster", "site.yaml", "--profile", "frozen.json", exit_code=3)
        self.assertIn("frozen.json: its times are nominal", refused.stderr)
        for name, node in zip(self.addresses, nodes):
            node.close()
            self.start_node(name)
        notes = self.tideline("fleet", "plan", "fleet.yaml", "--profile-time", "0.1").stderr
        self.assertIn("has not yet measured the camera", notes)
        self.assertEqual({profile["host"] for profile in self.profiles().values()}, {socket.gethostname()})

    def test_a_frozen_plan_does_not_follow_a_slow_node(self):
        self.write_fleet({"door": {"node": "gateway", "deadline": "50ms", "rate": "10/s"}}, input=self.image(1920, 1080))
        self.start_node("gateway", "--slowdown", "30")
        self.start_node("server")
        self.start_fleet("--profile-time", "0.1", "--switch-interval", "200ms")

        def is_often_late():
            status = self.fleet_json("status")
            self.assertNotIn("slower", self.log())
            return status["tasks"]["door"]["late"] + status["tasks"]["door"]["failed"] >= 8
        self.wait_for("the task is not late", is_often_late)

    def test_a_bad_value_of_the_switch_is_refused(self):
        with mock.patch.dict(os.environ, TIDELINE_FROZEN_COSTS="yes"):
            self.assertIn("TIDELINE_FROZEN_COSTS must be 0 or 1", self.tideline("profile", "m.onnx", exit_code=2).stderr)


class ProfileOfInputSteps(Case):
    def test_decoding_is_counted_also_when_the_time_for_measuring_runs_out(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        Image.effect_noise((1920, 1080), 40).convert("RGB").save(folder / "frame.jpg")
        (folder / "model.yaml").write_text("input: {size: [224, 224], resize: stretch}")
        for words in ("zoo shufflenet -o model.onnx",
                      "profile model.onnx --config model.yaml --input frame.jpg --time 0.05s --codecs none --out profile.json"):
            with frozen_costs():
                tideline(words, cwd=folder)
        profile = json.loads((folder / "profile.json").read_text())
        # Two million pixels of noise take about as long as the network.
        self.assertGreater(profile["blocks"][0]["time_ms"], profile["whole_ms"] / 20)


if __name__ == "__main__":
    unittest.main()
