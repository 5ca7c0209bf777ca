#!/usr/bin/env python3
"""Each finding of `tideline doctor` comes from a real fault of real nodes on loopback."""
import contextlib
import glob
import json
import socket
import subprocess
import threading
import time
import unittest

from harness import BINARY, Case

FAKETIME = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0]


def with_clock(offset):
    """A prefix for a command whose wall clock is off."""
    return ["env", f"LD_PRELOAD={FAKETIME}", f"FAKETIME={offset}", "FAKETIME_DONT_FAKE_MONOTONIC=1",
            "FAKETIME_FORCE_MONOTONIC_FIX=0", "ASAN_OPTIONS=verify_asan_link_order=0"]


class Doctor(Case):
    def setUp(self):
        self.use_folder()
        self.nodes, self.links, self.services = {}, [], {}

    def node(self, name, *options, prefix=(), host="127.0.0.1"):
        self.services[name] = self.new_node(name, *options, listen=f"{host}:0", store=f"{name}.store", program=[*prefix, BINARY])
        self.declare(name, self.services[name].start().address)

    def declare(self, name, address, **keys):
        self.nodes[name] = {"name": name, "tier": "edge", "address": address, **keys}

    def closed_port(self):
        """An address that refuses connections, and that nobody else can take."""
        reserved = self.enterContext(socket.socket())
        reserved.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{reserved.getsockname()[1]}"

    def link(self, start, end, **keys):
        self.links.append({"from": start, "to": end, "bandwidth": "1Mbit/s", "rtt": "10s", **keys})

    def issue(self, name, role, *options, authority="authority", out=None, prefix=()):
        if not (self.folder / authority).exists():
            self.tideline("trust", "init", authority, program=[*with_clock("-400d"), BINARY])
        self.tideline("trust", "issue", authority, name, "--role", role, "--out", out or name, *options,
                      program=[*prefix, BINARY])
        return ["--trust", out or name]

    def write_cluster(self):
        cluster = {"version": 2, "nodes": list(self.nodes.values()), "links": self.links}
        (self.folder / "site.yaml").write_text(json.dumps(cluster))

    def doctor(self, exit_code, *options, prefix=()):
        """The findings by subject and check, as "SEVERITY: MESSAGE; FIX". This machine's own disk may be low."""
        self.write_cluster()
        self.report = self.tideline("doctor", "site.yaml", "-o", "json", *options, program=[*prefix, BINARY],
                                    exit_code=exit_code).json()
        self.assertEqual(self.report["ok"], exit_code == 0)
        findings = {}
        for found in self.report["findings"]:
            self.assertTrue(found["fix"], found)
            if found["check"] != "disk" or found["subject"] in ("full", "low"):
                key = found["subject"], found["check"]
                findings[key] = findings.get(key, "") + f"{found['severity']}: {found['message']}; {found['fix']}\n"
        return findings

    def assert_findings(self, findings, expected):
        findings.pop(("all links", "link"), None)
        self.assertEqual(set(findings), set(expected), findings)
        for key, pattern in expected.items():
            self.assertRegex(findings[key], pattern)

    def test_a_healthy_site(self):
        for name in ("gateway", "server"):
            self.node(name, *self.issue(name, "node"))
        self.link("gateway", "server")
        observer = self.issue("monitor", "observer")
        findings = self.doctor(0, *observer)
        self.assertIn("not measured: an observer", findings["all links", "link"])
        self.assert_findings(findings, {})
        self.assertEqual((self.report["links"][0]["up"], self.report["links"][0]["rtt_ms"]), (True, None))
        for node in self.report["nodes"]:
            end = subprocess.run(["openssl", "x509", "-noout", "-enddate", "-dateopt", "iso_8601", "-in", "certificate.pem"],
                                 cwd=self.folder / node["name"], capture_output=True, text=True, check=True).stdout
            self.assertIn(time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(node["certificate_expiry_unix_s"])), end)
            self.assertGreater(node["disk_free_bytes"], 0)
        self.assertRegex(self.tideline("doctor", "site.yaml", *observer).stdout, r"server +directly")
        self.assertIn("--trust", self.doctor(6)["server", "certificate"])

    def test_certificates_of_nodes(self):
        self.node("gateway", *self.issue("gateway", "node"))
        self.node("foreign", *self.issue("foreign", "node", authority="other"))
        self.node("late", *self.issue("late", "node", "--valid", "20d", prefix=with_clock("-18d")))
        # It lives at the time when its certificate was valid.
        self.node("expired", *self.issue("expired", "node", "--valid", "1d", prefix=with_clock("-9d")), prefix=with_clock("-9d"))
        self.node("revoked", *self.issue("revoked", "node"))
        self.node("impostor", *self.issue("impostor", "node"))
        self.declare("wanted", self.nodes.pop("impostor")["address"])
        self.node("plain")
        self.tideline("trust", "revoke", "authority", "revoked")
        self.assert_findings(self.doctor(6, *self.issue("admin", "caller")), {
            ("foreign", "certificate"): "error.*another authority",
            ("late", "certificate"): "warning.*expires in (2 days|48 h).*trust issue DIR late --role node",
            ("expired", "certificate"): "error.*expired on.*renew",
            ("revoked", "certificate"): "error.*revoked; replace",
            ("wanted", "certificate"): "error.*node 'impostor'.*trust issue DIR wanted",
            ("plain", "certificate"): "error.*another authority"})

    def test_a_server_with_a_callers_certificate(self):
        self.issue("server", "caller")
        address = self.closed_port().replace("127.0.0.1", "127.0.0.2")
        self.new_service("server", ["openssl", "s_server", "-accept", address, "-cert", "server/certificate.pem", "-key",
                                    "server/key.pem"], "ACCEPT").start(has_input=True)
        self.declare("server", address)
        self.assertRegex(self.doctor(6, *self.issue("admin", "caller"))["server", "certificate"], "TLS server|caller 'server'")

    def test_our_own_certificate(self):
        self.node("gateway", *self.issue("gateway", "node"))
        soon = self.issue("soon", "caller", "--valid", "90d", prefix=with_clock("-80d"))
        self.assert_findings(self.doctor(0, *soon), {("this machine", "certificate"): "warning.*expires in 10 days.*--out soon"})
        over = self.issue("over", "caller", "--valid", "1d", prefix=with_clock("-9d"))
        self.assert_findings(self.doctor(6, *over), {("this machine", "certificate"): "error.*expired on",
                                                     ("gateway", "certificate"): "this machine first"})

    def test_a_link_between_nodes_that_reject_each_other(self):
        self.node("server", *self.issue("server", "node"))
        admin = self.issue("admin", "caller")
        self.tideline("trust", "revoke", "authority", "server")
        # Only the gateway has the new revocation list.
        self.node("gateway", *self.issue("gateway", "node"))
        self.link("gateway", "server")
        self.assert_findings(self.doctor(6, *admin), {("gateway -> server", "certificate"): "error.*log of 'gateway'"})

    def test_clocks(self):
        self.node("right")
        self.node("ahead", prefix=with_clock("+3h"))
        self.node("behind", prefix=with_clock("-20d"))
        # Its status travels through another node.
        self.link("right", "behind", address=self.nodes["behind"]["address"])
        self.nodes["behind"]["address"] = self.closed_port()
        self.assert_findings(self.doctor(8, "--no-links"), {("ahead", "clock"): "error.* 3 h ahead.*timedatectl",
                                                            ("behind", "clock"): "error.* 20 days behind",
                                                            ("behind", "reachability"): "note: responds only through 'right'"})
        self.nodes, self.links = {"right": self.nodes["right"]}, []
        self.node("also-right")
        self.assert_findings(self.doctor(8, prefix=with_clock("+5h")), {("this machine", "clock"): "error.* 5 h ahead"})

    def test_disks(self):
        if subprocess.run(["unshare", "--mount", "mount", "-t", "tmpfs", "tmpfs", self.folder], capture_output=True,
                          check=False).returncode != 0:
            print("NOT TESTED: a full disk in `doctor` needs a mount namespace")
            self.skipTest("no mount namespaces")
        for name, size in (("full", "8m"), ("low", "500m")):
            (self.folder / f"{name}.store").mkdir()
            self.node(name, prefix=["unshare", "--mount", "sh", "-c",
                                    f'mount -t tmpfs -o size={size},mode=700 tmpfs {name}.store && exec "$@"', "sh"])
        self.assert_findings(self.doctor(8), {("full", "disk"): r"error: 8\.\d+ MB free.*--store",
                                              ("low", "disk"): "warning: 52"})

    def test_a_node_that_is_open_to_a_network(self):
        # In a namespace, so that no port opens on this machine's network.
        script = 'ip link set lo up && ip address add 192.0.2.1/32 dev lo && exec "$@"'
        prefix = ["unshare", "--net", "sh", "-c", script, "sh"]
        if subprocess.run([*prefix, "true"], capture_output=True, check=False).returncode != 0:
            print("NOT TESTED: an open node beyond loopback in `doctor` needs a network namespace")
            self.skipTest("no network namespaces")
        self.node("open", "--open-to", "192.0.2.0/24", prefix=prefix, host="192.0.2.1")
        self.assert_findings(self.doctor(0, prefix=["nsenter", f"--net=/proc/{self.services['open'].process.pid}/ns/net"]),
                             {("open", "certificate"): "note: is open to 192.0.2.0/24"})

    def test_links_against_the_file(self):
        self.node("gateway", "--link", "server=rtt:30ms,bandwidth:4Mbit/s,back:4Mbit/s")
        self.node("server")
        self.link("gateway", "server", bandwidth="100Mbit/s", bandwidth_back="1kbit/s", rtt="1ms")
        found = self.doctor(8)["gateway -> server", "link"]
        self.assertRegex(found, "error: bandwidth is .* but the file says 100 Mbit/s; write `bandwidth: ")
        self.assertRegex(found, "error: rtt is .*write `rtt: ")
        self.assertRegex(found, "note: bandwidth_back is")

    def test_nodes_and_links_that_do_not_respond(self):
        self.node("gateway", "--threads", "1")
        self.nodes["gateway"]["threads"] = 4
        self.node("strict", "--allow-next", "192.0.2.9")
        self.node("server")
        self.node("other")
        self.declare("renamed", self.nodes.pop("other")["address"])
        self.declare("dead", self.closed_port())
        self.declare("hidden", self.closed_port())
        self.link("gateway", "server", address=self.closed_port())
        self.link("strict", "server")
        self.link("gateway", "dead")
        self.link("dead", "hidden")
        self.assert_findings(self.doctor(5), {
            ("gateway", "settings"): "warning.*--threads 1.*start it with --threads 4",
            ("gateway -> server", "reachability"): "error: 'server' is up, but 'gateway' cannot connect",
            ("strict -> server", "reachability"): "error.*restart 'strict' with --allow-next 127.0.0.1:",
            ("renamed", "reachability"): "error.*found 'other'",
            ("dead", "reachability"): "error.*refused.*start `tideline node --name dead",
            ("hidden", "reachability"): "error: not checked.*repair 'dead' first"})

    def test_fifty_silent_nodes_are_asked_at_once(self):
        """None of them closes its connection before all have one. Asked in turn, each would time out before the next."""
        listeners = [self.enterContext(socket.create_server(("127.0.0.1", 0))) for _ in range(50)]
        for number, listener in enumerate(listeners):
            listener.settimeout(90)
            self.declare(f"silent-{number}", f"127.0.0.1:{listener.getsockname()[1]}")
        still_waiting = []

        def hold():
            with contextlib.ExitStack() as stack:
                connections = [stack.enter_context(listener.accept()[0]) for listener in listeners]
                for connection in connections:
                    connection.recv(256, socket.MSG_WAITALL)
                    try:
                        connection.recv(1, socket.MSG_DONTWAIT)
                    except BlockingIOError:
                        still_waiting.append(connection)

        holder = threading.Thread(target=hold)
        holder.start()
        self.assertEqual(len(self.doctor(5)), 50)
        holder.join()
        self.assertGreater(len(still_waiting), 1)


if __name__ == "__main__":
    unittest.main()
