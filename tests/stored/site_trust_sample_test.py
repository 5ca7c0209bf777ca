#!/usr/bin/env python3
"""Today's programs run site-trust-1 with its certificates and invitations (README.md).

With release 1.0.0, `--write FOLDER` writes such a sample.
"""
import json
import os
import pathlib
import re
import shutil
import signal
import sys
import tempfile
import unittest

from release_sample import SITE_TIME, Site, read_json  # first: it puts tests/chaos on the path

import certificates
import onnx.parser
import release_test
from harness import TIMEOUT_S, Failure, Node, Service, frozen_costs, wait_for, write_json

SAMPLE = pathlib.Path(__file__).resolve().parent / "site-trust-1"
# Part of the sample: its files name them. `spare` is invited without a host, so the site takes the one that it joins from.
HOST = "127.77.0.73"
NODES = {"server": f"{HOST}:27431", "far": f"{HOST}:27432", "gone": f"{HOST}:27433", "spare": "127.0.0.1:27434"}
DAY_S = 86400


def setUpModule():
    unittest.enterModuleContext(frozen_costs())


class Home(Site):
    def __init__(self, folder, now, host=HOST):
        super().__init__(folder, now, host)

    def start_site(self, *words):
        command = [*self.clock_prefix, self.binary, *words, "--profile-time", "0.1"]
        self.add(Service("home", command, "dashboard", self.log, self.folder))
        self.start("home")
        # A site that is killed leaves the temporary folder of its node behind.
        process = self.services["home"].process
        self.callback(process.wait, TIMEOUT_S)
        self.callback(process.terminate)

    def start_node(self, name, *options, listen=None):
        self.add(Node(name, *options, listen=listen or NODES[name], is_named=False, program=[*self.clock_prefix, self.binary],
                      log=self.log, folder=self.folder))
        self.start(name)

    def join(self, name, token_file="-"):
        self.wait_for_log("invited nodes join")
        self.start_node(name, "--join", self.address("issuer"), "--token-file", token_file)

    def wait_for(self, what, condition):
        return wait_for(lambda: "\n".join([what, *self.lines[-40:]]), condition)

    def wait_for_log(self, pattern):
        self.wait_for(f"no '{pattern}'", lambda: any(re.search(pattern, line) for line in self.lines))

    def json(self, *words):
        return json.loads(self.run(*words, "-o", "json"))

    def shown_trust(self):
        return {name: self.json("trust", "show", name)
                for name in ("home/trust/authority", "home/trust/coordinator", "home/trust/node", "server/trust", "far-trust")}


def write_sample(target):
    with tempfile.TemporaryDirectory() as work, Home(folder := pathlib.Path(work), SITE_TIME) as site:
        onnx.save(onnx.parser.parse_model('<ir_version: 7, opset_import: ["": 13]> g (float[1, 2, 1] x) => (float[1, 1] y)'
                                          "{ f = Flatten(x)  y = ReduceMean<axes = [1]>(f) }"), str(folder / "pump.onnx"))
        write_json(folder / "pump.yaml", {"input": {"window": {"length": 2}, "fields": ["v"]}, "values": [{"name": "level"}]})
        site.start_site("watch", "pump.onnx", f"pump={{listen: '{HOST}:27430', fields: [v]}}", "--site", "home", "--rate", "1",
                        "--deadline", "30s", "--dashboard", f"{HOST}:0")
        invite = "fleet", "invite", "home"
        for name in "server", "spare":
            address = NODES[name].removeprefix("127.0.0.1")
            invited = site.json(*invite, name, "--listen", site.address("issuer"), "--address", address)
            (folder / f"{name}.token").write_text(invited["token"] + "\n")
        site.join("server", "server.token")
        site.wait_for_log("reloaded")
        for name in "home", "server":
            site.services[name].stop(signal.SIGINT)
        for name in "far", "gone":
            site.run(*invite, name, "--address", NODES[name], "--out", f"{name}-trust")
        site.run("trust", "revoke", "home/trust/authority", "gone")
        for name in "home", "server/trust", "far-trust", "gone-trust":
            shutil.copytree(folder / name, target / name, ignore=shutil.ignore_patterns("fleet.yaml.*", "*.profiles", "*lock"))
        for path in folder.glob("*.token"):
            shutil.copy(path, target)
        write_json(target / "recorded.json", site.shown_trust())


class StoredSiteTrust(release_test.Case):
    def open_site(self, age_s):
        folder = self.enterContext(release_test.private_copy(SAMPLE))
        # An invitation expires by the time of its file, which git does not keep.
        for path in folder.rglob("*"):
            os.utime(path, (SITE_TIME, SITE_TIME))
        return self.enterContext(Home(folder, SITE_TIME + age_s))

    def test_the_member_returns_and_open_invitations_are_completed(self):
        site = self.open_site(300)
        self.assert_kept(site.shown_trust(), read_json(SAMPLE / "recorded.json"))
        site.start_node("server", "--join", site.address("issuer"), "--token-file", "-")
        for name in "far", "gone":
            site.start_node(name, "--trust", f"{name}-trust")
        site.start_site("fleet", "up", "home")
        site.join("spare", "spare.token")
        with self.assertRaisesRegex(Failure, "already used"):
            site.run("trust", "join", site.address("issuer"), "--token-file", "server.token", "--out", "again")
        for name in "far", "spare":
            site.wait_for_log(f"added node '{name}' at {NODES[name]}")
        site.wait_for_log("gone: .*revoked")
        write_json(site.folder / "member.yaml", {"nodes": [{"name": "server", "tier": "edge", "address": NODES["server"]}]})
        self.assertTrue(site.json("status", "member.yaml", "--trust", "home/trust/coordinator")["nodes"][0]["up"])

    def test_a_stored_ledger_ties_credentials_to_their_invitations(self):
        site = self.open_site(600)
        # It adds `guest` and `remote`, whose files the site lacks.
        shutil.copyfile(SAMPLE.parent / "ledger-1-invitations.sqlite", site.folder / "home/trust/authority/ledger.sqlite")
        site.run("fleet", "invite", "home", "next", "--address", f"{HOST}:27437")
        shown = site.json("trust", "show", "home/trust/authority", "--all")
        revoked = {each["name"] for each in shown["certificates"] + shown["tokens"] if each["state"] == "revoked"}
        self.assertEqual(revoked, {"gone", "guest", "remote"})

    def test_the_member_renews_its_certificate_at_the_stored_address(self):
        site = self.open_site(70 * DAY_S)
        site.start_site("watch", "--site", "home")
        site.join("server")
        before = certificates.stored_serial(SAMPLE / "server/trust")
        site.wait_for("no renewal", lambda: certificates.stored_serial(site.folder / "server/trust") != before)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
