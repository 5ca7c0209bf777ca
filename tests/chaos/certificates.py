"""Certificates that are due for renewal at a chosen time, and Python's TLS as an independent peer."""
import glob
import os
import socket
import ssl
import subprocess

# A certificate of one hour is backdated by six minutes, and renewed when a third of both is left.
LIFETIME, RENEWED_AFTER_S = "1h", 2280


def shifted_clock(seconds):
    """The environment of a process whose time of day is off by so much."""
    (library,) = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    return {**os.environ, "LD_PRELOAD": library, "FAKETIME": f"{round(seconds):+d}", "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_FORCE_MONOTONIC_FIX": "0", "NO_FAKE_STAT": "1"}


def due_in(seconds):
    """The environment for `trust issue --valid LIFETIME`. The certificate stays valid for 22 minutes after it is due."""
    return shifted_clock(min(0, seconds - RENEWED_AFTER_S))


def stored_serial(folder):
    done = subprocess.run(["openssl", "x509", "-noout", "-serial", "-in", folder / "certificate.pem"], capture_output=True,
                          text=True, timeout=60, check=True)
    return done.stdout.strip().removeprefix("serial=")


def connect(address, authority, folder=None):
    """With the certificate of `folder`, if there is one."""
    context = ssl.create_default_context(cafile=authority)
    context.check_hostname = False
    if folder:
        context.load_cert_chain(folder / "certificate.pem", folder / "key.pem")
    host, port = address.rsplit(":", 1)
    return context.wrap_socket(socket.create_connection((host, int(port)), timeout=60))


def served_serial(address, folder):
    with connect(address, folder / "authority.pem", folder) as connection:
        return connection.getpeercert()["serialNumber"]
