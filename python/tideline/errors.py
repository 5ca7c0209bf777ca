"""One exception for each error code of the library. `code` is the `error.code` of the command's JSON output."""
from typing import ClassVar


class Error(Exception):
    """The base of all of Tideline's exceptions."""

    code: ClassVar[str]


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


def _from_code(code: str, message: str) -> Error:
    return _BY_CODE.get(code, InternalError)(message)
