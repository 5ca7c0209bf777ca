#!/usr/bin/env python3
"""Today's programs take over the budgets, reasons and results of node-budget-1 (README.md). `--write FOLDER` writes such a sample."""
import io
import json
import math
import pathlib
import shutil
import signal
import sys
import tempfile
import time
import unittest
import unittest.mock

import numpy as np
import onnx
from harness import frozen_costs
from PIL import Image

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "task"))

from node_tasks_test import COORDINATOR, NODE, Site, frames
from loss_budget_test import WIDE, square_detector

SAMPLE = pathlib.Path(__file__).resolve().parent / "node-budget-1"
# Part of the sample: its programs name it.
HOST = "127.77.0.74"
WINDOW = 8


def moving_square(_, number):
    pixels, left = np.full((WIDE, WIDE, 3), 100.0), 4 + 3 * abs(number % 40 - 20)
    texture = 20 * np.sin(np.arange(24) / 3)
    green = 55 + texture[:, None] + texture
    pixels[20:44, left:left + 24] = np.stack([green + 143, green, green], 2)
    Image.fromarray(np.uint8(pixels)).save(jpeg := io.BytesIO(), "JPEG", quality=95)
    return jpeg.getvalue()


class BudgetSite(Site):
    def __init__(self, folder, host=HOST):
        super().__init__(folder, host)
        self.enter_context(frozen_costs())
        self.enter_context(unittest.mock.patch.object(frames, "jpeg", moving_square))
        readings = {"mqtt": self.address("broker"), "topic": "pump", "gap": "never"}
        self.write("cameras.yaml", {"door": self.cameras.url(0), "yard": self.cameras.url(1), "pump": readings})
        self.broker.server.command.append("-v")
        self.broker.start()

    def publish_fault(self):
        self.wait_for("no subscription", lambda: any("pump (QoS" in line for line in self.lines))
        self.broker.server.publish("pump", *(json.dumps({"flow": 50 + n}) for n in range(WINDOW)))

    def wait_for_following(self):
        before = len(self.events(NODE, "door"))
        self.wait_for("no followed result", lambda: any("followed" in event for event in self.events(NODE, "door")[before:]))


def write_models(site):
    onnx.save(square_detector(), site.folder / "square.onnx")
    site.write("square.yaml", {"input": {"size": [WIDE, WIDE]},
                               "output": {"steps": [{"boxes": {"format": "detections", "score": 0.5, "score_margin": 0.1}}]}})
    site.add_model("square", "--input", "sample.jpg")
    (site.folder / "pump.csv").write_text("flow\n" + "".join(f"{math.sin(n):.3f}\n" for n in range(160)))
    site.run("train", "--anomaly", "pump.csv", "--window", str(WINDOW), "--out", "trained")
    for suffix in "onnx", "yaml":
        shutil.copy(site.folder / f"trained/model.{suffix}", site.folder / f"pump.{suffix}")
    site.add_model("pump")


def write_sample(target):
    with tempfile.TemporaryDirectory() as folder, BudgetSite(pathlib.Path(folder)) as site:
        write_models(site)
        tasks = {"door": {"model": "square", "rate": "10/s", "max_loss": "10%"}, "pump": {"model": "pump", "node": "gateway"}}
        site.write_tasks(**tasks)
        site.start()
        site.wait_for_following()
        site.wait_for_task("door", lambda task: "measuring" not in str(task["notes"]))
        # This task is still collecting frames for its fit when the coordinator stops.
        site.write_tasks(**tasks, yard=tasks["door"] | {"max_loss": "5%"})
        site.run("fleet", "reload", "fleet.yaml")
        site.wait_for_events(NODE, "yard", 30)
        site.coordinator.stop(signal.SIGTERM)
        site.gateway.stop(signal.SIGTERM)
        before = {task: len(site.events(NODE, task)) for task in (*tasks, "yard")}
        # Readings that have waited at the broker get an estimated time.
        site.publish_fault()
        time.sleep(3)
        site.gateway.start()
        site.wait_for_events(NODE, "pump", 1)
        site.wait_for_following()
        site.gateway.stop(signal.SIGTERM)
        for pattern in ("*/*.segment", "gateway/streams/gateway.sqlite", "coordinator/fleet.state", "fleet.yaml", "square.*",
                        "pump.[gosy]*"):
            for path in site.folder.glob(pattern):
                copy = target / path.relative_to(folder)
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(path, copy)
        (options,) = site.folder.glob("**/options.json")
        shutil.copytree(options.parent, target / "max-loss")
        (target / "events.jsonl").write_text(
            "".join(json.dumps(event) + "\n" for task, count in before.items() for event in site.events(NODE, task)[count:]))


class StoredBudget(unittest.TestCase):
    maxDiff = None

    def test_the_node_resumes_its_programs_and_the_stored_results_are_published_whole(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SAMPLE, folder, dirs_exist_ok=True)
        site = self.enterContext(BudgetSite(folder))
        site.server.start()
        site.gateway.start()
        site.wait_for_following()
        site.publish_fault()
        self.assertIn("flow", str(site.wait_for_events(NODE, "pump", 1)[0]["answer"]["reasons"]))

        site.coordinator.start()
        recorded = [json.loads(line) for line in (SAMPLE / "events.jsonl").read_text().splitlines()]
        self.assertLessEqual({"followed", "time_estimated"}, set().union(*recorded))
        self.assertEqual({event["task"] for event in recorded}, {"door", "yard", "pump"})
        for stored in recorded:
            (now,) = site.wait_for(f"no event {stored['id']}", lambda stored=stored: [
                event for event in site.events(COORDINATOR, stored["task"]) if event["id"] == stored["id"]])
            self.assertEqual({key: now.get(key) for key in stored}, stored)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
