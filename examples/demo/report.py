"""Tables and conclusions, all computed from the outcomes of one run."""
import textwrap
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from costs import Costs
from scenario import Phase, Scenario, Task
from sides import Outcome, Placement, Result

Table = list[list[str]]  # The first row has the headings.
WIDTH = 120


def size(count: int) -> str:
    return f"{count / 1000:.0f} kB" if count >= 10_000 else f"{count / 1000:.1f} kB"


def names(tasks: Sequence[Task]) -> str:
    return ", ".join(task.name for task in tasks)


def against(ours: int, theirs: int) -> str:
    return f"{ours} against {theirs}" + (f", or {ours / theirs:.2f} times as many" if theirs else "")


def describe(costs: Costs, task: Task, placement: Placement) -> str:
    model, cut = costs.models[task.model], placement.cut
    if cut is None:
        return "not admitted"
    if cut == len(model.blocks):
        return "on the gateway"
    if model.is_inside(cut):
        return f"cut after {cut} of {len(model.blocks)} blocks, sends {size(model.cut_bytes[cut])}"
    return f"on the server, sends {size(model.cut_bytes[cut])} of {'JPEG' if cut == 0 else 'pixels'}"


def items(sentences: list[str], width: int = WIDTH) -> str:
    return "\n".join(textwrap.fill(each, width, initial_indent="- ", subsequent_indent="  ", break_on_hyphens=False)
                     for each in sentences)


def markdown(table: Table) -> str:
    rows = [f"| {' | '.join(row)} |" for row in table]
    return "\n".join([rows[0], "|---|" + "--:|" * (len(table[0]) - 1), *rows[1:]])


def aligned(table: Table) -> str:
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    return "\n".join("  ".join([row[0].ljust(widths[0]), *map(str.rjust, row[1:], widths[1:])]) for row in table)


@dataclass(frozen=True)
class Report:
    scenario: Scenario
    costs: Costs
    outcomes: Sequence[Outcome]  # Tideline's is the first.

    @property
    def whole(self) -> Phase:
        return Phase("whole run", 0, self.scenario.phases[-1].ends_s)

    @property
    def rival(self) -> Outcome:
        return max(self.outcomes[1:], key=lambda outcome: self.on_time(outcome, self.scenario.tasks))

    def tasks(self, *, private: bool) -> list[Task]:
        return [task for task in self.scenario.tasks if task.is_private == private]

    def wanted(self, tasks: Sequence[Task], phase: Phase | None = None) -> int:
        """The frames since each task's arrival, whether it was admitted or not."""
        phase = phase or self.whole
        return sum(max(0, phase.ends_s - max(phase.begins_s, task.arrives_s)) for task in tasks)

    def timely(self, outcome: Outcome, task: Task, phase: Phase) -> list[Result]:
        return [result for result in outcome.results if result.task == task.name
                and phase.begins_s <= result.frame_s < phase.ends_s and result.latency_ms <= self.scenario.deadline_ms]

    def on_time(self, outcome: Outcome, tasks: Sequence[Task], phase: Phase | None = None) -> int:
        # The jitter of a source's clock can move one frame into the next phase.
        return sum(min(len(self.timely(outcome, task, each)), self.wanted([task], each))
                   for task in tasks for each in ([phase] if phase else self.scenario.phases))

    def table(self) -> Table:
        tasks = self.scenario.tasks

        def row(title: str, some: Sequence[Task], phase: Phase | None = None) -> list[str]:
            return [title, str(self.wanted(some, phase)), *(str(self.on_time(each, some, phase)) for each in self.outcomes)]

        private, public = self.tasks(private=True), self.tasks(private=False)
        return [
            ["", "wanted", *(outcome.side for outcome in self.outcomes)],
            ["tasks admitted", str(len(tasks)),
             *(str(sum(place.cut is not None for place in outcome.placements.values())) for outcome in self.outcomes)],
            row(f"results within {self.scenario.deadline_ms / 1000:g} s", tasks),
            row(f"- of the {len(private)} private tasks", private),
            row(f"- of the {len(public)} other tasks", public),
            *(row(f"- {phase.begins_s} to {phase.ends_s} s: {phase.name}", tasks, phase) for phase in self.scenario.phases),
        ]

    def conditions(self) -> list[str]:
        scenario, model = self.scenario, self.scenario.reference_model
        return [f"{len(scenario.tasks)} tasks want one result a second each. {len(self.tasks(private=True))} are private: their "
                "pictures must stay on the gateway.",
                f"The {model} model takes {self.costs.gateway_ms(model):.0f} ms on each of {len(scenario.gateways)} emulated "
                f"gateways, and {self.costs.server_ms(model):.0f} ms on the server.",
                f"Uplinks have {scenario.uplink_mbit_s:g} Mbit/s and a round trip of {scenario.rtt_ms:g} ms, until one fades.",
                "The fixed placements have the same admission and dispatcher, and run private tasks on the gateway."]

    def gain(self) -> list[str]:
        ours, rival, tasks = self.outcomes[0], self.rival, self.scenario.tasks

        def lead(some: Sequence[Task], phase: Phase | None = None) -> int:
            return self.on_time(ours, some, phase) - self.on_time(rival, some, phase)

        def compare(some: Sequence[Task], phase: Phase | None = None) -> str:
            return against(self.on_time(ours, some, phase), self.on_time(rival, some, phase))

        verdict = "more results on time than" if lead(tasks) > 0 else "no more results on time than"
        sentences = [f'Tideline had {verdict} the better fixed placement, "{rival.side}": {compare(tasks)}.']
        private, public = self.tasks(private=True), self.tasks(private=False)
        if lead(tasks) > 0 and lead(private) >= 0.95 * lead(tasks):
            extent = "All" if lead(public) <= 0 else "Nearly all"
            cores = sum(self.costs.gateway_ms(task.model) for task in private) / 1000
            sentences.append(f"{extent} of that gain is on private tasks, which unsplit would need {cores:.1f} gateways; "
                             f"the site has {len(self.scenario.gateways)}. On the other tasks it had {compare(public)}.")
        else:
            sentences.append(f"On private tasks it had {compare(private)}. On the other tasks it had {compare(public)}.")
        if lead(tasks) > 0 and (extra := self.idle_capacity(rival)):
            then = against(self.on_time(ours, tasks), self.on_time(rival, tasks) + extra)
            sentences.append(f"Admission left that placement's gateways partly idle. Using all their time would add about "
                             f"{extra} results, which makes it {then}.")
        faded = [task for task in tasks if task.gateway == self.scenario.fading_gateway]
        for phase in self.scenario.phases:
            if phase.fading_mbit_s is not None:
                standing = "level" if lead(faded, phase) == 0 else "ahead" if lead(faded, phase) > 0 else "behind"
                sentences.append(f"On the gateway whose uplink had {phase.fading_mbit_s:g} Mbit/s, Tideline was {standing}: "
                                 f"{compare(faded, phase)}.")
        return sentences

    def idle_capacity(self, outcome: Outcome) -> int:
        """The missed results that would fit into the gateways' idle time, the cheapest first."""
        extra = 0.0
        for gateway in self.scenario.gateways:
            tasks = sorted((task for task in self.scenario.tasks if task.gateway == gateway),
                           key=lambda task: self.costs.gateway_ms(task.model))
            for phase in self.scenario.phases:
                idle_ms = 1000 * (phase.ends_s - phase.begins_s) - sum(
                    self.costs.gateway_ms(task.model) for task in tasks
                    for result in self.timely(outcome, task, phase) if not result.used_server)
                for task in tasks:
                    missed = self.wanted([task], phase) - self.on_time(outcome, [task], phase)
                    added = min(missed, max(0, idle_ms) / self.costs.gateway_ms(task.model))
                    idle_ms -= added * self.costs.gateway_ms(task.model)
                    extra += added
        return round(extra)

    def cuts(self) -> list[str]:
        """One sentence for each group of tasks that have the same model, privacy and cut."""
        groups: dict[tuple[str, bool, int | None], list[Task]] = {}
        for task in self.scenario.tasks:
            groups.setdefault((task.model, task.is_private, self.outcomes[0].placements[task.name].cut), []).append(task)
        sentences = [f"{names(tasks)}: {self.explain(tasks[0])}" for tasks in groups.values()]
        inside = [is_private for model, is_private, cut in groups if cut is not None and self.costs.models[model].is_inside(cut)]
        if not inside:
            sentences.append("The planner cut no task inside its network.")
        elif all(inside):
            sentences.append("Only private tasks were cut inside their networks. Early features can still reveal much of a "
                             "picture; `tideline privacy` measures how much.")
        return sentences

    def explain(self, task: Task) -> str:
        placement, model = self.outcomes[0].placements[task.name], self.costs.models[task.model]
        cut, local_ms = placement.cut, self.costs.gateway_ms(task.model)
        if cut is None:
            return f"not admitted: {placement.why_not}."
        text = f"{describe(self.costs, task, placement)}. The plan predicts {placement.predicted_ms:.0f} ms"
        if cut == len(model.blocks):
            least = model.cut_bytes[model.first_private_cut if task.is_private else 0]
            return f"{text}, and saves the uplink {size(least)} a frame."
        text += f", against {local_ms:.0f} ms on the gateway alone."
        if not task.is_private or cut < model.first_private_cut:
            return text
        if cut == model.first_private_cut:
            return f"{text} This is the first cut that keeps the picture on the gateway."
        return (f"{text} The first cut that keeps the picture on the gateway, after {model.first_private_cut} blocks, would send "
                f"{size(model.cut_bytes[model.first_private_cut])}.")

    def agreement(self) -> str:
        model_of = {task.name: task.model for task in self.scenario.tasks}
        answers: dict[str, Counter[str]] = {}
        for outcome in self.outcomes:
            for result in outcome.results:
                answers.setdefault(model_of[result.task], Counter())[result.answer] += 1
        total = sum(counts.total() for counts in answers.values())
        same = sum(max(counts.values()) for counts in answers.values())
        usual = ", ".join(f'"{counts.most_common(1)[0][0]}"' for counts in answers.values())
        return f"Each task repeats one drawn picture. On all routes of all sides, {same} of {total} answers agree: {usual}."

    def text(self) -> str:
        return "\n\n".join([aligned(self.table()), items([*self.gain(), self.agreement()]),
                            "Tideline's plan before the fade:\n" + items(self.cuts())])
