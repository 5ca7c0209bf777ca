#!/usr/bin/env python3
"""Operators under overlapping outages, edits and handovers. Every result arrives, and every enter gets its leave.

SEED and ROUNDS in the environment select the sequence. Three rounds have each edit and each kind of handover.
"""
import itertools
import os
import pathlib
import random
import signal
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "operator"))

from operator_test import TASK, Site

TASKS = ("door", "yard")  # with the Fleet's sinks, and with its own


def shuffled(chance, items):
    """Endless; each item comes once before any comes again."""
    while True:
        yield from chance.sample(items, len(items))


class Chaos(Site):
    def both_sinks(self, task):
        return [*self.sinks(f"/{task}-{self.address}"), {**self.sinks(f"/{task}-visits-{self.address}")[0], "visits": True}]

    def apply(self, fleet=None, task=None):
        """The valid specs with these changes."""
        camera = {**TASK, "frames": {"camera": "door"}}
        self.api.apply("fleets", "site", {**self.fleet, "events": self.both_sinks("door"), **(fleet or {})})
        self.api.apply("tasks", "door", camera)
        self.api.apply("tasks", "yard", {**camera, "events": self.both_sinks("yard"), **(task or {})})
        self.wait_for("the edit is not seen", lambda: all(
            self.status(*key).get("observedGeneration") == self.api.get(*key)["metadata"]["generation"]
            for key in (("fleets", "site"), ("tasks", "yard"))))

    def edit(self, kind):
        good, junk = self.fleet["models"]
        self.address += kind == "sink address"
        self.apply(**{"sink address": {},
                      "model name": {"task": {"model": "detecter"}},
                      "task's model": {"task": {"model": "junk"}},
                      "model address": {"fleet": {"models": [{**good, "url": self.web.url + "/typo", "sha256": "0" * 64}]}},
                      "model file": {"fleet": {"models": [{**junk, "name": "detector"}]}},
                      "policy": {"fleet": {"policy": "cheapest"}}}[kind])

    def test_every_result_and_every_leave_arrives(self):
        chance = random.Random(int(os.environ.get("SEED", "1")))
        edits = shuffled(chance, ["sink address", "model name", "task's model", "model address", "model file", "policy"])
        handovers = shuffled(chance, [signal.SIGTERM, signal.SIGKILL, signal.SIGSTOP])
        self.address = 0
        leader = self.operator("first", "2s")
        self.apply()
        self.wait_for("no visit", lambda: all(self.visits(task, "enter") for task in TASKS))
        for number in range(int(os.environ.get("ROUNDS", "3"))):
            chosen, handover = list(itertools.islice(edits, 2)), next(handovers)
            lacks_models, lacks_api = chance.random() < 0.5, chance.random() < 0.5
            print(f"round {number}: {chosen}, {handover.name}, {lacks_models=}, {lacks_api=}", flush=True)
            self.web.is_down = True
            self.wait_for("no results wait", lambda: all(stream["results"] > 4 for stream in self.streams().values()))
            for kind in chosen:
                self.edit(kind)
            if lacks_models:
                self.web.serves_models.clear()
            self.api.is_down = lacks_api
            leader.signal(handover)
            previous, leader = leader, self.operator(f"round-{number}", "2s")
            if handover != signal.SIGSTOP:
                previous.process.wait()
            self.api.is_down = False
            self.wait_for("no takeover", lambda name=leader.name: self.leader() == name)
            self.web.serves_models.set()
            self.web.is_down = False
            # The last edit has not been undone.
            for task in TASKS:
                self.wait_for_events(task, leader.name)
            if handover == signal.SIGSTOP:
                previous.signal(signal.SIGCONT)
                previous.stop(signal.SIGTERM)
        self.apply()
        self.wait_for_state("fleets", "site", "running")
        self.wait_for("results still wait", lambda: all(stream["results"] < 4 for stream in self.streams().values()))
        self.api.delete("fleets", "site")
        self.wait_for("the Fleet stays", lambda: not self.api.get("fleets", "site"))
        self.assertEqual(self.streams(), {})
        for task in TASKS:
            self.assert_complete(task)
            self.assertEqual(self.visits(task, "enter"), self.visits(task, "leave"), "\n".join(self.lines))
            print(f"{task}: {len({each['id'] for each in self.events(task)})} events, {len(self.visits(task, 'enter'))} visits")


if __name__ == "__main__":
    unittest.main()
