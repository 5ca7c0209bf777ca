"""The nodes, models and files on which options.py runs. The profiles have fixed times, so the machine's load changes no plan."""
import contextlib
import http.client
import itertools
import json
import re
import time

import numpy
import onnx
import onnx.parser
from harness import TIMEOUT_S, wait_for, write_json
from PIL import Image
from testbed import Cameras, Testbed

NODES = {"gateway": "edge", "server": "cloud", "helper": "cloud"}
PORTS = {name: 27471 + n for n, name in enumerate([*NODES, *(f"{node} metrics" for node in NODES),
                                                   "spare", "cameras", "service"])}
SIZE, LABELS = 64, ["cat", "dog"]
# x1, y1, x2, y2, score, class. The image adds to the scores, and so do the exit and the variant.
BOXES = [[0.375, 0.375, 0.625, 0.625, 0.4, 0], [0, 0, 0.2, 0.2, 0.35, 1], [0.8, 0, 1, 0.2, 0.3, 0], [0, 0.8, 0.2, 1, 0.1, 0]]
OFFSETS = {"full": 0, "exit": 0.05, "variant": 0.1}
# A white square on black, with a small margin around the first box.
PIXELS = numpy.pad(numpy.full((24, 24, 3), 255, numpy.uint8), ((20, 20), (20, 20), (0, 0)))
CONFIG = {"input": {"size": [SIZE, SIZE]},
          "output": {"steps": [{"boxes": {"format": "detections", "score": 0.05, "relative": True}}], "labels": LABELS}}
# Bytes that cross the cut behind each block. Without options a plan cuts behind `a`, which is cut 4.
CUT_BYTES = {"a": 4096, "b": 16384, "c": 32768}
# The controller takes FAST_MS for no measurement. Each profile lists its other times.
FAST_MS = 0.005
PROFILES = {"fast": {}, "front": {"head": 2000}, "back": {"a": 3000}, "slow": {"head": 100_000}}
# The profile of each node.
CLUSTERS = {"site": {"gateway": "front", "server": "back"}, "fast": {"gateway": "fast", "server": "fast"},
            "slow": {"gateway": "slow", "server": "slow"}, "bare": {"gateway": None, "server": None},
            "tiled": {"gateway": "back", "server": "front"}, "far": {"gateway": None, "helper": None},
            "storing": {"gateway": "back", "server": "front"},
            "parties": dict.fromkeys([*NODES, "spare"])}
MODELS = {"net": {}, "exits": {"accuracy": 0.9, "exits": [{"output": "early", "accuracy": 0.8}]},
          "varied": {"variants": [{"name": "small", "model": "small.onnx", "accuracy": 0.9}]}}
VIDEO_FRAMES = 20


def save_model(path, graph, prefix="", **weights):
    model = onnx.parser.parse_model(f'<ir_version: 8, opset_import: ["": 13]> net {graph}')
    model.graph.initializer.extend(onnx.numpy_helper.from_array(numpy.float32(value), name) for name, value in weights.items())
    for node in model.graph.node:
        node.name = prefix + node.output[0]
    onnx.save(model, path)


def save_detector(path, offset=0, has_exit=False, prefix=""):
    """Each score rises by the image's mean. The tensors grow from block to block, so their size identifies a cut."""
    score = numpy.tile(numpy.eye(6)[4], len(BOXES))
    rows = numpy.ravel(BOXES) + offset * score
    # A convolution with equal weights would count as a fixed filter, which keeps the picture.
    first = numpy.linspace(1 - 1e-4, 1 + 1e-4, 192).reshape(3, 4, 4, 4).transpose(3, 0, 1, 2) / 48
    side = "side = GlobalAveragePool(a) s = Flatten(side) t = Gemm(s, ws, bs) early = Reshape(t, shape)"
    save_model(path, f"""(float[1, 3, {SIZE}, {SIZE}] x) => ({"float[1, 4, 6] early, " * has_exit} float[1, 4, 6] found)
               <int64[3] shape = {{1, 4, 6}}> {{
                   a = Conv<strides = [4, 4]>(x, wa)  {side * has_exit}  b = Conv(a, wb)  c = Conv(b, wc)
                   flat = Flatten(c)  head = Gemm(flat, wh, bh)  found = Reshape(head, shape) }}""", prefix,
               wa=first, wb=numpy.full((16, 4, 1, 1), 1 / 4), wc=numpy.full((32, 16, 1, 1), 1 / 16),
               wh=numpy.tile(score / 8192, (8192, 1)), bh=rows,
               **({"ws": numpy.tile(score / 4, (4, 1)), "bs": rows + OFFSETS["exit"] * score} if has_exit else {}))


def set_times(profile, times):
    for chain in (profile, *profile.get("exits", ())):
        for block in chain["blocks"]:
            block.update(time_ms=times.get(block["name"], FAST_MS), spread_ms=0)
        for cut in chain["cuts"]:
            cut.update(start_ms=0, end_ms=0)
        for codec in chain.get("codecs", ()):
            codec.update(dict.fromkeys(("encode_ms", "decode_ms"), [0] * len(codec["bytes"])))
            if codec["name"] == "raw+zstd":  # No planner would choose it.
                codec["encode_ms"] = [10] * len(codec["bytes"])
        chain["whole_ms"] = sum(block["time_ms"] for block in profile["blocks"][:chain.get("after", 0)] + chain["blocks"])
    profile.update(whole_wall_ms=profile["whole_ms"], whole_spread_ms=0, segment_overhead_ms=0)
    for variant in profile.get("variants", ()):
        set_times(variant["profile"], {})


class LateCameras(Cameras):
    """The camera `late` responds just within the default timeout."""

    class Handler(Cameras.Handler):
        def do_GET(self):
            time.sleep(8 if self.path == "/late" else 0)
            super().do_GET()


class Site(Testbed):
    python = None  # an interpreter with the wheel, which then stands for the library

    def address(self, name):
        return f"{self.host}:{PORTS[name]}"

    def start(self):
        write_json(self.folder / "cameras.yaml", {"door": f"http://{self.address('cameras')}/door"})
        roles = {"gateway": ["--link", "helper=rtt:400ms", "--cameras", "cameras.yaml"], "server": ["--results", "results"],
                 "helper": ["--dealer"]}
        for name in NODES:
            self.new_node(name, "--workers", 1, "--metrics", self.address(f"{name} metrics"), *roles[name],
                          listen=self.address(name)).start()
        Image.fromarray(PIXELS).save(self.folder / "frame.jpg", quality=100)
        self.image = (self.folder / "frame.jpg").read_bytes()
        self.cameras = self.enter_context(contextlib.closing(LateCameras((self.host, PORTS["cameras"]), self.image)))
        (self.folder / "net.sample.jpg").write_bytes(self.image)
        for name, frames in (("short", VIDEO_FRAMES), ("long", 10 * TIMEOUT_S)):
            self.call(*f"ffmpeg -loop 1 -r 10 -i frame.jpg -frames {frames} -crf 5 -pix_fmt yuv420p {name}.mp4".split())
        # Blocks with the names of the full model's would get their times.
        save_detector(self.folder / "small.onnx", OFFSETS["variant"], prefix="small_")
        for model in MODELS:
            self.write_model(model)
        self.tideline("plan", "net.onnx", "--config", "net.yaml", "--input", "frame.jpg", "--cluster", "net-site.yaml",
                      "--keep-on-source", 5, "--plan-out", "b.plan")
        self.tideline("plan", "exits.onnx", "--input", "frame.jpg", "--profile", "exits-slow.json", "--limit", "accuracy=0.8",
                      "--plan-out", "local.plan")
        # The score of class 0 is the crop's mean.
        save_model(self.folder / "second.onnx", """(float[1, 3, 16, 16] x) => (float[1, 2] y) {
                   mean = GlobalAveragePool(x)  flat = Flatten(mean)  y = MatMul(flat, w) }""", w=[[1 / 3, 0]] * 3)
        for name, label in (("second", "beside"), ("named", "named")):
            write_json(self.folder / f"{name}.yaml",
                       {"input": {"size": [16, 16]}, "output": {"steps": [{"topk": {"k": 1}}], "labels": [label, "none"]}})
        self.cache_profiles()

    def cache_profiles(self):
        """Where fleets and second models find them. `local fleet` shows the name that the cache has for this machine."""
        write_json(self.folder / "fleet.yaml", {
            "version": 1, "cluster": "net-bare.yaml", "models": [{"name": "m", "file": "second.onnx", "input": "frame.jpg"}],
            "tasks": [{"name": "task", "model": "m", "source": "gateway", "rate": 10, "deadline": "30s"}]})
        self.tideline(*"local fleet fleet.yaml --links none --profile-time 0.1 --duration 0.1s --dashboard off".split())
        (file,) = self.folder.glob("net-bare.yaml.profiles/*.profile.json")
        machine, second = re.search(r"-(\w+)", file.name)[1], json.loads(file.read_text())
        set_times(second, {})
        for model, (name, nodes) in itertools.product(MODELS, CLUSTERS.items()):
            cache = self.folder / f"{model}-{name}.yaml.profiles"
            cache.mkdir(exist_ok=True)
            for node in filter(nodes.get, nodes):
                profile = json.loads((self.folder / f"{model}-{nodes[node]}.json").read_text())
                variants = [variant["profile"] for variant in profile.pop("variants", ())]
                # A second model is profiled on a synthetic image, which is larger in a fleet.
                for each, size in [(second, "320x160"), (second, "640x360"),
                                   *((first, f"{SIZE}x{SIZE}") for first in (profile, *variants))]:
                    write_json(cache / f"{each['chain_sha256'][:16]}-{node}-{machine}.{size}.profile.json", each)

    def write_model(self, model):
        """With MODEL-PROFILE.json, MODEL-CLUSTER.yaml, and made-up leakages that fall behind `c`, or behind `b`."""
        save_detector(self.folder / f"{model}.onnx", has_exit=model == "exits")
        write_json(self.folder / f"{model}.yaml", CONFIG | MODELS[model])
        words = f"profile {model}.onnx --input frame.jpg --codecs fp16{',raw+zstd' * (model == 'exits')} --time 0.02s -o json"
        profile = self.tideline(*words.split()).json()
        for name, times in PROFILES.items():
            set_times(profile, times)
            write_json(self.folder / f"{model}-{name}.json", profile)
        for name, first in ((model, 6), (f"{model}-b", 5)):
            write_json(self.folder / f"{name}.leakage.json", {
                "format": "tideline-leakage", "version": 1, **{key: profile[key] for key in profile if "sha256" in key},
                "cuts": [{"cut": cut, "leakage": 1 if cut < first else 0.25} for cut in range(len(profile["cuts"]))]})
        for name, nodes in CLUSTERS.items():
            write_json(self.folder / f"{model}-{name}.yaml", {
                "version": 2, "source": "gateway", "result_to": "server" if name == "storing" else "source",
                "nodes": [{"name": node, "tier": NODES.get(node, "cloud"), "address": self.address(node), "workers": 1}
                          | ({"profile": f"{model}-{times}.json"} if times else {}) for node, times in nodes.items()],
                "links": [{"from": a, "to": b, "bandwidth": "100Mbit/s", "rtt": "1ms"}
                          for a, b in itertools.combinations(nodes, 2)]})

    def request(self, name, path, body=None):
        with contextlib.closing(http.client.HTTPConnection(self.host, PORTS[name], TIMEOUT_S)) as client:
            client.request("POST" if body else "GET", path, body)
            return client.getresponse().read().decode()

    def counters(self, node):
        """The requests that a node has finished, and the tensor bytes that it has received."""
        def read():
            text = self.request(f"{node} metrics", "/metrics")
            return "requests_in_flight 0" in text and text

        text = wait_for(f"{node} stays busy", read)
        return numpy.array([sum(map(float, re.findall(name + r'"} (.*)', text)))
                            for name in (r'requests_total{outcome="\w+', 'tensor_bytes_total{direction="received')])
