"""Today's program continues from a copy of each part of release-5817abc6 (README.md).

Expected values come from recorded.json, which holds the released program's outputs, and from plain SQL.
"""
import contextlib
import json
import pathlib
import shutil
import signal
import sqlite3
import tempfile
import unittest

import release_sample  # first: it puts tests/chaos on the path

import frames
from harness import Failure, wait_for
from release_sample import NET, PLANS, QUESTIONS, SITE_TIME, TRACE, Files, Site, read_json

SAMPLE = pathlib.Path(__file__).resolve().parent / "release-5817abc6"
NUMBER_BITS = 40  # of a stored result's key; the stream's place is above them


@contextlib.contextmanager
def private_copy(sample):
    """With private modes, which git does not keep."""
    with tempfile.TemporaryDirectory(prefix="tideline-stored-") as work:
        folder = shutil.copytree(sample, pathlib.Path(work, sample.name))
        for path in folder, *folder.rglob("*"):
            path.chmod(0o700 if path.is_dir() else 0o600)
        yield folder


def copy_of(part):
    return private_copy(SAMPLE / part)


@contextlib.contextmanager
def stored_site():
    """Its clock is set to when the certificates, tokens and visits had not expired."""
    with copy_of("site") as folder, Site(folder, SITE_TIME + 300) as site:
        site.clock.start -= 1000  # new frames have higher numbers than stored ones
        yield site


def recorded(part):
    return read_json(SAMPLE / part / "recorded.json")


def rows(part, name, query):
    with copy_of(part) as folder, contextlib.closing(sqlite3.connect(folder / name)) as database:
        return database.execute(query).fetchall()


def waiting_ids(part, name, earlier_id):
    """Of the results in a node's stream store. They start like the id of an earlier event of the stream."""
    keys = rows(part, name, "SELECT key FROM answers ORDER BY key")
    return [f"{earlier_id.partition('-')[0]}-{key % (1 << NUMBER_BITS):x}" for (key,) in keys]


def waiting_on_gateway():
    return waiting_ids("site", "gateway/streams/gateway.sqlite", min(recorded("site")["http-b"]))


def by(key, items):
    return {item[key]: item for item in items}


class Case(unittest.TestCase):
    def assert_kept(self, now, before, path="", delta=1e-6):
        """Equal, except for new keys and rounding."""
        if isinstance(before, dict):
            self.assertLessEqual(before.keys(), now.keys(), path)
            for key, value in before.items():
                self.assert_kept(now[key], value, f"{path}.{key}", delta)
        elif isinstance(before, list):
            self.assertEqual(len(now), len(before), path)
            for index, value in enumerate(before):
                self.assert_kept(now[index], value, f"{path}[{index}]", delta)
        elif isinstance(before, float):
            self.assertAlmostEqual(now, before, msg=path, delta=delta)
        else:
            self.assertEqual(now, before, path)

    def assert_published(self, events, ids):
        """In order, and with the boxes and labels of their frames."""
        self.assertGreater(len(ids), 5)
        self.assertEqual([each for each in events if each in ids], ids)
        for event in (events[each] for each in ids):
            expected = [(*box, frames.LABELS[box[5]]) for box in frames.expected_boxes(0, frames.frame_of(event))]
            self.assertEqual([tuple(box[key] for key in ("x1", "y1", "x2", "y2", "score", "class", "label"))
                              for box in event["answer"]["boxes"]], expected)


def resume(site):
    """Returns the events in the file, once the gateway's camera has added a new one."""
    site.start("server", "gateway", "coordinator")
    now, last = site.clock.frame(), waiting_on_gateway()[-1]
    wait_for("the waiting results are not published", lambda: last in site.events("file"))
    wait_for("no new event", lambda: site.events("file") and site.arrivals.newest["file", "door"] >= now)
    return site.events("file")


class StoppedSite(Case):
    def setUp(self):
        self.site, self.before = self.enterContext(stored_site()), recorded("site")

    def test_the_authority_lists_its_certificates_and_tokens(self):
        self.assert_kept(json.loads(self.site.run("trust", "show", "authority", "-o", "json")), self.before["trust"])

    def test_only_the_unused_token_joins(self):
        self.site.start("issuer")
        join = "trust", "join", self.site.address("issuer"), "--token-file"
        self.site.run(*join, "screen.token", "--out", "screen")
        shown = json.loads(self.site.run("trust", "show", "screen", "-o", "json"))
        self.assert_kept(shown, {"name": "screen", "role": "observer"})
        with self.assertRaisesRegex(Failure, "already used"):
            self.site.run(*join, "server.token", "--out", "again")

    def test_nodes_refuse_only_the_revoked_caller(self):
        self.site.start("server", "gateway")
        self.site.run("status", "site.yaml", "--trust", "coordinator/trust")
        with self.assertRaisesRegex(Failure, "revoked"):
            self.site.run(*f"run {NET} --cluster site.yaml --profile net.profile.json -n 1 --trust laptop/trust".split())

    def test_the_plan_counts_the_stored_camera_costs(self):
        # As the upgrade step says, for the routes of earlier releases.
        cluster = json.loads((self.site.folder / "site.yaml").read_text())
        cluster["links"][0]["metered"] = False
        (self.site.folder / "site.yaml").write_text(json.dumps(cluster))
        plan = json.loads(self.site.run("fleet", "plan", "fleet.yaml", "-o", "json"))
        # Bandwidth follows from the stored size of a frame. Processor time is partly measured anew.
        now, before = by("name", plan["tasks"]), by("name", self.before["plan"]["tasks"])
        for name in "door", "hall":
            self.assertAlmostEqual(now[name]["shares"][0]["mbit_s"], before[name]["shares"][0]["mbit_s"], msg=name)

    def test_the_backup_gives_the_owner_and_the_streams_of_a_deleted_state(self):
        for name in "fleet.state", "fleet.state-wal":
            (self.site.folder / "coordinator" / name).unlink()
        self.assert_published(resume(self.site), waiting_on_gateway())
        self.site.services["coordinator"].stop(signal.SIGTERM)
        query = "SELECT name FROM owner"
        with contextlib.closing(sqlite3.connect(self.site.folder / "coordinator/fleet.state")) as state:
            self.assertEqual(state.execute(query).fetchall(), rows("site", "coordinator/fleet.state", query))


class RestartedSite(Case):
    @classmethod
    def setUpClass(cls):
        cls.before = recorded("site")
        with stored_site() as site:
            cls.events = resume(site)
            # The coordinator sends to http-a, and the gateway to http-b.
            cls.leaves = []
            for sink in "http-a", "http-b":
                enter = list(cls.before[sink].values())[-1]
                leave = enter["visit"]["id"] + "-leave"
                cls.leaves.append((enter, wait_for(f"no {leave}", lambda sink=sink, leave=leave: site.events(sink).get(leave))))
            cls.status, cls.visits = site.status(), by("id", site.visits())
            cls.snapshots = [(site.get(f"visits/{number}/snapshot"), jpeg) for number, jpeg in
                             rows("site", "coordinator/fleet.state.visits", "SELECT number, jpeg FROM snapshots")]
            cls.terms = (site.folder / "gateway/terms/gateway").read_text()

    def test_waiting_results_are_published_with_their_zones(self):
        ids = waiting_on_gateway()
        self.assert_published(self.events, ids)
        self.assertIn("drive", self.events[ids[-1]]["zones"])

    def test_submitted_and_removed_tasks_stay_so(self):
        self.assertEqual({task["name"]: task["submitted"] for task in self.status["tasks"]},
                         {"door": False, "hall": False, "submitted": True})

    def test_task_counters_continue(self):
        now, before = by("name", self.status["tasks"]), by("name", self.before["status"]["tasks"])
        self.assertGreater(before["door"]["lost"], 0)
        for name, task in before.items():
            self.assertGreaterEqual(now[name]["requests"], task["requests"], name)
            self.assertEqual(now[name]["lost"], task["lost"], name)

    def test_both_journals_end_their_open_visits(self):
        for enter, leave in self.leaves:
            same = {key: enter["visit"][key] for key in ("zone", "track", "label", "start")}
            self.assert_kept(leave["visit"], {**same, "type": "leave", "reason": "crash"})

    def test_the_history_keeps_visits_and_snapshots(self):
        self.assert_kept(self.visits, by("id", self.before["visits"]))
        self.assertTrue(self.snapshots)
        for served, stored in self.snapshots:
            self.assertEqual(served, stored)

    def test_the_term_follows_the_stored_one(self):
        _, term, _, owner = self.terms.split()
        self.assertEqual((term, owner), ("3", "coordinator"))


class Sinks(Case):
    def test_counters_continue(self):
        with stored_site() as site:
            site.http.status = 503  # nothing new is delivered
            resume(site)
            sinks = wait_for("no node sink", lambda: "gateway/alarm" in (named := by("name", site.status()["sinks"])) and named)
        for sink in recorded("site")["status"]["sinks"]:
            self.assertGreater(sink["delivered"], 0)
            if sink["kind"] == "post":
                self.assertEqual(sinks[sink["name"]]["delivered"], sink["delivered"], sink["name"])


class StoredFiles(Case):
    def setUp(self):
        self.files, self.before = self.enterContext(Files(self.enterContext(copy_of("files")))), recorded("files")

    def assert_same_answer(self, name, *keys):
        self.assert_kept(self.files.json(QUESTIONS[name]), {key: self.before[name][key] for key in keys})

    def test_plans_give_the_same_results_from_the_stored_segments(self):
        self.files.start_nodes()
        for name, before in self.before["results"].items():
            with self.subTest(name):
                event, report = self.files.result(name)
                self.assert_kept(event["answer"], before["answer"], delta=2e-3)
                self.assertEqual(event.get("variant"), before.get("variant"))
                self.assert_kept(report.get("tiling"), read_json(self.files.folder / f"{name}.plan.json").get("tiling"))
                if name != "neurons":  # its clustered weights may be rounded differently on another processor
                    self.assertEqual(report["segments_pushed"], 0)

    def test_a_variant_with_the_blocks_of_the_full_model_gains_nothing(self):
        model, options = PLANS["variant"]
        self.files.run(f"plan {model} --cluster site.yaml {options} --plan-out new.json")
        self.assertNotIn("variant", read_json(self.files.folder / "new.json"))

    def test_profiles_give_the_same_plans(self):
        # The sample's variant has the full model's blocks. Its stored times count only if they are of another engine.
        profile = read_json(self.files.folder / "net.profile.json")
        profile["variants"][0]["profile"]["engine"] += " (other)"
        (self.files.folder / "net.profile.json").write_text(json.dumps(profile))
        for name, (model, options) in PLANS.items():
            with self.subTest(name):
                self.files.run(f"plan {model} --cluster site.yaml {options} --plan-out new.json")
                self.assert_kept(read_json(self.files.folder / "new.json"), read_json(self.files.folder / f"{name}.plan.json"))

    def test_cached_profiles_serve_for_nodes_that_are_down(self):
        self.assert_same_answer("cache", "segments", "latency_ms", "period_ms")  # the period depends on `workers`

    def test_a_profile_alone_keeps_the_blocks_before_the_noise_on_the_source(self):
        self.assert_same_answer("noise", "segments", "latency_ms")
        plan = self.files.json("plan --profile noisy.profile.json --cluster site.yaml")
        self.assertIn("the first 8 blocks must stay on gateway", [each["infeasible"] for each in plan["candidates"]])

    def test_leakage_limits_the_cuts(self):
        self.assert_same_answer("leakage", "leakage", "segments")

    def test_the_application_has_the_same_placement(self):
        self.assert_same_answer("application", "operators", "streams", "objective", "response_time_ms")

    def test_the_hub_cache_serves_offline(self):
        self.assert_same_answer("hub", "model", "chain_sha256")

    def test_the_trace_slows_the_link(self):
        self.assertGreater(max(each["latency_ms"] for each in self.files.json(TRACE)["timeline"]), 90)


class Operator(Case):
    def test_a_new_leader_publishes_what_the_released_one_left(self):
        before = recorded("operator")
        with copy_of("operator") as folder, release_sample.Cluster(folder / "gw1.store") as cluster:
            for kind, item in json.loads(json.dumps(before["objects"]).replace(before["url"], cluster.web.url)):
                cluster.api.store(kind, item)
            sent = by("id", before["events"])
            waiting = [each for each in waiting_ids("operator", "gw1.store/streams/gw1.sqlite", min(sent)) if each not in sent]
            cluster.operator("b")
            cluster.wait_for("results are missing", lambda: set(waiting) <= by("id", cluster.events("door")).keys())
            cluster.wait_for("the term is not 2", lambda: cluster.status("fleets", "site").get("term") == 2)
            events = by("id", cluster.events("door"))
        self.assert_published(events, waiting)
        self.assertFalse(events.keys() & sent.keys(), "the stored state says that these were sent")


if __name__ == "__main__":
    unittest.main()
