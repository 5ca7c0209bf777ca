"""What a model has found, with labels and in the pixels of the image."""
import math
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True)
class Class:
    number: int | None
    label: str | None
    score: float | None


@dataclass(frozen=True)
class Box(Class):
    x1: float
    y1: float
    x2: float
    y2: float
    corners: list[tuple[float, float]]  # of a text box, which may be rotated; the box encloses them
    then: "Result | None"  # of the second model
    skipped: str | None  # why the second model has no result for a box that it selected


@dataclass(frozen=True)
class Result:
    """The members that the model's kind lacks are empty."""

    boxes: list[Box]
    classes: list[Class]  # the best first
    text: str | None
    values: dict[str, float]  # the `values` of model.yaml
    alerts: list[str]  # those beyond their threshold
    batch: "list[Result]"  # of a request with several images or rows: one for each
    reasons: dict[str, dict[str, Any]] = field(default_factory=dict)  # by alert: field, check, value, low, high and text
    variant: str | None = None  # the lossy option that has answered, such as "int8"


def _number(value: float | None) -> float:
    return math.nan if value is None else value


def _box(box: dict[str, Any]) -> Box:
    corners = [(_number(x), _number(y)) for x, y in box.get("corners", [])]
    xs, ys = zip(*corners or [(_number(box[x]), _number(box[y])) for x, y in (("x1", "y1"), ("x2", "y2"))])
    skipped = box.get("then", {}).get("why")
    return Box(box.get("class"), box.get("label"), box.get("score"), min(xs), min(ys), max(xs), max(ys), corners,
               _result(box["then"]) if "then" in box and skipped is None else None, skipped)


def _result(answer: dict[str, Any]) -> Result:
    """From the `answer` of an event."""
    return Result(boxes=[_box(box) for box in answer.get("boxes", [])],
                  classes=[Class(one.get("class"), one.get("label"), one.get("score")) for one in answer.get("classes", [])],
                  text=answer.get("text"),
                  values={name: _number(value) for name, value in answer.get("values", {}).items()},
                  alerts=answer.get("alerts", []),
                  reasons=answer.get("reasons", {}),
                  variant=answer.get("variant"),
                  batch=[_result(one) for one in answer.get("pictures") or [{"classes": row} for row in answer.get("rows", [])]])
