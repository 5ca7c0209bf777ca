#!/usr/bin/env python3
"""Today's programs take over the node of task-program-1 (README.md). `--write FOLDER` writes such a sample."""
import gzip
import json
import pathlib
import shutil
import signal
import sys
import tempfile
import unittest

import numpy as np

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "task"))

from node_tasks_test import COORDINATOR, NODE, READINGS, SOUND, Site, cascade, sensors

SAMPLE = pathlib.Path(__file__).resolve().parent / "task-program-1"
# Part of the sample: its programs name it.
HOST = "127.77.0.3"
ROWS = {"pump": sensors.rows_from(0, 6), "fan": sensors.rows_from(9, 6)}
WINDOWS = 4  # of the readings, and of the sound


def write_inputs(site):
    site.add_running_sum("sum", READINGS)
    site.add_running_sum("level", SOUND, gates=[{"filter": "silence", "hold": "50ms"}])
    site.add_detector()
    # Its scores are the same for every crop.
    nodes = [("Flatten", ["x"], ["flat"]), ("Gemm", ["flat", "w", "b"], ["y"])]
    site.write_graph("side", nodes, {"x": [1, 3, 2, 2]}, {"y": [1, 2]}, w=np.zeros((12, 2)), b=[0.25, 0.75])
    site.write("side.yaml", {"input": {"size": [2, 2]}, "output": {"steps": [{"topk": {"k": 2}}], "labels": ["left", "right"]}})
    site.add_model("side", "--input", "sample.jpg")
    here = {"node": "gateway"}
    then = here | {"model": "side", "classes": ["line"], "max_boxes": 2, "pad": 0.1, "rate": "20/s", "deadline": "30s"}
    site.write_tasks(plant=here | {"model": "sum"}, hall=here | {"model": "level"},
                     door=here | {"model": "lines", "rate": "4/s", "then": then})


def resume(site, stem):
    """Starts the gateway alone, on files with this stem. Returns the camera's first event with all its crops."""
    (site.folder / f"{stem}.csv").write_text("name,a,b\n" + "".join(f"{name},{a},{b}\n" for name in ROWS for a, b in ROWS[name]))
    site.write_wav(f"{stem}.wav", np.pad(np.tile([-8192, 8192], 4), (0, 400 * (WINDOWS - 1))), 8000)
    site.write("cameras.yaml",
               {"plant": {"file": f"{stem}.csv", "sensor": "name"}, "hall": f"{stem}.wav", "door": site.cameras.url(0)})
    site.gateway.start()
    for task in ("plant", "hall"):
        site.wait_for_events(NODE, task, WINDOWS)
    return site.wait_for_crops("door")


def write_sample(target):
    with tempfile.TemporaryDirectory() as folder, Site(pathlib.Path(folder), HOST) as site:
        write_inputs(site)
        # These sources give nothing, so the coordinator fetches no result.
        nothing = f"http://{site.address('http')}/"
        site.write("cameras.yaml", {"plant": {"command": "exec sleep 300"}, "hall": nothing, "door": nothing})
        site.start()
        site.wait_for(site.status, lambda: all(task["state"] in ("running", "away") for task in site.status()["tasks"]))
        site.coordinator.stop(signal.SIGTERM)
        site.gateway.stop(signal.SIGTERM)
        resume(site, "before")
        site.gateway.stop(signal.SIGTERM)
        for pattern in ("gateway/*.segment", "gateway/streams/gateway.sqlite"):
            for path in site.folder.glob(pattern):
                copy = target / path.relative_to(folder)
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(path, copy)
        (target / "fleet.state.gz").write_bytes(gzip.compress((site.folder / "coordinator/fleet.state").read_bytes(), mtime=0))
        (target / "events.jsonl").write_text(
            "".join(json.dumps(event) + "\n" for task in ("plant", "hall", "door") for event in site.events(NODE, task)))


class TaskProgram(unittest.TestCase):
    maxDiff = None

    def test_the_node_resumes_its_programs_and_the_stored_results_are_published_whole(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SAMPLE, folder, dirs_exist_ok=True)
        site = self.enterContext(Site(folder, HOST))
        self.assertEqual(cascade.outcomes(resume(site, "after")), ["right", "right", None, "max_boxes"])
        for name, rows in ROWS.items():
            self.assertEqual(sensors.results(event for event in site.events(NODE, "plant") if event["sensor"] == name),
                             np.cumsum(sensors.expected(rows)).tolist())
        sound = site.events(NODE, "hall")
        self.assertEqual([(event["file"], event["position_ms"], event.get("gate")) for event in sound],
                         [("after.wav", 50 * i, "filter silence" if i > 1 else None) for i in range(WINDOWS)])
        self.assertEqual(sensors.results(sound), [1] * WINDOWS)

        write_inputs(site)
        (folder / "coordinator/fleet.state").write_bytes(gzip.decompress((SAMPLE / "fleet.state.gz").read_bytes()))
        site.server.start()
        site.coordinator.start()
        recorded = [json.loads(line) for line in (SAMPLE / "events.jsonl").read_text().splitlines()]
        for task in ("plant", "hall", "door"):
            stored = [event for event in recorded if event["task"] == task]
            self.assertTrue(stored)
            for before, now in zip(stored, site.wait_for_events(COORDINATOR, task, len(stored))):
                self.assertEqual({key: now.get(key) for key in before}, before)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
