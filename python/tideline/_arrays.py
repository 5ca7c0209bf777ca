"""Conversion between NumPy arrays and the library's tensors."""
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from .errors import InvalidArgumentError, UnsupportedError

Tensor = tuple[str, str, list[int], NDArray[np.uint8]]


class Spec(NamedTuple):
    name: str
    dtype: str
    shape: list[int] | None  # -1: an open dimension; None: an open rank
    is_rank_assumed: bool = False  # the library takes an input without a declared rank for a vector


def numpy_type(name: str, dtype: str) -> np.dtype[Any]:
    try:
        return np.dtype(dtype)
    except TypeError:
        raise UnsupportedError(f"'{name}' has the type {dtype}, which NumPy lacks: import ml_dtypes first") from None


def array_of(spec: Spec, value: object) -> NDArray[Any]:
    """As in onnxruntime, lists are converted to the input's type and arrays are not."""
    if isinstance(value, (bytes, bytearray)):
        return np.frombuffer(value, np.uint8)
    if isinstance(value, (list, tuple)):
        dtype = numpy_type(spec.name, spec.dtype)
        try:
            return np.array(value, dtype)
        except (TypeError, ValueError, OverflowError) as error:
            raise InvalidArgumentError(f"input '{spec.name}': the list is no array of {spec.dtype}: {error}") from None
    if isinstance(value, memoryview) or hasattr(value, "__array__"):
        return np.asarray(value)
    raise InvalidArgumentError(f"input '{spec.name}': expected an array or a list, got {type(value).__name__}")


def packed_strings(name: str, array: NDArray[Any]) -> NDArray[np.uint8]:
    """Each element as a 32-bit length and its bytes."""
    data = bytearray()
    for element in array.flat:
        if not isinstance(element, (str, bytes)):
            raise InvalidArgumentError(f"input '{name}': expected strings, got {type(element).__name__}")
        encoded = element.encode(errors="surrogateescape") if isinstance(element, str) else element
        data += len(encoded).to_bytes(4, "little") + encoded
    return np.frombuffer(data, np.uint8)


def unpacked_strings(data: NDArray[np.uint8]) -> NDArray[Any]:
    packed, strings, end = data.tobytes(), [], 0
    while end < len(packed):
        start = end + 4
        end = start + int.from_bytes(packed[end:start], "little")
        strings.append(packed[start:end].decode(errors="surrogateescape"))
    return np.array(strings, object)


def tensor_of(spec: Spec, value: object) -> Tensor:
    is_text = spec.dtype == "string"
    array = np.asarray(value, object) if is_text else array_of(spec, value)
    if not is_text and array.dtype.name != spec.dtype:
        raise InvalidArgumentError(f"input '{spec.name}': expected {spec.dtype}, got {array.dtype.name}")
    if spec.is_rank_assumed and array.ndim != 1:
        remedy = f"shapes={ {spec.name: [None] * array.ndim} }" if array.ndim else "a model that declares it as a scalar"
        raise InvalidArgumentError(f"input '{spec.name}': the model declares no rank; for the shape {list(array.shape)}, "
                                   f"create the session with {remedy}")
    if spec.shape is not None and (array.ndim != len(spec.shape)
                                   or any(0 <= wanted != given for wanted, given in zip(spec.shape, array.shape))):
        wanted_shape = ", ".join("?" if size < 0 else str(size) for size in spec.shape)
        raise InvalidArgumentError(f"input '{spec.name}': expected the shape [{wanted_shape}], got {list(array.shape)}")
    if is_text:
        return spec.name, spec.dtype, list(array.shape), packed_strings(spec.name, array)
    flat = np.ascontiguousarray(array, array.dtype.newbyteorder("=")).reshape(-1)
    return spec.name, spec.dtype, list(array.shape), flat.view(np.uint8)


def tensors_of(specs: Sequence[Spec], feed: Mapping[str, object]) -> list[Tensor]:
    if not isinstance(feed, Mapping):
        raise InvalidArgumentError(f"expected a dict from input names to arrays, got {type(feed).__name__}")
    names = [spec.name for spec in specs]
    if unknown := [name for name in feed if name not in names]:
        raise InvalidArgumentError(f"unknown inputs {unknown}; the model takes {names}")
    if missing := [name for name in names if name not in feed]:
        raise InvalidArgumentError(f"missing inputs {missing}; the model takes {names}")
    return [tensor_of(spec, feed[spec.name]) for spec in specs]


def arrays_of(tensors: Sequence[Tensor], positions: Sequence[int]) -> list[NDArray[Any]]:
    chosen = (tensors[position] for position in positions)
    return [(unpacked_strings(data) if dtype == "string" else data.view(numpy_type(name, dtype))).reshape(shape)
            for name, dtype, shape, data in chosen]
