#!/usr/bin/env python3
"""Goal: a coordinator's costs follow its peers and the changes, not its tasks; limits are named before a fleet meets them.

Method: 10 gateways and 100 tasks on real nodes, with limits on counts. bench/fleet/scale measures the times.
"""
import re
import unittest

from harness import BINARY, Workspace
from large_fleet import LargeFleet, write_fleet

GATEWAYS, TASKS = 10, 100


class TenGateways(unittest.TestCase):
    def test_costs_and_faults(self):
        work = self.enterContext(Workspace())
        try:
            fleet = LargeFleet(work, GATEWAYS, TASKS)
        except PermissionError as denied:
            self.skipTest(f"no network namespaces: {denied}")
        fleet.start_all()
        fleet.wait("some tasks are not on the server", lambda: fleet.places() == {"server": TASKS})
        # One heartbeat a second would exceed it.
        fleet.wait("an idle fleet is not quiet", lambda: fleet.traffic(3) < 150)
        fleet.wait("too many threads", lambda: fleet.threads() <= 2 * GATEWAYS + 20)
        before = fleet.connections_opened()
        fleet.submit()
        # It takes four; on a slow host, probes of links may fall into the same time.
        self.assertLessEqual(fleet.connections_opened() - before, 5 + GATEWAYS)

        # Each connection is a TLS handshake, so the tasks of a gateway share them.
        before = fleet.connections_opened()
        fleet.services["server"].close()
        fleet.wait("no fail-over", lambda: fleet.places() == {"gateway": TASKS + 1})
        fleet.start("server")
        fleet.wait("the tasks do not return", lambda: fleet.places()["server"] >= TASKS)
        self.assertLess(fleet.connections_opened() - before, 2 * TASKS)

        fleet.services["server"].close()
        fleet.services["gw3"].close()
        fleet.send_readings()
        fleet.wait("no fail-over", lambda: fleet.places() == {"gateway": 91, "down": 10})
        rows = work.tideline("fleet status fleet.yaml").stdout.partition("achieved\n")[2].splitlines()
        self.assertEqual([row.split()[:2] for row in rows[:10]], [[f"t{number}", "down"] for number in range(3, TASKS, 10)])
        self.assertRegex("\n".join(rows[10:]), r"at gw\d \(10 tasks\) +running +double")
        fleet.start("gw3")
        fleet.wait("results are missing or doubled", lambda: fleet.lost_and_doubled() == (0, 0))


class Limits(unittest.TestCase):
    def test_plan_and_doctor_name_them(self):
        work = self.enterContext(Workspace())
        addresses = {name: work.new_node(name).start().address for name in ("gw", "server")}
        write_fleet(work, addresses, {f"t{number}": "gw" for number in range(257)})
        for output in (work.tideline("fleet plan fleet.yaml --policy all-cloud").stderr,
                       work.tideline("doctor fleet.yaml --no-links", exit_code=8).stdout):
            self.assertIn("sources of 257 tasks, and a node reads at most 256", output)
            self.assertRegex(output, "server.* needs up to 1028 connections")
            self.assertNotIn("open files", output)
        file = work.folder / "fleet.yaml"
        file.write_text(re.sub(r',\s*"frames": {[^}]*}', "", file.read_text()))
        planned = work.tideline("fleet plan fleet.yaml --policy all-cloud", program=["prlimit", "--nofile=512", BINARY])
        self.assertIn("this machine allows 512 open files, and the coordinator needs about 892", planned.stderr)


if __name__ == "__main__":
    unittest.main()
