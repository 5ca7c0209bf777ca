"""What all cells share: four nodes, a camera server, the models with their references, and profiles with fixed times."""
import collections
import contextlib
import json
import time

import models
from frames import QuietHandler, QuietServer
from harness import Service, Workspace, own_loopback_address, write_json
from models import DEVICES
from table import ABSENT, CELLS, TILED

PORTS = {"gateway": 27431, "server": 27432, "device-1": 27433, "device-2": 27434, "cameras": 27435,
         "local fleet": 27436, "fleet up": 27437, "dashboard": 27438}
TIERS = {"gateway": "edge", "server": "cloud"} | dict.fromkeys(DEVICES, "device")
RATE = 10
DEADLINE_S = 30
# Of a block in a profile. The front of the model, or the rest, misses the deadline where its blocks are slow.
FAST_MS, SLOW_MS = 0.1, 5000
TILES_OPTION = {"tiles": "2x2", "strips": "strips"}
GATE_MARKS = {"motion filter": "filter motion", "picture cache": "cache picture",
              "feature cache": f"cache features at {models.CACHED_BLOCK}", "filter model": "filter small.onnx",
              "early exit": models.EXIT}


def nodes_of(cell):
    """With the part of the model that is slow on each, which leaves the planner one choice."""
    if cell.executor in TILED:
        # The server is idle: a fleet's gateway must have one.
        return {"gateway": "front", "server": "front"} | dict.fromkeys(DEVICES, "rest")
    return {"gateway": "rest", "server": "front"} | (dict.fromkeys(DEVICES) if cell.executor == "group" else {})


def model_of(cell):
    if cell.executor == "group":
        return "group"
    return "exits" if cell.executor == "deadline" or cell.gate == "early exit" else "plain"


class Cameras(QuietServer):
    """Serves Motion JPEG at /NAME, and repeats a frame until the test chooses the next. So dropped frames change nothing."""

    class Handler(QuietHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Type", "multipart/x-mixed-replace; boundary=frame")
            self.end_headers()
            while True:
                image = self.server.showing[self.path[1:]]
                self.wfile.write(b"--frame\r\nContent-Type: image/jpeg\r\nContent-Length: %d\r\n\r\n%s\r\n" % (len(image), image))
                time.sleep(1 / RATE)

    def __init__(self, address, first_image):
        self.showing = collections.defaultdict(lambda: first_image)
        super().__init__(address, self.Handler)

    def url(self, name):
        return "http://{}:{}/{}".format(*self.server_address, name)


class Testbed(Workspace):
    """All commands run in `folder`. Leaving it ends the nodes."""

    def __init__(self, binary, folder):
        super().__init__(folder, binary)
        self.host = own_loopback_address()

    def start(self):
        models.write_frames(self.folder)
        self.images = [(self.folder / f"frames/{frame}.jpg").read_bytes() for frame in models.FRAMES]
        self.cameras = self.enter_context(contextlib.closing(Cameras((self.host, PORTS["cameras"]), self.images[0])))
        write_json(self.folder / "cameras.yaml",
                   {cell.name: self.cameras.url(cell.name) for cell in CELLS
                    if cell.source == "node camera" and cell.outcome != ABSENT})
        for name in TIERS:
            self.new_node(name, "--cameras", "cameras.yaml", listen=self.address(name)).start()
        models.write_single_view_models(self.folder)
        models.write_multi_view_models(self.folder)
        self.write_input_folders()
        self.write_profiles()
        self.write_cluster("alone.yaml", {"gateway": {}})
        self.references = models.References(self.folder, self.tideline)
        write_json(self.folder / "small.yaml", {"input": models.config()["input"]})

    def address(self, name):
        return f"{self.host}:{PORTS[name]}"

    def service(self, name, arguments, ready="", lines=None):
        """Not started yet. Its output is appended to `lines`."""
        log = (lambda *_: None) if lines is None else (lambda _, line: lines.append(line))
        return contextlib.closing(Service(name, [self.program, *arguments], ready, log, self.folder))

    def write_input_folders(self):
        """`twice` has each frame twice in a row, for the gates that repeat. In `views` the second device is one frame ahead."""
        folders = {"twice": [image for image in self.images for _ in range(2)],
                   f"views/{DEVICES[0]}": self.images, f"views/{DEVICES[1]}": self.images[1:] + self.images[:1]}
        for name, images in folders.items():
            (self.folder / name).mkdir(parents=True)
            for number, image in enumerate(images):
                (self.folder / name / f"{number}.jpg").write_bytes(image)

    def write_profiles(self):
        """MODEL-PART.json, in which that part is slow. In those for `--deadline` only the exit can meet it."""
        for model in ("plain", "exits"):
            write_json(self.folder / "profiled.yaml", self.ungated_config(model))
            self.tideline("profile", f"{model}.onnx", "--config", "profiled.yaml", "--input", "frames/0.jpg", "--codecs", "none",
                          "--time", "0.05s", "--out", "measured.json")
            profile = json.loads((self.folder / "measured.json").read_text())
            names = [block["name"] for block in profile["blocks"]]
            front = names[len(models.PREPROCESSING):names.index(models.FRONT_END) + 1]
            for part, slow in (("front", front), ("rest", names[names.index(models.FRONT_END) + 1:])):
                for variant, late in (("", None), ("-deadline", models.LAST_RESIDUAL_BLOCK)):
                    for chain in (profile, *profile.get("exits", ())):
                        for block in chain["blocks"]:
                            time_ms = SLOW_MS if block["name"] in slow else FAST_MS
                            block.update(time_ms=2000 * DEADLINE_S if block["name"] == late else time_ms, spread_ms=0)
                        for cut in chain["cuts"]:
                            cut.update(start_ms=0, end_ms=0)
                        shared = profile["blocks"][:chain.get("after", 0)]
                        chain["whole_ms"] = sum(block["time_ms"] for block in shared + chain["blocks"])
                    profile.update(whole_wall_ms=profile["whole_ms"], whole_spread_ms=0, segment_overhead_ms=0)
                    write_json(self.folder / f"{model}-{part}{variant}.json", profile)

    def profiles(self, cell):
        """By node. A group's parts are measured, and any plan for them will do."""
        if cell.executor == "group":
            return {}
        variant = "-deadline" if cell.executor == "deadline" else ""
        return {node: f"{model_of(cell)}-{part}{variant}.json" for node, part in nodes_of(cell).items()}

    def write_cluster(self, file, nodes):
        """`nodes`: further keys by name."""
        write_json(self.folder / file, {
            "version": 2, "source": "gateway",
            "nodes": [{"name": name, "tier": TIERS[name], "address": self.address(name), **keys} for name, keys in nodes.items()],
            "links": [{"from": "gateway", "to": name, "bandwidth": "1Gbit/s", "rtt": "0.1ms"}
                      for name in nodes if name != "gateway"]})
        return file

    def write_cluster_of(self, cell):
        profiles = self.profiles(cell)
        return self.write_cluster(f"{cell.name}.cluster.yaml",
                                  {node: {"profile": profiles[node]} if profiles else {} for node in nodes_of(cell)})

    @staticmethod
    def ungated_config(model):
        exits = {"accuracy": 0.9, "exits": [{"output": models.EXIT, "accuracy": 0.8}]}
        return models.config() | (exits if model == "exits" else {})

    def exit_threshold(self, cell):
        return self.references.group_threshold if cell.executor == "group" else self.references.exit_threshold

    def write_config(self, cell):
        gate = {
            "no gate": None,
            "motion filter": {"filter": "motion", "max_age": "1h"},
            "picture cache": {"cache": "picture", "max_age": "1h"},
            "feature cache": {"cache": "features", "at": models.CACHED_BLOCK, "max_age": "1h"},
            "early exit": {"exit": models.EXIT, "probability": self.exit_threshold(cell)},
            "filter model": {"filter": "small.onnx", "config": "small.yaml", "no": self.references.filter_threshold},
        }[cell.gate]
        file = f"{cell.name}.model.yaml"
        write_json(self.folder / file, self.ungated_config(model_of(cell)) | ({"gates": [gate]} if gate else {}))
        return file
