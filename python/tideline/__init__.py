"""Runs ONNX models in this process or split over a cluster, with onnxruntime's interface.

    session = tideline.InferenceSession("model.onnx", cluster="cluster.yaml")
    outputs = session.run(None, {"x": array})
"""
from .errors import (
    CancelledError,
    CorruptError,
    DeadlineExceededError,
    DisconnectedError,
    Error,
    FilePlace,
    InfeasibleError,
    InternalError,
    InvalidArgumentError,
    NotFoundError,
    OverloadedError,
    PermissionDeniedError,
    UnauthenticatedError,
    UnsupportedError,
)
from ._native import __version__
from .planning import Candidate, Plan, Stage, plan
from .results import Box, Class, Result
from .session import InferenceSession, ModelMetadata, NodeArg, SessionOptions, Switch, get_available_providers

__all__ = [
    "CancelledError", "Candidate", "CorruptError", "DeadlineExceededError", "DisconnectedError", "Error", "InfeasibleError",
    "InferenceSession", "InternalError", "InvalidArgumentError", "ModelMetadata", "NodeArg", "NotFoundError", "OverloadedError",
    "PermissionDeniedError", "Plan", "SessionOptions", "Stage", "Switch", "UnauthenticatedError", "UnsupportedError",
    "Box", "Class", "FilePlace", "Result", "__version__", "get_available_providers", "plan",
]
