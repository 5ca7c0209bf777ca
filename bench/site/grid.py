"""The calculated cells: capacity and latency of Tideline and the rivals on each site."""
import itertools
import pathlib
import tempfile

import numpy
import rivals
from product import DEADLINE_MS, Budget, Site, segment_ms
from scene import Json, cached
from scipy.optimize import linprog

SLOWDOWNS = (3, 8, 20)
UPLINKS_MBIT_S = (0.25, 0.5, 1, 2, 5, 20)
LOW_RATE_HZ = 1


def in_time(site: Site, routes: list[Json]) -> list[Json]:
    return [route for route in routes if site.latency_ms(route) <= DEADLINE_MS]


def best_single(site: Site, routes: list[Json]) -> tuple[float, str]:
    """A rival may fill its busiest resource, without a margin or queueing."""
    return max(((1 / max(site.loads(route)), route["name"]) for route in in_time(site, routes)), default=(0, "none"))


def best_mix_hz(site: Site, routes: list[Json]) -> float:
    loads = numpy.array([site.loads(route) for route in in_time(site, routes)])
    return -linprog(-numpy.ones(len(loads)), A_ub=loads.T, b_ub=numpy.ones(3)).fun if len(loads) else 0


def admission(budget: Budget, site: Site) -> Json:
    def ask() -> Json:
        with tempfile.TemporaryDirectory() as name:
            budget.install(folder := pathlib.Path(name))
            mix_hz = best_mix_hz(site, budget.routes(with_plain_cuts=True))
            latency_ms = next((task["predicted_ms"] for task in budget.plan(folder, site, LOW_RATE_HZ)), None)
            return budget.admitted(folder, site, mix_hz) | {"mix_hz": mix_hz, "latency_ms": latency_ms}
    return cached(budget.folder / f"admitted/{site.slowdown}-{site.mbit_s}-{site.cores}.json", ask)


def rows(budget: Budget) -> list[Json]:
    """One of the measured routes, and one for each site."""
    scene, original = budget.scene, budget.profiles[""]
    # A script needs neither of the first two blocks, which unpack and resize the frame.
    whole_ms = segment_ms(original, 2, len(original["blocks"]))
    int8 = [file for name, file in budget.files.items() if name.startswith("int8")]
    others = rivals.routes(scene, 1 - budget.loss / 100, whole_ms, int8)
    found = [{"whole_ms": whole_ms, "camera_ms": scene.decoded[1],
              "onnxruntime_ms": rivals.timed(scene, rivals.quantised(scene))["original_ms"],
              "preparation_s": budget.fit["processor_s"], "tideline": budget.routes(), "rivals": others}]
    for site in itertools.starmap(Site, itertools.product(SLOWDOWNS, UPLINKS_MBIT_S)):
        usual_hz, usual = best_single(site, [route for route in others if route["is_usual"]])
        expert_hz, expert = best_single(site, others)
        found.append({"slowdown": site.slowdown, "mbit_s": site.mbit_s, **admission(budget, site),
                      "usual_hz": usual_hz, "usual": usual, "expert_hz": expert_hz, "expert": expert,
                      "rival_latency_ms": min(map(site.latency_ms, others))})
    return found
