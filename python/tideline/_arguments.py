"""Checks of arguments that sessions and plan() share."""
import math
import os
from collections.abc import Iterable, Mapping, Sequence

from . import _native
from .errors import InvalidArgumentError

Path = str | os.PathLike[str]
Shapes = Mapping[str, Sequence[int | None]]  # None: the dimension stays open
Option = bool | float | Path | Iterable[int | Path] | None


def path_of(name: str, value: Path | None) -> str:
    """The library takes an empty path for none, so an empty `cluster` or `trust` must not pass as such."""
    if value is None:
        return ""
    path = os.fsdecode(value)
    if not path or "\0" in path:
        raise InvalidArgumentError(f"{name} must be a path or None, not {path!r}")
    return path


def texts_of(name: str, values: Path | Iterable[Path]) -> list[str]:
    return [path_of(name, value) for value in ([values] if isinstance(values, (str, os.PathLike)) else values)]


def shapes_of(shapes: Shapes | None) -> list[str]:
    return [f"{name}={','.join('?' if size is None else str(size) for size in shape)}" for name, shape in (shapes or {}).items()]


def sample_of(sample: Path | None, alias: Path | None) -> Path | None:
    if sample is not None and alias is not None:
        raise InvalidArgumentError("input is another name for sample: give only one")
    return alias if sample is None else sample


def settings_of(options: Mapping[str, Option]) -> list[tuple[str, str]]:
    """As text, which the library's table of options reads and checks."""
    settings = []
    for name, given in options.items():
        if not _native.has_option(name):
            raise TypeError(f"unexpected keyword argument {name!r}")
        for value in given if isinstance(given, Iterable) and not isinstance(given, (str, bytes)) else [given]:
            if isinstance(value, (str, bytes, os.PathLike)):
                text = os.fsdecode(value)
                settings.append((name, "" if (name, text) == ("keep_on_source", "") else path_of(name, text)))
            elif value is not None:
                settings.append((name, str(value).lower()))
    return settings


def seconds_of(name: str, value: float | str) -> float:
    if isinstance(value, str):
        value = _native.seconds(name, value)
    if not (math.isfinite(value) and value > 0):
        raise InvalidArgumentError(f"{name} must be a positive number of seconds, not {value!r}")
    return float(value)
