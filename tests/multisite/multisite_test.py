"""Two shops and their server on loopback. The decisions have unit tests in src/control/multisite; bench/sites has NAT and kills."""
import json
import re
import shutil
import signal
import unittest

import onnx
from harness import Case, frozen_costs
from shops import Shops, write_model


class Rollout(Case):
    def test_join_roll_out_lose_and_remove(self):
        self.enterContext(frozen_costs())
        self.use_folder()
        shops = Shops(self)
        for name, gain in ("v1", 1), ("v2", 0.99), ("blind", 0):
            write_model(self.folder / f"{name}.onnx", gain, padding_bytes=100_000)
        shops.start_server("v1.onnx", "--dashboard", "off")
        shops.join("north", "--report-period", "1s", "--monthly", "5GB")
        shops.join("south", "--report-period", "1s")
        self.assertIn("cannot name", self.tideline("fleet invite hq hq --gateway", exit_code=3).stderr)
        shops.wait_until_all_run("v1")
        shops.wait("the sites lack the server", lambda: shops.rows()["north"]["budget_bytes"] == 5e9 and shops.status("south")["links"])
        fleet = self.folder / "south/fleet.yaml"
        free = fleet.read_text()
        for text in free.replace("    source:", "    node: hq\n    source:"), free:
            fleet.write_text(text)
            self.tideline("fleet reload south")
            shops.wait("south does not offload", lambda: any("hq" in event["nodes"] for event in shops.events("south")))
        self.assertEqual({event["site"] for event in shops.events("north")}, {"north"})
        self.assertNotIn("south", json.dumps(shops.status("north")))

        # A silent site is one alarm, and it follows the rollouts later.
        shops.sites["south"].stop(signal.SIGKILL)
        (config,) = (self.folder / "north/models").glob("server-*/model.yaml")
        self.assertIn("iou: 0.45", config.read_text())
        config.write_text(config.read_text().replace("iou: 0.45", "iou: 0.61"))
        (v1,) = shops.hashes("north")
        self.assertRegex(self.tideline("fleet status hq").stdout, rf"(?m)^north .* v1 \w{{6}} +{v1} ")
        shops.watch("blind.onnx", "--trial", "3s")
        shops.wait("the blind model stays", lambda: shops.rollout() == "stopped" and len(shops.hashes("north")) == 3)
        self.assertIn("found 0 of", shops.status("hq")["rollout"]["text"])
        self.assertTrue(shops.status("north")["server"]["model"].startswith("v1 "))
        shops.watch("v2.onnx", "--first", "north", "--trial", "3s")
        shops.wait_until_all_run("v2")
        self.assertTrue(all("iou: 0.61" in each.read_text() for each in (self.folder / "north/models").glob("server-*/model.yaml")))
        shops.wait("no alarm", lambda: shops.rows()["south"]["state"] == "down")
        self.assertEqual(next(iter(shops.rows())), "south")
        shops.start("south", "--dashboard", "off")
        shops.wait_until_all_run("v2")
        self.assertEqual(shops.hashes("south")[0], v1)
        self.assertEqual(len(shops.hashes("south")), 2)
        self.assertEqual([alarm for alarm in sorted(shops.alarms()) if alarm[:2] != ("north", "silent")],
                         [("north", "rollout", "start"), ("south", "silent", "end"), ("south", "silent", "start")])

        def north_config():
            return self.folder / "north" / re.search(r'config: "?([^"\s,}]+)', (self.folder / "north/fleet.yaml").read_text())[1]

        north_config().write_text(north_config().read_text().replace("iou: 0.61", "iou: 0.62"))
        shops.watch("--previous")
        shops.wait_until_all_run("v1")
        self.assertIn("iou: 0.62", north_config().read_text())
        self.assertEqual(shops.hashes("south")[-1], v1)

        # A removed site works alone.
        self.tideline("fleet remove hq south")
        self.assertEqual(list(shops.rows()), ["north"])
        shops.wait("south is not refused", lambda: shops.status("south")["silent_nodes"] == ["hq"]
                   and shops.status("south")["server"]["error"])
        count = len(shops.events("south"))
        shops.wait("south has stopped", lambda: len(shops.events("south")) > count + 2)

        shops.sites["north"].stop(signal.SIGINT)
        shutil.copytree(self.folder / "north", self.folder / "east", symlinks=True, ignore=shutil.ignore_patterns("*.sock"))
        self.assertIn("is a copy", self.tideline("watch --site east", exit_code=3).stderr)
        (history := self.folder / "east/fleet.yaml.state.visits").write_text("of north")
        shops.start("east", "--identity", "new", "--dashboard", "off")
        shops.wait("the copy does not run", lambda: shops.events("north")[-1]["site"].startswith("east-"))
        self.assertEqual(shops.status("east")["links"], [])
        self.assertFalse((self.folder / "east/trust/uplink").exists())
        self.assertFalse(history.exists() and history.read_bytes() == b"of north")


class SlowShop(Case):
    def test_a_shop_that_needs_its_server_loads_another_graph(self):
        self.enterContext(frozen_costs())
        self.use_folder()
        write_model(self.folder / "v1.onnx")
        model = onnx.load(self.folder / "v1.onnx")
        model.graph.node[-1].output[0] = "inner"
        model.graph.node.append(onnx.helper.make_node("Identity", ["inner"], [model.graph.output[0].name]))
        onnx.save(model, self.folder / "v2.onnx")
        shops = Shops(self)
        shops.start_server("v1.onnx", "--dashboard", "off")
        shops.join("north", "--report-period", "1s")
        shops.wait_until_all_run("v1")
        shops.wait("north lacks the server", lambda: shops.status("north")["links"] and list(self.folder.glob("north/*/*-hq-*")))
        shops.sites["north"].stop(signal.SIGINT)
        cluster = self.folder / "north/cluster.yaml"
        cluster.write_text(cluster.read_text().replace("name: gateway,", "name: gateway, slowdown: 150,"))
        shops.start("north", "--dashboard", "off")
        shops.wait("north does not offload", lambda: "hq" in shops.events("north")[-1]["nodes"])
        shops.watch("v2.onnx", "--trial", "1s")
        shops.wait("north keeps v1", lambda: len(shops.hashes("north")) > 1 or shops.rollout() == "stopped")
        self.assertGreater(len(shops.hashes("north")), 1, shops.status("hq")["rollout"])


if __name__ == "__main__":
    unittest.main()
