"""Finds the best fixed cut for each model with hindsight: the cuts whose admitted tasks want the most results."""
import functools
import itertools
import json
from dataclasses import dataclass
from pathlib import Path

from costs import Costs, ModelCosts
from fleet_files import Cuts, task_keys, write_fleet
from program import Program, RefusedError
from scenario import SERVER, Scenario, Task

# Times that differ by less than this share of the model's time count as equal; a profile is no more accurate.
TIME_TOLERANCE = 0.03


def useful_cuts(model: ModelCosts) -> list[int]:
    """Both ends, and the cuts that no other beats in bytes, gateway time and server time together."""
    slack_ms, last = TIME_TOLERANCE * model.whole_ms, len(model.blocks)
    kept = [0, last]
    for cut in sorted(range(1, last), key=lambda cut: (model.cut_bytes[cut], model.head_ms[cut] + model.tail_ms[cut])):
        if not any(model.cut_bytes[other] <= model.cut_bytes[cut] and model.head_ms[other] <= model.head_ms[cut] + slack_ms
                   and model.tail_ms[other] <= model.tail_ms[cut] + slack_ms for other in kept):
            kept.append(cut)
    return sorted(kept)


@dataclass(frozen=True)
class Choice:
    scenario: Scenario
    costs: Costs
    cut_of: dict[str, int]  # By model.

    @property
    def cuts(self) -> Cuts:
        return {model: [cut] for model, cut in self.cut_of.items()}

    def server_ms(self, task: Task) -> float:
        tail_ms = self.costs.models[task.model].tail_ms[self.cut_of[task.model]]
        return tail_ms * self.costs.slowdowns[SERVER] * self.scenario.profile_margin

    def may_fit(self, task: Task) -> bool:
        """False if the task would miss its deadline even on an idle site."""
        model, cut = self.costs.models[task.model], self.cut_of[task.model]
        gateway_ms = model.head_ms[cut] * self.costs.slowdowns[task.name] * self.scenario.profile_margin
        link_ms = model.cut_bytes[cut] * 8e-3 / task.uplink_mbit_s if cut < len(model.blocks) else 0
        return gateway_ms + link_ms + self.server_ms(task) <= self.scenario.deadline_ms

    @functools.cached_property
    def bound(self) -> int:
        """No plan has more results: each model's earliest tasks, as many as fill the server if nothing ever waits."""
        def prefixes(model: str) -> list[tuple[float, int]]:
            tasks = [task for task in self.scenario.tasks if task.model == model and self.may_fit(task)]
            return list(zip(itertools.accumulate(map(self.server_ms, tasks), initial=0),
                            itertools.accumulate(map(self.scenario.frames, tasks), initial=0), strict=True))

        return max(sum(frames for _, frames in mix) for mix in itertools.product(*map(prefixes, self.cut_of))
                   if sum(ms for ms, _ in mix) <= 1000 * self.scenario.period_s)

    def admitted(self, program: Program, folder: Path) -> list[Task]:
        """Falling priorities make `fleet plan` admit the tasks in their order of arrival."""
        scenario, tasks = self.scenario, list(filter(self.may_fit, self.scenario.tasks))
        while tasks:
            keys = [task_keys(scenario, task, self.cuts) | {"priority": -int(scenario.arrival_s(task))} for task in tasks]
            write_fleet(folder, scenario, self.costs, keys)
            try:
                plan = json.loads(program.run(folder, "fleet", "plan", "fleet.yaml", "-o", "json"))
                return [scenario.task(each["name"]) for each in plan["tasks"] if each["admitted"]]
            except RefusedError as error:
                # `may_fit` is optimistic, and `fleet plan` stops at a task that cannot run even alone.
                others = [task for task in tasks if f"'{task.name}'" not in str(error)]
                if others == tasks:
                    raise
                tasks = others
        return []


def all_choices(scenario: Scenario, costs: Costs) -> list[Choice]:
    return [Choice(scenario, costs, dict(zip(costs.models, cuts, strict=True)))
            for cuts in itertools.product(*map(useful_cuts, costs.models.values()))]


def best_fixed_cuts(program: Program, scenario: Scenario, costs: Costs, folder: Path) -> Choice:
    """Plans every combination of useful cuts, except those whose bound shows that they cannot win."""
    choices = sorted(all_choices(scenario, costs), key=lambda choice: choice.bound, reverse=True)
    best, most = choices[0], 0
    for choice in choices:
        if choice.bound > most and (results := sum(map(scenario.frames, choice.admitted(program, folder)))) > most:
            best, most = choice, results
    return best
