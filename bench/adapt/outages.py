"""A verified stream of `run --adapt` while its nodes are killed, frozen, restarted and slowed."""
import argparse
import concurrent.futures
import json
import math
import pathlib
import re
import signal

from harness import wait_for
from testbed import Json, Model, Row, Site

DOWNSTREAM = ("server", "gateway")


class Stream:
    """Keeps two requests in flight. Every fault waits until the server is in use, so that it hits the active plan."""

    def __init__(self, site: Site, model: Model) -> None:
        self.site = site
        site.start()
        self.run = site.new_command("run", *model.words, "--cluster", site.file, "--verify", "--adapt",
                                    "--switch-interval", "100ms", "--in-flight", 2, "--duration", "10h",
                                    "--events", "events.jsonl", "-o", "json")
        self.run.start()
        self.wait_for_results(on_server=True)

    def events(self) -> int:
        path = self.site.folder / "events.jsonl"
        return path.read_bytes().count(b"\n") if path.exists() else 0

    def uses_server(self) -> bool:
        self.run.check_alive()
        plans = re.findall(r"(?:switching|failing over) to '([^']*)'", self.run.output)
        return not plans or "server" in plans[-1]

    def wait_for_results(self, on_server: bool) -> None:
        def log() -> str:
            return "\n".join(self.run.lines[-10:])

        wait_for(log, lambda: self.uses_server() == on_server)
        before = self.events()
        wait_for(log, lambda: self.events() > before)

    def interrupt(self, node: str, how: signal.Signals) -> None:
        if how == signal.SIGSTOP:
            self.site.nodes[node].signal(how)
            self.wait_for_results(on_server=False)
            self.site.nodes[node].signal(signal.SIGCONT)
        else:
            self.site.nodes[node].stop(how)
            self.wait_for_results(on_server=False)
            self.site.start_node(node)
        self.wait_for_results(on_server=True)

    def finish(self) -> Json:
        self.run.stop(signal.SIGINT)
        self.run.reader.join()
        lines = self.run.lines
        report = json.loads("\n".join(lines[lines.index("{"):lines.index("}") + 1]))
        return report | {"lost": report["failed"] + report["dropped"] + abs(report["requests"] - self.events())}


def site_in(folder: pathlib.Path, model: Model) -> Site:
    return Site(folder, {"camera": model.slowdown(200), "gateway": model.slowdown(120), "server": model.slowdown(30)})


def summary(measure: str, reports: list[Json]) -> Row:
    lost, requests, retries = (sum(report[key] for report in reports) for key in ("lost", "requests", "retries"))
    is_right = all(report["verified"] for report in reports)
    return Row(measure, f"{lost} lost, {'none' if is_right else 'SOME'} wrong ({requests} results, {retries} retries)",
               "none lost or wrong", lost == 0 and is_right)


def survive(folder: pathlib.Path, model: Model, signals: list[signal.Signals]) -> Json:
    with site_in(folder, model) as site:
        stream = Stream(site, model)
        for number, how in enumerate(signals):
            stream.interrupt(DOWNSTREAM[number % len(DOWNSTREAM)], how)
        return stream.finish()


def faults(folder: pathlib.Path, model: Model, options: argparse.Namespace) -> list[Row]:
    """The faults are divided among --jobs independent clusters."""
    kills, freezes = math.ceil(200 * options.scale), math.ceil(50 * options.scale)
    signals = [signal.SIGKILL] * kills + [signal.SIGSTOP] * freezes
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        reports = list(pool.map(lambda job: survive(folder / str(job), model, signals[job::options.jobs]), range(options.jobs)))
    return [summary(f"{kills} kills and {freezes} freezes under load", reports)]


def planned(folder: pathlib.Path, model: Model, options: argparse.Namespace) -> list[Row]:
    rounds = math.ceil(4 * options.scale)
    with site_in(folder / "switches", model) as site:
        stream = Stream(site, model)
        for load in (10, 1) * 2 * rounds:
            site.set_load("server", load)
            stream.wait_for_results(on_server=load == 1)
        report = stream.finish()
    restarts = survive(folder / "restarts", model, [signal.SIGTERM] * len(DOWNSTREAM) * rounds)
    return [summary(f"{len(report['switches'])} planned switches", [report]),
            summary(f"{rounds} rolling restarts of gateway and server", [restarts])]
