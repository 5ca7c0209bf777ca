"""Plans without running: `tideline plan` as a function."""
import json
import warnings
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from . import _native
from ._arguments import Path, Shapes, path_of, sample_of, settings_of, shapes_of, texts_of
from .errors import InvalidArgumentError


class Stage(NamedTuple):
    """The blocks that one node runs, both ends included."""

    node: str
    first_block: int
    last_block: int


@dataclass(frozen=True)
class Candidate:
    """A placement and the predicted cost of one request."""

    name: str
    description: str
    stages: list[Stage]
    latency_ms: float
    energy_j: float
    period_ms: float
    upload_bytes: float
    accuracy: float
    why_not: str  # the limits that it breaks; empty if it is feasible


@dataclass(frozen=True)
class Plan:
    best: Candidate
    others: list[Candidate]
    verdict: str
    changes: list[str]  # what would have to change for another candidate to win
    details: dict[str, Any] = field(repr=False)  # what `tideline plan -o json` prints


def _candidate(fields: "_native._Candidate") -> Candidate:
    name, description, stages, costs, why_not = fields
    return Candidate(name, description, [Stage(*stage) for stage in stages], *costs, why_not)


def plan(model: Path | None = None, *, cluster: Path | None = None, table: Path | None = None, config: Path | None = None,
         shapes: Shapes | None = None, sample: Path | None = None, profiles: Path | Iterable[Path] = (),
         objective: Literal["latency", "energy", "period", "upload", "accuracy"] = "latency",
         limits: str | Iterable[str] = (), planner: str = "auto", tolerance: float | None = None,
         keep_on_source: int | str | None = None, input: Path | None = None, source: str | None = None) -> Plan:
    """Places a model on a cluster, or plans from a table of measured times. Contacts no node.

    `profiles` are FILE or NODE=FILE; without any, those that commands have kept beside `cluster` are used, or else the model is
    measured on this machine. `limits` are as `--limit` takes them, such as "latency=200ms". Raises InfeasibleError if no plan
    meets them. `shapes` and `sample` are as in InferenceSession;
    a RuntimeWarning names the sizes that were assumed for open dimensions.
    """
    sample = sample_of(sample, input)
    profile_files = texts_of("profiles", profiles)
    if table is not None and (model is not None or config is not None or profile_files):
        raise InvalidArgumentError("a table has its own times: leave out model, config and profiles")
    if model is None and (shapes or sample is not None):
        raise InvalidArgumentError("shapes and sample need a model")
    if table is not None and tolerance is not None:
        raise InvalidArgumentError("tolerance needs a model: a table states the accuracy loss of its own codecs")
    settings = settings_of({"objective": objective, "limits": limits, "planner": planner, "tolerance": tolerance,
                            "keep_on_source": keep_on_source, "source": source})
    best, others, verdict, changes, details, note = _native.plan(
        path_of("model", model), path_of("cluster", cluster), path_of("table", table), path_of("config", config),
        shapes_of(shapes), path_of("sample", sample), profile_files, settings)
    if note:
        warnings.warn(note, RuntimeWarning, stacklevel=2)
    return Plan(_candidate(best), [_candidate(other) for other in others], verdict, changes, json.loads(details))
