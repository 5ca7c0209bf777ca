"""The uplink's capacity over time: a file with a rate for each 100 ms, a recording, `constant`, or a generated trace.

A recording of Mahimahi, FILE.up, has the millisecond of each packet that could be sent. FILE.up:SECOND begins at that second.

A generated trace is named KIND or KIND:SEED. Its logarithm is a first-order autoregressive process, and fades interrupt it. Only
its shape counts, since the benchmark scales each trace to a mean rate.
"""
import collections
import dataclasses
import itertools
import math
import random
from pathlib import Path

TRACE_STEP_S = 0.1
# Packets cross a cellular link in bursts, so neighbouring steps differ.
STEP_SPREAD = 0.4


@dataclasses.dataclass(frozen=True)
class Kind:
    spread: float  # standard deviation of the rate's logarithm
    memory_s: float  # time in which its correlation falls to 1/e
    fade_every_s: float
    fade_s: float
    fade_depth: float  # share of the rate that remains


KINDS = {"steady": Kind(spread=0.35, memory_s=2, fade_every_s=40, fade_s=3, fade_depth=0.1),
         "fading": Kind(spread=0.55, memory_s=6, fade_every_s=30, fade_s=6, fade_depth=0.3),
         "driving": Kind(spread=0.55, memory_s=3, fade_every_s=20, fade_s=2.5, fade_depth=0)}


def generate(kind: Kind, seed: str, steps: int) -> list[float]:
    chance, kept = random.Random(seed), math.exp(-TRACE_STEP_S / kind.memory_s)
    level, rates = chance.gauss(0, kind.spread), []
    for _ in range(steps):
        level = kept * level + chance.gauss(0, kind.spread * math.sqrt(1 - kept ** 2))
        rates.append(math.exp(level + chance.gauss(0, STEP_SPREAD)))
    # One fade in each period, so that seeds differ in when the link fades, and little in how much.
    period = round(kind.fade_every_s / TRACE_STEP_S)
    for begin in range(0, steps, period):
        length = round(chance.uniform(0.5, 1.5) * kind.fade_s / TRACE_STEP_S)
        first = begin + chance.randrange(period - length)
        rates[first:first + length] = [kind.fade_depth * rate for rate in rates[first:first + length]]
    return rates


def packets_per_step(recording: Path, first_second: int) -> list[float]:
    counts = collections.Counter(int(word) // round(1e3 * TRACE_STEP_S) for word in recording.read_text().split())
    return [counts[step] for step in range(round(first_second / TRACE_STEP_S), max(counts, default=0))]


def rates_of(trace: str, seconds: float) -> list[float]:
    """A file that is shorter repeats. Raises ValueError or OSError."""
    (name, _, seed), steps = trace.partition(":"), round(seconds / TRACE_STEP_S)
    if name in KINDS:
        return generate(KINDS[name], f"{name}:{int(seed or 1)}", steps)
    if name.endswith(".up"):
        rates = packets_per_step(Path(name), int(seed or 0))
    else:
        lines = ["1"] if trace == "constant" else Path(trace).read_text().splitlines()
        rates = [float(word) for line in lines for word in line.partition("#")[0].split()]
    if not any(rates) or not all(0 <= rate < math.inf for rate in rates):
        raise ValueError("expected rates of 0 or more, and at least one above 0")
    return list(itertools.islice(itertools.cycle(rates), steps))
