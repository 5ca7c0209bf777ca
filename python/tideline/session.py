"""InferenceSession: onnxruntime's interface over a model that runs in this process or on a cluster."""
import atexit
import json
import os
import tempfile
import warnings
from collections.abc import Generator, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, Self

from numpy.typing import NDArray

from . import _native
from ._arguments import Option, Path, Shapes, path_of, sample_of, seconds_of, settings_of, shapes_of
from ._arrays import Spec, Tensor, arrays_of, tensors_of
from .errors import InvalidArgumentError, UnsupportedError
from .planning import Stage
from .results import Result, _result

atexit.register(_native.flush_log)

_CPU = "CPUExecutionProvider"
_ONNX_TYPES = {"float32": "float", "float64": "double"}
_THREADS_MAX = 1024  # as `node --threads`

Providers = Sequence[str | tuple[str, Mapping[str, Any]]]


@dataclass(slots=True)
class SessionOptions:
    """The part of onnxruntime.SessionOptions that applies. Setting any other attribute raises AttributeError."""

    intra_op_num_threads: int = 0  # without a cluster; 0: one for each core


@dataclass(frozen=True)
class NodeArg:
    """An input or output. An open dimension is its name in the model, or None."""

    name: str
    type: str
    shape: list[int | str | None]


@dataclass(frozen=True)
class ModelMetadata:
    producer_name: str
    graph_name: str
    domain: str
    description: str
    graph_description: str
    version: int
    custom_metadata_map: dict[str, str]


class Switch(NamedTuple):
    """A change of the plan of a session with adapt=True."""

    at_ms: float  # since the session was created
    old: str
    new: str
    reason: str
    downtime_ms: float


def get_available_providers() -> list[str]:
    return [_CPU]


def _check_providers(providers: Providers | None, options: Sequence[Mapping[str, Any]] | None, has_cluster: bool) -> None:
    if isinstance(providers, str):
        raise InvalidArgumentError("providers must be a list of names")
    if providers and has_cluster:
        raise UnsupportedError("leave out providers: on a cluster, each node's --device chooses the hardware")
    pairs = [(provider, {}) if isinstance(provider, str) else provider for provider in providers or ()]
    if others := [name for name, _ in pairs if name != _CPU]:
        raise UnsupportedError(f"the providers {others} are not available in this process, only {_CPU}; "
                               "for an accelerator, use a cluster whose node runs with --device")
    if any(settings for _, settings in pairs) or any(options or ()):
        raise UnsupportedError(f"{_CPU} takes no provider options here")


def _threads_of(options: SessionOptions | None, has_cluster: bool) -> int:
    if options is None:
        return 0
    # onnxruntime's object does not list its configuration entries and custom operators, so they could not be refused.
    if not isinstance(options, SessionOptions):
        raise UnsupportedError("sess_options must be a tideline.SessionOptions, which has intra_op_num_threads only")
    threads = options.intra_op_num_threads
    if not 0 <= threads <= _THREADS_MAX:
        raise InvalidArgumentError(f"intra_op_num_threads must be between 0 and {_THREADS_MAX}, not {threads}")
    if threads and has_cluster:
        raise UnsupportedError("leave out intra_op_num_threads: on a cluster, each node's --threads decides")
    return threads


class InferenceSession:
    """A model that is ready for requests. Thread-safe; a forked process must create its own.

    The positional arguments are onnxruntime's. Without `cluster` the model runs in this process. The other keywords are the
    options of docs/reference/commands.md, such as cuts="Conv_44", adapt=True or then="plates.onnx". `sample` is the
    --input of `tideline run`, and plain times are seconds.
    """

    def __init__(self, path_or_bytes: Path | bytes, sess_options: SessionOptions | None = None,
                 providers: Providers | None = None, provider_options: Sequence[Mapping[str, Any]] | None = None, *,
                 cluster: Path | None = None, trust: Path | None = None, config: Path | None = None,
                 sample: Path | None = None, shapes: Shapes | None = None, plan: Path | None = None,
                 cuts: str | Iterable[int | str] = (), codecs: str | Iterable[str] = (), profiles: Path | Iterable[Path] = (),
                 profile_time: float | str | None = None, tiles: str | None = None, keep_on_source: int | str | None = None,
                 adapt: bool | None = None, timeout: float | str = 30, input: Path | None = None,
                 open_to: str | Iterable[str] = (), **task_options: Option) -> None:
        _check_providers(providers, provider_options, cluster is not None)
        self._timeout = seconds_of("timeout", timeout)
        options = _native.Options()
        options.threads = _threads_of(sess_options, cluster is not None)
        options.cluster = path_of("cluster", cluster)
        options.trust = path_of("trust", trust)
        options.open_to = [open_to] if isinstance(open_to, str) else list(open_to)
        options.config = path_of("config", config)
        options.sample = path_of("sample", sample_of(sample, input))
        options.shapes = shapes_of(shapes)
        options.settings = settings_of({
            "plan": plan, "cuts": cuts, "codecs": codecs, "profiles": profiles, "profile_time": profile_time, "tiles": tiles,
            "keep_on_source": keep_on_source, "adapt": adapt, **task_options})

        if isinstance(path_or_bytes, bytes):
            # In a folder of its own, where the model can name no other file as external data.
            with tempfile.TemporaryDirectory(prefix="tideline-") as folder:
                options.model = os.path.join(folder, "model.onnx")
                with open(options.model, "wb") as file:
                    file.write(path_or_bytes)
                self._open(options)
        else:
            path = path_of("the model", path_or_bytes)
            options.model = "./-" if path == "-" else path  # a file, as in onnxruntime, not standard input
            self._open(options)

    def _open(self, options: _native.Options) -> None:
        session, self._metadata, self._dimensions = _native.Session.open(options, self._timeout * 1000)
        self._opened: _native.Session | None = session
        self._inputs = [Spec(name, dtype, shape, shape == [-1] and not options.config and not self._dimensions.get(name))
                        for name, dtype, shape in session.inputs()]
        self._required = [name for name, _, _ in session.required_inputs()]
        self._outputs = [Spec(*spec) for spec in session.outputs()]
        for note in session.notes():
            warnings.warn(note, RuntimeWarning, stacklevel=3)

    @property
    def _session(self) -> _native.Session:
        if (session := self._opened) is None:
            raise InvalidArgumentError("the session is closed")
        return session

    def _describe(self, spec: Spec) -> NodeArg:
        sizes = spec.shape or []
        names = self._dimensions.get(spec.name, [])
        if len(names) != len(sizes):
            names = [""] * len(sizes)
        shape: list[int | str | None] = [size if size >= 0 else name or None for size, name in zip(sizes, names)]
        return NodeArg(spec.name, f"tensor({_ONNX_TYPES.get(spec.dtype, spec.dtype)})", shape)

    def _tensors(self, feed: Mapping[str, Any]) -> list[Tensor]:
        if isinstance(feed, Mapping) and set(feed) == set(self._required):
            return tensors_of([spec for spec in self._inputs if spec.name in feed], feed)
        return tensors_of(self._inputs, feed)

    def _positions(self, output_names: Sequence[str] | None) -> list[int]:
        names = [spec.name for spec in self._outputs]
        if isinstance(output_names, str):
            raise InvalidArgumentError("output_names must be a list of names, or None for all")
        if unknown := [name for name in output_names or () if name not in names]:
            raise InvalidArgumentError(f"unknown outputs {unknown}; the model has {names}")
        return [names.index(name) for name in output_names or names]

    def get_inputs(self) -> list[NodeArg]:
        return [self._describe(spec) for spec in self._inputs]

    def get_outputs(self) -> list[NodeArg]:
        return [self._describe(spec) for spec in self._outputs]

    def get_modelmeta(self) -> ModelMetadata:
        return ModelMetadata(*self._metadata)

    def get_providers(self) -> list[str]:
        """Of this process. On a cluster, `tideline status` shows the nodes' devices."""
        return get_available_providers()

    def run(self, output_names: Sequence[str] | None, input_feed: Mapping[str, Any], run_options: None = None, *,
            timeout: float | str | None = None) -> list[NDArray[Any]]:
        """Returns the named outputs, or all. An image input (`config` with an input section) takes the file's bytes."""
        if run_options is not None:
            raise UnsupportedError("run_options are not supported; use timeout= to limit a request")
        positions = self._positions(output_names)
        seconds = self._timeout if timeout is None else seconds_of("timeout", timeout)
        return arrays_of(self._session.run(self._tensors(input_feed), seconds * 1000), positions)

    def predict(self, input_feed: Mapping[str, Any] | bytes, *, timeout: float | str | None = None) -> Result:
        """As run(), but returns boxes, classes, text or values, as `config` describes them. Bytes are the model's only input."""
        names = self._required or [spec.name for spec in self._inputs]
        feed = {names[0]: input_feed} if isinstance(input_feed, bytes) else input_feed
        seconds = self._timeout if timeout is None else seconds_of("timeout", timeout)
        return _result(json.loads(self._session.predict(self._tensors(feed), seconds * 1000)))

    def reset_state(self) -> None:
        """The next run() starts from the initial `state` of `config`. Each stream() has a state of its own."""
        self._session.reset_state()

    def stream(self, output_names: Sequence[str] | None, input_feeds: Iterable[Mapping[str, Any]], *,
               in_flight: int = 4) -> Generator[list[NDArray[Any]], None, None]:
        """Yields run()'s result for each feed, in order, with up to `in_flight` requests running at once.

        `input_feeds` is read on the calling thread, and its arrays are copied at once. An error is raised after the results
        that precede it, and ends the stream. Closing the generator cancels the requests in flight.
        """
        if not 1 <= in_flight <= _native.IN_FLIGHT_MAX:
            raise InvalidArgumentError(f"in_flight must be between 1 and {_native.IN_FLIGHT_MAX}, not {in_flight}")
        return self._stream(self._positions(output_names), input_feeds, in_flight)

    def _stream(self, positions: list[int], input_feeds: Iterable[Mapping[str, Any]],
                in_flight: int) -> Generator[list[NDArray[Any]], None, None]:
        feeds = iter(input_feeds)
        stream = self._session.stream(in_flight)
        pending = 0
        has_ended = False
        failure: Exception | None = None
        try:
            while pending or not has_ended:
                if pending and (tensors := stream.take(has_ended or pending == in_flight)) is not None:
                    pending -= 1
                    yield arrays_of(tensors, positions)
                    continue
                try:
                    stream.put(self._tensors(next(feeds)))
                    pending += 1
                except StopIteration:
                    has_ended = True
                except Exception as error:
                    has_ended, failure = True, error
        finally:
            stream.close()
        if failure is not None:
            raise failure

    @property
    def placement(self) -> list[Stage]:
        """Of the first plan; empty without a cluster."""
        return [Stage(*stage) for stage in self._session.placement()]

    @property
    def model_hash(self) -> str:
        """Names the weights, labels and settings that were loaded, as `model_hash` does in events."""
        return self._session.model_hash()

    @property
    def route(self) -> str:
        """The first plan as `tideline plan` words it; empty without a cluster."""
        return self._session.route()

    @property
    def predicted_ms(self) -> float | None:
        """The first plan's latency; None without profiles."""
        return self._session.predicted_ms()

    @property
    def switches(self) -> list[Switch]:
        return [Switch(*switch) for switch in self._session.switches()]

    def close(self) -> None:
        """Releases the model and the connections once the running requests and streams have ended."""
        self._opened = None
        _native.flush_log()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
