#!/usr/bin/env python3
"""Neurosurgeon on a trained speech and a trained language model, over two emulated nodes and a shaped link.

For each model, `results` runs labelled inputs through a split and compares them with the unsplit model, Python's onnxruntime and
the labels. `latency` profiles the model, plans it for three links, and runs each plan beside both ends and two inner cuts.
Needs NumPy, onnx and onnxruntime (`tools/setup cases`) and the recordings (`tools/setup speech`). Downloads 650 MB once.
"""
import argparse
import json
import statistics
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy
import workloads
from export import SOURCES, export
from harness import tideline
from workloads import Workload

# Mbit/s as in `tideline reproduce neurosurgeon`, and an assumed round trip in ms.
LINKS = {"3G": (1, 200), "LTE": (6, 60), "Wi-Fi": (20, 10)}
# The blocks after which to cut: where the speech model's convolutions end, and between transformer layers.
INNER_CUTS = {"speech": ["features", "encoder.layers.5.final_layer_norm"],
              "language": ["transformer.layer.0.output_layer_norm", "transformer.layer.3.output_layer_norm"]}
TIMED_SECONDS = 2


@dataclass(frozen=True)
class Timing:
    link: str
    placement: str
    is_chosen: bool
    predicted_ms: float
    measured_ms: float


@dataclass(frozen=True)
class Experiment:
    kind: str
    model: Path  # the folder that export.py wrote
    scratch: Path
    inner_cuts: list[str]
    slowdown: float = 3  # of the phone against the server
    time_scale: float = 1

    def workload(self, name: str, seconds: float, limit: int | None = None) -> Workload:
        if self.kind == "speech":
            return workloads.clips(self.model, self.scratch / name, seconds, limit)
        return workloads.sentences(self.model, self.scratch / name, limit)

    def model_options(self, work: Workload) -> list[object]:
        # The attention mask crosses the language model's cuts too.
        return [self.model / "model.onnx", "--config", work.config, "--input", work.inputs,
                "--cut-width", 1 if self.kind == "speech" else 2]

    def cluster(self, link: str, scale: float) -> Path:
        """The round trip is not scaled: from about 750 ms, heartbeats time out."""
        mbit_per_s, rtt_ms = LINKS[link]
        path = self.scratch / f"{link}.yaml"
        path.write_text(json.dumps({
            "version": 2,
            "nodes": [{"name": "phone", "tier": "device", "address": "127.0.0.1:7601", "slowdown": self.slowdown * scale},
                      {"name": "server", "tier": "cloud", "address": "127.0.0.1:7602", "slowdown": scale}],
            "links": [{"from": "phone", "to": "server", "bandwidth": f"{mbit_per_s / scale}Mbit/s", "rtt": f"{rtt_ms}ms"}]}))
        return path

    def run(self, work: Workload, link: str, *options: object) -> Any:
        cluster = self.cluster(link, self.time_scale)
        return tideline("local", "run", cluster, *self.model_options(work), "--timeout", "600s", *options, "-o", "json",
                        timeout=1800).json()

    def results(self, seconds: float) -> tuple[int, int]:
        """Returns the errors, and the number of words or sentences. Exits if a result differs from a reference."""
        work = self.workload("labelled", seconds)
        names = [block["name"] for block in tideline("inspect", *self.model_options(work), "-o", "json").json()["blocks"]]
        saved = self.scratch / "saved"
        report = self.run(work, "Wi-Fi", "--cuts", names.index(self.inner_cuts[-1]) + 1, "-n", len(work.truths), "--warmup", 0,
                          "--verify", "--save-output", saved)
        if not report["verified"] or [stage["node"] for stage in report["stages"]] != ["phone", "server"]:
            raise SystemExit(f"{self.kind}: expected a verified run on both nodes, found {report}")
        errors, count, difference = 0, 0, 0.0
        for name, logits in workloads.reference_logits(self.model, work).items():
            answer = json.loads((saved / name / "answer.json").read_text())
            if self.kind == "speech":
                found = answer["text"]
                expected, scores = workloads.transcript(self.model, logits)
            else:
                found = answer["classes"][0]["label"]
                expected = json.loads((self.model / "config.json").read_text())["id2label"][str(logits.argmax())]
                scores = numpy.sort(workloads.softmax(logits))[::-1]
            if found != expected:
                raise SystemExit(f"{name}: the split gives '{found}', and onnxruntime '{expected}'")
            found_scores = numpy.load(saved / name / "output0.npy").ravel()
            numpy.testing.assert_allclose(found_scores, scores, rtol=1e-2, err_msg=name)
            difference = max(difference, numpy.abs(found_scores - scores).max(initial=0))
            wrong = workloads.word_errors(work.truths[name], found)
            if wrong:
                print(f"- {name}: expected {work.truths[name]}, found {found.strip()}")
            errors += wrong
            count += len(work.truths[name].split())
        print(f"\nCut after {self.inner_cuts[-1]}: {errors} errors in {count} {'words' if self.kind == 'speech' else 'labels'} "
              f"({100 * errors / count:.1f} %). Against the unsplit model: "
              f"{'bit-identical' if report['bit_identical'] else 'equal up to rounding'}. Against onnxruntime: the same results, "
              f"with probabilities within {difference:.1g}.\n", flush=True)
        return errors, count

    def latency(self, links: list[str], requests: int, profile_seconds: float) -> list[Timing]:
        work = self.workload("timed", TIMED_SECONDS, 1)
        profile = self.scratch / "profile.json"
        tideline("profile", *self.model_options(work), "--time", f"{profile_seconds}s", "--codecs", "none", "--out", profile)
        names = [block["name"] for block in json.loads(profile.read_text())["blocks"]]
        ends = {0: "server", len(names): "phone"}

        def measure(link: str, cut: int) -> tuple[float, float]:
            events = self.scratch / f"{link}-{cut}.jsonl"
            report = self.run(work, link, "--profile", profile, "--cuts", cut, "-n", requests, "--warmup", 1, "--events", events)
            # Other work on the machine only ever adds time.
            fastest = min(json.loads(line)["latency_ms"] for line in events.read_text().splitlines())
            rtt_ms = LINKS[link][1] if cut < len(names) else 0
            return rtt_ms + (report["predicted_ms"] - rtt_ms) / self.time_scale, rtt_ms + (fastest - rtt_ms) / self.time_scale

        on_phone = measure(links[0], len(names))
        timings = []
        for link in links:
            nodes = tideline("plan", "--profile", profile, "--cluster", self.cluster(link, 1), "-o", "json").json()["device"]
            chosen = nodes.count("phone")
            if "server" in nodes[:chosen]:
                raise SystemExit(f"{link}: the plan is not a single cut: {nodes}")
            for cut in sorted({*ends, chosen, *(names.index(name) + 1 for name in self.inner_cuts)}):
                times = on_phone if cut == len(names) else measure(link, cut)
                timings.append(Timing(link, ends.get(cut) or f"after {names[cut - 1]}", cut == chosen, *times))
        return timings


def print_timings(timings: list[Timing]) -> None:
    print("| link | placement | predicted | measured | error | regret of the chosen |\n|---|---|---|---|---|---|")
    for t in timings:
        best = min(other.measured_ms for other in timings if other.link == t.link)
        regret = f"{100 * (t.measured_ms / best - 1):.1f} %" if t.is_chosen else ""
        print(f"| {t.link} | {t.placement} | {t.predicted_ms:.1f} ms | {t.measured_ms:.1f} ms | "
              f"{100 * (t.predicted_ms / t.measured_ms - 1):+.1f} % | {regret} |")
    # The phone's run stands in each link's rows, and counts once.
    errors = [100 * abs(predicted / measured - 1) for predicted, measured in {(t.predicted_ms, t.measured_ms) for t in timings}]
    print(f"\nMedian error {statistics.median(errors):.1f} % (goal: at most 15 %), largest {max(errors):.1f} %.\n", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--folder", type=Path, default=Path("build/third_party/neurosurgeon"), help="for downloads and models")
    parser.add_argument("--model", choices=SOURCES, help="only this one")
    parser.add_argument("--part", choices=["results", "latency"], help="only this one")
    parser.add_argument("--seconds", type=float, default=7.5, help="window for the labelled clips; longer ones are left out")
    parser.add_argument("--requests", type=int, default=3, help="for each placement; the fastest counts")
    parser.add_argument("--slowdown", type=float, default=3, help="of the phone against the server")
    parser.add_argument("--time-scale", type=float, default=1,
                        help="for a busy machine: slow nodes and bandwidths down by this factor, and scale the times back")
    arguments = parser.parse_args()
    if arguments.seconds < TIMED_SECONDS or min(arguments.requests, arguments.slowdown, arguments.time_scale) < 1:
        parser.error(f"--seconds must be at least {TIMED_SECONDS}, and the other numbers at least 1")
    for kind in [arguments.model] if arguments.model else SOURCES:
        print(f"## {SOURCES[kind].repository}\n", flush=True)
        model = arguments.folder / kind
        export(kind, model)
        with tempfile.TemporaryDirectory() as scratch:
            options = (kind, model, Path(scratch), INNER_CUTS[kind], arguments.slowdown)
            if arguments.part != "latency":
                Experiment(*options).results(arguments.seconds)
            if arguments.part != "results":
                print_timings(Experiment(*options, arguments.time_scale).latency(list(LINKS), arguments.requests, 8))


if __name__ == "__main__":
    main()
