"""Measures the models on this host, and derives the slowdowns that give the scenario's speeds."""
import json
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from program import Program
from scenario import CHARACTERS_FILE, MODEL_FILES, Scenario

HERE = Path(__file__).resolve().parent


@dataclass(frozen=True)
class ModelCosts:
    """Cut N lies behind the first N blocks, so cut 0 sends the picture."""

    host_ms: float
    blocks: list[str]
    block_ms: list[float]
    cut_bytes: list[int]
    first_private_cut: int  # Behind the first layer with weights.

    @staticmethod
    def from_profile(profile: dict[str, Any]) -> "ModelCosts":
        blocks = profile["blocks"]
        return ModelCosts(profile["whole_ms"], [block["name"] for block in blocks], [block["time_ms"] for block in blocks],
                          [cut["bytes"] for cut in profile["cuts"]],
                          1 + next(index for index, block in enumerate(blocks) if block["parameter_bytes"] > 0))

    def cut_named(self, name: str) -> int:
        """`name` is the `cut` of `fleet status`."""
        if name in ("the input", "the output"):
            return 0 if name == "the input" else len(self.blocks)
        return self.blocks.index(name) + 1

    def is_inside(self, cut: int) -> bool:
        """Whether both machines run a part of the model, and the gateway runs more than its preprocessing."""
        return self.first_private_cut <= cut < len(self.blocks)

    def share_before(self, cut: int) -> float:
        return sum(self.block_ms[:cut]) / sum(self.block_ms)


@dataclass(frozen=True)
class Costs:
    models: dict[str, ModelCosts]
    gateway_slowdown: float
    server_slowdown: float

    def gateway_ms(self, model: str) -> float:
        return self.models[model].host_ms * self.gateway_slowdown

    def server_ms(self, model: str) -> float:
        return self.models[model].host_ms * self.server_slowdown


def measure(program: Program, scenario: Scenario, model_folder: Path, work: Path) -> Costs:
    """Leaves NAME.onnx, NAME.yaml, NAME.jpg and NAME.profile.json in `work`, for all sides."""
    shutil.copyfile(model_folder / CHARACTERS_FILE, work / CHARACTERS_FILE)
    models = {}
    for name in scenario.models:
        shutil.copyfile(model_folder / MODEL_FILES[name], work / f"{name}.onnx")
        for file in (f"{name}.yaml", f"{name}.jpg"):
            shutil.copyfile(HERE / file, work / file)
        program.run(work, "profile", f"{name}.onnx", "--input", f"{name}.jpg", "--time", "2s", "--codecs", "none",
                    "--out", f"{name}.profile.json")
        models[name] = ModelCosts.from_profile(json.loads((work / f"{name}.profile.json").read_text()))
    host_ms = models[scenario.reference_model].host_ms
    # A node cannot be faster than its host. The report states the speeds that were emulated.
    return Costs(models, max(1, scenario.gateway_ms / host_ms), max(1, scenario.server_ms / host_ms))
