"""Which cuts a fleet's requests really take, and how busy its server is, from the coordinator's metrics."""
import re
import time
import urllib.request
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from statistics import fmean

from costs import Costs
from program import TIMEOUT_S, Program
from scenario import SERVER, Scenario


@dataclass(frozen=True)
class Sample:
    """Of the results that have arrived since the sample before."""

    end_s: float
    gateway_percent: dict[str, int]  # By task: the mean share of the model's time. Without a result it has no entry.
    server_percent: int  # The share of the time that the server has spent on them.


def route_results(metrics: str) -> Counter[tuple[str, str]]:
    lines = re.findall(r'^tideline_route_results_total\{task="(.*?)",route="(.*?)"\} (\d+)$', metrics, re.M)
    return Counter({(task, route): int(count) for task, route, count in lines})


def server_busy_s(metrics: str) -> float:
    return sum(map(float, re.findall(rf'^tideline_fleet_node_busy_seconds_total\{{node="{SERVER}"\}} (\S+)$', metrics, re.M)))


def sample_between(scenario: Scenario, costs: Costs, before: str, after: str, end_s: float) -> Sample:
    shares: dict[str, list[float]] = {}
    for task, route in (route_results(after) - route_results(before)).elements():
        if split := re.search(rf"\| {SERVER} (\d+)-", route):
            share = costs.models[scenario.task(task).model].share_before(int(split[1]))
        else:
            share = 0 if route == f"everything on {SERVER}" else 1
        shares.setdefault(task, []).append(share)
    return Sample(end_s, {task: round(100 * fmean(each)) for task, each in shares.items()},
                  round(100 * (server_busy_s(after) - server_busy_s(before)) / scenario.sample_s))


def take_samples(program: Program, scenario: Scenario, costs: Costs, dashboard: str) -> Iterator[Sample]:
    """From now to the end of the scenario."""
    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def scrape() -> str:
        with without_proxy.open(f"{dashboard.rstrip('/')}/metrics", timeout=TIMEOUT_S) as response:
            return str(response.read().decode())

    start, before = time.monotonic(), scrape()
    for number in range(int(scenario.duration_s / scenario.sample_s)):
        end_s = (number + 1) * scenario.sample_s
        program.sleep(start + end_s - time.monotonic())
        after = scrape()
        yield sample_between(scenario, costs, before, after, end_s)
        before = after
