#!/usr/bin/env python3
"""Today's programs continue the site and the server of site-f22d0f91 (README.md). `--write FOLDER` writes such a sample."""
import json
import os
import pathlib
import re
import shutil
import signal
import sys
import tempfile
import unittest

import release_test
from harness import frozen_costs, write_json
from release_sample import SITE_TIME, ZONES, read_json
from site_trust_sample_test import Home
from whole_site_sample_test import request

SAMPLE = pathlib.Path(__file__).resolve().parent / "site-f22d0f91"
# Part of the sample: its files name them.
HOST = "127.77.0.130"
DASHBOARD, SERVER = f"{HOST}:27431", f"{HOST}:27432"


def join(site, token_file):
    site.wait_for_log("invited nodes join")
    site.start_node("server", "--join", site.address("issuer"), "--token-file", token_file, listen=SERVER)


def server_events(site, destination):
    return [event for event in site.events(destination).values() if "server" in event["nodes"]]


def write_sample(target):
    with tempfile.TemporaryDirectory() as work, frozen_costs(), Home(folder := pathlib.Path(work), SITE_TIME, HOST) as site:
        site.write_site()
        site.write_model(swapped=False)
        site.http.status = 503
        zone = ",".join(str(value) for point in ZONES["drive"] for value in point)
        site.start_site("watch", "detector.onnx", f"door={site.cameras.url(0)}", "--config", "model.yaml", "--site", "home",
                        "--rate", "2", "--deadline", "30s", "--zone", f"drive={zone}", "--dashboard", DASHBOARD,
                        "--events", "home/all.jsonl", "--events", json.dumps(site.sink("http-a")))
        invited = site.json("fleet", "invite", "home", "server", "--listen", site.address("issuer"), "--address", SERVER)
        (folder / "server.token").write_text(invited["token"] + "\n")
        join(site, "server.token")
        site.wait_for_log("reloaded")
        fleet = folder / "home/fleet.yaml"
        fleet.write_text(re.sub(r"(?m)^    source:", "    node: server\n    source:", fleet.read_text()))
        site.run("fleet", "reload", "home")
        site.file.path = folder / "home/all.jsonl"
        site.wait_for("few results of the server", lambda: len(server_events(site, "file")) > 3)
        visit = site.wait_for("no visit", lambda: request(DASHBOARD, "visits")["visits"])[-1]
        for name in "home", "server":
            site.services[name].stop(signal.SIGINT)
        for name in "home", "server":
            shutil.copytree(folder / name, target / name, ignore=shutil.ignore_patterns("*lock", "*.log", "*.jsonl"))
        write_json(target / "recorded.json", {"spooled": list(site.events("file").values()),
                                              "visit": {key: visit[key] for key in ("id", "task", "label", "start_ms")}})


class StoredSite(release_test.Case):
    def test_the_spooled_events_arrive_and_the_server_returns(self):
        self.enterContext(frozen_costs())
        folder, recorded = self.enterContext(release_test.private_copy(SAMPLE)), read_json(SAMPLE / "recorded.json")
        for path in folder.rglob("*"):
            os.utime(path, (SITE_TIME, SITE_TIME))
        # The server keeps all but the photograph that it was profiled with.
        segments = {path.name for path in folder.glob("server/*.segment") if not path.read_bytes().startswith(b"\xff\xd8")}
        site = self.enterContext(Home(folder, SITE_TIME + 300, HOST))
        site.start_site("watch", "--site", "home")
        join(site, "-")
        stored = release_test.by("id", recorded["spooled"])
        site.wait_for("no new result", lambda: any(each["id"] not in stored for each in server_events(site, "http-a")))
        self.assert_kept(list(site.events("http-a").values())[:len(stored)], recorded["spooled"])
        visits = release_test.by("id", request(DASHBOARD, "visits")["visits"])
        self.assert_kept(visits[recorded["visit"]["id"]], recorded["visit"])
        self.assertEqual({sink["lost"] for sink in site.json("fleet", "status", "home")["sinks"]}, {0})
        # The detector's steps no longer limit its candidates, which makes them one new segment.
        after = {path.name for path in folder.glob("server/*.segment")}
        self.assertEqual((segments - after, len(after - segments)), (set(), 1))


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
