#!/usr/bin/env python3
"""Writes the sample of a release: TIDELINE_BINARY=PROGRAM release_sample.py tests/stored/release-COMMIT [PART...]

Each part is a folder (README.md). release_test.py opens them with the same classes. Profiles record the host name, so run it
in a UTS namespace with a neutral one.
"""
import json
import os
import pathlib
import shutil
import signal
import sys
import tempfile
import time
import urllib.request
import wave

sys.path += [str(pathlib.Path(__file__).resolve().parent.parent / name) for name in ("chaos", "hub", "operator", "serve")]

import certificates
import frames
import numpy as np
import onnx
import operator_test
from deployment import Deployment, Fleet, Task
from mock_hub import MockHub
from onnx import TensorProto, helper, numpy_helper
from harness import BINARY, TIMEOUT_S, Workspace, wait_for, write_json

HOST = "127.77.0.2"  # part of the sample: its files name it
DASHBOARD = f"{HOST}:27417"
# The time of day of the site. It is long past, so a test that depends on the date fails at once and not months later.
SITE_TIME = 1_700_000_000
FLEET = Fleet(sinks=("file",), tasks=(Task("door", 0, "gateway"), Task("hall", 2, "coordinator")))
ZONES = {"drive": [[0, 0], [0.3, 0], [0.3, 1], [0, 1]]}  # the car of tests/chaos/frames.py stands in it
NET = "net.onnx --config net.yaml --input sample.jpg"
IMAGE = {"input": {"size": [16, 16], "channels": "grey"}, "output": {"steps": ["softmax", {"topk": {"k": 3}}]}}


def read_json(path):
    return json.loads(path.read_text())


def write_network(path, seed, shape=(1, 1, 16, 16), is_image=True):
    """A convolution if it takes an image, and two fully connected layers."""
    random, width = np.random.default_rng(seed), int(np.prod(shape)) // (4 if is_image else 1)
    nodes = [helper.make_node("Conv", ["x", "w0"], ["conv"], "conv", kernel_shape=[3, 3], pads=[1] * 4),
             helper.make_node("MaxPool", ["conv"], ["pool"], "pool", kernel_shape=[2, 2], strides=[2, 2])] if is_image else []
    nodes += [helper.make_node("Flatten", ["pool" if is_image else "x"], ["flat"], "flat"),
              helper.make_node("MatMul", ["flat", "w1"], ["hidden"], "hidden"),
              helper.make_node("MatMul", ["hidden", "w2"], ["scores"], "scores")]
    sizes = {"w1": (width, 4), "w2": (4, 3), **({"w0": (1, 1, 3, 3)} if is_image else {})}
    weights = [numpy_helper.from_array(random.normal(0, 0.3, size).astype(np.float32), name) for name, size in sizes.items()]
    graph = helper.make_graph(nodes, "net", [helper.make_tensor_value_info("x", TensorProto.FLOAT, shape)],
                              [helper.make_tensor_value_info("scores", TensorProto.FLOAT, [1, 3])], weights)
    onnx.save(helper.make_model(graph, ir_version=8, opset_imports=[helper.make_opsetid("", 13)]), path)


class Site(Deployment):
    """A site with TLS. `now` is the time of day at which its programs start."""

    def __init__(self, folder, now, host=HOST):
        super().__init__(BINARY, folder, host, has_tls=True)
        self.push(lambda failure, *_: print(*self.lines, sep="\n") if failure else None)
        self.environment = certificates.shifted_clock(now - time.time())
        del self.services["broker"]
        self.services["gateway"].command += ["--sinks", "sinks.yaml"]
        up = self.services["coordinator"].command
        up[up.index("off")] = DASHBOARD
        self.clock_prefix = ["env", *(f"{name}={value}" for name, value in self.environment.items() - os.environ.items())]
        for service in self.services.values():
            service.command[:0] = self.clock_prefix

    def run(self, *arguments):
        return super().run(*arguments, environment=self.environment)

    def start(self, *names):
        for name in names:
            service = self.services[name]
            service.start()
            # A killed process leaves libfaketime's shared memory behind.
            for prefix in "faketime_shm", "sem.faketime_sem":
                self.callback(pathlib.Path(f"/dev/shm/{prefix}_{service.process.pid}").unlink, missing_ok=True)
            self.callback(service.close)

    def get(self, path):
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://{DASHBOARD}/{path}", timeout=TIMEOUT_S) as reply:
            return reply.read()

    def visits(self):
        return json.loads(self.get("visits"))["visits"]

    def events(self, destination):
        """By id, in the order of their first arrival."""
        self.file.poll()
        return {each.event["id"]: each.event for each in list(self.arrivals.all) if each.destination == destination}


def write_site(folder):
    with Site(folder, SITE_TIME) as site:
        site.write_site()
        site.write_model(swapped=False)
        site.write_fleet(FLEET)
        write_network(folder / "net.onnx", 1)
        write_json(folder / "net.yaml", IMAGE)
        site.run(*f"profile {NET} --codecs none --time 0.05s --out net.profile.json".split())
        write_json(folder / "sinks.yaml", {"alarm": site.sink("http-b")})
        fleet, visits = read_json(folder / "fleet.yaml"), {"visits": True, "classes": ["car"]}
        door, hall = fleet["tasks"]
        door.update(zones=ZONES, answers=[site.sink("file"), {"node_sink": "alarm", **visits}])
        hall.update(zones=ZONES, answers=[{**site.sink("http-a"), **visits}])
        fleet["models"].append({"name": "net", "file": "net.onnx", "config": "net.yaml", "input": "sample.jpg",
                                "profiles": "net.profile.json"})
        fleet["tasks"].append({"name": "removed", "model": "net", "source": "gateway", "rate": "1/s", "deadline": "10s"})
        write_json(folder / "fleet.yaml", fleet)

        site.run("trust", "init", "authority")
        for name, role in ("gateway", "node"), ("coordinator", "caller"), ("laptop", "caller"):
            site.run("trust", "issue", "authority", name, "--role", role, "--out", f"{name}/trust",
                     "--issuer", site.address("issuer"))
        site.run("trust", "revoke", "authority", "laptop")
        for name, role in ("server", "node"), ("screen", "observer"):
            site.run("trust", "token", "authority", name, "--role", role, "--out", f"{name}.token")
        site.start("issuer")
        site.run("trust", "join", site.address("issuer"), "--token-file", "server.token", "--out", "server/trust")

        def has_open_visits():
            return {visit["task"] for visit in site.visits() if "reason" not in visit and visit["label"] == "car"} >= {"hall"}

        # The first coordinator is stopped, which ends its visits. The second is killed, and later the gateway.
        site.services["gateway"].command += ["--results-bytes", "8kB"]
        site.start("server", "gateway", "coordinator")
        site.run(*"fleet submit fleet.yaml submitted --model net --source gateway --rate 1/s --deadline 10s".split())
        site.run("fleet", "remove", "fleet.yaml", "removed")
        wait_for("no camera costs", lambda: len(list(folder.glob("site.yaml.profiles/camera-*"))) == len(FLEET.tasks))
        wait_for("no visit", has_open_visits)
        site.services["coordinator"].stop(signal.SIGTERM)
        wait_for("the gateway loses no result", lambda: any("gateway: " in line and " lost" in line for line in site.lines), 20)
        site.start("coordinator")
        wait_for("no visit", lambda: has_open_visits() and site.events("http-b"))
        site.clock.sleep_until(site.clock.frame() + frames.FPS)
        recorded = {"visits": site.visits(), "status": site.status()}
        site.services["coordinator"].stop(signal.SIGKILL)
        site.clock.sleep_until(site.clock.frame() + 2.5 * frames.FPS)
        site.services["gateway"].stop(signal.SIGKILL)
        for name in "server", "issuer":
            site.services[name].stop(signal.SIGTERM)
        return {**recorded, "http-a": site.events("http-a"), "http-b": site.events("http-b"),
                "plan": json.loads(site.run("fleet", "plan", "fleet.yaml", "-o", "json")),
                "trust": json.loads(site.run("trust", "show", "authority", "-o", "json"))}


class Files(Workspace):
    """Two nodes, and commands that read the files in `folder`."""

    def run(self, words, **environment):
        environment = {**os.environ, "XDG_CACHE_HOME": str(self.folder / "cache"), "HF_HUB_OFFLINE": "1", **environment}
        return self.tideline(words, env=environment).stdout

    def json(self, words):
        return json.loads(self.run(f"{words} -o json"))

    def start_nodes(self):
        site = read_json(self.folder / "site.yaml")
        for node in site["nodes"]:
            node["address"] = self.new_node(node["name"]).start().address
        write_json(self.folder / "running.yaml", site)

    def result(self, name):
        """The event and the report of one request under the plan of that name."""
        report = self.json(f"run {PLANS[name][0]} --cluster running.yaml --plan {name}.plan.json -n 1 --warmup 0 --verify "
                           f"--events {name}.jsonl")
        event = read_json(self.folder / f"{name}.jsonl")
        (self.folder / f"{name}.jsonl").unlink()
        return event, report


NOISY = "net.onnx --config noisy.yaml --input sample.jpg"
# By name: the model's arguments, and those of `plan`.
PLANS = {"tiles": (NET, "--profile net.profile.json --tiles 2x1"),
         "strips": (NET, "--profile net.profile.json --tiles strips"),
         "neurons": (NET, "--profile net.profile.json --tiles neurons"),
         "variant": (NET, "--profile net.profile.json --limit accuracy=0.9"),
         "series": ("series.onnx --config series.yaml --input series.npy", "--profile series.profile.json --keep-on-source 1"),
         "sound": ("sound.onnx --config sound.yaml --input sound.wav", "--profile sound.profile.json --keep-on-source 2")}
# Commands that need no node and measure nothing.
QUESTIONS = {"noise": f"plan {NOISY} --cluster site.yaml --profile noisy.profile.json",
             "leakage": f"plan {NET} --cluster site.yaml --profile net.profile.json --limit leakage=0.5",
             "cache": f"plan {NET} --cluster site.yaml",
             "application": "place app.yaml site.yaml --method heuristic",
             "hub": "inspect hf:acme/net"}
TRACE = f"local run site.yaml {NET} --profile net.profile.json --trace trace.csv --cuts 4 --duration 2s --warmup 0"


def write_inputs(folder):
    nodes = [{"name": "gateway", "tier": "edge", "address": f"{HOST}:1", "slowdown": 1},
             {"name": "server", "tier": "cloud", "address": f"{HOST}:2"}]
    links = [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "0.1ms", "metered": False}]
    write_json(folder / "site.yaml", {"version": 2, "nodes": nodes, "links": links, "source": "gateway"})
    (folder / "sample.jpg").write_bytes(frames.jpeg(0, 7))
    write_network(folder / "net.onnx", 1)
    write_network(folder / "small.onnx", 2)
    write_json(folder / "net.yaml", {**IMAGE, "variants": [{"name": "small", "model": "small.onnx", "accuracy": 0.95}]})
    write_json(folder / "noisy.yaml", {**IMAGE, "noise": {"after": "hidden", "mechanism": "laplace", "epsilon": 10, "clip": 1}})
    write_network(folder / "series.onnx", 3, (1, 8, 2), is_image=False)
    write_json(folder / "series.yaml",
               {**IMAGE, "input": {"window": {"length": 8}, "fields": ["x", "y"], "mean": [1, 2], "std": 4}})
    np.save(folder / "series.npy", np.arange(16, dtype=np.float32).reshape(8, 2))
    write_network(folder / "sound.onnx", 4, (1, 8, 4), is_image=False)
    write_json(folder / "sound.yaml", {**IMAGE, "input": {"type": "sound", "rate": 8000, "window": {"length": "100ms"}, "std": 10,
                                                          "features": {"type": "mfcc", "bins": 8, "coefficients": 4}}})
    with wave.open(str(folder / "sound.wav"), "wb") as sound:
        sound.setparams((1, 2, 16000, 0, "NONE", ""))
        sound.writeframes(np.random.default_rng(5).integers(-9000, 9000, 1600, np.int16).tobytes())
    (folder / "trace.csv").write_text("time,target,bandwidth,rtt,load,state\n"
                                      "0s,gateway->server,2Mbit/s,200ms,,\n0s,server,,,4,up\n")
    write_json(folder / "app.yaml", {
        "version": 1, "objective": {"response_time": 2, "traffic": 1}, "limits": {"availability": 0.9},
        "operators": [{"name": "camera", "node": "gateway"}, {"name": "detect", "cores": 0.4, "time": "20ms", "memory": "3MB"},
                      {"name": "archive", "tier": "cloud"}],
        "streams": [{"from": "camera", "to": "detect", "rate": "8Mbit/s"},
                    {"from": "detect", "to": "archive", "rate": "10kbit/s"}]})


def write_leakage(folder):
    """`privacy` needs tideline-train and a data set, so the values are made up. The hashes are the program's."""
    profile = read_json(folder / "net.profile.json")
    cuts = [{"cut": cut, "after": after, "bytes": sizes["bytes"], "leakage": 1 if cut < 5 else 0.25, "basis": "earlier"}
            for cut, (after, sizes) in enumerate(zip(["", *(block["name"] for block in profile["blocks"])], profile["cuts"]))]
    write_json(folder / "net.leakage.json", {"format": "tideline-leakage", "version": 1, "model": "net", "cuts": cuts,
                                             "notes": ["made up"], **{key: profile[key] for key in profile if "sha256" in key}})


def write_files(folder):
    write_inputs(folder)
    with Files(folder) as files, MockHub() as hub:
        for model in NET, NOISY, PLANS["series"][0], PLANS["sound"][0]:
            files.run(f"profile {model} --codecs none --time 0.05s --out {model.split()[2].replace('yaml', 'profile.json')}")
        # With a slow full model, the variant wins.
        profile = read_json(folder / "net.profile.json")
        profile["segment_overhead_ms"] += 5
        profile["whole_ms"] += 5
        write_json(folder / "net.profile.json", profile)
        write_leakage(folder)
        for name, (model, options) in PLANS.items():
            files.run(f"plan {model} --cluster site.yaml {options} --plan-out {name}.plan.json")
        hub.publish("acme/net", {"model.onnx": (folder / "net.onnx").read_bytes(), "config.json": b"{}"})
        files.run(QUESTIONS["hub"], HF_ENDPOINT=hub.url, HF_HUB_OFFLINE="0")
        files.start_nodes()
        results = {name: files.result(name)[0] for name in PLANS}
        files.run(f"run {NET} --cluster running.yaml -n 1")
        files.close()
        (folder / "running.yaml.profiles").rename(folder / "site.yaml.profiles")
        for name in "gateway", "server":
            shutil.rmtree(folder / name / "streams")  # unused
        files.run(TRACE)
        return {"results": results, **{name: files.json(words) for name, words in QUESTIONS.items()}}


class Cluster(operator_test.Operators):
    """The node and the mock API server of tests/operator. The node starts with a copy of `store`."""

    def __init__(self, store=None):
        super().__init__()
        self.store = store

    def add_node(self, name, *arguments):
        if self.store:
            shutil.copytree(self.store, self.folder / f"{name}.store")
        return super().add_node(name, *arguments)

    def __enter__(self):
        self.services = {}
        self.setUp()
        return self

    def __exit__(self, *_):
        self.doCleanups()


def write_operator(folder):
    with Cluster() as cluster:
        cluster.api.apply("tasks", "door", {**operator_test.TASK, "frames": {"camera": "door"}})
        cluster.operator("a")
        cluster.wait_for_events("door", "a")
        cluster.wait_for_state("tasks", "door", "running")
        cluster.services["a"].stop(signal.SIGTERM)
        cluster.wait_for("no results wait on the node", lambda: cluster.streams()["door"]["results"] > 5)
        cluster.services["gw1"].stop(signal.SIGTERM)
        shutil.copytree(cluster.folder / "gw1.store", folder / "gw1.store")
        return {"url": cluster.web.url, "events": cluster.events("door"),
                "objects": [[kind, item] for (kind, _), item in cluster.api.objects.items() if kind != "pods"]}


TRANSIENT = shutil.ignore_patterns("mosquitto.*", "*.lock", "*.sock", "*-shm", "measuring-*", "running.yaml")
PARTS = {"site": write_site, "files": write_files, "operator": write_operator}

if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    for part in sys.argv[2:] or PARTS:
        with tempfile.TemporaryDirectory() as work:
            write_json(pathlib.Path(work, "recorded.json"), PARTS[part](pathlib.Path(work)))
            shutil.copytree(work, f"{sys.argv[1]}/{part}", ignore=TRANSIENT)
