#!/usr/bin/env python3
"""Today's programs continue the site folder of site-a1518c54 (README.md). `--write FOLDER` writes such a sample."""
import json
import math
import os
import pathlib
import shutil
import signal
import sys
import tempfile
import unittest
import urllib.request

import release_test
from harness import TIMEOUT_S, frozen_costs, write_json
from release_sample import SITE_TIME, ZONES, read_json
from site_trust_sample_test import Home

SAMPLE = pathlib.Path(__file__).resolve().parent / "site-a1518c54"
# Part of the sample: its files name them.
HOST = "127.77.0.75"
READINGS, DASHBOARD, SERVER = (f"{HOST}:{port}" for port in (27430, 27431, 27432))


def request(address, path, body=None):
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    data = body and json.dumps(body).encode()
    with direct.open(urllib.request.Request(f"http://{address}/{path}", data, {"Content-Type": "application/json"}),
                     timeout=TIMEOUT_S) as reply:
        return json.load(reply)


def alerts():
    return [alert for sensor in request(DASHBOARD, "sensors")["sensors"] for alert in sensor.get("alerts", [])]


def wait_for_tasks(site):
    site.wait_for("a task has not started", lambda: all(
        task["state"] in ("running", "away") for task in site.json("fleet", "status", "home")["tasks"]))


def raise_alert(site):
    before = len(alerts())
    request(READINGS, "v1/readings/pump/east", [math.sin(n) + 50 * (8 <= n < 16) for n in range(40)])
    site.wait_for("no alert that has ended", lambda: sum(bool(alert.get("end_ms")) for alert in alerts()) > before)


def write_sample(target):
    with tempfile.TemporaryDirectory() as work, frozen_costs(), Home(folder := pathlib.Path(work), SITE_TIME, HOST) as site:
        site.write_site()
        site.write_model(swapped=False)
        (folder / "pump.csv").write_text("flow\n" + "".join(f"{math.sin(n):.3f}\n" for n in range(160)))
        site.run("train", "--anomaly", "pump.csv", "--window", "8", "--out", "pump")
        site.start_site("watch", "pump", f"pump={{listen: '{READINGS}', fields: [flow]}}", "--site", "home", "--rate", "4",
                        "--deadline", "30s", "--dashboard", DASHBOARD)
        sink = site.sink("http-a") | {"picture": True, "cooldown": "1h", "hours": ["00:00-13:00", "12:00-01:00"]}
        zone = ",".join(str(value) for point in ZONES["drive"] for value in point)
        site.run("watch", "detector.onnx", f"door={site.cameras.url(0)}", "--config", "model.yaml", "--site", "home", "--rate", "4",
                 "--deadline", "30s", "--zone", f"drive={zone}", "--events", json.dumps(sink), "--profile-time", "0.1")
        wait_for_tasks(site)
        raise_alert(site)
        visits = site.wait_for("no visit", lambda: request(DASHBOARD, "visits")["visits"])
        invited = site.json("fleet", "invite", "home", "server", "--listen", site.address("issuer"), "--address", SERVER,
                            "--monthly", "5GB")
        recorded = {"alerts": alerts(), "visit": {key: visits[-1][key] for key in ("id", "task", "label", "start_ms")}}
        site.services["home"].stop(signal.SIGINT)
        shutil.copytree(folder / "home", target / "home", ignore=shutil.ignore_patterns("*lock", "*.log"))
        (target / "server.token").write_text(invited["token"] + "\n")
        write_json(target / "recorded.json", recorded)


class StoredSite(release_test.Case):
    def test_its_history_tasks_and_invitation_continue(self):
        self.enterContext(frozen_costs())
        folder, recorded = self.enterContext(release_test.private_copy(SAMPLE)), read_json(SAMPLE / "recorded.json")
        # An invitation expires by the time of its file, which git does not keep.
        for path in folder.rglob("*"):
            os.utime(path, (SITE_TIME, SITE_TIME))
        site = self.enterContext(Home(folder, SITE_TIME + 300, HOST))
        site.start_site("watch", "--site", "home")
        wait_for_tasks(site)
        self.assertIn("flow", str(recorded["alerts"]))
        self.assert_kept(site.wait_for("no stored alert", alerts), recorded["alerts"])
        visits = release_test.by("id", request(DASHBOARD, "visits")["visits"])
        self.assert_kept(visits[recorded["visit"]["id"]], recorded["visit"])
        raise_alert(site)
        site.wait_for("no picture", lambda: any("snapshot" in event for event in site.events("http-a").values()))

        site.wait_for_log("invited nodes join")
        site.start_node("server", "--join", site.address("issuer"), "--token-file", "server.token", listen=SERVER)
        budget = site.wait_for("no budget", lambda: (site.json("fleet", "status", "home")["monthly"] or {}).get("budget_bytes"))
        self.assertEqual(budget, 5e9)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
