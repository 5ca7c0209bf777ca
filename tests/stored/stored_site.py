#!/usr/bin/env python3
"""The site of the samples site-COMMIT. As a program it writes such a sample: stored_site.py BINARY FOLDER.

The site is stopped with events queued for a broker and an HTTP server, and with results in the gateway's store.
"""
import json
import pathlib
import shutil
import signal
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))

import frames
from deployment import Deployment, Fleet, Task
from harness import wait_for, write_json

# Part of the sample: its files name it.
HOST = "127.77.0.1"
DEVICES = {f"device-{n}": 27420 + n for n in range(1, 7)}
FLEET = Fleet(sinks=("file", "mqtt-a"),
              tasks=(Task("door", 0, "gateway"), Task("yard", 1, "gateway", ("http-a", "mqtt-b")),
                     Task("hall", 2, "coordinator", ("http-b", "mqtt-a")), Task("porch", 3, "gateway", ("http-a",))))
GROUP = "views"


class StoredSite(Deployment):
    def __init__(self, binary, folder):
        super().__init__(binary, folder, HOST)
        for name, port in DEVICES.items():
            self.add_node(name, port, "--cameras", "cameras.yaml")
        self.nodes = [self.services[name] for name in (*DEVICES, "server", "gateway")]
        self.run("zoo", "ddnn", "-o", "ddnn.onnx")

    def start_coordinator(self):
        self.services["coordinator"].start("--profile-time", "0.1")

    def edit(self, name, change):
        content = json.loads((self.folder / name).read_text())
        change(content)
        write_json(self.folder / name, content)

    def write_files(self):
        self.write_site()
        self.write_model(swapped=False)
        self.write_fleet(FLEET)
        write_json(self.folder / "gated.yaml",
                   {**frames.model_config(False), "gates": [{"filter": "motion", "least": 0.001},
                                                            {"cache": "picture", "distance": 4, "size": 100}]})
        write_json(self.folder / "ddnn.yaml", {"input": {"size": [16, 16], "channels": "grey"},
                                               "gates": [{"exit": name, "entropy": 0.2} for name in ("local", "edge")]})

        def add_devices(site):
            site["nodes"] += [{"name": name, "tier": "device", "address": f"{HOST}:{port}"} for name, port in DEVICES.items()]
            site["links"] += [{"from": "gateway", "to": name, "bandwidth": "1Gbit/s", "rtt": "0.1ms"} for name in DEVICES]

        def use_every_feature(fleet):
            fleet["answers"][1].update(home_assistant=True, picture=True)
            fleet["answers"].append({"pictures": "coordinator/pictures", "bytes": "1MB"})
            fleet["models"] += [{**fleet["models"][0], "name": "gated", "config": "gated.yaml"},
                                {"name": "ddnn", "file": "ddnn.onnx", "config": "ddnn.yaml"}]
            fleet["tasks"][1]["frames"]["video"] = "1kbit/s"
            fleet["tasks"][3]["model"] = "gated"
            fleet["tasks"].append({"name": GROUP, "model": "ddnn", "source": "gateway", "devices": list(DEVICES), "rate": "2/s",
                                   "deadline": "10s", "frames": {"camera": "camera-4"}, "answers": [self.sink("http-b")]})

        self.edit("site.yaml", add_devices)
        self.edit("fleet.yaml", use_every_feature)
        self.edit("cameras.yaml", lambda cameras: cameras.update({"camera-7": {"address": cameras["camera-7"], "key_frames": True}}))


def write_sample(binary, target):
    with tempfile.TemporaryDirectory() as folder, StoredSite(binary, pathlib.Path(folder)) as site:
        def run_for(seconds):
            site.clock.sleep_until(site.clock.frame() + seconds * frames.FPS)

        site.write_files()
        site.broker.start()
        for node in site.nodes:
            node.start()
        site.start_coordinator()
        site.wait_for_frame(FLEET, site.clock.frame())
        wait_for("the group has no event", lambda: any(arrival.route == GROUP for arrival in site.arrivals.all))
        write_json(site.folder / "retained.json", {topic: text for topic, text in site.broker.other_topics.items()
                                                   if not topic.startswith("test/") and not topic.endswith("/picture")})
        site.http.status = 503
        site.services["broker"].stop(signal.SIGTERM)
        run_for(1)
        site.services["coordinator"].stop(signal.SIGTERM)
        run_for(1.5)
        for node in reversed(site.nodes):
            node.stop(signal.SIGTERM)
        # To keep it small: without the group's weights, which `tideline zoo` writes again, and with two snapshots.
        large = [path for path in site.folder.glob("*/*.segment") if path.stat().st_size > 10_000]
        for path in large + sorted(site.folder.glob("coordinator/pictures/*"))[2:]:
            path.unlink()
        shutil.copytree(folder, target, ignore=shutil.ignore_patterns("mosquitto.*", "*.lock", "ddnn*.onnx", "device-?"))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    write_sample(pathlib.Path(sys.argv[1]).resolve(), sys.argv[2])
