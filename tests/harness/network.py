"""A small internet in network namespaces: a public server, and sites behind masquerading routers.

The namespaces have no names and no link to this machine's network. They end with the test and its processes.
"""
import contextlib
import ctypes
import os
import pathlib
import subprocess
from collections.abc import Iterator

CLONE_NEWNET = 0x40000000
SERVER = "203.0.113.10"
# The same at every site, as with real routers.
GATEWAY = "192.168.1.2"
ROUTER = "192.168.1.1"
# Packets of a connection that the router has forgotten are dropped without a reset, which is the harder case.
RULES = """
table ip router {
  chain postrouting { type nat hook postrouting priority srcnat; oifname "wan" masquerade fully-random; }
  chain forward {
    type filter hook forward priority filter; policy drop;
    ct state established,related accept
    iifname "lan" ct state new accept
  }
  chain input { type filter hook input priority filter; iifname "wan" drop; }
}
"""
LIBC = ctypes.CDLL(None, use_errno=True)


def check(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


@contextlib.contextmanager
def returning() -> Iterator[None]:
    """Returns this thread to its present namespace afterwards."""
    with open("/proc/thread-self/ns/net", "rb") as present:
        try:
            yield
        finally:
            check(LIBC.setns(present.fileno(), CLONE_NEWNET))


class Host:
    """A namespace. Raises OSError if the kernel or the container denies it."""

    def __init__(self) -> None:
        with returning():
            check(LIBC.unshare(CLONE_NEWNET))
            self.descriptor = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        self.run("ip link set lo up")

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Sockets, threads and processes that are created meanwhile stay in this namespace."""
        with returning():
            check(LIBC.setns(self.descriptor, CLONE_NEWNET))
            yield

    def run(self, command: str, text: str = "") -> str:
        environment = {**os.environ, "PATH": os.environ["PATH"] + ":/usr/sbin"}
        with self.entered():
            return subprocess.run(command.split(), input=text, env=environment, capture_output=True, text=True, check=True).stdout

    def connect(self, name: str, other: "Host", other_name: str) -> None:
        self.run(f"ip link add name {name} type veth peer name {other_name} netns /proc/{os.getpid()}/fd/{other.descriptor}")
        self.run(f"ip link set {name} up")
        other.run(f"ip link set {other_name} up")


class Router(Host):
    """`inside` is the machine behind it."""

    def __init__(self, internet: "Internet", address: str) -> None:
        super().__init__()
        self.address, self.inside = address, Host()
        internet.attach(self, address)
        self.connect("lan", self.inside, "eth0")
        self.run(f"ip address add {ROUTER}/24 dev lan")
        self.inside.run(f"ip address add {GATEWAY}/24 dev eth0")
        self.inside.run(f"ip route add default via {ROUTER}")
        self.run("nft -f -", RULES)
        with self.entered():
            pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
            pathlib.Path("/proc/sys/net/netfilter/nf_conntrack_tcp_loose").write_text("0")

    def mappings(self) -> list[str]:
        """Of established connections, by their port on the inside."""
        lines = self.run("conntrack -L -p tcp --state ESTABLISHED").splitlines()
        return [next(word for word in line.split() if word.startswith("sport=")) for line in lines]

    def flush(self) -> None:
        self.run("conntrack -F")

    def renumber(self, address: str) -> None:
        """A new lease from the provider. The kernel forgets the mappings of the old address."""
        self.run(f"ip address del {self.address}/24 dev wan")
        self.run(f"ip address add {address}/24 dev wan")
        self.address = address


class Internet(Host):
    def __init__(self) -> None:
        super().__init__()
        self.ports = 0
        self.run("ip link add name switch type bridge")
        self.run("ip link set switch up")
        self.server = Host()
        self.attach(self.server, SERVER)

    def attach(self, host: Host, address: str) -> None:
        self.ports += 1
        self.connect(f"port{self.ports}", host, "wan")
        self.run(f"ip link set port{self.ports} master switch")
        host.run(f"ip address add {address}/24 dev wan")
