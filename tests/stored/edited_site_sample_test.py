#!/usr/bin/env python3
"""Today's programs continue site-0a27a75a and its killed edits (README.md). `--write FOLDER` writes such a sample, with strace."""
import io
import itertools
import json
import os
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import unittest
import unittest.mock

from release_sample import SITE_TIME  # first: it puts tests/chaos and tests/hub on the path

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "guides"))

import frames
import reader_files
import release_test
from alarm_site_sample_test import events
from harness import BINARY, frozen_costs, run, tideline
from mock_hub import MockHub
from PIL import Image
from site_trust_sample_test import Home
from whole_site_sample_test import request, wait_for_tasks

SAMPLE = pathlib.Path(__file__).resolve().parent / "site-0a27a75a"
# Part of the sample: its files name them.
HOST = "127.77.0.78"
READINGS = f"{HOST}:27430"
WINDOW = 8
# Eight alarms of one sensor are a flood.
FIELDS = "abcdefghi"
FLOOD, ACCEPTED = dict.fromkeys(FIELDS[:8], 90), {"i": 40}
COMMITTED = ".edit-committed-1"


def readings(count, levels):
    noise = random.Random(1)
    return [{field: round(noise.gauss(levels.get(field, 20), 1), 1) for field in FIELDS} for _ in range(count)]


def person(*_):
    frame = Image.new("RGB", (320, 180), "grey")
    frame.paste("red", (64, 32, 96, 64))
    frame.save(jpeg := io.BytesIO(), "JPEG")
    return jpeg.getvalue()


class EditedSite(Home):
    def __init__(self, folder, now):
        super().__init__(folder, now, HOST)
        self.enter_context(unittest.mock.patch.object(frames, "jpeg", person))

    def results(self, task, sensor=None):
        return [event for event in events(self, "all") if (event["task"], event.get("sensor")) == (task, sensor)]

    def post(self, sensor, sent, held=0):
        """Returns the last result. The sensor's window has `held` readings already."""
        wanted = len(self.results("pump", sensor)) + held + len(sent) - WINDOW + 1
        request(READINGS, f"v1/readings/pump/{sensor}", sent)
        self.wait_for(f"too few results of {sensor}", lambda: len(self.results("pump", sensor)) >= wanted)
        return self.results("pump", sensor)[-1]["answer"]

    def resume(self):
        self.start_site("watch", "--site", "home")
        wait_for_tasks(self)

    def stop(self):
        self.services["home"].stop(signal.SIGINT)


def write_killed_edits(site, target):
    """Kills `--unset accept` at each of its renames. Keeps its stages from just before and after its commit."""
    for count in itertools.count(1):
        shutil.copytree(target / "home", edited := site.folder / "committed")
        killer = ["strace", "-f", "-e", f"inject=/^rename:signal=KILL:when={count}", BINARY]
        tideline("watch --site committed --unset accept", program=killer, cwd=site.folder, exit_code=-signal.SIGKILL)
        if (edited / COMMITTED).exists():
            break
        shutil.rmtree(site.folder / "staged", ignore_errors=True)
        edited.rename(site.folder / "staged")
    # An archive, because the stages have links to absolute paths.
    stages = [path.relative_to(site.folder) for path in site.folder.glob("*/.edit-*")]
    run("tar", "-czf", target.absolute() / "edits.tar.gz", *stages, cwd=site.folder)


def write_sample(target):
    with tempfile.TemporaryDirectory() as work, frozen_costs(), MockHub() as hub, \
            unittest.mock.patch.dict(os.environ, reader_files.publish_default_detector(hub), XDG_CACHE_HOME=work), \
            EditedSite(folder := pathlib.Path(work), SITE_TIME) as site:
        (folder / "pump.jsonl").write_text("".join(json.dumps(each) + "\n" for each in readings(300, {})))
        site.run("train", "--anomaly", "pump.jsonl", "--fields", ",".join(FIELDS), "--window", str(WINDOW), "--out", "pump")
        common = ("--site", "home", "--rate", "4", "--deadline", "30s")
        site.start_site("watch", f"door={site.cameras.url(0)}", f"yard={site.cameras.url(1)}", *common, "--detector-size", "320",
                        "--dashboard", f"{HOST}:27431", "--events", "home/all.jsonl",
                        "--events", "{file: home/alarms.jsonl, cooldown: 1h}")
        site.run("watch", "pump", f"pump={{listen: '{READINGS}', fields: [{', '.join(FIELDS)}]}}", *common, "--profile-time", "0.1")
        site.run("watch", "yard", "--site", "home", "--pause")
        wait_for_tasks(site)
        site.wait_for("no person", lambda: any(event["task"] == "door" for event in events(site, "alarms")))
        site.post("north", readings(40, {}) + readings(100, ACCEPTED))
        site.stop()
        site.run("watch", "--site", "home", "--accept", "pump/north")
        site.resume()
        request(READINGS, "v1/readings/pump/west", readings(WINDOW - 1, {}))
        site.post("east", readings(20, {}) + readings(12, FLOOD))
        site.stop()
        shutil.copytree(folder / "home", target / "home", ignore=shutil.ignore_patterns("*lock", "*.jsonl", "trust", "node"))
        write_killed_edits(site, target)


class StoredEditedSite(unittest.TestCase):
    def open(self, edit):
        self.enterContext(frozen_costs())
        folder = self.enterContext(release_test.private_copy(SAMPLE))
        run("tar", "-xzf", "edits.tar.gz", "--no-same-owner", "--strip-components=1", "-C", "home", edit, cwd=folder)
        return self.enterContext(EditedSite(folder, SITE_TIME + 300))

    def test_the_detector_the_fit_the_cooldown_and_the_flood_continue_without_the_staged_edit(self):
        site = self.open("staged")
        site.resume()
        self.assertEqual(site.json("fleet", "status", "home")["paused"], ["yard"])
        (box,) = site.wait_for("no result", lambda: site.results("door"))[0]["answer"]["boxes"]
        self.assertEqual([round(box[key]) for key in ("x1", "y1", "x2", "y2")], [64, 32, 96, 64])
        self.assertFalse(site.post("south", readings(WINDOW, ACCEPTED)).get("reasons"))
        site.post("west", readings(1, {}), held=WINDOW - 1)
        self.assertTrue(site.post("east", readings(WINDOW, FLOOD | {"i": 900}), held=WINDOW - 1)["reasons"])
        site.stop()
        self.assertNotIn("damaged", site.services["home"].output)
        # On a slow host, sources may also have been reported as silent.
        self.assertEqual([event for event in events(site, "alarms") if "not checked" not in str(event)
                          and (event["task"] == "door" or event["sensor"] == "east")], [])
        site.run("watch", "--site", "home", "--unset", "accept")
        self.assert_nothing_is_accepted(site)

    def test_the_committed_edit_is_completed(self):
        self.assert_nothing_is_accepted(self.open("committed"))

    def assert_nothing_is_accepted(self, site):
        site.resume()
        self.assertEqual(site.post("new", readings(WINDOW, ACCEPTED))["reasons"]["anomaly"]["field"], "i")
        self.assertEqual([*site.folder.glob("home/.edit-*"), *site.folder.glob("home/readings/accepted/*")], [])


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
