"""The table and its conditions, all computed from the outcomes of one run."""
import textwrap
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from costs import Costs
from scenario import SERVER, Scenario
from sides import Outcome, Result

Table = list[list[str]]  # The first row has the headings.
WIDTH = 120


def items(sentences: list[str], width: int = WIDTH) -> str:
    return "\n".join(textwrap.fill(each, width, initial_indent="- ", subsequent_indent="  ", break_on_hyphens=False)
                     for each in sentences)


def aligned(table: Table) -> str:
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    return "\n".join("  ".join([row[0].ljust(widths[0]), *map(str.rjust, row[1:], widths[1:])]) for row in table)


def span(values: Iterable[float], form: str = "g") -> str:
    ordered = sorted(values)
    return " to ".join(dict.fromkeys(format(value, form) for value in (ordered[0], ordered[-1])))


@dataclass(frozen=True)
class Report:
    scenario: Scenario
    costs: Costs
    outcomes: Sequence[Outcome]  # Tideline's is the first.

    def counted(self, outcome: Outcome) -> list[Result]:
        return [result for result in outcome.results if 0 <= result.frame_s < self.scenario.duration_s]

    def timely(self, outcome: Outcome) -> list[Result]:
        return [result for result in self.counted(outcome)
                if result.is_correct and result.latency_ms <= self.scenario.deadline_ms]

    def missed(self, outcome: Outcome) -> int:
        return outcome.unanswered + sum(result.latency_ms > self.scenario.deadline_ms for result in self.counted(outcome))

    def wrong(self, outcome: Outcome) -> int:
        return sum(not result.is_correct for result in outcome.results)

    def gain(self, outcome: Outcome) -> float:
        theirs = len(self.timely(outcome))
        return len(self.timely(self.outcomes[0])) / theirs if theirs else float("nan")

    def conditions(self) -> list[str]:
        scenario, costs, tasks = self.scenario, self.costs, self.scenario.tasks
        gateway_s = span((costs.whole_ms(task.model, task.name) / 1000 for task in tasks), ".1f")
        server_s = span((costs.whole_ms(model, SERVER) / 1000 for model in scenario.models), ".2f")
        slowdown = [f"From {slow.start_s:g} to {slow.end_s:g} s, the server has {100 * slow.speed:g} % of its speed. "
                    f"Further tasks arrive from {slow.recovered_s:g} s."] if (slow := scenario.slowdown) else []
        return [f"{len(tasks)} emulated gateways share one server for {scenario.duration_s} s. Their tasks arrive in groups of "
                f"{scenario.group_size}, {scenario.arrival_gap_s:g} s apart. Each wants a result every {scenario.period_s:g} s, "
                f"within {scenario.deadline_ms / 1000:g} s.",
                f"A whole model takes {gateway_s} s on a gateway, and {server_s} s on the server, exactly as profiled. "
                f"Uplinks have {span(task.uplink_mbit_s for task in tasks)} Mbit/s.",
                *slowdown,
                "The rivals have the same admission, dispatcher and queue. Whole models run on the gateway or the server; the "
                "fixed cut of each model is chosen with hindsight of the arrivals.",
                "The site is chosen so that splitting pays: the server is busy, most uplinks are wide, and most gateways alone "
                "narrowly miss the deadline."]

    def text(self) -> str:
        return f"{aligned(table([self]))}\n\n{items(self.conditions())}"


def table(runs: Sequence[Report]) -> Table:
    """A figure that differs between runs is given as a range."""
    def row(title: str, figure: Callable[[Report, Outcome], float], form: str = "g") -> list[str]:
        return [title, *(span(map(figure, runs, side), form) for side in zip(*(run.outcomes for run in runs), strict=True))]

    def on_time(title: str, start_s: float, end_s: float) -> list[str]:
        wanted = sum(scenario.frames_before(task, end_s) - scenario.frames_before(task, start_s) for task in tasks)
        return row(f"{title}, of {wanted}",
                   lambda run, outcome: sum(start_s <= result.frame_s < end_s for result in run.timely(outcome)))

    scenario = runs[0].scenario
    tasks, slow = scenario.tasks, scenario.slowdown
    phases = [on_time("on time while the server is slow", slow.start_s, slow.end_s),
              on_time("on time after the last arrival", scenario.arrival_s(tasks[-1]), scenario.duration_s)] if slow else []
    gains = row("Tideline's results over theirs", Report.gain, ".2f")
    gains[1] = ""
    return [["", *(outcome.side.name for outcome in runs[0].outcomes)],
            row(f"tasks admitted, of {len(tasks)}", lambda _, outcome: len(outcome.placements[-1])),
            on_time("results on time", 0, scenario.duration_s),
            *phases,
            row("late or dropped", Report.missed),
            row("different from the unsplit model", Report.wrong),
            gains]
