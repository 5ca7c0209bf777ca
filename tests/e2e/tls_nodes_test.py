"""Real nodes with certificates of another authority than `tideline trust`: the openssl program, which is also the peer."""
import json
import os
import random
import subprocess
import unittest

import numpy
import onnx
from harness import Case, Proxy, wire
from onnx import numpy_helper

EC_KEY = "ec -pkeyopt ec_paramgen_curve:P-256"
CA_SETTINGS = """[ca]
default_ca = own
[own]
database = {name}.index
serial = {name}.serial
new_certs_dir = .
certificate = {name}.crt
private_key = {name}.key
default_md = sha256
default_days = 2
default_crl_days = 1
copy_extensions = copy
unique_subject = no
policy = any
[any]
commonName = optional
organizationalUnitName = optional
"""


class Tls(Case):
    @classmethod
    def setUpClass(cls):
        cls.use_folder()
        for name in ("root", "branch", "foreign"):
            (cls.folder / f"{name}.conf").write_text(CA_SETTINGS.format(name=name))
            (cls.folder / f"{name}.index").touch()
            (cls.folder / f"{name}.serial").write_text("1000\n")
        for name in ("root", "foreign"):
            cls.openssl(f"req -x509 -newkey {EC_KEY} -nodes -keyout {name}.key -out {name}.crt -subj /CN={name}")
        cls.sign("branch", "root", "-subj /CN=branch -addext basicConstraints=critical,CA:TRUE")
        # As cert-manager issues them: RSA, no common name, and the role as a URI.
        cls.issue("gateway", "-subj / -addext subjectAltName=critical,DNS:gateway,URI:urn:tideline:role:node", key="rsa:2048")
        cls.issue("server", "-subj /CN=server/OU=node -addext extendedKeyUsage=serverAuth,clientAuth")
        cls.issue("alice", "-subj /CN=alice/OU=caller -addext extendedKeyUsage=clientAuth", key="ed25519")
        cls.issue("watcher", "-subj /CN=watcher/OU=observer")
        cls.issue("revoked", "-subj /CN=revoked/OU=caller")
        cls.issue("expired", "-subj /CN=expired/OU=caller", dates="-startdate 20200101000000Z -enddate 20200201000000Z")
        cls.issue("stranger", "-subj /CN=stranger/OU=caller", authority="foreign")
        cls.issue("roleless", "-subj /CN=roleless")
        cls.issue("website", "-subj /CN=website/OU=caller -addext extendedKeyUsage=serverAuth")
        cls.openssl("ca -config branch.conf -revoke revoked.crt")
        cls.openssl("ca -config branch.conf -gencrl -out gateway/ca.crl")
        cls.nodes = {name: cls.new_node(name, "--threads", 1, "--trust", name, store=f"{name}.store",
                                        is_named=False).start().address for name in ("gateway", "server")}
        cls.plain = {name: cls.new_node(name, "--threads", 1, store=f"{name}.plain").start().address
                     for name in ("gateway", "server")}
        cls.write_cluster("site.yaml", cls.nodes)
        cls.tideline("-q zoo lenet5 -o m.onnx")
        cls.model = onnx.load(cls.folder / "m.onnx")
        shape = [size.dim_value or 1 for size in cls.model.graph.input[0].type.tensor_type.shape.dim]
        cls.input = numpy.random.default_rng(1).random(shape, dtype=numpy.float32)
        numpy.save(cls.folder / "input.npy", cls.input)

    @classmethod
    def openssl(cls, words):
        cls.call("openssl", *words.split())

    @classmethod
    def sign(cls, name, authority, request, key=EC_KEY, dates=""):
        cls.openssl(f"req -new -newkey {key} -nodes -keyout {name}.key -out {name}.csr {request}")
        cls.openssl(f"ca -batch -config {authority}.conf -in {name}.csr -out {name}.crt {dates}")

    @classmethod
    def issue(cls, name, request, authority="branch", **options):
        """A folder with the file names of a Kubernetes secret."""
        cls.sign(name, authority, request, **options)
        (cls.folder / name).mkdir()
        for file, parts in (("ca.crt", ["root.crt"]), ("tls.crt", [f"{name}.crt", f"{authority}.crt"]), ("tls.key", [f"{name}.key"])):
            (cls.folder / name / file).write_text("".join((cls.folder / part).read_text() for part in parts))

    @classmethod
    def write_cluster(cls, file, addresses):
        nodes = [{"name": name, "tier": tier, "address": address}
                 for (name, address), tier in zip(addresses.items(), ("edge", "cloud"), strict=True)]
        link = {"from": nodes[0]["name"], "to": nodes[1]["name"], "bandwidth": "100Mbit/s", "rtt": "1ms"}
        (cls.folder / file).write_text(json.dumps({"version": 2, "nodes": nodes, "links": [link]}))

    def s_client(self, holder, options=""):
        """The gateway's reply to HELLO, and what OpenSSL has printed."""
        words = f"s_client -quiet -connect {self.nodes['gateway']} -CAfile root.crt -verify_return_error -verify_hostname gateway"
        if holder:
            words += f" -cert {holder}.crt -key {holder}.key -cert_chain {'foreign' if holder == 'stranger' else 'branch'}.crt"
        with subprocess.Popen(["timeout", "60", "openssl", *f"{words} {options}".split()], cwd=self.folder, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE) as client:
            os.write(client.stdin.fileno(), wire.hello("caller"))
            reply = client.stdout.read(256)
            if reply:
                client.terminate()
            return reply, client.stderr.read().decode()

    def test_openssl_is_accepted_with_each_cipher(self):
        for cipher in ("TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"):
            reply, printed = self.s_client("alice", f"-ciphersuites {cipher}")
            self.assertEqual((reply[:8], reply[14:16], reply[40:48]), (b"TIDELINE", b"\0\0", b"\x07gateway"), printed)

    def test_openssl_is_refused_with_the_right_alert(self):
        for holder, options, alert in ((None, "", "certificate required"), ("stranger", "", "unknown ca"),
                                       ("expired", "", "certificate expired"), ("revoked", "", "certificate revoked"),
                                       ("roleless", "", "bad certificate"), ("website", "", "unsupported certificate"),
                                       ("alice", "-tls1_2", "protocol version")):
            with self.subTest(holder=holder, options=options):
                reply, printed = self.s_client(holder, options)
                self.assertEqual(reply, b"")
                self.assertIn(f"alert {alert}", printed)

    def test_every_command_reports_a_refusal_with_exit_code_6(self):
        (self.folder / "fleet.yaml").write_text(json.dumps({
            "version": 1, "cluster": "site.yaml", "models": [{"name": "m", "file": "m.onnx"}],
            "tasks": [{"name": "t", "model": "m", "source": "gateway", "rate": "1/s", "deadline": "1s"}]}))
        for command in ("status site.yaml", "run m.onnx --cluster site.yaml --cuts 2", "run m.onnx --cluster site.yaml --adapt",
                        "plan m.onnx --cluster site.yaml", "profile m.onnx --cluster site.yaml", "fleet plan fleet.yaml",
                        "fleet up fleet.yaml --page off"):
            for trust, reason in (("", "requires TLS"), ("--trust revoked", "has been revoked")):
                with self.subTest(command=command, trust=trust):
                    printed = self.tideline(f"{command} {trust}", exit_code=6).output
                    self.assertIn(reason, printed)
                    self.assertNotIn("unreachable: start it", printed)
        self.assertIn("needs role caller",
                      self.tideline("run m.onnx --cluster site.yaml --cuts 2 --trust watcher", exit_code=6).output)

    def test_a_node_must_prove_its_planned_name_on_every_hop(self):
        for addresses, reason in (({"gateway": self.nodes["server"], "server": self.nodes["gateway"]}, "found that of node"),
                                  ({"gateway": self.nodes["gateway"], "cloud": self.nodes["server"]}, "'cloud'"),
                                  (self.plain, "is from another authority"),
                                  ({"gateway": self.nodes["gateway"], "server": self.plain["server"]}, "'server'")):
            with self.subTest(addresses=addresses):
                self.write_cluster("wrong.yaml", addresses)
                self.assertIn(reason, self.tideline("run m.onnx --cluster wrong.yaml --cuts 2 --trust alice", exit_code=6).output)

    def test_a_node_does_not_start_with_the_wrong_certificate(self):
        for words, exit_code, reason in (("--trust alice", 6, "--role node"), ("--trust server --name other", 6, "is for 'server'"),
                                         ("--trust roleless", 3, "no role"), ("--trust nowhere", 3, "does not exist")):
            self.assertIn(reason, self.tideline(f"node --listen 127.0.0.1:0 {words}", exit_code=exit_code).output)

    def test_a_relay_sees_weights_and_tensors_only_without_tls(self):
        weights = max((numpy_helper.to_array(each).tobytes() for each in self.model.graph.initializer), key=len)
        secrets = [data[at:at + 32] for data in (weights, self.input.tobytes())
                   for at in random.Random(1).sample(range(len(data) - 32), 20)]
        for nodes, trust in ((self.plain, ""), (self.nodes, "--trust alice")):
            relay = self.enterContext(Proxy(nodes["server"]))
            self.write_cluster("relayed.yaml", {"gateway": nodes["gateway"], "server": relay.address})
            # The gateway forwards the input itself, and then the tensors of a cut.
            for cut in (0, 2):
                self.tideline(f"run m.onnx --cluster relayed.yaml --cuts {cut} --input input.npy --requests 3 --verify {trust}")
            seen = [any(secret in stream for stream in relay.sent + relay.received) for secret in secrets]
            self.assertGreater(sum(map(len, relay.sent + relay.received)), len(weights))
            self.assertEqual(set(seen), {not trust})


if __name__ == "__main__":
    unittest.main()
