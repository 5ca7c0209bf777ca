#!/usr/bin/env python3
"""Today's programs open the login and the spooled notifications of site-phone-1 (README.md). `--write FOLDER` writes such a sample."""
import base64
import http.client
import http.server
import pathlib
import re
import shutil
import signal
import sys
import tempfile
import threading
import unittest

import release_test
from alarm_site_sample_test import WINDOW, events, readings
from harness import frozen_costs
from release_sample import SITE_TIME
from site_trust_sample_test import TIMEOUT_S, Home
from whole_site_sample_test import request, wait_for_tasks

SAMPLE = pathlib.Path(__file__).resolve().parent / "site-phone-1"
# Part of the sample: its files name them.
HOST = "127.77.0.126"
READINGS, DASHBOARD, PHONE_PORT = f"{HOST}:27430", f"{HOST}:27431", 27432


class Phone(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.server.messages.append(f"{self.path} {self.headers.get('X-Priority', 'rings')} {text}")
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


def write_sample(target):
    with tempfile.TemporaryDirectory() as work, frozen_costs(), Home(folder := pathlib.Path(work), SITE_TIME, HOST) as site:
        rows = [f"sensor.pump_flow,{each['flow']},{SITE_TIME + at}\n" for at, each in enumerate(readings(300))]
        (folder / "history.csv").write_text("entity_id,state,last_changed\n" + "".join(rows))
        site.run("train", "--anomaly", "history.csv", "--window", str(WINDOW), "--out", "pump")
        phone = f"post: 'http://{HOST}:{PHONE_PORT}/%s', format: ntfy"
        site.start_site("watch", "pump", f"pump={{listen: '{READINGS}', fields: [pump_flow]}}", "--site", "home", "--rate", "4",
                        "--deadline", "30s", "--phone", "--dashboard", DASHBOARD, "--events", "home/all.jsonl",
                        "--events", f"{{{phone % 'news'}}}", "--events", f"{{{phone % 'reminders'}, cooldown: 1s}}")
        wait_for_tasks(site)
        request(READINGS, "v1/readings/pump/east", [{"pump_flow": each["flow"]} for each in readings(20) + readings(8, flow=90)])

        def spools(pattern, flows):
            request(READINGS, "v1/readings/pump/east", [{"pump_flow": flow} for flow in flows])
            return any(re.search(pattern, spool.read_bytes()) for spool in folder.glob("home/*.answers-*"))

        site.wait_for("no reminder", lambda: spools(rb'"type":"reminder"[^}]*"reading":91.5', [91.5]))
        request(READINGS, "v1/readings/pump/east", [{"pump_flow": each["flow"]} for each in readings(4 * WINDOW)])
        site.wait_for("no normal result", lambda: not events(site, "all")[-1]["answer"]["alerts"])
        # The new model ends the incident.
        site.run("watch", "--site", "home", "--accept", "pump/east")
        wait_for_tasks(site)
        site.wait_for("no end", lambda: spools(b'"incident":"end"', [each["flow"] for each in readings(WINDOW)]))
        site.services["home"].stop(signal.SIGINT)
        shutil.copytree(folder / "home", target / "home", ignore=shutil.ignore_patterns("*lock", "*.jsonl", "trust", "node"))


class StoredPhone(unittest.TestCase):
    def status_for(self, password):
        connection = http.client.HTTPConnection(DASHBOARD, timeout=TIMEOUT_S)
        self.addCleanup(connection.close)
        connection.request("GET", "/", headers={"Authorization": "Basic " + base64.b64encode(b"owner:" + password).decode()})
        return connection.getresponse().status

    def test_the_notifications_arrive_the_login_holds_and_state_is_read(self):
        phone = self.enterContext(http.server.ThreadingHTTPServer((HOST, PHONE_PORT), Phone))
        phone.messages = []
        threading.Thread(target=phone.serve_forever, args=[0.05], daemon=True).start()
        self.addCleanup(phone.shutdown)
        self.enterContext(frozen_costs())
        site = self.enterContext(Home(self.enterContext(release_test.private_copy(SAMPLE)), SITE_TIME + 7200, HOST))
        site.start_site("watch", "--site", "home")
        wait_for_tasks(site)
        for pattern in "/news rings .*since", "/news low .*normal again", r"/reminders low .*is now 91\.5 ":
            site.wait_for(pattern, lambda wanted=pattern + ".*as of 2023": re.search(wanted, "\n".join(phone.messages)))

        password = re.search(rb"Password: (\S+)", (SAMPLE / "home/secrets/phone-login").read_bytes())[1]
        self.assertEqual((self.status_for(password), self.status_for(b"wrong")), (200, 401))

        site.run("watch", "--site", "home", "--unset", "accept")
        wait_for_tasks(site)
        request(READINGS, "v1/readings/pump/west", [{"pump_flow": each["flow"]} for each in readings(WINDOW)])
        site.wait_for("no result", lambda: any(event["sensor"] == "west" for event in events(site, "all")))
        (site.folder / "states.csv").write_text("state\n" + "48\n" * WINDOW)
        self.assertRegex(site.run("run", "home/models/model.onnx", "--input", "states.csv", "-o", "json"), f'"used": ?{WINDOW}')


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
