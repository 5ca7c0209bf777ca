"""One exception for each error code of the library. `code` is the `error.code` of the command's JSON output."""
from typing import ClassVar, NamedTuple


class FilePlace(NamedTuple):
    """Where in a file an error is. `line` and `column` count from 1, and are 0 if unknown; `key` is like "nodes[1].tier"."""

    file: str
    line: int
    column: int
    key: str


class Error(Exception):
    """The base of all of Tideline's exceptions."""

    code: ClassVar[str]
    reason: str | None = None
    """Tells apart errors with the same code, such as "other_version"."""
    node: str | None = None
    """The node that has refused or cannot be used."""
    fix: str | None = None
    """What to do about it. The message includes it."""
    place: FilePlace | None = None


class InvalidArgumentError(Error, ValueError):
    """An input, option or file is wrong."""

    code = "INVALID_ARGUMENT"


class NotFoundError(Error):
    """A file, node or other named thing does not exist."""

    code = "NOT_FOUND"


class UnsupportedError(Error):
    """The request is valid, but this build or a node cannot serve it."""

    code = "UNSUPPORTED"


class OverloadedError(Error):
    """A limit is reached; retry later."""

    code = "OVERLOADED"


class DisconnectedError(Error, ConnectionError):
    """A node is unreachable."""

    code = "DISCONNECTED"


class CorruptError(Error):
    """A file or message is damaged."""

    code = "CORRUPT"


class InternalError(Error):
    """A bug in Tideline."""

    code = "INTERNAL"


class DeadlineExceededError(Error, TimeoutError):
    """The request timed out."""

    code = "DEADLINE_EXCEEDED"


class CancelledError(Error):
    """The request was cancelled."""

    code = "CANCELLED"


class InfeasibleError(Error):
    """No plan meets the limits."""

    code = "INFEASIBLE"


class UnauthenticatedError(Error):
    """A certificate is missing or was not accepted."""

    code = "UNAUTHENTICATED"


class PermissionDeniedError(Error, PermissionError):
    """The certificate's role does not allow the request."""

    code = "PERMISSION_DENIED"


_BY_CODE = {kind.code: kind for kind in Error.__subclasses__()}


def _from_fields(code: str, message: str, reason: str, node: str, fix: str, place: tuple[str, int, int, str] | None) -> Error:
    error = _BY_CODE.get(code, InternalError)(message)
    error.reason, error.node, error.fix = reason or None, node or None, fix or None
    error.place = FilePlace(*place) if place else None
    return error
