"""The table and its conditions, all computed from the outcomes of one run."""
import textwrap
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from costs import Costs
from scenario import SERVER, Scenario, Task
from sides import Outcome, Placement, Result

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


def gateway_percent(costs: Costs, task: Task, placement: Placement) -> int | None:
    """The share of the model's time that the gateway runs; None if the task does not run."""
    return round(100 * costs.models[task.model].share_before(placement[task.name])) if task.name in placement else None


def server_percent(scenario: Scenario, costs: Costs, placement: Placement) -> int:
    """The server's planned load."""
    host_ms = sum(costs.models[scenario.task(name).model].tail_ms[cut] for name, cut in placement.items())
    return round(100 * host_ms * costs.slowdowns[SERVER] / (1000 * scenario.period_s))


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
        return [f"{len(tasks)} emulated gateways share one server for {scenario.duration_s} s. Their tasks arrive in groups of "
                f"{scenario.group_size}, {scenario.arrival_gap_s:g} s apart. Each wants a result every {scenario.period_s:g} s, "
                f"within {scenario.deadline_ms / 1000:g} s.",
                f"A whole model takes {gateway_s} s on a gateway, and {server_s} s on the server, exactly as profiled. "
                f"Uplinks have {span(task.uplink_mbit_s for task in tasks)} Mbit/s.",
                "The rivals have the same admission and dispatcher. Whole models run on the gateway or the server; the fixed cut "
                "of each model is chosen with hindsight.",
                "The site is chosen so that splitting pays: the server is busy, most uplinks are wide, and most gateways alone "
                "narrowly miss the deadline."]

    def text(self) -> str:
        return f"{aligned(table([self]))}\n\n{items(self.conditions())}"


def table(runs: Sequence[Report]) -> Table:
    """A figure that differs between runs is given as a range."""
    def row(title: str, figure: Callable[[Report, Outcome], float], form: str = "g") -> list[str]:
        return [title, *(span(map(figure, runs, side), form) for side in zip(*(run.outcomes for run in runs), strict=True))]

    tasks, frames = runs[0].scenario.tasks, runs[0].scenario.frames
    gains = row("Tideline's results over theirs", Report.gain, ".2f")
    gains[1] = ""
    return [["", *(outcome.side.name for outcome in runs[0].outcomes)],
            row(f"tasks admitted, of {len(tasks)}", lambda _, outcome: len(outcome.placements[-1])),
            row(f"results on time, of {sum(map(frames, tasks))}", lambda run, outcome: len(run.timely(outcome))),
            row("late or dropped", Report.missed),
            row("different from the unsplit model", Report.wrong),
            gains]
