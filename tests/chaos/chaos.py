#!/usr/bin/env python3
"""Runs a real deployment through seeded faults, and checks that no event is lost, misrouted, reordered or wrong.

The seed fixes the schedule and the edits; the timing of the processes differs from run to run. Exit code 1: a violation.
"""
import argparse
import collections
import json
import os
import pathlib
import random
import signal
import sys
import tempfile

import faults
import invariants
from deployment import Deployment, Fleet, Task
from frames import FPS, large_detector
from harness import BINARY, Failure, own_loopback_address
from harness.disks import enter_mount_namespace

FIRST_FLEET = Fleet(sinks=("file", "mqtt-a"),
                    tasks=(Task("door", 0, "gateway"), Task("yard", 1, "gateway", ("http-a", "mqtt-b")),
                           Task("hall", 2, "coordinator"), Task("shed", 3, "coordinator", ("mqtt-b", "http-b"))))


class Site(Deployment):
    def model_bytes(self, swapped):
        """Its 115 kB of weights exceed the least `--memory` of a node, so that a server can refuse them."""
        return large_detector(512, swapped)


class Run:
    """What faults act on. It records the history that the invariants are checked against."""

    def __init__(self, deployment, generator):
        self.deployment, self.random = deployment, generator
        self.services, self.clock = deployment.services, deployment.clock
        self.history = invariants.History()
        self.fleet, self.seconds = None, 0

    def note(self, text):
        print(f"[frame {self.clock.frame()}] {text}", flush=True)
        self.deployment.log("test", text)

    def hold(self, part=1):
        self.clock.sleep_until(self.clock.frame() + part * self.seconds * FPS)

    def allow_loss(self, cause, before=0, **details):
        """Of the gateway's cameras, from `before` frames ago until events flow again."""
        self.history.losses.append(invariants.Loss(cause, "gateway", self.clock.frame() - before, **details))

    def stop_coordinator(self, number):
        self.note(f"  {signal.Signals(number).name} to the coordinator")
        is_killed = number == signal.SIGKILL
        loss = invariants.Loss("coordinator stopped", "coordinator", self.clock.frame() - is_killed * faults.UNSAVED_FRAMES,
                               is_partial=is_killed)
        self.history.losses.append(loss)
        self.services["coordinator"].stop(number)
        loss.last = self.history.generations[-1].stopped = self.clock.frame()

    def start_coordinator(self, fleet):
        if fleet != self.fleet:
            tasks = (f"{task.name} ({task.reader}) to {'+'.join(task.sinks or fleet.sinks)}" for task in fleet.tasks)
            self.note(f"  fleet.yaml: {', '.join(tasks)}{'; swapped labels' * fleet.swapped}")
        if not self.fleet or fleet.swapped != self.fleet.swapped:
            self.deployment.write_model(fleet.swapped)
        if self.fleet and fleet.swapped != self.fleet.swapped:
            # The serial numbers start again. The old model's results must be there up to now.
            self.allow_loss("model replaced", slack=FPS // 2)
        self.deployment.write_fleet(fleet)
        self.fleet = fleet
        self.history.generations.append(invariants.Generation(fleet, self.clock.frame(), drained=self.history.drained))
        self.services["coordinator"].start()

    def reload(self, fleet):
        """The old and the new fleet are both in force while the command runs."""
        self.note(f"  reload: {', '.join(task.name for task in fleet.tasks)}")
        before = self.history.generations[-1]
        self.deployment.write_fleet(fleet)
        self.fleet = fleet
        self.history.generations.append(invariants.Generation(fleet, self.clock.frame() - invariants.SLACK,
                                                              drained=self.history.drained))
        self.deployment.run("fleet", "reload", "fleet.yaml")
        before.stopped = self.clock.frame()

    def recover(self):
        """Waits until every destination has caught up."""
        frame = self.clock.frame() + 2
        self.deployment.wait_for_frame(self.fleet, frame)
        self.history.drained = frame
        now = self.clock.frame()
        for loss in self.history.losses:
            loss.last = min(loss.last, now)
        generation = self.history.generations[-1]
        generation.recovered = min(generation.recovered, now)

    def play(self, rounds):
        self.deployment.write_site()
        self.deployment.broker.start()
        middle = (len(rounds) + 1) // 2
        if self.deployment.has_tls:
            self.deployment.start_authority(renewal_s=sum(each.seconds for each in rounds[:middle]))
        for name in ("server", "gateway"):
            self.services[name].start()
        self.start_coordinator(FIRST_FLEET)
        self.recover()
        for number, each in enumerate(rounds, 1):
            self.note(f"round {number}: {each}")
            self.seconds = each.seconds
            with faults.OUTAGES[each.outage](self):
                faults.FAULTS[each.fault](self)
            self.recover()
            if self.deployment.has_tls and number == middle:
                self.deployment.wait_for_renewal()
                self.note("all certificates are renewed")
        self.recover()


def report(run, violations, status, log):
    arrivals = run.deployment.arrivals.all
    ids = {arrival.event.get("id") for arrival in arrivals if arrival.event}
    counts = collections.Counter(arrival.destination for arrival in arrivals)
    lost = sum(task.get("lost", 0) for task in status["tasks"]) if status else "unknown"
    print(f"{len(ids)} events; arrivals: {dict(sorted(counts.items()))}; reported as lost: {lost}")
    if log:
        log.write_text("\n".join([*run.deployment.lines, json.dumps(status),
                                  *(f"{arrival.destination} {arrival.frame} {arrival.text}" for arrival in arrivals)]) + "\n")
    elif violations:
        print("\n".join(run.deployment.lines[-300:]))
    by_kind = collections.defaultdict(list)
    for kind, text in violations:
        by_kind[kind].append(text)
    for kind, texts in by_kind.items():
        print(f"FAILED, {kind}: {len(texts)}", *texts[:8], sep="\n  ")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=os.path.abspath, default=BINARY)
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="default: a random one")
    parser.add_argument("--rounds", type=int, default=len(faults.FAULTS), help="default: one for each fault")
    parser.add_argument("--longest", type=float, default=3, help="seconds that a fault lasts at most; the least is 2")
    parser.add_argument("--only", default="", help="only the faults whose name contains this")
    parser.add_argument("--no-mounts", action="store_true", help="emulate the full disk as on a host without mount namespaces")
    parser.add_argument("--tls", action="store_true", help="use mutual TLS, and renew all certificates during the run")
    parser.add_argument("--log", type=pathlib.Path, help="write all process output and all events to this file")
    options = parser.parse_args()
    names = [name for name in faults.FAULTS if options.only in name]
    if not names:
        parser.error(f"--only matches none of: {'; '.join(faults.FAULTS)}")
    can_mount = not options.no_mounts and enter_mount_namespace()
    generator = random.Random(options.seed)
    rounds = faults.schedule(generator, options.rounds, options.longest, names)
    repeat = (f"tests/chaos/chaos.py --seed {options.seed} --rounds {options.rounds} --longest {options.longest}"
              + (f" --only '{options.only}'" if options.only else "") + " --no-mounts" * (not can_mount)
              + " --tls" * options.tls)
    print(f"seed {options.seed}: {repeat}", *(f"  {number}. {each}" for number, each in enumerate(rounds, 1)), sep="\n")
    if not can_mount:
        print("NOT TESTED: ENOSPC. Without a mount namespace, a file size limit (EFBIG) stands in for the full disk.")
    with tempfile.TemporaryDirectory(prefix="tideline-chaos-") as folder, \
            Site(options.binary, pathlib.Path(folder), own_loopback_address(), can_mount, options.tls) as deployment:
        run, violations, status = Run(deployment, generator), [], None
        try:
            run.play(rounds)
        except Failure as failure:
            violations.append(("progress", str(failure)))
        try:
            status = deployment.status()
        except Failure as failure:
            violations.append(("status", str(failure)))
        violations += invariants.check(run.history, list(deployment.arrivals.all), status)
        report(run, violations, status, options.log)
    print(f"FAILED; to repeat: {repeat}" if violations else "passed")
    return 1 if violations else 0


if __name__ == "__main__":
    sys.exit(main())
