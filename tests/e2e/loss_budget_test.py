"""An accuracy budget on real nodes while the scene changes, in a fleet, in `run` and in `serve`.

The classifier tells whether an image has colour. By day it is grey or red. At night red and blue pixels alternate, which video
blends. The detector finds a red square, and a box of class 1 whose score flickers around 0.5 with any change of the pixels.
"""
import contextlib
import http.server
import io
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import time
import unittest
import urllib.error
import urllib.request

import numpy
import onnx
from harness import BINARY, Case, Proxy, free_port, frozen_costs, wait_for, write_json
from onnx import TensorProto, helper, numpy_helper
from PIL import Image

SIDE = 32
WIDE = 96
PROFILES = {"gateway": "gateway.json", "server": "server.json"}


def colour_model():
    weights = {"w": numpy.tile([[1, 0, -1], [-1, 0, 1]], (4, 1)).reshape(8, 3, 1, 1), "g": [[0, 1]] * 8, "b": [1, 0]}
    nodes = [helper.make_node("Conv", ["x", "w"], ["c"]), helper.make_node("Relu", ["c"], ["r"]),
             helper.make_node("GlobalAveragePool", ["r"], ["p"]), helper.make_node("Flatten", ["p"], ["f"]),
             helper.make_node("Gemm", ["f", "g", "b"], ["y"])]
    graph = helper.make_graph(nodes, "colour", [helper.make_tensor_value_info("x", TensorProto.FLOAT, [1, 3, SIDE, SIDE])],
                              [helper.make_tensor_value_info("y", TensorProto.FLOAT, [1, 2])],
                              [numpy_helper.from_array(numpy.float32(value), name) for name, value in weights.items()])
    return helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8)


def square_detector(needs_square=False):
    ramp = numpy.arange(WIDE) + 0.5
    weights = {"w": [[[[1]], [[-1]], [[0]]]], "b": [-0.3], "tiny": 1e-6, "chaos": 1e5,
               "places": numpy.stack([numpy.tile(ramp, WIDE), numpy.repeat(ramp, WIDE)], 1),
               "corners": [[1, 0, 1, 0] + [0] * 8, [0, 1, 0, 1] + [0] * 8], "swing": [0] * 10 + [0.04, 0],
               "fixed": [-12, -12, 12, 12, 0.9, 0, 0, 80, 16, 96, 0.5, 1]}
    steps = ("Conv x,w,b c", "Relu c r", "Flatten r f", "ReduceSum f area", "Add area,tiny size", "MatMul f,places sums",
             "Div sums,size centre", "MatMul centre,corners square", "ReduceMean x mean", "Mul mean,chaos phase", "Sin phase sine",
             "Mul sine,swing flicker", "Sum square,fixed,flicker found", "Tanh area seen",
             "Mul found,seen rows" if needs_square else "Identity found rows")
    nodes = [helper.make_node(kind, inputs.split(","), [output]) for kind, inputs, output in map(str.split, steps)]
    nodes += [helper.make_node("Reshape", ["rows", "shape"], ["boxes"]), helper.make_node("Squeeze", ["boxes", "last"], ["y"])]
    graph = helper.make_graph(nodes, "square", [helper.make_tensor_value_info("x", TensorProto.FLOAT, [1, 3, WIDE, WIDE])],
                              [helper.make_tensor_value_info("y", TensorProto.FLOAT, [1, 2, 6])],
                              [numpy_helper.from_array(numpy.float32(value), name) for name, value in weights.items()]
                              + [numpy_helper.from_array(numpy.int64(value), name)
                                 for name, value in {"shape": [1, 2, 6, 1, 1], "last": [3, 4]}.items()])
    return helper.make_model(graph, opset_imports=[helper.make_opsetid("", 13)], ir_version=8)


def label(event):
    return event["answer"]["classes"][0]["label"]


class LiveCamera(http.server.ThreadingHTTPServer):
    """Plays the images of a folder in a loop, as MJPEG at 10 frames a second."""

    class Stream(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.server.connections += 1
            self.send_response(200)
            self.send_header("Content-Type", "multipart/x-mixed-replace; boundary=frame")
            self.end_headers()
            with contextlib.suppress(OSError):
                for number in range(6000):
                    frames = self.server.frames
                    frame = frames[number % len(frames)]
                    self.wfile.write(b"--frame\r\nContent-Type: image/jpeg\r\nContent-Length: %d\r\n\r\n%s\r\n" % (len(frame), frame))
                    time.sleep(0.1)

        def log_message(self, *_):
            pass

    def __init__(self, folder):
        super().__init__(("127.0.0.1", 0), self.Stream)
        self.connections, self.url = 0, f"http://127.0.0.1:{self.server_port}/"
        self.show(folder)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def show(self, folder):
        frames = []
        for path in sorted(folder.iterdir()):
            Image.open(path).save(file := io.BytesIO(), "JPEG", quality=100, subsampling=0)
            frames.append(file.getvalue())
        self.frames = frames

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class BudgetSite(Case):
    def setUp(self):
        self.enterContext(frozen_costs())
        self.use_folder()
        self.services = {}
        self.environment = os.environ | {"XDG_CACHE_HOME": str(self.folder / "cache")}
        self.write_model_and_scene()
        self.write_profiles()
        self.task = {"name": "door", "model": "net", "source": "gateway", "rate": "40/s", "deadline": "5s", "max_loss": "10%"}

    def write_profiles(self):
        self.tideline("profile net.onnx --config net.yaml --input frames/0000.png --time 0.1s --out server.json")
        profile = json.loads((self.folder / "server.json").read_text())
        # The gateway runs 20 frames a second, and the uplink carries 4 as they are.
        for node, time_ms in ("server", 1), ("gateway", 50):
            for number, block in enumerate(profile["blocks"]):
                block["time_ms"] = time_ms if number == 3 else 0.01
            write_json(self.folder / PROFILES[node], profile | {"whole_ms": time_ms})

    def write_model_and_scene(self):
        onnx.save(colour_model(), self.folder / "net.onnx")
        write_json(self.folder / "net.yaml", {"input": {"size": [SIDE, SIDE]},
                                              "output": {"steps": ["softmax", {"topk": {"k": 1}}], "labels": ["grey", "colour"]}})
        self.write_scene(day=64)

    def write_scene(self, day=0, night=0):
        (self.folder / "frames").mkdir(exist_ok=True)
        random = numpy.random.default_rng(1)
        for number in range(day + night):
            pixels = numpy.full((SIDE, SIDE, 3), (100, 100, 100) if number < day and number // 8 % 2 else (200, 20, 20))
            if number >= day:
                pixels[::2, ::2] = pixels[1::2, 1::2] = (20, 54, 200)
            Image.fromarray(numpy.uint8(pixels + random.integers(8, size=pixels.shape))).save(self.folder / f"frames/{number:04}.png")

    def log(self, name="caller"):
        return (self.folder / "caller.log").read_text() if name == "caller" else self.services[name].output

    def running(self, line):
        with (self.folder / "caller.log").open("w") as log:
            return self.spawn(line, stdout=log, stderr=log)

    def wait_for_line(self, pattern, name="caller"):
        return wait_for(lambda: f"no '{pattern}' in {self.log(name)}", lambda: re.search(pattern, self.log(name)))

    def start_site(self, server=BINARY, server_host="127.0.0.1", gateway_flags=""):
        nodes = []
        for name, tier, program, host in ("gateway", "edge", BINARY, "127.0.0.1"), ("server", "cloud", server, server_host):
            flags = gateway_flags.split() if tier == "edge" else []
            self.services[name] = node = self.new_node(name, *flags, listen=f"{host}:0", program=program).start()
            nodes.append({"name": name, "tier": tier, "workers": 1, "address": node.address})
        write_json(self.folder / "site.yaml", {"version": 2, "source": "gateway", "nodes": nodes,
                                               "links": [{"from": "gateway", "to": "server", "bandwidth": "72kbit/s", "rtt": "1ms"}]})

    def start_site_with_camera(self):
        camera = self.enterContext(LiveCamera(self.folder / "frames"))
        write_json(self.folder / "cameras.yaml", {"door": camera.url})
        self.start_site(gateway_flags="--cameras cameras.yaml")
        return camera

    def options_file(self):
        (task,) = self.tideline("fleet plan fleet.yaml -o json").json()["tasks"]
        return self.folder / task["max_loss_folder"] / "options.json"

    def write_fleet(self, **keys):
        model = {"name": "net", "file": "net.onnx", "config": "net.yaml", "input": "frames"} | keys
        write_json(self.folder / "fleet.yaml", {"version": 1, "cluster": "site.yaml", "models": [model], "tasks": [self.task],
                                                "events": [{"file": "events.jsonl"}]})

    def fleet(self):
        (self.folder / "events.jsonl").write_text("")
        return self.running("fleet up fleet.yaml --dashboard off --profile-time 0.1")

    def door(self):
        return self.tideline("fleet status fleet.yaml -o json").json()["tasks"][0]

    def events(self):
        return [json.loads(line) for line in (self.folder / "events.jsonl").read_text().split("\n")[:-1]]


class LossBudget(BudgetSite):
    def wait_for_step_back(self):
        self.wait_for_line(r"h264:qp\d+ has .*colour: .*outside the budget")
        wait_for(self.log, lambda: [(label(event), event.get("variant")) for event in self.events()[-20:]] == [("colour", None)] * 20)

    def test_a_fleet_improves_remembers_steps_back_and_fits_again(self):
        self.start_site()
        self.write_fleet(profiles=PROFILES)
        with self.fleet():
            self.wait_for_line("within the budget: .*h264")
            # The plan follows that line, and a new variant starts the checks again.
            door = wait_for(self.log, lambda: (door := self.door())["agreement"] and not door["lowered_rate_hz"] and door)
            self.assertEqual(door["agreement"][0]["overall"], 1)
            wait_for(self.log, lambda: re.search("100.0 % agreement|of 15 frames", self.tideline("fleet status fleet.yaml").stdout))
            wait_for(self.log, lambda: any(event.get("variant") == "h264:qp42" for event in self.events()))
        (planned,) = self.tideline("fleet plan fleet.yaml -o json").json()["tasks"]
        self.assertEqual(planned["codec"], "h264:qp42")
        self.assertTrue((self.folder / planned["max_loss_folder"] / "options.json").exists())
        self.write_scene(night=64)
        with self.fleet():
            self.wait_for_line("tasks run")
            # An edit that nobody has applied stays out of it.
            for file in "fleet.yaml", "net.yaml":
                (self.folder / file).write_text("unfinished")
            self.wait_for_step_back()
            self.assertRegex(self.log(), "warn.*outside the budget")
            self.assertEqual(re.findall("stepping back.*", self.log()), ["stepping back to exact results and fitting again"])
            self.assertNotIn("planned exactly", self.log())
            wait_for(self.log, lambda: (self.door()["lowered_rate_hz"] or 40) < 25)
            self.assertNotIn("h264", self.wait_for_line("'door': .*within the budget.*")[0])

    def test_video_is_offered_first_and_an_unfinished_fit_is_repeated(self):
        self.start_site()
        self.write_fleet(profiles=PROFILES)
        folder = self.folder / self.tideline("fleet plan fleet.yaml -o json").json()["tasks"][0]["max_loss_folder"]
        with self.fleet():
            self.wait_for_line("within the budget")
        stored = json.loads((folder / "options.json").read_text())
        self.assertEqual((stored["options"][0]["codec"], stored["is_complete"]), ("h264:qp33", True))
        video = [option for option in stored["options"] if option["codec"].startswith("h264")]
        write_json(folder / "options.json", stored | {"options": video, "is_complete": False})
        self.assertEqual(self.tideline("fleet plan fleet.yaml -o json").json()["tasks"][0]["codec"], "h264:qp42")
        with self.fleet():
            self.wait_for_line("within the budget: .*h264:qp42.*jpeg")

    def test_a_fit_and_a_new_reservation_restart_no_task_or_encoder(self):
        def encoders():
            return self.log("gateway").count("is encoded by")

        self.start_site()
        self.write_fleet(profiles=PROFILES)
        fleet = json.loads((self.folder / "fleet.yaml").read_text())
        yard = {"name": "yard", "model": "net", "source": "gateway", "rate": "1/s", "deadline": "5s", "node": "gateway"}
        write_json(self.folder / "fleet.yaml", fleet | {"tasks": [self.task, yard]})
        with self.fleet():
            self.wait_for_line("within the budget")
            wait_for(self.log, lambda: any(event.get("variant") == "h264:qp42" for event in self.events()))
            before = encoders()
            self.assertGreater(before, 0)
            # The task reserves more of a slower server.
            profile = json.loads((self.folder / "server.json").read_text())
            profile["blocks"][3]["time_ms"] = 2
            write_json(self.folder / "server.json", profile | {"whole_ms": 2})
            self.tideline("fleet reload fleet.yaml")
            seen = len(self.events())
            wait_for(self.log, lambda: any(event.get("variant") == "h264:qp42" for event in self.events()[seen:]))
            self.assertEqual(encoders(), before)
            self.assertNotIn("restarted", self.log())
            for task in "door", "yard":
                numbers = [event["number"] for event in self.events() if event["task"] == task]
                self.assertEqual(numbers, sorted(set(numbers)))

    def test_frames_are_divided_between_the_gateway_and_video(self):
        profile = json.loads((self.folder / "server.json").read_text())
        profile["blocks"][3]["time_ms"] = 30
        write_json(self.folder / "server.json", profile)
        self.task["rate"] = "34/s"
        self.start_site()
        self.write_fleet(profiles=PROFILES)
        with self.fleet():
            self.wait_for_line("within the budget")
            door = wait_for(self.log, lambda: "h264:qp42" in str((door := self.door())["agreement"]) and door)
            local, remote = (round(16 * route["rate_hz"] / 34) for route in door["routes"])
            self.assertLess(local, remote)
            self.assertEqual([(route["variant"], route["codec"]) for route in door["routes"]], [(None, "raw"), (None, "h264:qp42")])
            self.assertIn("frames are divided", " ".join(door["notes"]))
            wait_for(self.log, lambda: sum("variant" in event for event in self.events()) > 4 * remote)
            # On a busy machine, hedges change the share for a while.
            wait_for(self.log, lambda: abs(sum("variant" in event for event in self.events()[-48:]) - 3 * remote) <= 2)

    def test_nodes_profile_the_variants_and_a_damaged_one_is_fitted_again(self):
        self.task["rate"] = "5/s"
        self.start_site()
        self.write_fleet()
        with self.fleet():
            self.wait_for_line(r"has measured a \w+ profile of net/int8\.")
            self.assertNotRegex(self.log(), "restarted|reloaded")
            self.wait_for_line(r"no bottleneck: h264:qp\d+ takes .* the links have room")
            self.wait_for_line("within the budget")
        next(self.folder.glob("site.yaml.profiles/max-loss/*/*.onnx")).write_text("damaged")
        with self.fleet():
            self.wait_for_line("(?s)planned exactly.*added the variant")

    def test_a_bottleneck_is_not_uploaded_to_be_profiled(self) -> None:
        (self.folder / "net.onnx").unlink()
        self.tideline("zoo lenet5 -o net.onnx")
        write_json(self.folder / "net.yaml", {"input": {"size": [SIDE, SIDE], "channels": "grey"}, "output": {"steps": ["softmax"]}})
        # At this rate the uplink has no room for video, so a bottleneck might win.
        self.task["rate"] = "400/s"
        self.start_site(server_host="127.0.0.2")
        self.write_fleet()
        self.tideline("fleet plan fleet.yaml --profile-time 0.1")
        with self.fleet():
            digits = self.wait_for_line(r"added the variant net/bottleneck\.(\w+)")[1]
            # Both profiles follow later.
            for node in PROFILES:
                self.wait_for_line(f"(?s)added the variant.*node {node} has measured a \\w+ profile of net/bottleneck.{digits}")
        self.assertEqual([any((self.folder / node).rglob(f"{digits}*")) for node in PROFILES], [True, False])
        profiles = (json.loads(file.read_text()) for file in self.folder.glob("site.yaml.profiles/*-server-*"))
        self.assertIn(digits, [profile["model_sha256"][:len(digits)] for profile in profiles])

    def test_frames_that_wait_for_the_link_are_sent_at_a_lower_quality(self):
        # The gateway cannot take over, and the rate is too low to fill the window of requests before the link counts as stalled.
        profile = json.loads((self.folder / "gateway.json").read_text())
        profile["blocks"][3]["time_ms"] = 50000
        write_json(self.folder / "gateway.json", profile | {"whole_ms": 50000})
        self.task["rate"] = "8/s"
        self.start_site()
        self.write_fleet(profiles=PROFILES)
        with self.fleet():
            self.wait_for_line("within the budget: .*h264:qp42.*jpeg")
        (file,) = self.folder.glob("site.yaml.profiles/max-loss/*/options.json")
        stored = json.loads(file.read_text())
        for option in stored["options"]:
            if option["codec"] == "h264:qp42":
                option |= {"is_within_budget": False, "agreement": 0.89}
        write_json(file, stored)

        def is_lowered_after_a_stall():
            self.services["server"].signal(signal.SIGSTOP)
            time.sleep(1)
            self.services["server"].signal(signal.SIGCONT)
            time.sleep(1)
            return "are sent at a lower quality" in self.log()

        with self.fleet():
            wait_for(self.log, lambda: any("h264" in event.get("variant", "") for event in self.events()))
            wait_for(self.log, is_lowered_after_a_stall)
            self.assertNotIn("h264:qp42", [event.get("variant") for event in self.events()])

    def test_a_server_without_a_decoder_gets_no_video(self):
        # Beside `bin`, so that the copy finds the same libraries.
        alone = self.enterContext(tempfile.TemporaryDirectory(dir=pathlib.Path(BINARY).parents[1]))
        self.start_site(shutil.copy(BINARY, alone))
        self.write_fleet(profiles=PROFILES)
        with self.fleet():
            self.wait_for_line("planned without H.264")
            self.wait_for_line("within the budget")
            # A reload brings all stored options. The second one also restarts the task.
            for rate in "40/s", "39/s":
                self.task["rate"] = rate
                self.write_fleet(profiles=PROFILES)
                self.tideline("fleet reload fleet.yaml")
                wait_for(self.log, lambda: self.door()["state"] == "running")
            self.assertEqual(re.findall(r"planned without (\S+):", self.log()), ["H.264"])

    def test_an_adaptive_run_steps_back(self):
        # Loopback is faster than the declared uplink, so a planned switch would leave video before it is checked.
        self.test_a_run_steps_back(" --adapt --switch-interval 600s")

    def test_a_run_steps_back(self, flags=""):
        self.write_scene(day=160, night=800)
        self.start_site()
        with self.running("run net.onnx --config net.yaml --input frames --cluster site.yaml --max-loss 10% --rate 100/s "
                          "-n 20000 --events events.jsonl --profile gateway=gateway.json --profile server=server.json" + flags):
            wait_for(self.log, lambda: (self.folder / "events.jsonl").exists() and self.events())
            for file in "net.yaml", "site.yaml", *PROFILES.values():
                (self.folder / file).write_text("unfinished")
            self.wait_for_step_back()
        self.assertIn("changed the plan after", self.log())
        self.assertEqual(re.findall("stepping back.*", self.log()), ["stepping back to exact results and fitting again"])
        self.assertRegex(self.log(), "note: some results were outside the budget .*h264:qp")
        self.assertIn("h264:qp", str([event.get("variant") for event in self.events()[:160]]))

    def test_a_service_starts_exact_fits_to_its_requests_and_remembers(self):
        self.start_site()
        profile = json.loads((self.folder / "gateway.json").read_text())
        profile["blocks"][3]["time_ms"] = 5000
        write_json(self.folder / "gateway.json", profile)
        frames = itertools.cycle(sorted((self.folder / "frames").iterdir()))
        # No exact plan meets the deadline.
        serve = ("serve net.onnx --cluster site.yaml --listen 127.0.0.1:0 --max-loss 10% --deadline 400ms --switch-interval 600s "
                 "--timeout 30s --profile gateway=gateway.json --profile server=server.json")

        def variant(image):
            address = self.wait_for_line(r"serving at \D*(127.0.0.1:\d+)")[1]
            request = urllib.request.Request(f"http://{address}/v2/models/net/infer", image, {"Content-Type": "image/png"})
            with urllib.request.urlopen(request, timeout=60) as response:
                return json.load(response).get("parameters", {}).get("variant")

        def after_a_damaged_image():
            image = next(frames).read_bytes()
            self.assertRaises(urllib.error.HTTPError, variant, image[:100])
            return variant(image)

        with self.running(serve):
            self.assertIsNone(after_a_damaged_image())
            self.assertRegex(wait_for(self.log, after_a_damaged_image), "^jpeg")
            self.assertNotRegex(self.log(), "h264|retried|warn.*within the budget")
            self.assertIn("the new plan uses jpeg", self.log())
        with self.running(serve):
            self.assertRegex(wait_for(self.log, after_a_damaged_image), "^jpeg")
            self.assertNotIn("exact until", self.log())

    def test_a_run_behind_a_motion_filter_steps_back(self):
        config = json.loads((self.folder / "net.yaml").read_text())
        write_json(self.folder / "net.yaml", config | {"gates": [{"filter": "motion", "max_age": "10ms"}]})
        self.test_a_run_steps_back()

    def test_a_node_withdraws_video_without_the_coordinator(self):
        camera = self.start_site_with_camera()
        # A fit to files spares the half minute that a camera's sample takes.
        self.write_fleet(profiles=PROFILES)
        with self.fleet():
            self.wait_for_line("within the budget: .*h264")
        options = self.options_file().read_text()
        self.task |= {"frames": {"camera": "door"}, "rate": "10/s"}
        profile = json.loads((self.folder / "gateway.json").read_text())
        profile["blocks"][3]["time_ms"] = 500
        write_json(self.folder / "gateway.json", profile | {"whole_ms": 500})
        self.write_fleet(profiles=PROFILES)
        self.options_file().parent.mkdir(exist_ok=True)
        self.options_file().write_text(options)
        with self.fleet() as coordinator:
            wait_for(self.log, lambda: any(event.get("variant") == "h264:qp42" for event in self.events()))
            wait_for(self.log, lambda: "h264:qp42" in str(self.door()["agreement"]))
            coordinator.kill()
        self.write_scene(night=64)
        camera.show(self.folder / "frames")
        self.wait_for_line(r"h264:qp42 has .*colour: .*withdrawn", "gateway")
        with self.fleet():
            self.wait_for_step_back()
        self.assertEqual(camera.connections, 1)

    def test_a_nodes_camera_uses_spare_capacity_beyond_its_guarantee(self):
        camera = self.start_site_with_camera()
        # A still image gives no fit, so the guarantee stays low.
        camera.frames = camera.frames[:1]
        self.task |= {"frames": {"camera": "door"}, "rate": "10/s"}
        for node in PROFILES:
            profile = json.loads((self.folder / PROFILES[node]).read_text())
            profile["blocks"][3]["time_ms"] = 1000
            write_json(self.folder / PROFILES[node], profile | {"whole_ms": 1000})
        self.write_fleet(profiles=PROFILES)
        with self.fleet():
            self.wait_for_line("tasks run")
            door = wait_for(self.door, lambda: (door := self.door())["achieved_rate_hz"] > 3 * door["guaranteed_rate_hz"] > 0 and door)
        self.assertEqual((door["rate_hz"], door["lowered_rate_hz"]), (10, door["guaranteed_rate_hz"]))

    def test_a_run_on_a_live_camera_starts_exact(self):
        camera = self.start_site_with_camera()
        done = self.tideline(f"run net.onnx --config net.yaml --input {camera.url} --cluster site.yaml --max-loss 10% -n 5 "
                             "--events events.jsonl --profile gateway=gateway.json --profile server=server.json")
        self.assertIn("results are exact until", done.stderr)
        self.assertEqual([event.get("variant") for event in self.events()], [None] * 5)

    def test_a_fit_on_a_video_file_sees_the_pixels_that_a_run_encodes(self):
        # A JPEG would blend the night's colours for the original too, and so hide the loss.
        for scene, is_kept in ("day", True), ("night", False):
            self.write_scene(**{scene: 64})
            subprocess.run(f"ffmpeg -nostdin -v error -r 5 -i frames/%04d.png -c:v rawvideo -pix_fmt bgr24 {scene}.avi".split(),
                           cwd=self.folder, check=True)
            done = self.tideline(f"plan net.onnx --config net.yaml --input {scene}.avi --max-loss 10% --bandwidth 72kbit/s "
                                 "--profile-time 0.1 -o json")
            self.assertEqual(any("h264" in option["option"] for option in json.loads(done.stdout)["options"]), is_kept, scene)

    def test_what_cannot_be_checked_is_refused(self):
        self.start_site()
        self.write_fleet(profiles=PROFILES)
        self.assertIn("a trial keeps one", self.tideline("local fleet fleet.yaml --links none", exit_code=3).stderr)
        self.task["frames"] = {"camera": "door"}
        task = self.task
        for keys, why in (({"keep_on_source": "input"}, "need frames in the coordinator"), ({"following": "never"}, "on or off"),
                          ({"frames": {"camera": "door", "video": "1Mbit/s"}}, "must decode the frames")):
            self.task = task | keys
            self.write_fleet(profiles=PROFILES)
            self.assertIn(why, self.tideline("fleet plan fleet.yaml", exit_code=3).stderr)


class DetectorBudget(BudgetSite):
    RUN = "run net.onnx --config net.yaml --input frames --max-loss 10% --rate 100/s --events events.jsonl"
    ON_SITE = "--cluster site.yaml --profile gateway=gateway.json --profile server=server.json"

    def write_model_and_scene(self):
        onnx.save(square_detector(), self.folder / "net.onnx")
        self.write_config(score_margin=0.1)
        (self.folder / "frames").mkdir()
        for number in range(160):
            self.write_frame(number, self.left_of(number), 170 + 80 * numpy.sin(numpy.arange(24) / 3))

    def write_config(self, **keys):
        write_json(self.folder / "net.yaml", {"input": {"size": [WIDE, WIDE]},
                                              "output": {"steps": [{"boxes": {"format": "detections", "score": 0.5} | keys}]}})

    @staticmethod
    def left_of(number):
        return 4 + 3 * abs(number % 40 - 20)

    def write_frame(self, number, left, texture):
        pixels = 100 + numpy.random.default_rng(number).integers(3, size=(WIDE, WIDE, 3))
        green = (texture[:, None] + texture) / 4 - 30
        pixels[20:44, left:left + 24] = numpy.stack([green + 143, green, green], 2)
        Image.fromarray(numpy.uint8(pixels.clip(0, 255))).save(self.folder / f"frames/{number:04}.png")

    def assert_only_boxes_at_the_threshold(self, events):
        self.assertEqual({len(event["answer"]["boxes"]) for event in events}, {1, 2})
        self.assertGreaterEqual(min(box["score"] for event in events for box in event["answer"]["boxes"]), 0.5)

    def test_flicker_refuses_video_until_there_is_a_margin(self):
        self.start_site()
        plan = f"plan net.onnx --config net.yaml --input frames --max-loss 10% {self.ON_SITE} -o json"
        self.write_config()
        done = self.tideline(plan)
        self.assertIn("with `score_margin: 0.1`", done.stderr)
        self.assertNotIn("h264", done.stdout.partition('"options"')[2].partition('"following"')[0])
        self.write_config(score_margin=0.1)
        done = self.tideline(plan)
        self.assertNotIn("score_margin", done.stderr)
        video = next(option for option in json.loads(done.stdout)["options"] if "h264" in option["option"])
        self.assertTrue(0.999 < video["agreement"] < 1, video)
        self.assertLess(video["strict_agreement"], 0.9)

    def write_quiet_scene(self):
        """Returns a folder with the empty scene."""
        onnx.save(square_detector(needs_square=True), self.folder / "net.onnx")
        self.write_profiles()
        (empty := self.folder / "empty").mkdir()
        for number in range(130):
            pixels = 100 + numpy.random.default_rng(number).integers(3, size=(WIDE, WIDE, 3))
            Image.fromarray(numpy.uint8(pixels)).save(empty / f"{number:04}.png")
        self.task["max_loss"] = "3%"
        self.start_site()
        return empty

    def test_an_empty_scene_is_sent_as_video_from_its_first_frame(self):
        shutil.copytree(self.write_quiet_scene(), self.folder / "frames", dirs_exist_ok=True)
        done = self.tideline(f"{self.RUN} {self.ON_SITE} -n 20 --limit upload=1kB")
        self.assertEqual({event["variant"] for event in self.events()}, {"h264:qp24"})
        self.assertIn("not yet measured", done.stdout + done.stderr)
        self.write_fleet(profiles=PROFILES, input="empty")
        self.assertIn("h264:qp24", self.tideline("fleet plan fleet.yaml -o json").stdout)
        with self.fleet():
            wait_for(self.log, lambda: any("variant" in event for event in self.events()))
            self.assertIn("h264:qp24+follow is not yet measured", str(self.door()["notes"]))
        self.assertEqual(list(self.folder.rglob("options.json")), [])

    def test_kept_and_posted_frames_are_never_sent_as_video(self):
        self.start_site()
        task = self.task | {"rate": "1/s"}
        for keys in {"keep_on_source": "input"}, {"frames": {"listen": f"127.0.0.1:{free_port()}"}}:
            self.task = task | keys
            self.write_fleet(profiles=PROFILES)
            done = self.tideline("fleet plan fleet.yaml -o json")
            self.assertIn("planned exactly", done.stderr)
            self.assertNotIn("h264", done.stdout)

    def test_a_gateway_without_room_for_the_model_checks_on_the_server(self):
        model = square_detector()
        # Weights that the gateway cannot hold.
        model.graph.initializer.append(numpy_helper.from_array(numpy.zeros((WIDE * WIDE, 64), numpy.float32), "ballast"))
        model.graph.node.insert(3, helper.make_node("MatMul", ["f", "ballast"], ["zeros"]))
        model.graph.node.insert(4, helper.make_node("ReduceSum", ["zeros"], ["zero"]))
        next(node for node in model.graph.node if node.op_type == "Sum").input.append("zero")
        onnx.save(model, self.folder / "net.onnx")
        self.write_profiles()
        self.start_site()
        site = json.loads((self.folder / "site.yaml").read_text())
        uplink = self.enterContext(Proxy(site["nodes"][1]["address"]))
        site["nodes"][0]["memory"], site["nodes"][1]["address"] = "2MB", uplink.address
        write_json(self.folder / "site.yaml", site)
        self.write_fleet(profiles=PROFILES)
        for line in "fleet up fleet.yaml --dashboard off", f"{self.RUN} {self.ON_SITE} -n 100000":
            uplink.sent.clear()
            with self.running(line + " --log-level debug"):
                wait_for(self.log, lambda: self.log().count("budget: checked") >= 3)
            checks = [int(size) for size in re.findall(r"budget: checked .* sent=(\d+)", self.log())]
            self.assertGreater(min(checks), 1000)
            self.assertLess(sum(checks[1:]), sum(map(len, uplink.sent)) / 5)
            self.assertNotIn("cannot check", self.log())

    def test_video_that_fails_at_its_finest_is_withdrawn_and_tried_again(self):
        self.write_quiet_scene()
        # Video blends these colours to grey.
        for file in (self.folder / "frames").iterdir():
            pixels = numpy.full((WIDE, WIDE, 3), 100, numpy.uint8)
            pixels[20:44, 20:44:2], pixels[20:44, 21:44:2] = (180, 60, 100), (20, 140, 100)
            Image.fromarray(pixels).save(file)
        self.environment |= {"TIDELINE_BUDGET_SETTINGS": "pause_s=2"}
        self.task["following"] = "off"
        self.write_fleet(profiles=PROFILES)

        def history():
            return "".join("v" if "variant" in event else "e" for event in self.events())

        for start in self.fleet, lambda: self.running(f"{self.RUN} {self.ON_SITE} --following off -n 100000"):
            (self.folder / "events.jsonl").write_text("")
            with start():
                self.wait_for_line(r"warn.*h264:qp24 has 0.0 % .* withdrawn for now")
                wait_for(self.log, lambda: re.search("ve{10,}v", history()))
                self.assertNotIn("reloaded", self.log())
            self.assertTrue(all(event["answer"]["boxes"] for event in self.events() if "variant" not in event))

    def test_a_wavering_box_costs_no_agreement_and_events_have_no_weak_boxes(self):
        self.start_site()
        self.write_fleet(profiles=PROFILES)
        with self.fleet():
            self.wait_for_line("tasks run")
            checked = wait_for(self.log, lambda: [each for each in self.door()["agreement"] if "h264" in each["variant"]])
            self.assertEqual(checked[0]["overall"], 1)
            # The first check may come after a few lossy events, none of which has the second box.
            wait_for(self.log, lambda: {len(event["answer"]["boxes"]) for event in self.events() if "variant" in event} >= {1, 2})
        self.assert_only_boxes_at_the_threshold(self.events())

    def test_segments_have_the_lowered_threshold(self):
        self.start_site(server_host="127.0.0.2")
        self.tideline(self.RUN + " --cluster site.yaml --profile-time 0.1 -n 40")
        self.assert_only_boxes_at_the_threshold(self.events())
        stored = b"".join(file.read_bytes() for node in PROFILES for file in (self.folder / node).rglob("*") if file.is_file())
        self.assertIn(b'"score":0.4', stored)

    def test_boxes_are_followed_without_a_cluster(self):
        report = self.tideline(self.RUN + " -n 160 -o json").json()
        events = self.events()
        self.assert_only_boxes_at_the_threshold(events)
        followed = [event for event in events if event.get("followed")]
        self.assertGreater(len(followed), 0)
        for event in followed:
            self.assertTrue(event["repeated"])
            self.assertAlmostEqual(event["answer"]["boxes"][0]["x1"], self.left_of(event["number"]), delta=3)
        # Four in a row, and one in which the square has turned back to its place in the key frame, so that nothing moves.
        self.assertNotIn("ffffff", "".join("f" if event.get("followed") else "." for event in events))
        self.assertEqual([(each["variant"], each["followed"]) for each in report["agreement"]], [("follow", len(followed) / 160)])
        plan = self.tideline("plan net.onnx --config net.yaml --input frames --max-loss 10% --profile server.json -o json")
        self.assertLess(json.loads(plan.stdout)["following"][0]["run_share"], 0.3)

    def test_a_refusal_of_following_is_reported(self):
        for number in range(160):
            self.write_frame(number, 4 + 60 * (number % 2), 170 + 80 * numpy.sin(numpy.arange(24) / 3))
        done = self.tideline("plan net.onnx --config net.yaml --input frames --max-loss 10% --profile server.json")
        self.assertRegex(done.stderr, r"no following: it saves too little, with [\d.]+ % agreement")

    def test_following_ends_when_its_checks_fail(self):
        # A square as bright as the ground, which jumps unseen by the flow.
        for number in range(160, 1200):
            self.write_frame(number, number * 29 % 70, numpy.full(24, 176))
        with self.running(self.RUN + " -n 100000"):
            wait_for(self.log, lambda: (self.folder / "events.jsonl").exists() and len(self.events()) > 160)
            wait_for(self.log, lambda: not any("followed" in event for event in self.events()[-50:]))

    def test_a_fleet_follows_on_one_machine_and_behind_video(self):
        self.start_site()
        self.write_fleet(profiles=PROFILES)
        with self.fleet():
            wait_for(self.log, lambda: any(event.get("followed") and "h264" in event.get("variant", "") for event in self.events()))
        site = json.loads((self.folder / "site.yaml").read_text())
        write_json(self.folder / "site.yaml", site | {"nodes": site["nodes"][:1], "links": []})
        self.write_fleet(profiles={"gateway": "server.json"})
        with self.fleet():
            self.wait_for_line("tasks run")

            def is_following():
                door = self.door()
                self.assertNotRegex(" ".join(door["notes"]), "original model|no lossy option|h264")
                return any(each["followed"] > 0 for each in door["agreement"])

            wait_for(self.log, is_following)
            self.tideline("fleet reload fleet.yaml")
            self.assertTrue(is_following())

    def test_a_nodes_camera_is_followed_and_checked(self):
        camera = self.start_site_with_camera()
        self.task |= {"frames": {"camera": "door"}, "rate": "10/s"}
        profile = json.loads((self.folder / "gateway.json").read_text())
        profile["blocks"][3]["time_ms"] = 500
        write_json(self.folder / "gateway.json", profile | {"whole_ms": 500})
        self.write_fleet(profiles=PROFILES)
        with self.fleet():
            wait_for(self.log, lambda: any(event.get("followed") and "h264" in event.get("variant", "") for event in self.events()))
            wait_for(self.log, lambda: any(each["followed"] > 0 for each in self.door()["agreement"]))
            wait_for(self.log, lambda: len({len(event["answer"]["boxes"]) for event in self.events()}) > 1)
            self.assert_only_boxes_at_the_threshold(self.events())
        self.assertTrue(all(event["repeated"] and event["age_ms"] > 0 for event in self.events() if "followed" in event))
        self.assertEqual(camera.connections, 1)

    def test_following_can_be_turned_off(self):
        self.assertNotIn("followed", self.tideline(self.RUN + " --following off").stdout)
        self.start_site()
        self.task["following"] = "off"
        self.write_fleet(profiles=PROFILES)
        with self.fleet():
            wait_for(self.log, lambda: sum("variant" in event for event in self.events()) > 20)
        self.assertFalse(any("followed" in event for event in self.events()))
        del self.task["max_loss"]
        self.write_fleet(profiles=PROFILES)
        self.assertIn("`following` needs `max_loss`", self.tideline("fleet plan fleet.yaml", exit_code=3).stderr)

    def test_a_node_that_gets_the_results_gets_no_weak_boxes(self):
        self.start_site()
        done = self.tideline(f"{self.RUN} {self.ON_SITE} --result-to server -n 40")
        self.assertIn("`score_margin` is not used", done.stderr)
        self.assertFalse(any("followed" in event for event in self.events()))
        self.assert_only_boxes_at_the_threshold(self.events())


if __name__ == "__main__":
    unittest.main()
