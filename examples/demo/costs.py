"""Measures the models on this host, and derives the slowdowns that give the scenario's speeds."""
import json
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from program import Program
from scenario import CHARACTERS_FILE, MODEL_FILES, SERVER, Scenario

HERE = Path(__file__).resolve().parent
PROFILE_TIME = "4s"


@dataclass(frozen=True)
class ModelCosts:
    """Cut N lies behind the first N blocks, so cut 0 sends the picture. Times are those of this host."""

    blocks: list[str]
    head_ms: list[float]  # By cut: the blocks before it.
    tail_ms: list[float]
    cut_bytes: list[int]

    @staticmethod
    def from_profile(profile: dict[str, Any]) -> "ModelCosts":
        times, cuts = [block["time_ms"] for block in profile["blocks"]], profile["cuts"]

        def segment_ms(first: int, end: int) -> float:
            edges_ms = profile["segment_overhead_ms"] + cuts[first]["start_ms"] + cuts[end]["end_ms"]
            return max(0, sum(times[first:end]) + edges_ms) if first < end else 0

        return ModelCosts([block["name"] for block in profile["blocks"]], [segment_ms(0, cut) for cut in range(len(cuts))],
                          [segment_ms(cut, len(times)) for cut in range(len(cuts))], [cut["bytes"] for cut in cuts])

    @property
    def whole_ms(self) -> float:
        return self.head_ms[-1]

    def cut_named(self, name: str) -> int:
        """`name` is the `cut` of `fleet status`."""
        if name in ("the input", "the output"):
            return 0 if name == "the input" else len(self.blocks)
        return self.blocks.index(name) + 1

    def share_before(self, cut: int) -> float:
        return self.head_ms[cut] / (self.head_ms[cut] + self.tail_ms[cut])


@dataclass(frozen=True)
class Costs:
    models: dict[str, ModelCosts]
    slowdowns: dict[str, float]  # By node.

    @staticmethod
    def of(scenario: Scenario, models: dict[str, ModelCosts]) -> "Costs":
        wanted = {task.name: task.gateway_ms / models[task.model].whole_ms for task in scenario.tasks}
        wanted[SERVER] = scenario.server_ms / models[scenario.tasks[0].model].whole_ms
        # A node cannot be faster than its host. The report states the speeds that were emulated.
        return Costs(models, {node: max(1, slowdown) for node, slowdown in wanted.items()})

    def whole_ms(self, model: str, node: str) -> float:
        return self.models[model].whole_ms * self.slowdowns[node]


def measure(program: Program, scenario: Scenario, model_folder: Path, work: Path) -> Costs:
    """Leaves NAME.onnx, NAME.yaml, NAME.profile.json and the folder of pictures NAME in `work`, for all sides."""
    def profile(name: str) -> ModelCosts:
        shutil.copyfile(model_folder / MODEL_FILES[name], work / f"{name}.onnx")
        shutil.copyfile(HERE / f"{name}.yaml", work / f"{name}.yaml")
        (work / name).mkdir()
        for picture in HERE.glob(f"{name}*.jpg"):
            shutil.copyfile(picture, work / name / picture.name)
        program.run(work, "profile", f"{name}.onnx", "--input", name, "--time", PROFILE_TIME, "--codecs", "none",
                    "--out", f"{name}.profile.json")
        return ModelCosts.from_profile(json.loads((work / f"{name}.profile.json").read_text()))

    shutil.copyfile(model_folder / CHARACTERS_FILE, work / CHARACTERS_FILE)
    return Costs.of(scenario, {name: profile(name) for name in scenario.models})
