"""A machine of the test cluster with a real kubelet, containerd and runc. They run in a guest, because they change cgroups and
kernel settings. Its only link is a tap device in the test's network namespace."""
import shutil
import sys

from control_plane import PROGRAMS
from harness import ROOT, run, write_json
from surroundings import HOSTS

sys.path.append(str(ROOT / "tests/services"))
from guest import Guest, image  # noqa: E402

PACKAGES = ["busybox-static", "containerd", "containernetworking-plugins", "dbus", "dnsmasq-base"]
# Reserved for benchmarks (RFC 2544).
ROUTER, ADDRESS, POD_ADDRESSES = "198.19.0.1", "198.19.0.2", "198.19.1.0/24"
IMAGE, SANDBOX_IMAGE = "localhost/tideline:latest", "localhost/sandbox:test"

KUBELET = {"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "cgroupDriver": "systemd",
           "clusterDNS": [ADDRESS], "clusterDomain": "cluster.local", "enableServer": False,
           # How soon an updated Secret reaches a pod. The default is a minute.
           "syncFrequency": "10s"}
NETWORK = {"cniVersion": "1.0.0", "name": "pods",
           "plugins": [{"type": "bridge", "isDefaultGateway": True, "ipam": {"type": "host-local", "subnet": POD_ADDRESSES}}]}
CONTAINERD = f"""version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{SANDBOX_IMAGE}"
cni.bin_dir = "/usr/lib/cni"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options.SystemdCgroup = true
"""


def disk():
    """Building it downloads packages, so the first call must come before control_plane.enter_namespaces()."""
    return image("kubelet", PACKAGES)


class Machine(Guest):
    """Entering it boots the guest, imports the OCI archive, whose image is named IMAGE, and starts the kubelet."""

    def __init__(self, cluster, name, archive):
        super().__init__(disk(), cluster.folder / name, "3G",
                         ["-netdev", "tap,id=link,ifname=guest,script=no,downscript=no",
                          "-device", "virtio-net-pci,netdev=link,romfile="])
        self.name = name
        self.files.mkdir()
        shutil.copy(archive, self.files / "image.tar")
        shutil.copy(PROGRAMS / "kubelet", self.files)
        (self.files / "kubeconfig").write_text(cluster.control.kubectl("config", "view", "--flatten"))
        write_json(self.files / "kubelet.json", KUBELET)
        write_json(self.files / "pods.conflist", NETWORK)
        (self.files / "config.toml").write_text(CONTAINERD)

    def boot(self):
        run("ip", "-batch", "-", input=f"tuntap add guest mode tap\naddress add {ROUTER}/24 dev guest\nlink set guest up\n"
                                       f"route add {POD_ADDRESSES} via {ADDRESS}\n")
        super().boot()
        self.connect()
        self.start_containerd()
        self.import_images()
        self.start_kubelet()

    def connect(self):
        """dnsmasq stands in for the cluster's DNS."""
        records = " ".join(f"--host-record={name},{address}" for name, address in HOSTS.items())
        self.run(f"""modprobe -a virtio_pci virtio_net
                     ip address add {ADDRESS}/24 dev eth0
                     ip link set eth0 up
                     ip route add default via {ROUTER}
                     systemd-run --unit dns dnsmasq --keep-in-foreground --no-resolv --local=/#/ {records}""")

    def start_containerd(self):
        self.run("""install -D /mnt/pods.conflist /etc/cni/net.d/pods.conflist
                    cp /mnt/config.toml /etc/containerd
                    systemctl restart containerd""")

    def import_images(self):
        """The sandbox's image only has to sleep."""
        self.run(f"""cd "$(mktemp -d)"
                     tar -cf layer.tar -C /bin busybox
                     digest=$(sha256sum layer.tar | cut -d' ' -f1)
                     echo '{{"architecture": "amd64", "os": "linux", "config": {{"Entrypoint": ["/busybox", "sleep", "inf"]}},
                            "rootfs": {{"type": "layers", "diff_ids": ["sha256:'$digest'"]}}}}' >config.json
                     echo '[{{"Config": "config.json", "RepoTags": ["{SANDBOX_IMAGE}"], "Layers": ["layer.tar"]}}]' >manifest.json
                     tar -c * | ctr --namespace k8s.io images import -
                     ctr --namespace k8s.io images import /mnt/image.tar""")

    def start_kubelet(self):
        self.run("systemd-run --unit kubelet /mnt/kubelet --config /mnt/kubelet.json --kubeconfig /mnt/kubeconfig "
                 f"--hostname-override {self.name} --node-ip {ADDRESS}")
