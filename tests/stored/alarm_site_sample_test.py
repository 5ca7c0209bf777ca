#!/usr/bin/env python3
"""Today's programs continue the alarms of site-alarms-1 (README.md). `--write FOLDER` writes such a sample."""
import json
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import unittest

import release_test
from harness import frozen_costs
from release_sample import SITE_TIME
from site_trust_sample_test import Home
from whole_site_sample_test import request, wait_for_tasks

SAMPLE = pathlib.Path(__file__).resolve().parent / "site-alarms-1"
# Part of the sample: its files name them.
HOST = "127.77.0.76"
READINGS = f"{HOST}:27430"
WINDOW = 8


def readings(count, flow=48, heat=20):
    noise = random.Random(1)
    return [{"flow": round(noise.gauss(flow, 1), 2), "heat": round(noise.gauss(heat, 0.2), 2)} for _ in range(count)]


def events(site, name):
    path = site.folder / f"home/{name}.jsonl"
    return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []


def alarms(site):
    return [(alarm["type"], alarm["field"]) for event in events(site, "alarms") for alarm in event["alarms"]
            if alarm["kind"] == "value"]


def write_sample(target):
    with tempfile.TemporaryDirectory() as work, frozen_costs(), Home(folder := pathlib.Path(work), SITE_TIME, HOST) as site:
        (folder / "pump.jsonl").write_text("".join(json.dumps(each) + "\n" for each in readings(300)))
        site.run("train", "--anomaly", "pump.jsonl", "--fields", "flow,heat", "--window", str(WINDOW), "--out", "pump")
        site.start_site("watch", "pump", f"pump={{listen: '{READINGS}', fields: [flow, heat]}}", "--site", "home", "--rate", "4",
                        "--deadline", "30s", "--dashboard", f"{HOST}:27431", "--events", "home/all.jsonl",
                        "--events", "{file: home/alarms.jsonl, changes: true, cooldown: 1h}")
        wait_for_tasks(site)
        # The second fault of `flow` waits for the cooldown, and that of `heat` still stands.
        sent = (readings(120) + readings(4, flow=90)) * 2 + readings(120) + readings(12, heat=30)
        request(READINGS, "v1/readings/pump/east", sent)
        site.wait_for("too few results", lambda: len(events(site, "all")) > len(sent) - WINDOW)
        site.services["home"].stop(signal.SIGINT)
        assert alarms(site) == [("start", "flow"), ("start", "heat")], alarms(site)
        shutil.copytree(folder / "home", target / "home", ignore=shutil.ignore_patterns("*lock", "*.jsonl", "trust", "node"))


class StoredAlarms(unittest.TestCase):
    def test_the_window_continues_only_the_held_alarm_is_sent_and_a_period_is_accepted(self):
        self.enterContext(frozen_costs())
        site = self.enterContext(Home(self.enterContext(release_test.private_copy(SAMPLE)), SITE_TIME + 7200, HOST))
        site.start_site("watch", "--site", "home")
        wait_for_tasks(site)
        request(READINGS, "v1/readings/pump/east", readings(1, heat=30))
        (result,) = site.wait_for("no result", lambda: events(site, "all"))
        self.assertEqual(result["answer"]["reasons"]["anomaly"]["field"], "heat")
        site.wait_for("no held alarm", lambda: alarms(site))
        site.services["home"].stop(signal.SIGINT)
        self.assertEqual(alarms(site), [("start", "flow"), ("end", "flow")])
        site.run("watch", "--site", "home", "--accept", "pump/east@2023")
        self.assertEqual(len(list(site.folder.glob("home/readings/accepted/*"))), 1)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
