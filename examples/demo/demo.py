#!/usr/bin/python3 -B
"""Runs an emulated site with Tideline, with whole models and with the best fixed cuts, and compares their results on time."""
import argparse
import os
import shutil
import signal
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

from answers import unsplit_answers
from costs import HERE, Costs, measure
from fixed_cuts import best_fixed_cuts
from page import page
from program import DemoError, Program
from report import Report
from samples import Sample
from scenario import DEPOT, Scenario
from sides import Trial, sides


def say(text: str) -> None:
    print(text, flush=True)


def fits_at_once(scenario: Scenario, costs: Costs, side_count: int) -> bool:
    """Whether the host could run every task of every side, which is more than admission allows."""
    cores = side_count * sum(costs.models[task.model].whole_ms for task in scenario.tasks) / (1000 * scenario.period_s)
    return cores <= 0.8 * len(os.sched_getaffinity(0))


def show_sample(scenario: Scenario, sample: Sample) -> None:
    if sample.end_s == scenario.sample_s:
        say("  time  server speed   load   share of each task's model on its gateway, in % (- is no result)")
    slow = scenario.slowdown
    speed = slow.speed if slow and slow.start_s < sample.end_s <= slow.end_s else 1
    shares = (sample.gateway_percent.get(task.name, "-") for task in scenario.tasks if scenario.arrival_s(task) < sample.end_s)
    say(f"{sample.end_s:4g} s {100 * speed:11.0f} % {sample.server_percent:4} %" + "".join(f"{share:>4}" for share in shares))


def run(program: Program, scenario: Scenario, model_folder: Path) -> Report:
    with tempfile.TemporaryDirectory(prefix="tideline-demo-") as name:
        work = Path(name)
        if os.getloadavg()[0] > 2 * (os.cpu_count() or 1):
            say("This host is busy. That distorts the measurements, and may change which tasks are admitted.")
        say("Measuring the models on this host.")
        costs = measure(program, scenario, model_folder, work)
        answers = {model: unsplit_answers(program, model, work) for model in scenario.models}
        say("Searching for the best fixed cuts.")
        fixed = best_fixed_cuts(program, scenario, costs, work / "plans")
        for model, cut in fixed.cut_of.items():
            say(f"  {model}: {cut} of {len(costs.models[model].blocks)} blocks on the gateway")
        trials = [Trial(program, scenario, costs, answers, side, work / f"side-{index}")
                  for index, side in enumerate(sides(fixed.cuts))]
        at_once = fits_at_once(scenario, costs, len(trials))
        say(f"\nTideline, whole models and the fixed cuts run {'side by side' if at_once else 'in turn on this slow host'}, "
            f"each on {len(scenario.tasks)} gateways and one server, for {scenario.duration_s} s.")
        trials[0].on_dashboard = lambda address: say(f"Tideline's dashboard, while it runs: {address}\n")
        trials[0].on_sample = lambda sample: show_sample(scenario, sample)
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
    say(f"\nThe report, with charts: {arguments.report.resolve().as_uri()}")
    if any(map(report.wrong, report.outcomes)):
        sys.exit("demo: some results differ from those of the unsplit models")
    return report


if __name__ == "__main__":
    main(sys.argv[1:])
