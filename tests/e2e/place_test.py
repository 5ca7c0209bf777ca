"""The `place` commands solve or refuse an instance, and the clusters and fleets that they write run."""
import json
import runpy
import shutil
import unittest

from harness import BINARY, ROOT, Case

APP, CITY = "examples/placement/app.yaml", "examples/placement/city.yaml"


class Place(Case):
    def setUp(self):
        self.use_folder()
        shutil.copytree(ROOT / "examples/placement", self.folder / "examples/placement")

    def test_an_infeasible_instance_names_its_constraint(self):
        self.assertIn("the limit on response_time is 10.0 ms",
                      self.tideline(f"place {APP} {CITY} --limit response_time=10ms", exit_code=4).stderr)
        app = self.folder / APP
        app.write_text(app.read_text().replace("memory: 300MB", "nodes: [north]"))
        self.assertRegex(self.tideline(f"place {APP} {CITY}", exit_code=4).stderr, "no placement exists.*the cores of 'north'")
        self.assertIn("together: delay 19.5 ms, price 0.1/GB",
                      self.tideline(f"place-path {CITY} cam1 cloud --limit delay=19.5ms --limit price=0.1", exit_code=4).stderr)
        self.assertIn("'cam1'", self.tideline(f"place-fog {CITY} --delay 0.5ms", exit_code=4).stderr)

    def test_without_cbc_the_heuristic_answers(self):
        exact = self.tideline(f"place {APP} {CITY} --objective cost --method exact -o json").json()
        found = self.tideline(f"place {APP} {CITY} --objective cost -o json",
                              env=self.environment | {"PATH": "/nonexistent"}).json()
        self.assertAlmostEqual(found["cost_per_hour"], exact["cost_per_hour"])
        self.assertIn("coinor-cbc", self.tideline(f"place {APP} {CITY} --method exact", exit_code=3,
                                                  env=self.environment | {"PATH": "/nonexistent"}).stderr)

    def test_cbc_does_not_round_the_response_time(self):
        bench = runpy.run_path(str(ROOT / "bench/placement/compare"))
        placed, _ = bench["place"](BINARY, bench["make_instance"](12, 8, 0), "--method", "exact", "--time", "200")
        self.assertAlmostEqual(placed["response_time_ms"], 63.29)

    def write_cluster(self, nodes, links):
        (self.folder / "site.json").write_text(json.dumps({
            "version": 2, "source": next(iter(nodes)),
            "nodes": [{"name": name, "tier": "edge", "address": f"127.0.0.1:{7000 + i}"} | keys
                      for i, (name, keys) in enumerate(nodes.items())],
            "links": [{"from": ends[0], "to": ends[1], "bandwidth": "10Mbit/s", "rtt": "2ms"} | keys
                      for ends, keys in links.items()]}))

    def test_routes_of_equal_delay_do_not_depend_on_the_order_of_nodes(self):
        (self.folder / "app.json").write_text(json.dumps({"operators": [{"name": "s", "node": "a"}, {"name": "t", "node": "d"}],
                                                          "streams": [{"from": "s", "to": "t", "rate": "5Mbit/s"}]}))
        for worse in ({"bandwidth": "1Mbit/s"}, {"availability": 0.9}, {"price": 1}):
            for order in ("abcd", "acbd"):
                self.write_cluster({name: {} for name in order}, {"ab": worse, "ac": {}, "bd": {}, "cd": {}})
                placed = self.tideline("place app.json site.json -o json").json()
                self.assertEqual(placed["streams"][0]["route"], ["a", "c", "d"])

    def test_a_narrow_link_of_less_delay_is_avoided(self):
        self.write_cluster({name: {} for name in "abc"}, {"ab": {}, "bc": {}, "ac": {"bandwidth": "1Mbit/s"}})
        (self.folder / "app.json").write_text(json.dumps({
            "operators": [{"name": "s", "node": "a"}, {"name": "t", "node": "c"}],
            "streams": [{"from": "s", "to": "t", "rate": rate} for rate in ("8Mbit/s", "1Mbit/s")]}))
        for method in ("auto", "exact", "heuristic"):
            placed = self.tideline(f"place app.json site.json --method {method} -o json").json()
            self.assertEqual(["".join(stream["route"]) for stream in placed["streams"]], ["abc", "ac"])

    def test_a_fixed_price_is_paid_once_for_each_used_node(self):
        self.write_cluster({"a": {"price": 1, "workers": 4}, "b": {"workers": 4}}, {})
        for count, cost in ((2, 2), (3, 2.5), (5, 3.5)):
            app = {"operators": [{"name": f"o{i}", "cores": 1} for i in range(count)], "fixed_prices": {"b": 2.5}}
            (self.folder / "app.json").write_text(json.dumps(app))
            for method in ("exact", "heuristic"):
                placed = self.tideline(f"place app.json site.json --objective cost --method {method} -o json").json()
                self.assertAlmostEqual(placed["cost_per_hour"], cost)
        for prices, message in (({"c": 1}, "no node 'c'"), ({"a": -1}, "from 0 to")):
            (self.folder / "app.json").write_text(json.dumps(app | {"fixed_prices": prices}))
            self.assertIn(message, self.tideline("place app.json site.json", exit_code=3).stderr)

    def test_a_prohibitive_price_does_not_hide_the_optimum(self):
        prices = {"w": 0.03, "x": 0.02, "y": 0.021, "z": 1e9}
        sites = {name: {"price": price} for name, price in prices.items()}
        self.write_cluster({name: {"tier": "device"} for name in "abc"} | sites,
                           {ends: {} for ends in ("aw", "bw", "ax", "cx", "by", "cy", "cz")})
        self.assertEqual(self.tideline("place-fog site.json --delay 1ms -o json").json()["optimum"]["sites"], ["x", "y"])
        self.write_cluster({name: {"price": price} for name, price in zip("abcd", (0.03, 0.02, 0.01, 1e9))}, {})
        operators = [{"name": f"o{i}", "cores": cores} for i, cores in enumerate((0.5, 0.4, 0.35, 0.3, 0.25, 0.45))]
        (self.folder / "app.json").write_text(json.dumps({"operators": operators}))
        placed = self.tideline("place app.json site.json --objective cost --method exact -o json").json()
        self.assertAlmostEqual(placed["cost_per_hour"], 0.038)
        self.assertTrue(placed["optimal"])

    def test_infeasibility_that_crashes_cbc_is_proven(self):
        self.write_cluster({"a": {"workers": 2}, "b": {"workers": 4}, "c": {}},
                           {"ca": {"bandwidth": "2Mbit/s", "rtt": "10ms"}, "cb": {"bandwidth": "2Mbit/s", "rtt": "6ms"},
                            "ba": {"bandwidth": "2Mbit/s", "bandwidth_back": "3Mbit/s"}})
        operators = [{"name": "w", "cores": 1, "nodes": ["a", "b"]}, {"name": "x", "node": "b"},
                     {"name": "y", "nodes": ["c", "a"]}, {"name": "z", "cores": 1}]
        streams = [{"from": ends[0], "to": ends[1], "rate": rate}
                   for ends, rate in (("yx", "5Mbit/s"), ("zx", "10kbit/s"), ("wy", "10kbit/s"))]
        (self.folder / "app.json").write_text(json.dumps({"operators": operators, "streams": streams, "objective": "traffic"}))
        for method in ("exact", "auto"):
            self.assertRegex(self.tideline(f"place app.json site.json --method {method}", exit_code=4).stderr,
                             "no placement exists.*bandwidth")

    def write_pinned_model(self):
        self.tideline("zoo lenet5 -o digits.onnx")
        self.tideline("profile digits.onnx --time 0.1s --codecs none --out digits.json")
        model = {"file": "digits.onnx", "profiles": "digits.json", "rate": "2/s", "deadline": "20s"}
        (self.folder / "app.json").write_text(json.dumps({
            "operators": [{"name": "camera", "node": "a"}, {"name": "digits", "node": "d", "model": model}],
            "streams": [{"from": "camera", "to": "digits", "rate": "100kbit/s"}]}))

    def test_a_fleet_keeps_the_placed_route(self):
        self.write_pinned_model()
        for route in ("ad", "abd", "acd"):
            short = {route[i:i + 2] for i in range(len(route) - 1)}
            self.write_cluster({"a": {}, "b": {}, "c": {}, "d": {"tier": "cloud"}},
                               {ends: {} if ends in short else {"rtt": "20ms", "bandwidth": "1Gbit/s"}
                                for ends in ("ab", "ac", "ad", "bd", "cd")})
            self.tideline("place app.json site.json --fleet-out fleet.yaml")
            with (self.folder / "fleet.yaml").open("a") as fleet:
                fleet.write(f"answers: [{{file: {route}.jsonl}}]\n")
            self.tideline("local fleet fleet.yaml --duration 1s --links none --dashboard off")
            events = [json.loads(line) for line in (self.folder / f"{route}.jsonl").read_text().splitlines()]
            self.assertEqual({"".join(event["nodes"]) for event in events}, {route})

    def test_a_route_that_a_fleet_cannot_keep_has_a_note(self):
        self.write_pinned_model()
        (self.folder / "noise.yaml").write_text("noise: {after: pool2, mechanism: laplace, epsilon: 1, clip: 1}\n")
        app = json.loads((self.folder / "app.json").read_text())
        for tier, links, config, reason in (("edge", "ab bc cd", {}, "two links"), ("cloud", "ab bd", {}, "tier edge"),
                                            ("edge", "ab db", {}, "direction"),
                                            ("edge", "ab bd", {"config": "noise.yaml"}, "noise")):
            self.write_cluster({"a": {}, "b": {"tier": tier}, "c": {}, "d": {}},
                               {ends: {} for ends in links.split()} | {"ad": {"rtt": "50ms"}})
            app["operators"][1]["model"] |= config
            (self.folder / "app.json").write_text(json.dumps(app))
            note, = self.tideline("place app.json site.json --fleet-out fleet.yaml -o json").json()["notes"]
            self.assertRegex(note, f"another route.*{reason}")
            self.assertNotIn("via", (self.folder / "fleet.yaml").read_text())

    def test_a_fleet_that_its_model_config_rules_out_is_not_written(self):
        self.write_pinned_model()
        (self.folder / "noise.yaml").write_text("noise: {after: pool2, mechanism: laplace, epsilon: 1, clip: 1}\n")
        app = json.loads((self.folder / "app.json").read_text())
        app["operators"][1]["model"]["config"] = "noise.yaml"
        (self.folder / "app.json").write_text(json.dumps(app))
        for tier, links, reason in (("device", "ab ad", "tier device"), ("edge", "ab bd", "no link leads directly")):
            self.write_cluster({"a": {"tier": tier}, "b": {}, "d": {}}, {ends: {} for ends in links.split()})
            self.assertRegex(self.tideline("place app.json site.json --fleet-out fleet.yaml", exit_code=3).stderr,
                             f"no fleet can run.*{reason}")
            self.assertFalse((self.folder / "fleet.yaml").exists())

    def test_a_fleet_in_a_linked_folder_finds_its_files(self):
        self.write_pinned_model()
        self.write_cluster({"a": {}, "d": {}}, {"ad": {}})
        (self.folder / "sites/one").mkdir(parents=True)
        (self.folder / "current").symlink_to("sites/one")
        self.tideline("place app.json site.json --fleet-out current/fleet.yaml")
        self.assertIn("digits", self.tideline("fleet plan current/fleet.yaml").stdout)

    def test_a_second_model_keeps_the_route_too(self):
        self.write_pinned_model()
        self.write_cluster({"a": {}, "b": {}, "d": {}}, {"ab": {}, "bd": {}, "ad": {"rtt": "50ms"}})
        app = json.loads((self.folder / "app.json").read_text())
        app["operators"].append(app["operators"][1] | {"name": "second"})
        app["streams"].append({"from": "digits", "to": "second", "rate": "1kbit/s"})
        (self.folder / "app.json").write_text(json.dumps(app))
        note, = self.tideline("place app.json site.json --fleet-out fleet.yaml -o json").json()["notes"]
        self.assertIn("are sent from the source 'a'", note)
        self.assertRegex((self.folder / "fleet.yaml").read_text(), r'then: {.*via: \["b"\]}')

    def test_a_fleet_does_not_replace_its_model(self):
        self.write_pinned_model()
        self.write_cluster({"a": {}, "d": {}}, {"ad": {}})
        self.assertIn("would overwrite", self.tideline("place app.json site.json --fleet-out digits.onnx", exit_code=3).stderr)

    def test_a_fleet_runs_as_placed_on_the_fog_nodes(self):
        self.tideline(f"place-fog {CITY} --delay 5ms --out fog.yaml")
        self.tideline("zoo lenet5 -o digits.onnx")
        self.tideline("profile digits.onnx --time 0.1s --codecs none --out digits.json")
        model = {"file": "digits.onnx", "profiles": "digits.json", "rate": "2/s", "deadline": "20s"}
        # The fog node is nearer, and has room for one of the two.
        operators = [{"name": "camera", "node": "cam1"}] + [
            {"name": name, "cores": 0.3, "time": time, "model": model} for name, time in (("quick", "1ms"), ("slow", "90ms"))]
        streams = [{"from": "camera", "to": name, "rate": "100kbit/s"} for name in ("quick", "slow")]
        (self.folder / "app.json").write_text(json.dumps({"operators": operators, "streams": streams}))
        (self.folder / "site").mkdir()
        placed = self.tideline("place app.json fog.yaml --objective response_time=1,traffic=0.01 "
                               "--fleet-out site/fleet.yaml -o json").json()
        nodes = {operator["name"]: operator["node"] for operator in placed["operators"][1:]}
        self.assertEqual(nodes["slow"], "cloud")
        self.assertNotEqual(nodes["quick"], "cloud")
        with (self.folder / "site/fleet.yaml").open("a") as fleet:
            fleet.write("answers: [{file: events.jsonl}]\n")
        self.tideline("local fleet site/fleet.yaml --duration 2s --links none --dashboard off")
        events = [json.loads(line) for line in (self.folder / "site/events.jsonl").read_text().splitlines()]
        self.assertEqual({(event["task"], event["nodes"][-1]) for event in events}, set(nodes.items()))


if __name__ == "__main__":
    unittest.main()
