#!/usr/bin/env python3
"""Today's programs take over the filter models of node-filter-1 (README.md). `--write FOLDER` writes such a sample."""
import gzip
import io
import json
import pathlib
import shutil
import signal
import sys
import tempfile
import unittest
import unittest.mock

import numpy as np
from PIL import Image

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "task"))

from node_tasks_test import COORDINATOR, NODE, Site, frames

SAMPLE = pathlib.Path(__file__).resolve().parent / "node-filter-1"
# Part of the sample: its programs name it.
HOST = "127.77.0.71"
# By task and by the colour of its frames: the gate that answers, and the number of boxes or the best label.
OUTCOMES = {"door": {"black": ("filter bright.onnx", 0), "grey": (None, 4), "white": (None, 4)},
            "hall": {"black": ("filter shade.onnx", "dark"), "grey": (None, "light"), "white": ("filter shade.onnx", "light")}}


def outcome_of(event):
    answer = event["answer"]
    return event.get("gate"), len(answer["boxes"]) if "boxes" in answer else answer["classes"][0]["label"]


class FilterSite(Site):
    def __init__(self, folder):
        super().__init__(folder, HOST)
        self.colour = "grey"
        self.enter_context(unittest.mock.patch.object(frames, "jpeg", self.image))
        self.write("cameras.yaml", {task: self.cameras.url(0) for task in OUTCOMES})

    def image(self, *_):
        Image.new("RGB", (64, 64), self.colour).save(jpeg := io.BytesIO(), "JPEG")
        return jpeg.getvalue()

    def write_inputs(self):
        """A detector behind a filter with one output, and a classifier behind one with two."""
        for name, weights, bias in ("bright", [1], [-6]), ("shade", [0, 1], [6, 0]), ("light", [0, 0], [0, 1]):
            self.write_graph(name, [("Flatten", ["x"], ["flat"]), ("Gemm", ["flat", "w", "b"], ["y"])], {"x": [1, 3, 2, 2]},
                             {"y": [1, len(bias)]}, w=np.tile(weights, (12, 1)), b=bias)
        self.add_detector()
        detector = json.loads((self.folder / "lines.yaml").read_text())
        self.write("lines.yaml", detector | {"gates": [{"filter": "bright.onnx", "no": 0.1, "check": 0.25}]})
        self.write("light.yaml", {"input": {"size": [2, 2]}, "gates": [{"filter": "shade.onnx", "no": 0.1, "yes": 0.9}],
                                  "output": {"steps": ["softmax", {"topk": {"k": 2}}], "labels": ["dark", "light"]}})
        self.add_model("light", "--input", "sample.jpg")
        self.write_tasks(**{task: {"model": model, "node": "gateway", "rate": "10/s"}
                            for task, model in (("door", "lines"), ("hall", "light"))})

    def show(self, colour):
        """Waits until the gateway has published each task's outcome for this colour."""
        self.colour = colour
        before = {task: len(self.events(NODE, task)) for task in OUTCOMES}

        def outcomes():
            return {task: {outcome_of(event) for event in self.events(NODE, task)[count:]} for task, count in before.items()}

        self.wait_for(outcomes, lambda: all(OUTCOMES[task][colour] in seen for task, seen in outcomes().items()))


def write_sample(target):
    with tempfile.TemporaryDirectory() as folder, FilterSite(pathlib.Path(folder)) as site:
        site.write_inputs()
        site.start()
        site.show("grey")
        site.coordinator.stop(signal.SIGTERM)
        for colour in "black", "white", "grey":
            site.show(colour)
        site.gateway.stop(signal.SIGTERM)
        (target / "gateway/streams").mkdir(parents=True)
        for path in *site.folder.glob("gateway/*.segment"), site.folder / "gateway/streams/gateway.sqlite":
            shutil.copyfile(path, target / path.relative_to(folder))
        (target / "fleet.state.gz").write_bytes(gzip.compress((site.folder / "coordinator/fleet.state").read_bytes(), mtime=0))
        (target / "events.jsonl").write_text(
            "".join(json.dumps(event) + "\n" for task in OUTCOMES for event in site.events(NODE, task) if "gate" in event))


class StoredFilters(unittest.TestCase):
    maxDiff = None

    def test_the_node_resumes_its_filters_and_their_stored_results_are_published_whole(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SAMPLE, folder, dirs_exist_ok=True)
        site = self.enterContext(FilterSite(folder))
        site.gateway.start()
        for colour in "grey", "white", "black":
            site.show(colour)
        before = len(site.events(NODE, "door"))
        site.wait_for("the detector checks no filtered frame",
                      lambda: (None, 4) in map(outcome_of, site.events(NODE, "door")[before:]))

        site.write_inputs()
        (folder / "coordinator/fleet.state").write_bytes(gzip.decompress((SAMPLE / "fleet.state.gz").read_bytes()))
        site.server.start()
        site.coordinator.start()
        recorded = [json.loads(line) for line in (SAMPLE / "events.jsonl").read_text().splitlines()]
        self.assertEqual(len(set(map(outcome_of, recorded))), 3)
        for stored in recorded:
            (now,) = site.wait_for(f"no event {stored['id']}", lambda stored=stored: [
                event for event in site.events(COORDINATOR, stored["task"]) if event["id"] == stored["id"]])
            self.assertEqual({key: now.get(key) for key in stored}, stored)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
