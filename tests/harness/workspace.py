"""A folder and the processes that run in it, which end together: Case for unittest, and Workspace for everything else."""
import contextlib
import json
import os
import tempfile
import types
import unittest
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, Concatenate, Generic, Literal, ParamSpec, TypeVar

from .commands import Child, Completed, Program, command_line, run
from .paths import BINARY
from .services import Broker, Camera, Node, Service
from .waiting import TIMEOUT_S, Description, describe, wait_for

P = ParamSpec("P")
T = TypeVar("T")
S = TypeVar("S", bound=Service)


def write_json(path: Path, value: object) -> None:
    """Also for YAML files, since JSON is YAML."""
    path.write_text(json.dumps(value, indent=1) + "\n")


class hybridmethod(Generic[P, T]):
    """A method that gets the class as `self` when it is called on the class, as in setUpClass()."""

    def __init__(self, function: Callable[Concatenate[Any, P], T]) -> None:
        self.function = function

    def __get__(self, instance: object, owner: type) -> Callable[P, T]:
        return types.MethodType(self.function, owner if instance is None else instance)


class Launcher:
    """Commands run in `folder` with `environment`. The new_ methods do not start the service."""

    folder: Path
    environment: Mapping[str, str] = os.environ
    program: Program = BINARY
    lines: list[str]  # the output of all services, as "NAME: LINE"
    completed: list[Completed]  # the results of call() and tideline()

    @hybridmethod
    def use_folder(self, folder: Path | None = None) -> Path:
        """By default a new temporary one."""
        self.folder = folder or Path(own(self, tempfile.TemporaryDirectory()))
        self.lines, self.completed = [], []
        return self.folder

    @hybridmethod
    def call(self, *command: object, **options: Any) -> Completed:
        """run() in the folder."""
        defaults: dict[str, Any] = {"cwd": self.folder, "env": self.environment}
        self.completed.append(done := run(*command, **defaults | options))
        return done

    @hybridmethod
    def tideline(self, line: str = "", *arguments: object, program: Program | None = None, **options: Any) -> Completed:
        return self.call(*command_line(line, *arguments, program=program or self.program), **options)

    @hybridmethod
    def spawn(self, line: str = "", *arguments: object, program: Program | None = None, log: str = "", **options: Any) -> Child:
        """tideline() in the background. `log` names a new file in the folder for its standard error."""
        defaults: dict[str, Any] = {"cwd": self.folder, "env": self.environment}
        if log:
            defaults["stderr"] = own(self, (self.folder / log).open("w"))
        return own(self, Child(*command_line(line, *arguments, program=program or self.program), **defaults | options))

    @hybridmethod
    def new_service(self, name: str, command: Iterable[object], ready: str = "", **settings: Any) -> Service:
        return create(self, Service, name, command, ready, **settings)

    @hybridmethod
    def new_command(self, line: str, *arguments: object, ready: str = "", name: str = "", program: Program | None = None,
                    **settings: Any) -> Service:
        """tideline() as a service, by default named after its first word."""
        command = command_line(line, *arguments, program=program or self.program)
        return create(self, Service, name or line.split()[0], command, ready, **settings)

    @hybridmethod
    def new_node(self, name: str, *options: object, **settings: Any) -> Node:
        return create(self, Node, name, *options, **{"program": self.program, **settings})

    @hybridmethod
    def new_camera(self, protocol: Literal["http", "rtsp"], *options: object, **settings: Any) -> Camera:
        return create(self, Camera, protocol, *options, **settings)

    @hybridmethod
    def new_broker(self, *config: str, **settings: Any) -> Broker:
        return create(self, Broker, *config, **settings)

    def wait_for(self, what: Description, condition: Callable[[], T | None], timeout_s: float = TIMEOUT_S) -> T:
        """A timeout shows the last output of the services."""
        return wait_for(lambda: "\n".join([describe(what), *self.lines[-40:]]), condition, timeout_s)


class Workspace(Launcher, contextlib.ExitStack):
    """Leaving it ends its processes, and removes the folder unless that was given."""

    def __init__(self, folder: Path | None = None, program: Program = BINARY) -> None:
        super().__init__()
        self.program = program
        self.use_folder(folder)


class Case(Launcher, unittest.TestCase):
    """Call use_folder() in setUp() or setUpClass(). What `self` starts ends with the test, and what `cls` starts with the class."""


def own(owner: Any, context: contextlib.AbstractContextManager[T]) -> T:
    """Enters the context for the lifetime of a workspace, a test or a test class."""
    if isinstance(owner, contextlib.ExitStack):
        return owner.enter_context(context)
    return owner.enterContext(context) if isinstance(owner, unittest.TestCase) else owner.enterClassContext(context)


def create(owner: Launcher, kind: Callable[..., S], *arguments: object, **settings: Any) -> S:
    defaults = {"folder": owner.folder, "env": owner.environment, "log": lambda name, line: owner.lines.append(f"{name}: {line}")}
    return own(owner, contextlib.closing(kind(*arguments, **defaults | settings)))
