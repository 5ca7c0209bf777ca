"""Loopback addresses for servers whose address must be known before they start, or must survive a restart."""
import os
import socket


def own_loopback_address() -> str:
    """One for each process, so that tests in parallel can use the same fixed ports."""
    pid = os.getpid()
    return f"127.{128 + (pid >> 16)}.{pid >> 8 & 255}.{pid & 255}"


def free_port(host: str = "127.0.0.1") -> int:
    """Another process may take it before it is used, unless `host` is own_loopback_address()."""
    with socket.create_server((host, 0)) as listener:
        return int(listener.getsockname()[1])


def split_address(address: str) -> tuple[str, int]:
    host, _, port = address.rpartition(":")
    return host, int(port)
