#!/usr/bin/python3 -B
"""Runs an emulated site with Tideline's plan and with two fixed placements, and compares their results on time."""
import argparse
import os
import shutil
import signal
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

from costs import HERE, Costs, measure
from page import page
from program import DemoError, Program
from report import Report, describe, items
from scenario import DEPOT, Phase, Scenario, Task
from sides import SIDES, Placement, Trial


def say(text: str) -> None:
    print(text, flush=True)


def fits_at_once(scenario: Scenario, costs: Costs) -> bool:
    """Whether the host could run every task of every side, which is more than admission allows."""
    cores = len(SIDES) * sum(costs.models[task.model].host_ms for task in scenario.tasks) / 1000
    return cores <= 0.8 * len(os.sched_getaffinity(0))


def run(program: Program, scenario: Scenario, model_folder: Path) -> Report:
    with tempfile.TemporaryDirectory(prefix="tideline-demo-") as work:
        if os.getloadavg()[0] > 2 * (os.cpu_count() or 1):
            say("This host is busy. That distorts the measurements, and may change which tasks are admitted.")
        say("Measuring the models on this host.")
        costs = measure(program, scenario, model_folder, Path(work))
        say(f"\n{items(Report(scenario, costs, []).conditions())}\n")
        at_once = fits_at_once(scenario, costs)
        say(f"The three sides run {'at the same time' if at_once else 'one after another on this slow host'}, "
            f"for {scenario.phases[-1].ends_s} s each. This is Tideline's.")

        def on_arrival(task: Task, placement: Placement) -> None:
            what = f"{task.model} at {task.gateway}{', private' if task.is_private else ''}"
            why_not = f": {placement.why_not}" if placement.why_not else ""
            say(f"{task.arrives_s:4} s  {task.name:10} {what:31} {describe(costs, task, placement)}{why_not}")

        def on_phase(phase: Phase) -> None:
            if phase.fading_mbit_s is not None:
                say(f"{phase.begins_s:4} s  The uplink of {scenario.fading_gateway} fades to {phase.fading_mbit_s:g} Mbit/s.")

        trials = [Trial(program, scenario, costs, side, Path(work, f"side-{index}")) for index, side in enumerate(SIDES)]
        trials[0].on_dashboard = lambda address: say(f"Its dashboard, while it runs: {address}\n")
        trials[0].on_arrival, trials[0].on_phase = on_arrival, on_phase
        with ThreadPoolExecutor(len(trials) if at_once else 1) as pool:
            try:
                futures = [pool.submit(trial.run) for trial in trials]
                for future in as_completed(futures):
                    future.result()
            finally:
                program.stopping.set()
        return Report(scenario, costs, [future.result() for future in futures])


def main(words: list[str]) -> Report:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tideline", default="tideline", metavar="PROGRAM", help="default: the one on the PATH")
    parser.add_argument("--models", type=Path, default=HERE / "models", metavar="DIR", help="the folder of PP-OCR's models")
    parser.add_argument("--report", type=Path, default=Path("tideline-demo.html"), metavar="FILE", help="default: %(default)s")
    arguments = parser.parse_args(words)
    path = shutil.which(arguments.tideline)
    if path is None:
        parser.error(f"there is no program '{arguments.tideline}'; name it with --tideline")
    if not arguments.models.is_dir():
        parser.error(f"there is no folder '{arguments.models}'; in a checkout, run `make demo`")
    if not os.access(arguments.report.absolute().parent, os.W_OK):
        parser.error(f"cannot write '{arguments.report}'; name another file with --report")
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        report = run(Program(os.path.abspath(path)), DEPOT, arguments.models)
        say(f"\n{report.text()}")
        arguments.report.write_text(page(report))
    except (DemoError, OSError) as error:
        sys.exit(f"demo: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
    say(f"\nThe report, with a timeline: {arguments.report.resolve().as_uri()}")
    return report


if __name__ == "__main__":
    main(sys.argv[1:])
