#!/usr/bin/env python3
"""Today's programs continue the alarm, steered video and fit of node-alarms-1 (README.md). `--write FOLDER` writes such a sample."""
import itertools
import json
import os
import pathlib
import shutil
import sys
import tempfile
import unittest

from harness import run, tideline
from node_budget_sample_test import COORDINATOR, NODE, BudgetSite, moving_square, write_models

SAMPLE = pathlib.Path(__file__).resolve().parent / "node-alarms-1"
# Part of the sample: its programs name them.
HOST = "127.77.0.77"
POSTS = f"{HOST}:27430"
FITS = "site.yaml.profiles/max-loss/*"


def wait_for_video(site):
    site.wait_for("no steered video", lambda: any("h264:qp" in event.get("variant", "") for event in site.events(NODE, "door")))


def alarm_starts(folder):
    (file,) = folder.glob("gateway/streams/*.alarms")
    return [alarm["start_ms"] for line in file.read_text().splitlines()[1:] for alarm in json.loads(line).get("alarms", [])]


def post_until_fitted(site):
    numbers = itertools.count()

    def is_fitted():
        (site.folder / "posted.jpg").write_bytes(moving_square(0, next(numbers)))
        run("curl", "--noproxy", "*", "-F", "image=@posted.jpg", f"http://{POSTS}/v1/vision/detection", cwd=site.folder)
        return any(json.loads(file.read_text())["is_complete"] for file in site.folder.glob(f"{FITS}/options.json"))

    site.wait_for(lambda: site.task("posts"), is_fitted)


def write_sample(target):
    with tempfile.TemporaryDirectory() as folder, BudgetSite(pathlib.Path(folder), HOST) as site:
        write_models(site)
        # Video pays only if the link is narrow and the gateway cannot afford the model.
        cluster, profile = (json.loads((site.folder / name).read_text()) for name in ("site.yaml", "square.gateway.json"))
        site.write("site.yaml", cluster | {"links": [link | {"bandwidth": "300kbit/s"} for link in cluster["links"]]})
        for block in profile["blocks"][2:]:
            block["time_ms"] = 5000
        site.write("square.gateway.json", profile)
        layer = json.loads((site.folder / "pump.server.json").read_text())["blocks"][-2]["name"]
        budget = {"model": "square", "rate": "10/s", "max_loss": "10%"}
        site.write_tasks(door=budget, pump={"model": "pump", "rate": "1/s", "allowed_cuts": [layer, "all"]},
                         posts=budget | {"rate": "5/s", "frames": {"listen": POSTS}, "events": [site.sink(COORDINATOR)]})
        site.start()
        wait_for_video(site)
        post_until_fitted(site)
        site.coordinator.stop()
        site.publish_fault()
        (event,) = site.wait_for_events(NODE, "pump", 1)
        site.gateway.stop()
        site.write("event.json", event)
        for pattern in ("*/*.segment", "gateway/streams/gateway.sqlite", "gateway/streams/*.alarms", "coordinator/fleet.state",
                        "fleet.yaml", "site.yaml", "square.*", "pump.[gosy]*", f"{FITS}/*", "event.json"):
            for path in site.folder.glob(pattern):
                copy = target / path.relative_to(folder)
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(path, copy)


class StoredNodeAlarms(unittest.TestCase):
    maxDiff = None

    def test_the_alarm_stands_the_video_is_steered_and_the_fit_is_found(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        site = self.enterContext(BudgetSite(folder, HOST))
        shutil.copytree(SAMPLE, folder, dirs_exist_ok=True)
        # A fit expires by the time of its folder.
        os.utime(*folder.glob(FITS))
        self.assertNotIn("planned exactly", tideline("fleet plan fleet.yaml", cwd=folder).stderr)

        site.server.start()
        site.gateway.start()
        wait_for_video(site)
        site.publish_fault()
        site.wait_for_events(NODE, "pump", 1)
        site.coordinator.start()
        stored, now = json.loads((SAMPLE / "event.json").read_text()), site.wait_for_events(COORDINATOR, "pump", 1)[0]
        self.assertEqual({key: now.get(key) for key in stored}, stored)
        site.gateway.stop()
        (start_ms,) = alarm_starts(SAMPLE)
        self.assertIn(start_ms, alarm_starts(folder))


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
