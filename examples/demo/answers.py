"""The answers of the unsplit models, and their comparison with those of a fleet."""
import json
import math
from pathlib import Path
from typing import Any

from program import Program

# A cut changes which operators the engine fuses, and with that the rounding.
TOLERANCE = 1e-3


def unsplit_answers(program: Program, model: str, work: Path) -> list[Any]:
    """One for each picture, in the order in which tasks send them. `measure` has filled `work`."""
    events = work / f"{model}.unsplit.jsonl"
    program.run(work, "run", f"{model}.onnx", "--input", model, "--requests", str(len(list((work / model).iterdir()))),
                "--warmup", "0", "--events", events.name)
    return [json.loads(line)["answer"] for line in events.read_text().splitlines()]


def agree(found: Any, expected: Any) -> bool:
    if isinstance(found, dict) and isinstance(expected, dict):
        return found.keys() == expected.keys() and all(agree(found[key], expected[key]) for key in found)
    if isinstance(found, list) and isinstance(expected, list):
        return len(found) == len(expected) and all(map(agree, found, expected))
    if isinstance(found, int | float) and isinstance(expected, int | float):
        return math.isclose(found, expected, rel_tol=TOLERANCE, abs_tol=TOLERANCE)
    return bool(found == expected)
