#!/usr/bin/env python3
"""Today's programs take over the results and failures of node-failures-1 (README.md). `--write FOLDER` writes such a sample."""
import gzip
import json
import pathlib
import shutil
import sys
import tempfile
import unittest

import onnx.parser

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "task"))

from harness import frozen_costs
from node_tasks_test import COORDINATOR, NODE, Site, frames

SAMPLE = pathlib.Path(__file__).resolve().parent / "node-failures-1"
# Part of the sample: its programs name it.
HOST = "127.77.0.131"
# A reading is an index into a table of three values, so the engine fails on 7, 8 and 9.
LOOKUP = ('<ir_version: 7, opset_import: ["": 13]> g (float[1, 1, 1] x) => (float[1, 1] y) <float[3] table = {10.0, 20.0, 30.0}>'
          "{ f = Flatten(x)  i = Cast<to = 7>(f)  y = Gather(table, i) }")
READINGS, FAILURES = (0, 7, 1, 8, 9, 2), 3
SENSORS = {"near": "gateway", "far": "server"}


def write_inputs(site):
    """The sources give nothing."""
    onnx.save(onnx.parser.parse_model(LOOKUP), site.folder / "lookup.onnx")
    site.write("lookup.yaml", {"input": {"window": {"length": 1}, "fields": ["x"]}, "values": [{"name": "level"}]})
    site.add_model("lookup")
    site.add_detector()
    site.write_tasks(door={"model": "lines", "rate": "2/s", "node": "server"},
                     **{name: {"model": "lookup", "node": node} for name, node in SENSORS.items()})
    silent = {name: {"command": "exec sleep 300"} for name in SENSORS}
    site.write("cameras.yaml", silent | {"door": f"http://{site.address('http')}/"})


def write_sample(target):
    with tempfile.TemporaryDirectory() as folder, frozen_costs(), Site(pathlib.Path(folder), HOST) as site:
        write_inputs(site)
        site.start()
        site.wait_for(site.status, lambda: all(task["state"] in ("running", "away") for task in site.status()["tasks"]))
        site.coordinator.stop()
        site.gateway.stop()
        (site.folder / "readings.csv").write_text("x\n" + "".join(f"{each}\n" for each in READINGS))
        site.write("cameras.yaml", {"door": site.cameras.url(0)} | dict.fromkeys(SENSORS, "readings.csv"))
        site.gateway.start()
        for task in "door", *SENSORS:
            site.wait_for_events(NODE, task, len(READINGS) - FAILURES)
        # The camera's next frames fail.
        site.server.close()
        site.clock.sleep_until(site.clock.frame() + 3 * frames.FPS)
        site.gateway.stop()
        for pattern in "*/*.segment", "gateway/streams/gateway.sqlite":
            for path in site.folder.glob(pattern):
                copy = target / path.relative_to(folder)
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(path, copy)
        (target / "fleet.state.gz").write_bytes(gzip.compress((site.folder / "coordinator/fleet.state").read_bytes(), mtime=0))
        (target / "events.jsonl").write_text(
            "".join(json.dumps(event) + "\n" for task in ("door", *SENSORS) for event in site.events(NODE, task)))


class StoredFailures(unittest.TestCase):
    maxDiff = None

    def test_the_failures_are_counted_and_the_results_between_them_are_published(self):
        self.enterContext(frozen_costs())
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SAMPLE, folder, dirs_exist_ok=True)
        site = self.enterContext(Site(folder, HOST))
        write_inputs(site)
        (folder / "coordinator/fleet.state").write_bytes(gzip.decompress((SAMPLE / "fleet.state.gz").read_bytes()))
        site.start()
        recorded = [json.loads(line) for line in (SAMPLE / "events.jsonl").read_text().splitlines()]
        for task in "door", *SENSORS:
            stored = [event for event in recorded if event["task"] == task]
            self.assertTrue(stored)
            for before, now in zip(stored, site.wait_for_events(COORDINATOR, task, len(stored))):
                self.assertEqual({key: now.get(key) for key in before}, before)
        for task, node in SENSORS.items():
            site.wait_for_task(task, lambda status: (status["requests"], status["failed"]) == (len(READINGS), FAILURES))
            self.assertRegex(site.task(task)["last_failure"], f"^node {node}: .*running the model: .* idx=9 ")
        site.wait_for_task("door", lambda status: "'server' cannot be reached" in str(status["last_failure"]))


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
