"""Runs every command of a tideline program on small inputs, and lists what another program may rely on as facts.

A fact is a line such as "exit 0", "key tasks[].name", "column 2 engine" or "option --rate". Values are no facts. Profiles have
fixed times, so that plans, and with them the keys, do not depend on this machine's load.
"""
import csv
import http.server
import io
import json
import math
import os
import random
import re
import shlex
import signal
import struct
import sys
import threading
import urllib.error
import urllib.request

import onnx.parser
import zmq
from harness import ROOT, TIMEOUT_S, Service, own_loopback_address, tideline, wait_for, write_json
from onnx import TensorProto, helper
from PIL import Image

sys.path.insert(0, str(ROOT / "tests/chaos"))

import frames  # noqa: E402
from deployment import Deployment, Fleet, Task  # noqa: E402

DETECTOR = "detector.onnx --config model.yaml --input sample.jpg"
PROFILES = "--profile gateway=gateway.profile.json --profile server=server.profile.json"
JSON, BOTH = ("json",), ("json", "csv")
PORTS = {"dashboard": 27420, "serve": 27421, "metrics": 27422, "detection": 27423, "frigate": 27424, "detector": 27425,
         "editor": 27426, "site": 27427, "readings": 27428, "reception": 27429, "invited": 27430, "metered": 27431,
         "alarms": 27432}
TRANSPORT_HEADERS = {"connection", "content-length", "date", "transfer-encoding"}
WHOLE_FRAME = [[0, 0], [1, 0], [1, 1], [0, 1]]
TASK = {"model": "detector", "source": "gateway", "rate": "4/s", "deadline": "30s"}
# Only compressed frames are fast enough here, by a wide margin: the gateway is slow, and so is its uplink.
BUDGET = ("detector.onnx --config model.yaml --input scene --cluster narrow.yaml --max-loss 10% "
          "--profile gateway=slow.profile.json --profile server=server.profile.json")

WITHOUT_NODES = [
    ("zoo lenet5 -o lenet5.onnx", ()),
    ("zoo ddnn -o ddnn.onnx", ()),
    ("inspect lenet5.onnx", BOTH),
    (f"inspect {DETECTOR}", BOTH),
    ("inspect missing.onnx", JSON),
    ("init lenet5.onnx --out guessed.yaml", JSON),
    ("devices", JSON),
    ("profile lenet5.onnx --time 0.05s --codecs fp16", BOTH),
    ("calibrate --time 1s", BOTH),
    (f"plan --cluster site.yaml {PROFILES}", BOTH),
    (f"plan --cluster site.yaml {PROFILES} --pareto latency,upload", BOTH),
    (f"plan --cluster site.yaml {PROFILES} --source no-such-node", JSON),
    (f"plan --cluster site.yaml {PROFILES} --split --plan-out split.plan.json", JSON),
    ("config validate split.plan.json", JSON),
    (f"plan --cluster site.yaml {PROFILES} --limit latency=0.001ms", JSON),
    (f"plan {DETECTOR} --cluster site.yaml {PROFILES} --cuts resize", JSON),
    (f"plan {DETECTOR} --cluster site.yaml {PROFILES} --cuts no-such-layer", JSON),
    ("plan --table examples/tables/alexnet.json", BOTH),
    ("plan --table examples/tables/site.json --objective energy", BOTH),
    ("plan --no-such-option", ()),
    ("plan --profile server.profile.json --bandwidth 1Mbit/s --slowdown 8", BOTH),
    (f"plan {BUDGET}", JSON),
    ("plan dense.onnx --private --cluster examples/clusters/private.yaml", JSON),
    ("local run examples/clusters/private.yaml dense.onnx --private --links none -n 1 --verify", JSON),
    ("sweep --table examples/tables/alexnet.json --points 3", BOTH),
    (f"sweep --cluster site.yaml {PROFILES} --vary load:server=0..0.9 --points 3", BOTH),
    *((f"config validate {name}", JSON) for name in ("site.yaml", "model.yaml", "fleet.yaml", "cameras.yaml", "job.yaml",
                                                     "server.profile.json", "sample.jpg")),
    ("fleet plan fleet.yaml", JSON),
    ("fleet instance fleet.yaml", JSON),
    ("fleet instance fleet.yaml --mean-loads", JSON),
    ("train --anomaly long.csv --fields x --window 8 --out closed-form", JSON),
    ("run closed-form/model.onnx --input faulty.csv --events reasons.jsonl", JSON),
    ("run closed-form/model.onnx --input faulty.csv --events '{file: alarms.jsonl, changes: true}'", ()),
    ("evaluate lenet5.onnx --data idx:digits", BOTH),
    ("compress lenet5.onnx --method int8 --data idx:digits --out small.onnx", BOTH),
    ("evaluate detector.onnx --config model.yaml --data boxes:labelled", BOTH),
    ("evaluate pump.onnx --data csv:long.csv --anomaly --label fault", JSON),
    ("compress detector.onnx --config model.yaml --method int8 --input scene --out small-detector.onnx", JSON),
    ("tiles lenet5.onnx --grid 2x2", BOTH),
    ("multiview ddnn.onnx --config examples/models/ddnn.yaml --data npy:views", BOTH),
    ("place examples/placement/app.yaml examples/placement/city.yaml", BOTH),
    ("place-path examples/placement/city.yaml cam1 cloud --objective price --limit delay=25ms", JSON),
    ("place-fog examples/placement/city.yaml --delay 5ms", BOTH),
    ("codec --list", BOTH),
    ("codec jpeg:75 sample.jpg", BOTH),
    ("schedule --generate c2 --servers 3 --tasks 8 --seed 1 --out city.json", ()),
    ("schedule city.json --policy li2018 --bound --out result.json", BOTH),
    ("schedule city.json --policy li2018 --model queueing", BOTH),
    ("schedule --certify result.json --instance city.json", JSON),
    ("simulate city.json --schedule result.json", BOTH),
    ("simulate-cluster --seeds 0:1", JSON),
    ("reproduce neurosurgeon --models senna-pos --out figures", JSON),
    ("trust init ca", JSON),
    ("trust issue ca gateway --role node --out gateway-trust", JSON),
    ("trust token ca laptop --role caller --out laptop.token", JSON),
    ("trust show gateway-trust", JSON),
    ("trust revoke ca gateway", JSON),
    ("trust show ca", JSON),
    ("status site.yaml", JSON),
    ("completion bash", ()),
    ("--help-all", ()),
]
WITH_TRAINING = [
    ("train job.yaml --out trained", BOTH),
    ("local train job.yaml --out trained-here", BOTH),
    ("privacy lenet5.onnx --data idx:digits --cuts 2 --samples 40 --steps 0", BOTH),
    ("train --anomaly long.csv --fields x --window 8 --out anomaly", JSON),
    ("train --forecast x long.csv --fields x --window 8 --horizon 2 --out forecast", JSON),
]
WITH_NODES = [
    ("status site.yaml", BOTH),
    ("status site.yaml --links", BOTH),
    ("doctor site.yaml --no-links", JSON),
    ("tiles lenet5.onnx --cluster site.yaml --grid 2x1 -n 2 --verify", BOTH),
    (f"run {BUDGET} -n 2 --events budget.jsonl", JSON),
    (f"run {DETECTOR} --cluster site.yaml {PROFILES} --source server -n 1", JSON),
    (f"run {DETECTOR} --cluster site.yaml {PROFILES} --adapt -n 2", JSON),
    (f"run {DETECTOR} --cluster site.yaml {PROFILES} --cuts 2 -n 1 --then detector.onnx --then-config model.yaml --then-cuts 0 "
     "--events crops.jsonl", JSON),
    (f"run detector.onnx --config model.yaml --input clip.mjpeg --drop none --cluster site.yaml {PROFILES} --cuts 2 "
     "--events video.jsonl", JSON),
]
WITH_WRONG_PROFILES = [
    (f"local run site.yaml {DETECTOR} {PROFILES} --links none -n 2 --verify", BOTH),
    (f"run {DETECTOR} --cluster site.yaml {PROFILES} --cuts 2 -n 2 --verify --events run.jsonl", BOTH),
]
WITH_FLEET = [
    ("fleet status fleet.yaml", JSON),
    ("fleet report fleet.yaml", BOTH),
    ("fleet submit fleet.yaml gate --model detector --source gateway --rate 1/s --deadline 10s", JSON),
    ("fleet remove fleet.yaml gate", JSON),
    ("fleet reload fleet.yaml", JSON),
]


def command_lines(table):
    """Each command line of a table, with the format of its output."""
    return {f"{command} -o {kind}" if kind else command: kind for command, formats in table for kind in formats or [""]}


def needs_training(observation):
    return observation in command_lines(WITH_TRAINING)


def keys_of(value, path=""):
    if isinstance(value, list):
        return {key for item in value for key in keys_of(item, path + "[]")}
    if not isinstance(value, dict):
        return set()
    if path.endswith("classes"):  # its keys are whatever the last frame showed
        return set()
    paths = {f"{path}.{name}".lstrip("."): item for name, item in value.items()}
    return {f"key {each}" for each in paths}.union(*(keys_of(item, each) for each, item in paths.items()))


def facts_of(text, kind):
    if kind == "csv":
        return {f"column {place} {name}" for place, name in enumerate(next(csv.reader(text.splitlines()), []))}
    if kind == "metrics":
        samples = re.findall(r"^(\w+)(?:\{(.*)\})? ", text, re.M)
        return {f"metric {name} {label}".strip() for name, labels in samples for label in ["", *re.findall(r'(\w+)="', labels)]}
    try:
        return keys_of(json.loads(text))
    except ValueError:
        return set()


def open_url(request):
    return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=90)


class Observer:
    def __init__(self, binary, folder):
        self.binary, self.folder, self.seen = binary, folder, {}
        self.host = own_loopback_address()

    def address(self, name):
        return f"{self.host}:{PORTS[name]}"

    def call(self, command):
        return tideline(*shlex.split(command), program=self.binary, cwd=self.folder, exit_code=None,
                        env=os.environ | {"XDG_CACHE_HOME": str(self.folder / "cache")})

    def read(self, name):
        return json.loads((self.folder / name).read_text())

    def tasks(self, fleet):
        return json.loads(self.call(f"fleet status {fleet} -o json").stdout)["tasks"]

    def commands(self, table):
        for line, kind in command_lines(table).items():
            done = self.call(line)
            name = line.replace(self.host, "HOST")
            self.seen[name + " (nodes up)" * (name in self.seen)] = {f"exit {done.returncode}"} | facts_of(done.stdout, kind)

    def route(self, server, path, body=None, content_type="application/json", case=""):
        """Returns the facts. `case` tells several requests of one route apart."""
        request = urllib.request.Request(f"http://{self.address(server)}{path}", body, {"Content-Type": content_type})
        try:
            reply = open_url(request)
        except urllib.error.HTTPError as error:
            reply = error
        with reply:
            if path == "/events":
                facts = {next(line for line in reply if line.startswith(b"event:")).decode().strip()}
            else:
                text = reply.read().decode(errors="replace").replace(self.host, "HOST")
                facts = facts_of(text, "metrics" if path == "/metrics" else "json")
        facts |= {f"header {name}" for name in set(map(str.lower, reply.headers)) - TRANSPORT_HEADERS}
        facts |= {f"status {reply.status}", f"type {reply.headers.get_content_type()}"}
        self.seen[f"{server}: {request.get_method()} {path} {case}".strip()] = facts
        return facts

    def wait_for_route(self, fact, server, path, *request):
        def has_fact():
            try:
                return fact in self.route(server, path, *request)
            except urllib.error.URLError:  # the port is not open yet
                return False

        wait_for(f"{path} of {server} lacks '{fact}'", has_fact)

    def topics(self, site, *awaited):
        """All topics so far, once each of the awaited ones is the end of one."""
        for end in awaited:
            wait_for(f"no topic {end}", lambda end=end: any(topic.endswith(end) for topic in list(site.broker.other_topics)))
        # Which task and class have had their turn depends on timing.
        for topic, payload in dict(site.broker.other_topics).items():
            name = re.sub(r"(?<=frame_)(cat|dog|car|person)", "CLASS", re.sub("door|hall|posted|gate(?!way)", "TASK", topic))
            name = re.sub("plant-[0-9a-f]{6}", "SITE", name)
            self.seen.setdefault(f"topic {name}", {"published"}).update(facts_of(payload, "json"))

    def start(self, site, command, ready):
        service = Service(command.split()[0], [self.binary, *shlex.split(command)], ready, site.log, self.folder)
        site.callback(service.close)
        service.start()
        return service

    def first_event(self, name):
        path = self.folder / f"{name}.jsonl"
        wait_for(f"no event in {path.name}", lambda: path.exists() and "\n" in path.read_text())
        self.seen[f"events of {name}"] = facts_of(path.read_text().splitlines()[0], "json")

    def options(self):
        commands, _, shared = self.call("manual --markdown").stdout.partition("\n## Shared options")
        row = re.compile(r"^\| `(-[^`]*)`", re.M)
        # A command refers to a shared option by its first long name.
        shared_cells = {(re.findall(r"--[\w-]+", cell) or cell.split())[0]: cell for cell in row.findall(shared)}
        for section in re.split(r"^#+ (?=tideline )", commands, flags=re.M)[1:]:
            names = re.findall(r"`([^`]+)`", section.partition("(#shared-options):")[2].partition(".\n")[0])
            cells = " ".join(row.findall(section) + [shared_cells[name] for name in names])
            self.seen[section.partition("\n")[0]] = {f"option {name}" for name in re.findall(r"(?<![\w-])--?[a-z][\w-]*", cells)}

    def write_inputs(self, site):
        site.write_site()
        site.write_model(swapped=False)
        site.write_fleet(Fleet(sinks=("file",), tasks=(Task("door", 0, "gateway"), Task("hall", 2, "coordinator"))))
        fleet = self.read("fleet.yaml")
        fleet["answers"] += [site.sink("mqtt-a") | {"home_assistant": True}, site.sink("http-a")]
        fleet["tasks"].append(fleet["tasks"][1] | {"name": "posted", "frames": {"listen": self.address("detection")}})
        write_json(self.folder / "fleet.yaml", fleet)
        (self.folder / "examples").symlink_to(ROOT / "examples")
        onnx.save(onnx.parser.parse_model('<ir_version: 7, opset_import: ["": 13]> dense (float[1, 2] x) => (float[1, 2] y) '
                                          "<float[2, 2] w = {1.0, 2.0, 3.0, 4.0}> { y = MatMul(x, w) }"),
                  self.folder / "dense.onnx")
        self.write_data_sets()
        self.write_sensor()
        self.write_scene()

    def write_scene(self):
        """Images and a video for the detector, and the cluster and the profile of BUDGET."""
        for name in "scene", "labelled":
            (self.folder / name).mkdir()
        images = [frames.jpeg(0, number // 8) for number in range(64)]
        for number, image in enumerate(images):
            Image.open(io.BytesIO(image)).save(self.folder / f"scene/{number:02}.png", compress_level=0)
        (self.folder / "clip.mjpeg").write_bytes(b"".join(images[:3]))
        (self.folder / "labelled/0.jpg").write_bytes(images[0])
        (self.folder / "labelled/0.txt").write_text("0 0.25 0.25 0.5 0.5\n")
        cluster = self.read("site.yaml")
        cluster["links"][0] |= {"bandwidth": "16kbit/s", "bandwidth_back": "1Gbit/s"}
        cluster["nodes"][0] |= {"workers": 1, "power": {"compute": "7W", "transmit": "4W", "receive": "3W", "idle": "2W"}}
        write_json(self.folder / "narrow.yaml", cluster)
        profile = self.read("server.profile.json")
        profile["blocks"][3]["time_ms"] = profile["whole_ms"] = 1000
        write_json(self.folder / "slow.profile.json", profile)

    def write_data_sets(self):
        (self.folder / "long.csv").write_text("x,fault\n" + "".join(f"{math.sin(n):.3f},{int(n > 150)}\n" for n in range(160)))
        (self.folder / "faulty.csv").write_text("x\n" + "".join(f"{50 + math.sin(n):.3f}\n" for n in range(8)))
        count = 40
        pixels = random.Random(1).randbytes(count * 32 * 32)
        (self.folder / "digits-images-idx3-ubyte").write_bytes(struct.pack(">4I", 0x803, count, 32, 32) + pixels)
        (self.folder / "digits-labels-idx1-ubyte").write_bytes(struct.pack(">2I", 0x801, count) + bytes(range(10)) * 4)
        (self.folder / "views").mkdir()
        for name, shape, data in (("x", (4, 6, 16, 16), pixels[:4 * 6 * 16 * 16]), ("y", (4,), bytes(range(4)))):
            header = f"{{'descr': '|u1', 'fortran_order': False, 'shape': {shape}, }}".ljust(117).encode() + b"\n"
            (self.folder / f"views/{name}.npy").write_bytes(b"\x93NUMPY\x01\x00" + struct.pack("<H", 118) + header + data)
        write_json(self.folder / "job.yaml", {"version": 1, "model": "lenet5.onnx", "workers": 2, "rounds": 2,
                                              "data": {"train": "idx:digits", "test": "idx:digits"},
                                              "strategy": {"name": "sync-sgd", "batch": 4},
                                              "optimiser": {"name": "sgd", "rate": 0.01}})

    def wrong_profiles(self, site):
        """Any machine is far faster than these profiles, so the reports always have `hosts` and `corrected_plan`."""
        originals = {name: self.read(name) for name in site.profiles("").values()}
        for name, profile in originals.items():
            blocks = [block | {"time_ms": 2000 * block["time_ms"]} for block in profile["blocks"]]
            write_json(self.folder / name, profile | {"blocks": blocks, "whole_ms": 2000 * profile["whole_ms"]})
        self.commands(WITH_WRONG_PROFILES)
        for name, profile in originals.items():
            write_json(self.folder / name, profile)

    def serve(self, site):
        (self.folder / "models/detector/1").mkdir(parents=True)
        (self.folder / "models/detector/1/model.onnx").symlink_to(self.folder / "detector.onnx")
        (self.folder / "models/detector/model.yaml").symlink_to(self.folder / "model.yaml")
        (self.folder / "models/dense/1").mkdir(parents=True)
        (self.folder / "models/dense/1/model.onnx").symlink_to(self.folder / "dense.onnx")
        server = self.start(site, f"serve --models models --listen {self.address('serve')}", "http://")
        self.wait_for_route("status 200", "serve", "/v2/health/ready")
        self.route("serve", "/v2/models/detector/infer", (self.folder / "sample.jpg").read_bytes(), "image/jpeg")
        self.route("serve", "/v2/models/detector/versions/1/infer", b"{")
        self.route("serve", "/v2/repository/index", b"{}")
        tensor = {"name": "x", "datatype": "FP32", "shape": [1, 2], "data": [None, 1]}
        for case, parameters in ("with NaN", {}), ("with binary outputs", {"binary_data_output": True}):
            body = json.dumps({"id": "1", "inputs": [tensor], "parameters": parameters}).encode()
            self.route("serve", "/v2/models/dense/infer", body, case=case)
        for path in ("/v2", "/v2/health/live", "/v2/models/detector", "/v2/models/detector/config", "/v2/models/detector/ready",
                     "/v2/models/missing", "/metrics", "/v2/models", "/v2/models/stats", "/v2/models/detector/stats",
                     "/v2/models/detector/infer"):
            self.route("serve", path)
        server.stop(signal.SIGTERM)

    def write_sensor(self):
        graph = helper.make_graph([helper.make_node("ReduceMean", ["x"], ["mean"], axes=[1], keepdims=0)], "pump",
                                  [helper.make_tensor_value_info("x", TensorProto.FLOAT, [1, 4, 1])],
                                  [helper.make_tensor_value_info("mean", TensorProto.FLOAT, [1, 1])])
        onnx.save(helper.make_model(graph, ir_version=7, opset_imports=[helper.make_opsetid("", 13)]), self.folder / "pump.onnx")
        write_json(self.folder / "pump.yaml", {"input": {"window": {"length": 4, "hop": 2}, "fields": ["x"]},
                                               "values": [{"name": "wear", "above": 0.8}]})
        (self.folder / "pump.csv").write_text("time,x\n" + "".join(f"2026-01-05T10:00:0{n}Z,{n}\n" for n in range(10)))

    def sensors(self):
        self.commands([("run pump.onnx --config pump.yaml --cluster site.yaml --cuts 0 --input pump.csv --events sensors.jsonl",
                        BOTH)])
        self.first_event("sensors")

    def watch(self, site):
        watch = self.start(site, f"watch detector.onnx {site.cameras.url(0)} --config model.yaml --zone all=0,0,1,0,1,1,0,1 "
                           f"--events watch.jsonl --save saved --profile-time 0.2 --dashboard {self.host}:0", "dashboard")
        self.first_event("watch")
        watch.process.send_signal(signal.SIGINT)
        self.seen["watch --save"] = {f"exit {watch.process.wait(TIMEOUT_S)}",
                                     *(f"file {path.name}" for path in (self.folder / "saved").iterdir())}

    def detector(self, site):
        endpoint = f"tcp://{self.address('frigate')}"
        detector = self.start(site, f"detector detector.onnx --config model.yaml --listen {endpoint} "
                              f"--metrics {self.address('detector')}", "listening on")
        with zmq.Context() as context, context.socket(zmq.REQ) as client:
            client.linger, client.rcvtimeo = 0, int(1000 * TIMEOUT_S)
            client.connect(endpoint)
            client.send_json({"model_request": True, "model_name": "detector.onnx"})
            self.seen["detector: model request"] = keys_of(client.recv_json())
        self.route("detector", "/metrics")
        detector.stop(signal.SIGTERM)

    def fleet(self, site):
        coordinator = site.services["coordinator"]
        coordinator.command[-1] = self.address("dashboard")
        coordinator.start()
        site.wait_for_frame(Fleet(sinks=("file", "mqtt-a", "http-a"), tasks=(Task("door", 0, ""), Task("hall", 2, ""))),
                            site.clock.frame() + 10)
        form = (b'--x\r\nContent-Disposition: form-data; name="image"; filename="a.jpg"\r\n\r\n'
                + (self.folder / "sample.jpg").read_bytes() + b"\r\n--x--\r\n")
        kind = "multipart/form-data; boundary=x"
        self.wait_for_route("status 200", "detection", "/v1/vision/detection", form, kind)
        for path in ("/v1/vision/custom/list", "/v1/vision/custom/posted", "/v1/vision/custom/missing"):
            self.route("detection", path, form, kind)
        awaited = {"mqtt-a/door/account", *(f"mqtt-a/{task}/state" for task in ("door", "hall", "posted"))}
        wait_for("no state topics", lambda: awaited <= site.broker.other_topics.keys())
        for path in ("/state", "/visits", "/metrics"):
            self.route("dashboard", path)
        self.route("dashboard", "/what-if", b'{"nodes": {"server": 2}}')
        self.route("metrics", "/metrics")
        self.commands([*WITH_FLEET, ("fleet down fleet.yaml", JSON)])
        for arrival in list(site.arrivals.all):
            self.seen.setdefault(f"events to {arrival.destination}", set()).update(keys_of(arrival.event))
        self.topics(site)

    def fleet_features(self, site):
        """A fleet with visits, the zone editor, snapshots, a gate, a paused camera and work stealing."""
        write_json(self.folder / "gated.yaml", self.read("model.yaml") | {"gates": [{"filter": "motion"}]})
        (model,) = self.read("fleet.yaml")["models"]
        sinks = [{"file": "visits.jsonl", "visits": True}, site.sink("mqtt-b") | {"picture": True}]
        write_json(self.folder / "features.yaml", {
            "version": 1, "cluster": "site.yaml", "models": [model, model | {"name": "gated", "config": "gated.yaml"}],
            "tasks": [TASK | {"name": "door", "frames": site.cameras.url(0), "zones": {"all": WHOLE_FRAME}, "events": sinks},
                      TASK | {"name": "idle", "frames": site.cameras.url(1), "paused": True},
                      TASK | {"name": "still", "model": "gated"},
                      TASK | {"name": "tiled", "tiles": "2x1", "work_stealing": {"nodes": ["server"]}}]})
        coordinator = self.start(site, f"fleet up features.yaml --dashboard {self.address('editor')} --dashboard-edit",
                                 "control at")
        self.first_event("visits")
        self.wait_for_route("key visits[].box", "editor", "/visits")
        self.wait_for_route("status 200", "editor", "/visits/1/snapshot")
        for key in "editable", "paused", "tasks.door.camera", "tasks.still.gates", "tasks.tiled.tiles":
            self.wait_for_route(f"key {key}", "editor", "/state")
        for path in "/", "/events", "/picture/999999", "/visits/999999/snapshot", "/zones":
            self.route("editor", path)
        self.topics(site, "mqtt-b/door/picture")
        wait_for("a task has no result", lambda: all(task["account"]["answered"] for task in self.tasks("features.yaml")))
        self.commands([("fleet status features.yaml", JSON), ("fleet plan features.yaml", JSON)])
        edit = {"task": "door", "zone": "lawn", "before": [], "points": WHOLE_FRAME}
        for case, keys in (("", {}), ("in conflict", {"points": WHOLE_FRAME[:3]}), ("of no task", {"task": "missing"}),
                           ("with one point", {"zone": "dot", "points": [[0, 0]]})):
            self.route("editor", "/zones", json.dumps(edit | keys).encode(), case=case)
        coordinator.stop(signal.SIGTERM)

    def lossy_fleet(self, site):
        (model,) = self.read("fleet.yaml")["models"]
        model |= {"input": "scene", "profiles": model["profiles"] | {"gateway": "slow.profile.json"}}
        write_json(self.folder / "lossy.yaml", {"version": 1, "cluster": "narrow.yaml", "models": [model],
                                                "power_budget": {"gateway": "100W"},
                                                "tasks": [TASK | {"name": "door", "max_loss": "10%"}]})
        coordinator = self.start(site, "fleet up lossy.yaml --dashboard off", "control at")

        def has_checked_video():
            (task,) = self.tasks("lossy.yaml")
            return "measuring" not in str(task["notes"]) and any("h264" in each["variant"] for each in task["agreement"])

        wait_for("no checked video", has_checked_video)
        self.commands([("fleet status lossy.yaml", JSON), ("fleet plan lossy.yaml", JSON)])
        coordinator.stop(signal.SIGTERM)

    def metered_fleet(self, site):
        """A monthly budget, and alerts with a picture."""
        cluster = self.read("site.yaml")
        cluster["links"][0] |= {"monthly": "5GB"}
        write_json(self.folder / "uplink.yaml", cluster)
        alerts = site.sink("http-b") | {"picture": True, "cooldown": "1h"}
        write_json(self.folder / "metered.yaml", {
            "version": 1, "cluster": "uplink.yaml", "models": self.read("fleet.yaml")["models"],
            "tasks": [TASK | {"name": "door", "frames": site.cameras.url(0), "events": [alerts]}]})
        coordinator = self.start(site, f"fleet up metered.yaml --dashboard {self.address('metered')}", "control at")
        events = wait_for("no alert", lambda: [each.event for each in list(site.arrivals.all) if each.destination == "http-b"])
        self.seen["events with a picture"] = keys_of(events[0])
        self.wait_for_route("metric tideline_link_monthly_used_bytes", "metered", "/metrics")
        self.commands([("fleet status metered.yaml", JSON)])
        # The other fleets have the remaining facts.
        for name in "metered: GET /metrics", "fleet status metered.yaml -o json":
            self.seen[name] = {fact for fact in self.seen[name] if "monthly" in fact}
        coordinator.stop(signal.SIGTERM)

    def sensor_site(self, site):
        source = shlex.quote(f"pumps={{listen: '{self.address('readings')}', fields: [x]}}")
        watch = self.start(site, f"watch pump.onnx {source} --site plant --rate 1 --deadline 30s --profile-time 0.1 "
                           f"--events plant/events.jsonl --home-assistant {site.address('broker')} "
                           f"--dashboard {self.address('site')}", "dashboard")
        self.wait_for_route("status 200", "readings", "/v1/readings/pumps/east", b"[1, 2, 3, 4]")
        self.route("readings", "/v1/readings/pumps/east", b'{"x": "unknown"}', case="without a value")
        self.route("readings", "/v1/readings/missing", b"1")
        self.first_event("plant/events")
        self.wait_for_route("key sensors[].alerts[].peak", "site", "/sensors")
        for key in "nodes.gateway.certificate", "nodes.gateway.segments", "sensors.attention[].sensor":
            self.wait_for_route(f"key {key}", "site", "/state")
        self.route("site", "/metrics")
        self.commands([("fleet status plant", JSON), ("doctor plant --no-links", JSON), ("fleet invite plant", JSON),
                       (f"fleet invite plant --listen {self.address('reception')}", JSON), ("watch --site plant", ())])
        site_id = re.search(r"plant-\w+", (self.folder / "plant/site-id.txt").read_text())[0]
        ends = "status", "pumps/status", "pumps/account", "pumps/sensors/east/state", "pumps/sensors/east/status"
        self.topics(site, *(f"{prefix}/{end}" for prefix in ("tideline", site_id) for end in ends),
                    "_pumps/account-lost/config", "_pumps_sensors_east/value_wear/config")
        watch.process.send_signal(signal.SIGINT)
        self.seen["watch --site"] = {f"exit {watch.process.wait(TIMEOUT_S)}",
                                     *(f"file {path.name}" for path in (self.folder / "plant").iterdir())}
        self.commands([(f"fleet invite plant far --listen {self.address('invited')}", JSON)])

    def chat_service(self, site):
        """Returns its URL."""
        seen = self.seen

        class Chat(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                seen["events to chat"] = facts_of(self.rfile.read(int(self.headers["Content-Length"])), "json")
                self.send_response_only(204)
                self.end_headers()

        server = site.enter_context(http.server.HTTPServer((self.host, 0), Chat))
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        site.callback(server.shutdown)
        return f"http://{self.host}:{server.server_port}/"

    def alarm_site(self, site):
        """An alarm goes to a chat and is accepted as normal. Then its sensor is forgotten."""
        sink = shlex.quote(json.dumps({"post": self.chat_service(site), "format": "chat"}))
        source = shlex.quote(f"fans={{listen: '{self.address('readings')}', fields: [x]}}")
        watch = self.start(site, f"watch closed-form {source} --site mill --rate 1 --deadline 30s --profile-time 0.1 "
                           f"--events {sink} --dashboard {self.address('alarms')}", "dashboard")
        readings = json.dumps([{"x": 50 + math.sin(n)} for n in range(24)]).encode()
        self.wait_for_route("status 200", "readings", "/v1/readings/fans/east", readings)
        wait_for("no message", lambda: "events to chat" in self.seen)
        self.wait_for_route("key sensors[].alerts[].accepted", "alarms", "/sensors")
        with open_url(f"http://{self.address('alarms')}/sensors") as reply:
            alarm = {"task": "fans", "sensor": "east", "start_ms": json.load(reply)["sensors"][0]["alerts"][0]["start_ms"]}
        self.wait_for_route("status 200", "alarms", "/accept", json.dumps(alarm).encode())
        self.route("alarms", "/accept", json.dumps(alarm | {"start_ms": 1}).encode(), case="of no alarm")
        self.route("alarms", "/pause", b'{"task": "missing"}', case="of no task")
        self.route("alarms", "/forget", b'{"task": "fans"}', case="without a sensor")
        self.wait_for_route("status 200", "alarms", "/forget", b'{"task": "fans", "sensor": "east"}')
        watch.stop(signal.SIGTERM)
        self.commands([("watch --site mill --accept fans/missing", ()), ("fleet remove mill fans/missing", JSON)])


def observe_training(binary, folder):
    """The facts of the commands that need tideline-train."""
    observer = Observer(binary, folder)
    observer.write_data_sets()
    observer.call("zoo lenet5 -o lenet5.onnx").check_returncode()
    observer.commands(WITH_TRAINING)
    return observer.seen


def observe(binary, folder):
    """The facts of every other command, and of each route and topic."""
    observer = Observer(binary, folder)
    with Deployment(binary, folder, observer.host) as site:
        observer.write_inputs(site)
        observer.options()
        observer.commands(WITHOUT_NODES)
        observer.start(site, f"trust serve ca --listen {site.address('issuer')}", "listening on")
        observer.commands([(f"trust join {site.address('issuer')} --token-file laptop.token --out laptop-trust", JSON)])
        site.broker.start()
        site.services["gateway"].start("--metrics", observer.address("metrics"))
        site.services["server"].start()
        observer.commands(WITH_NODES)
        observer.wrong_profiles(site)
        for name in "run", "budget", "crops", "video", "reasons", "alarms":
            observer.first_event(name)
        observer.sensors()
        observer.watch(site)
        observer.detector(site)
        observer.serve(site)
        observer.fleet(site)
        observer.fleet_features(site)
        observer.lossy_fleet(site)
        observer.metered_fleet(site)
        observer.sensor_site(site)
        observer.alarm_site(site)
        observer.commands([("local fleet fleet.yaml --duration 2s --links none --dashboard off --cameras cameras.yaml", JSON)])
    return observer.seen
