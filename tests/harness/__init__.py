"""Runs the program, and starts nodes, cameras, brokers and links, for tests and benchmarks.

A folder of scripts imports it through a symbolic link named `harness`. It needs only the standard library, so it works in every
Python that the project sets up. CONTRIBUTING.md has an example.
"""
from .addresses import free_port, own_loopback_address
from .commands import Child, Completed, frozen_costs, local_cluster, run, tideline
from .paths import BINARY, ROOT, THIRD_PARTY
from .proxy import Proxy
from .services import Broker, Camera, Node, Service
from .waiting import TIMEOUT_S, Failure, wait_for
from .workspace import Case, Workspace, write_json

__all__ = ["BINARY", "ROOT", "THIRD_PARTY", "TIMEOUT_S", "Broker", "Camera", "Case", "Child", "Completed", "Failure", "Node",
           "Proxy", "Service", "Workspace", "free_port", "frozen_costs", "local_cluster", "own_loopback_address", "run",
           "tideline", "wait_for", "write_json"]
