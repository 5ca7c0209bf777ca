#!/usr/bin/env python3
"""Today's nodes resume the tiles of node-tiles-1 and node-tiles-merged-1 (README.md). `--write FOLDER` writes the latter."""
import pathlib
import shutil
import signal
import sys
import tempfile
import unittest

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "task"))

from node_tasks_test import NODE, Site, frames

SAMPLES = pathlib.Path(__file__).resolve().parent
# Part of the sample: its plans name it.
HOST = "127.77.0.14"


def save_stores(site, target, camera=None):
    """After the first event of the task `door`."""
    site.write("cameras.yaml", {"door": camera or site.cameras.url(0)})
    site.start()
    site.wait_for_events(NODE, "door", 1)
    for service in (site.coordinator, site.gateway):
        service.stop(signal.SIGTERM)
    for pattern in ("*/*.segment", "gateway/streams/gateway.sqlite"):
        for path in site.folder.glob(pattern):
            copy = target / path.relative_to(site.folder)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(path, copy)


def write_sample(target):
    with tempfile.TemporaryDirectory() as folder, Site(pathlib.Path(folder), HOST) as site:
        site.write_model(swapped=False)
        site.models = [{"name": "net", "file": "detector.onnx", "config": "model.yaml", "input": "sample.jpg",
                        "profiles": site.profiles("")}]
        site.write_tasks(door={"model": "net", "tiles": "2x3", "work_stealing": {"nodes": ["server"], "gateway": "server"}})
        save_stores(site, target)


class StoredTiles(unittest.TestCase):
    def test_the_source_and_its_peer_compute_a_new_camera(self):
        self.resume("node-tiles-1")

    def test_the_peer_merges_the_tiles(self):
        self.assertEqual(self.resume("node-tiles-merged-1")["nodes"][-1], "server")

    def resume(self, sample):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SAMPLES / sample, folder, dirs_exist_ok=True)
        site = self.enterContext(Site(folder, HOST))
        site.write("cameras.yaml", {"door": site.cameras.url(5)})
        site.server.start()
        site.gateway.start()
        events = site.wait_for("no stolen tile of the new camera", lambda: [
            event for event in site.events(NODE, "door")
            if "server" in event["nodes"] and event["answer"]["boxes"][0]["label"] == frames.LABELS[5]])
        self.assertLessEqual(frames.frame_of(events[0]), site.clock.frame())
        return events[0]


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
