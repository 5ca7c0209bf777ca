#!/usr/bin/env python3
"""Today's gateway resumes the hedged stream of node-hedging-1 (README.md). `--write FOLDER` writes such a sample."""
import pathlib
import shutil
import sys
import tempfile
import unittest

from node_tiles_sample_test import NODE, Site, save_stores

SAMPLE = pathlib.Path(__file__).resolve().parent / "node-hedging-1"
# Part of the sample: its plans name it.
HOST = "127.77.0.63"


def write_sample(target):
    with tempfile.TemporaryDirectory() as folder, Site(pathlib.Path(folder), HOST) as site:
        site.add_detector()
        site.write_tasks(door={"model": "lines", "rate": "4/s"})
        save_stores(site, target)


class StoredHedging(unittest.TestCase):
    def test_a_slow_link_moves_the_results_without_a_coordinator(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SAMPLE, folder, dirs_exist_ok=True)
        site = self.enterContext(Site(folder, HOST))
        site.write("cameras.yaml", {"door": site.cameras.url(0)})
        site.server.start()
        site.gateway.start("--emulation-input", "--link=server=rtt:1ms,bandwidth:1Gbit/s", has_input=True)
        site.wait_for("few results of the server", lambda: sum("server" in one["nodes"] for one in site.events(NODE, "door")) > 4)
        print("server=rtt:700ms,bandwidth:1Gbit/s", file=site.gateway.process.stdin, flush=True)
        site.wait_for("no hedge", lambda: any("results come from the standby" in line for line in site.lines))


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write_sample(pathlib.Path(sys.argv[2]))
    else:
        unittest.main()
