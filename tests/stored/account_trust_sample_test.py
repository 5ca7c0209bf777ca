#!/usr/bin/env python3
"""Today's nodes use the keys of account-trust-1 (README.md). `--write FOLDER` writes such a sample."""
import os
import pathlib
import shutil
import sys
import unittest

from harness import Case, Workspace, write_json

SAMPLE = pathlib.Path(__file__).resolve().parent / "account-trust-1"
# Part of the sample: its files name it.
ISSUER = "127.77.0.128:27440"


def account(folder, name):
    return {**os.environ, "XDG_STATE_HOME": str(folder / name)}


def write_sample(target):
    with Workspace() as work:
        gateway, server = (account(target.resolve(), name) for name in ("gateway", "server"))
        work.new_command("fleet invite server --listen", ISSUER, ready="tljoin1.", env=gateway).start()
        authority = target.resolve() / "gateway/tideline/trust/authority"
        token = work.tideline("trust token", authority, "server", "--role", "node", "--valid", "3650d").stdout
        work.tideline("trust join", ISSUER, input=token, env=server)
        # A client that uses TLS makes the gateway issue its node's certificate.
        node = work.new_node("gateway", env=gateway).start()
        write_json(work.folder / "one.yaml", {"nodes": [{"name": "gateway", "tier": "edge", "address": node.address}]})
        work.tideline("status one.yaml --trust", target.resolve() / "server/tideline/trust/joined")


class AccountTrust(Case):
    def test_both_machines_still_know_each_other(self):
        self.use_folder()
        shutil.copytree(SAMPLE, self.folder, symlinks=True, dirs_exist_ok=True)
        key = self.folder / "gateway/tideline/trust/node-gateway/key.pem"
        stored = key.read_text()
        nodes = [self.new_node("gateway", store="a", env=account(self.folder, "gateway")).start(),
                 self.new_node("server", store="b", is_named=False, env=account(self.folder, "server")).start()]
        write_json(self.folder / "cluster.yaml", {
            "version": 2, "links": [],
            "nodes": [{"name": node.name, "tier": "edge", "address": node.address} for node in nodes]})
        status = self.tideline("status cluster.yaml --trust server/tideline/trust/joined -o json").json()
        self.assertEqual([node["up"] for node in status["nodes"]], [True, True])
        self.assertEqual(key.read_text(), stored)
        # The gateway's node runs the issuer at the stored address.
        token = self.tideline("trust token gateway/tideline/trust/authority laptop --role caller").stdout
        self.tideline("trust join", ISSUER, "--out", "laptop", input=token)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
