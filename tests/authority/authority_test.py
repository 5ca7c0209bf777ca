"""`tideline trust`, `node --join` and renewal with real processes. The openssl program and Python's TLS are the judges."""
import base64
import concurrent.futures
import contextlib
import hashlib
import json
import pathlib
import resource
import select
import shutil
import signal
import socket
import ssl
import struct
import sys
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "chaos"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "metrics"))

from certificates import LIFETIME, connect, due_in, served_serial, shifted_clock, stored_serial
from harness import BINARY, Case, own_loopback_address, wait_for, write_json
from scraping import fetch, samples

TESTS = pathlib.Path(__file__).resolve().parent.parent
HOST = own_loopback_address()
ISSUER, NODE, MOCK = (f"{HOST}:{port}" for port in (27420, 27421, 27422))
BAD_INPUT, UNREACHABLE, DENIED = 3, 5, 6
DAY = 86400


def send(connection, body):
    body = body if isinstance(body, bytes) else json.dumps(body).encode()
    connection.sendall(b"TLI1" + struct.pack(">I", len(body)) + body)


def receive(connection):
    with connection.makefile("rb") as stream:
        header = stream.read(8)
        return json.loads(stream.read(struct.unpack(">I", header[4:])[0])) if header else None


class Site(Case):
    """An authority in the folder `ca`."""

    def setUp(self):
        self.use_folder()
        self.tideline("trust init ca")

    @property
    def output(self):
        """All that services have printed, and the messages of commands."""
        return self.lines + [done.stderr for done in self.completed]

    def openssl(self, arguments):
        return self.call("openssl", *arguments.split(), exit_code=None).output

    def verify(self, name, options=""):
        return self.openssl(f"verify -x509_strict -crl_check -CAfile ca/authority.pem -CRLfile ca/revoked.pem {options} "
                            f"{name}/certificate.pem")

    def show(self, path):
        return self.tideline(f"trust show {path} -o json").json()

    def issue(self, name, role="node", options="", environment=None, out=None):
        self.tideline(f"trust issue ca {name} --role {role} --out {out or name} {options}", env=environment)
        return self.folder / (out or name)

    def token(self, name, role="node", options="", environment=None):
        self.tideline(f"trust token ca {name} --role {role} --out {name}.token {options}", env=environment)
        return (self.folder / f"{name}.token").read_text().strip()

    def join(self, name, out=None, code=0, issuer=ISSUER, environment=None):
        done = self.tideline(f"trust join {issuer} --token-file {name}.token --out {out or name}", exit_code=code,
                             env=environment)
        return done.stderr if code else done.stdout

    def start(self, arguments, ready="listening on", environment=None):
        return self.new_command(arguments, ready=ready, env=environment).start()

    def serve(self, environment=None):
        return self.start(f"trust serve ca --listen {ISSUER}", environment=environment)

    def wait_for_log(self, text):
        wait_for(lambda: f"no '{text}' in {self.output}", lambda: any(text in line for line in self.output))

    def status(self, folder, code=0, environment=None):
        write_json(self.folder / "site.yaml", {"version": 2, "source": "gateway", "links": [],
                                               "nodes": [{"name": "gateway", "tier": "edge", "address": NODE}]})
        done = self.tideline(f"status site.yaml --trust {folder}", exit_code=code, env=environment)
        return done.stderr if code else done.stdout

    def ask(self, request, folder=None):
        with connect(ISSUER, self.folder / "ca/authority.pem", folder) as connection:
            send(connection, request)
            return receive(connection)

    @contextlib.contextmanager
    def mock(self, folder, reply):
        """A server with the certificate of `folder`. Yields the requests that it has received."""
        chain = self.folder / "mock-chain.pem"
        chain.write_text((folder / "certificate.pem").read_text() + (folder / "authority.pem").read_text())
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(chain, folder / "key.pem")
        requests = []

        def serve():
            while True:
                try:
                    plain, _ = listener.accept()
                except OSError:
                    return
                plain.settimeout(60)
                with contextlib.suppress(OSError), context.wrap_socket(plain, server_side=True) as connection:
                    if request := receive(connection):
                        requests.append(request)
                        if body := reply(request):
                            send(connection, body)

        with socket.create_server((HOST, int(MOCK.split(":")[1]))) as listener:
            thread = threading.Thread(target=serve)
            thread.start()
            try:
                yield requests
            finally:
                listener.shutdown(socket.SHUT_RDWR)
                thread.join()


class Commands(Site):
    def test_openssl_accepts_each_role_for_its_purposes(self):
        for role, serves in (("node", True), ("caller", False), ("observer", False)):
            folder = self.issue(role, role)
            self.assertIn(": OK", self.verify(role, f"-purpose sslclient -verify_hostname {role}"))
            self.assertEqual(": OK" in self.verify(role, "-purpose sslserver"), serves)
            text = self.openssl(f"x509 -noout -text -nameopt RFC2253 -in {role}/certificate.pem")
            for part in (f"Subject: CN={role},OU={role}", "P-256", "CA:FALSE"):
                self.assertIn(part, text)
            self.assertEqual({path.name: path.stat().st_mode & 0o777 for path in folder.iterdir()},
                             dict.fromkeys(("authority.pem", "certificate.pem", "key.pem", "revoked.pem"), 0o600))
        self.assertEqual((self.folder / "ca/authority-key.pem").stat().st_mode & 0o777, 0o600)

    def test_hosts_for_https(self):
        self.issue("my_site", "caller", "--host site.example --host 192.0.2.7 --host 2001:db8::1")
        for check in ("-verify_hostname site.example", "-verify_ip 192.0.2.7", "-verify_ip 2001:db8::1"):
            self.assertIn(": OK", self.verify("my_site", f"-purpose sslserver {check}"))
        self.assertEqual(self.show("my_site")["hosts"], ["site.example", "192.0.2.7", "2001:db8::1"])

    def test_lifetime_and_backdating(self):
        for valid, seconds in (("5s", 5), ("100s", 110), ("2d", 2 * DAY + 3600)):
            self.issue("gateway", options=f"--valid {valid}")
            dates = self.openssl("x509 -noout -dates -in gateway/certificate.pem").splitlines()
            start, end = (ssl.cert_time_to_seconds(line.split("=")[1]) for line in dates)
            self.assertEqual(end - start, seconds)

    def test_bad_input_is_refused(self):
        root_serial = self.openssl("x509 -noout -serial -in ca/authority.pem").strip().removeprefix("serial=")
        before = {path.name: path.read_bytes() for path in (self.folder / "ca").iterdir()}
        for arguments, code, cause in (
                ("init ca", BAD_INPUT, "never overwritten"),
                ("issue ca a --role issuer --out a", 2, "--role"),
                ("token ca a --role issuer", 2, "--role"),
                ("issue ca a/b --role node --out a", BAD_INPUT, "a name is"),
                ("issue ca a --role node --out ca", BAD_INPUT, "holds an authority"),
                ("issue ca a --role node --out a --valid 10ms", BAD_INPUT, "minimum is 1s"),
                ("issue ca a --role node --out a --valid 9000d", BAD_INPUT, "outlive the authority"),
                ("issue ca a --role node --out a --host a,URI:b", BAD_INPUT, "neither a DNS name"),
                ("issue ca a --role node --out a --issuer 127.0.0.1:0", BAD_INPUT, "port"),
                ("issue nowhere a --role node --out a", BAD_INPUT, "trust init"),
                ("revoke ca nobody", BAD_INPUT, "no certificate"),
                ("revoke ca --serial 12G4", BAD_INPUT, "not a serial number"),
                (f"revoke ca --serial {root_serial}", BAD_INPUT, "the authority itself"),
                ("revoke ca", BAD_INPUT, "NAME or --serial"),
                ("show ca/revoked.pem", BAD_INPUT, "revoked.pem")):
            with self.subTest(arguments):
                self.assertIn(cause, self.tideline(f"trust {arguments}", exit_code=code).stderr)
        self.assertEqual({path.name: path.read_bytes() for path in (self.folder / "ca").iterdir()}, before)
        self.assertFalse((self.folder / "a").exists())

    def test_the_key_of_another_identity_is_not_overwritten(self):
        key = (self.issue("gateway") / "key.pem").read_text()
        self.serve()
        for name, role in (("typo", "node"), ("gateway", "caller")):
            self.assertIn("node 'gateway'",
                          self.tideline(f"trust issue ca {name} --role {role} --out gateway", exit_code=BAD_INPUT).stderr)
            self.token(name, role)
            self.assertIn("node 'gateway'", self.join(name, "gateway", DENIED))
            self.join(name, f"{name}-{role}")
        self.assertEqual((self.folder / "gateway/key.pem").read_text(), key)
        self.assertNotEqual((self.issue("gateway") / "key.pem").read_text(), key)

    def test_a_folder_between_two_authorities_keeps_both(self):
        folders = [self.issue("gateway"), self.issue("laptop", "caller"), self.issue("thief", "caller")]
        self.tideline("trust revoke ca thief")
        shutil.copy(self.folder / "ca/revoked.pem", folders[0])
        self.tideline("trust init next")
        root = (self.folder / "next/authority.pem").read_text()
        for folder in folders:
            (folder / "authority.pem").write_text((folder / "authority.pem").read_text() + root)
        self.tideline("trust issue next gateway --role node --out gateway")
        self.start(f"node --listen {NODE} --trust gateway --store store")
        self.status("laptop")
        self.status("thief", DENIED)
        # A folder that was not prepared trusts the new authority alone.
        self.issue("moved")
        self.tideline("trust issue next moved --role node --out moved")
        self.assertEqual((self.folder / "moved/authority.pem").read_text(), root)

    def test_a_rejected_next_node_does_not_flood_the_log(self):
        for name, address in (("gateway", NODE), ("impostor", MOCK)):
            self.issue(name)
            self.start(f"node --listen {address} --trust {name} --store {name}.store")
        self.issue("laptop", "caller")
        write_json(self.folder / "site.yaml", {
            "version": 2, "links": [{"from": "gateway", "to": "server", "bandwidth": "1Gbit/s", "rtt": "1ms"}],
            "nodes": [{"name": "gateway", "tier": "edge", "address": NODE},
                      {"name": "server", "tier": "cloud", "address": MOCK}]})
        began = time.monotonic()
        for _ in range(5):
            self.tideline("status site.yaml --links --trust laptop", exit_code=DENIED)
        self.wait_for_log("cannot reach next node")
        lines = [line for line in self.output if "next node 'server'" in line]
        self.assertLessEqual(len(lines), 2 * (1 + (time.monotonic() - began) // 10), lines)

    def test_a_lost_ledger_does_not_clear_revocations(self):
        (self.folder / "ca/ledger.sqlite").unlink()
        self.assertIn("backup", self.tideline(f"trust serve ca --listen {ISSUER}", exit_code=BAD_INPUT).stderr)

    def test_revoking_a_name_covers_expired_certificates_and_tokens(self):
        expired = self.issue("gateway", options="--valid 1s", environment=shifted_clock(-600), out="expired")
        current, other = self.issue("gateway"), self.issue("server")
        self.token("gateway")
        self.assertEqual(self.tideline("trust revoke ca gateway -o json").json()["tokens"], 1)
        listed = self.openssl("crl -noout -text -CAfile ca/authority.pem -in ca/revoked.pem")
        self.assertIn("verify OK", listed)
        self.assertEqual([stored_serial(each) in listed for each in (expired, current, other)], [True, True, False])
        self.assertIn("certificate revoked", self.verify("gateway"))
        self.issue("gateway", out="again")
        self.assertIn(": OK", self.verify("again"))
        self.assertEqual((self.folder / "again/revoked.pem").read_text(), (self.folder / "ca/revoked.pem").read_text())

    def test_revoking_a_serial_spares_other_keys(self):
        first, _ = self.issue("gateway", out="first"), self.issue("gateway", out="second")
        self.tideline(f"trust revoke ca --serial {stored_serial(first).lower()}")
        self.assertIn("certificate revoked", self.verify("first"))
        self.assertIn(": OK", self.verify("second"))

    def test_an_older_folder_does_not_undo_a_revocation(self):
        issued = self.issue("gateway", out="issued")
        self.issue("laptop", "caller")
        self.tideline("trust revoke ca laptop")
        shutil.copytree(issued, self.folder / "gateway")
        self.openssl("crl -in ca/revoked.pem -outform DER -out gateway/ca.crl")
        self.start(f"node --listen {NODE} --trust gateway")
        self.status("laptop", DENIED)
        self.openssl("crl -in issued/revoked.pem -outform DER -out older.crl")
        (self.folder / "older.crl").replace(self.folder / "gateway/ca.crl")
        wait_for("no warning", lambda: self.status("issued") and any("stay in force" in line for line in self.output))
        self.status("laptop", DENIED)

    def test_a_restored_authority_revokes_what_its_ledger_lacks(self):
        for name, role in (("gateway", "node"), ("laptop", "caller"), ("thief", "caller")):
            self.issue(name, role)
        shutil.copytree(self.folder / "ca", self.folder / "backup")
        self.issue("laptop", "caller", "--valid 10min")
        phone = self.issue("phone", "caller")
        self.tideline("trust revoke ca thief")
        shutil.copy(self.folder / "ca/revoked.pem", self.folder / "gateway")
        shutil.rmtree(self.folder / "ca")
        (self.folder / "backup").rename(self.folder / "ca")
        self.assertIn("--serial", self.tideline("trust revoke ca phone", exit_code=BAD_INPUT).stderr)
        self.assertIn("no such certificate", self.tideline(f"trust revoke ca --serial {stored_serial(phone).lower()}").stdout)
        self.assertIn("certificate revoked", self.verify("phone"))
        self.tideline("trust revoke ca laptop")
        self.issue("laptop", "caller", "--valid 10min", out="new-laptop")
        # The folder keeps the revocation that the authority has lost.
        self.issue("gateway")
        self.start(f"node --listen {NODE} --trust gateway")
        for folder in ("laptop", "phone", "thief"):
            self.status(folder, DENIED)
        self.status("new-laptop")
        # And the authority gets it back from there.
        self.assertIn(": OK", self.verify("thief"))
        shutil.copy(self.folder / "gateway/revoked.pem", self.folder / "ca")
        self.serve()
        self.assertIn("certificate revoked", self.verify("thief"))
        self.assertRegex(self.tideline("trust show ca").stdout, "thief .* revoked")

    def test_a_restore_does_not_revive_the_tokens_of_revoked_hosts(self):
        for name in ("used", "unused"):
            self.token(name, "caller")
        shutil.copytree(self.folder / "ca", self.folder / "backup")
        issuer = self.serve()
        self.join("used")
        issuer.stop(signal.SIGTERM)
        self.tideline(f"trust revoke ca --serial {stored_serial(self.folder / 'used')}")
        self.tideline("trust revoke ca unused")
        shutil.copy(self.folder / "ca/revoked.pem", self.folder / "backup")
        shutil.rmtree(self.folder / "ca")
        (self.folder / "backup").rename(self.folder / "ca")
        self.token("new", "caller")
        self.serve()
        for name in ("used", "unused"):
            self.assertIn("was revoked", self.join(name, f"{name}-again", DENIED))
        # Only a restore revokes the tokens of other names.
        self.tideline("trust revoke ca used")
        self.join("new")

    def test_a_running_issuer_refuses_the_restored_tokens_of_revoked_hosts(self):
        for name in ("listed", "unlisted"):
            self.token(name, "caller")
            shutil.copytree(self.folder / "ca", self.folder / "backup")
            issuer = self.serve()
            self.join(name)
            issuer.stop(signal.SIGTERM)
            revoke = f"trust revoke ca --serial {stored_serial(self.folder / name)}"
            self.tideline(revoke)
            newest = (self.folder / "ca/revoked.pem").read_text()
            shutil.rmtree(self.folder / "ca")
            (self.folder / "backup").rename(self.folder / "ca")
            issuer = self.serve()
            if name == "listed":
                (self.folder / "ca/revoked.pem").write_text(newest)
            else:
                self.tideline(revoke)
            self.assertIn("was revoked", self.join(name, f"{name}-again", DENIED))
            issuer.stop(signal.SIGTERM)

    def test_an_issuer_keeps_its_revocations_if_a_backup_is_restored_while_it_runs(self):
        self.token("gone", "caller")
        self.token("other", "caller")
        issuer = self.serve()
        shutil.copytree(self.folder / "ca", self.folder / "backup")
        self.join("gone")
        self.tideline("trust revoke ca gone")
        (self.folder / "ca/revoked.pem").unlink()
        self.join("other")
        for is_restarted in (False, True):
            shutil.copytree(self.folder / "backup", self.folder / "ca", dirs_exist_ok=True)
            if is_restarted:
                issuer.stop(signal.SIGTERM)
                self.serve()
            self.assertIn("was revoked", self.join("gone", "gone-again", DENIED))

    def test_the_issuer_replaces_its_revoked_certificate_and_is_not_revoked_by_name(self):
        self.serve().stop(signal.SIGTERM)
        key = (self.folder / "ca/issuer/key.pem").read_text()
        self.tideline(f"trust revoke ca --serial {stored_serial(self.folder / 'ca/issuer')}")
        self.issue("issuer")
        self.tideline("trust revoke ca issuer")
        self.serve()
        self.assertNotEqual((self.folder / "ca/issuer/key.pem").read_text(), key)
        self.assertEqual(self.show("ca/issuer")["state"], "valid")

    def test_show(self):
        folder = self.issue("gateway", options=f"--issuer {ISSUER}")
        self.token("laptop", "caller")
        expected = {"name": "gateway", "role": "node", "serial": stored_serial(folder), "state": "valid"}
        authority = self.show("ca")
        for shown in (self.show("gateway"), self.show("gateway/certificate.pem"), *authority["certificates"]):
            self.assertLessEqual(expected.items(), shown.items())
        self.assertEqual(self.show("gateway")["issuer"], ISSUER)
        self.assertEqual([(token["name"], token["state"]) for token in authority["tokens"]], [("laptop", "unused")])
        self.assertIn(authority["fingerprint"].upper(),
                      self.openssl("x509 -noout -fingerprint -sha256 -in ca/authority.pem").replace(":", ""))
        self.tideline("trust revoke ca gateway")
        shutil.copy(self.folder / "ca/revoked.pem", folder)
        self.assertIn("revoked", self.tideline("trust show gateway").stdout)
        self.assertRegex(self.tideline("trust show ca").stdout, f"gateway +node +{expected['serial']} .* revoked")

    def test_a_stored_ledger_opens(self):
        shutil.copy(TESTS / "stored/ledger-1.sqlite", self.folder / "ca/ledger.sqlite")
        shown = self.show("ca --all")
        states = {each["name"]: (each["role"], each["state"] == "revoked") for each in shown["certificates"]}
        self.assertEqual(states, {"gateway": ("node", False), "laptop": ("caller", True), "screen": ("observer", False)})
        self.assertEqual({each["name"]: each["state"] == "used" for each in shown["tokens"]}, {"screen": True, "server": False})
        self.tideline("trust revoke ca gateway")
        listed = self.openssl("crl -noout -text -in ca/revoked.pem")
        self.assertEqual({each["name"] for each in shown["certificates"] if each["serial"] in listed}, {"gateway", "laptop"})

    def test_a_stored_ledger_keeps_revoked_names_and_unknown_serials(self):
        shutil.copy(TESTS / "stored/ledger-1-serials.sqlite", self.folder / "ca/ledger.sqlite")
        self.tideline("trust revoke ca --serial 12")
        listed = self.openssl("crl -noout -text -in ca/revoked.pem")
        for serial in ("12", "4F0C6D2A9B1E47D38A5C0E7F1B2D3C4E", "7" + hashlib.sha256(b"laptop").hexdigest()[:39].upper()):
            self.assertIn(f"Serial Number: {serial}\n", listed)


class Joining(Site):
    NODE_COMMAND = f"node --listen {NODE} --store store --join {ISSUER} --token-file gateway.token"

    def test_a_token_works_once_also_after_a_restart(self):
        issuer = self.serve()
        secret = self.token("laptop", "caller").split(".")[2]
        self.join("laptop")
        self.assertIn(": OK", self.verify("laptop"))
        self.assertLessEqual({"name": "laptop", "role": "caller", "issuer": ISSUER}.items(), self.show("laptop").items())
        self.assertIn("already used", self.join("laptop", "second", DENIED))
        issuer.stop(signal.SIGKILL)
        self.join("laptop")
        self.serve()
        self.assertIn("already used", self.join("laptop", "third", DENIED))
        self.assertNotIn(secret, "".join(self.output) + self.tideline("trust show ca --all").stdout)
        for path in (*self.folder.glob("ca/**/*"), *self.folder.glob("laptop/*")):
            self.assertFalse(path.is_file() and secret.encode() in path.read_bytes(), path)

    def test_one_of_several_racing_hosts_wins(self):
        self.serve()
        self.token("gateway")
        commands = [[BINARY, "trust", "join", ISSUER, "--token-file", "gateway.token", "--out", f"host-{n}"] for n in range(6)]
        commands += [[BINARY, "trust", "issue", "ca", f"other-{n}", "--role", "node", "--out", f"other-{n}"] for n in range(2)]
        with concurrent.futures.ThreadPoolExecutor(len(commands)) as pool:
            codes = [done.returncode for done in pool.map(lambda command: self.call(*command, exit_code=None), commands)]
        self.assertEqual(sorted(codes[:6]) + codes[6:], [0] + [DENIED] * 5 + [0, 0], self.output)
        self.assertEqual(len(self.show("ca --all")["certificates"]), 3)

    def test_bad_tokens_are_refused(self):
        self.serve()
        self.token("late", options="--expires 1min", environment=shifted_clock(-120))
        self.assertIn("expired", self.join("late", code=DENIED))
        token = self.token("gone")
        self.tideline("trust revoke ca gone")
        self.assertIn("revoked", self.join("gone", code=DENIED))
        (self.folder / "made-up.token").write_text(token[:-64] + "0" * 64)
        self.assertIn("unknown", self.join("made-up", code=DENIED))
        (self.folder / "cut.token").write_text(token[:-1])
        self.assertIn("incomplete", self.join("cut", code=BAD_INPUT))
        self.tideline("trust init other")
        self.tideline("trust token other foreign --role node --out foreign.token")
        self.assertIn("another authority", self.join("foreign", code=DENIED))
        self.assertIn("name of a file", self.tideline(f"trust join {ISSUER} --token-file {token} --out x", exit_code=2).stderr)
        self.tideline(f"trust join {ISSUER} {token} --token-file gone.token --out x", exit_code=2)
        self.tideline(f"trust join {token} --token-file gone.token --out x", exit_code=2)
        self.assertNotIn(token[-64:-32], "".join(self.output))

    def test_a_node_of_the_same_authority_is_not_sent_the_token(self):
        self.token("gateway")
        with self.mock(self.issue("issuer"), lambda _: None) as requests:
            self.assertIn("not an issuer", self.join("gateway", code=DENIED, issuer=MOCK))
        self.assertEqual(requests, [])

    def test_a_lost_reply_is_fetched_again(self):
        self.serve()
        self.token("gateway")
        lost = []
        with self.mock(self.folder / "ca/issuer", lambda request: lost.append(self.ask(request))):
            self.tideline(f"trust join {MOCK} --token-file gateway.token --out gateway --timeout 0", exit_code=UNREACHABLE)
        self.join("gateway")
        self.assertEqual((self.folder / "gateway/certificate.pem").read_text(), lost[0]["certificate"])
        self.assertEqual(self.show("gateway")["state"], "valid")

    def test_a_new_token_gets_a_new_key(self):
        self.token("gateway")
        self.tideline(f"trust join {ISSUER} --token-file gateway.token --out gateway --timeout 0", exit_code=UNREACHABLE)
        abandoned = self.openssl("pkey -pubout -in gateway/joining-key.pem")
        self.assertIn("PUBLIC KEY", abandoned)
        self.serve()
        self.token("gateway")
        self.join("gateway")
        self.assertNotEqual(self.openssl("pkey -pubout -in gateway/key.pem"), abandoned)

    def test_the_token_decides_the_identity_and_bad_requests_spare_it(self):
        self.serve()
        join = {"request": "join", "secret": self.token("screen", "observer").split(".")[2]}

        def request(key):
            self.openssl(f"req -new -newkey {key} -nodes -keyout key.pem -subj /CN=server/OU=issuer -out request.pem")
            return (self.folder / "request.pem").read_text()

        good = request("ec -pkeyopt ec_paramgen_curve:P-256")
        lines = good.splitlines()
        forged = "\n".join([*lines[:-3], lines[-3][:-8] + "A" * 8, *lines[-2:]])
        for body, cause in ((b"{", "malformed"), (b"[" * 4000, "malformed"), ({"request": "sign"}, "malformed"),
                            (join, "malformed"), ({**join, "csr": "x"}, "PKCS#10"), ({**join, "csr": forged}, "request"),
                            ({**join, "csr": request("ed25519")}, "P-256"), ({**join, "csr": good, "role": "node"}, "observer")):
            self.assertIn(cause, self.ask(body)["message"])
        with connect(ISSUER, self.folder / "ca/authority.pem") as connection:
            connection.sendall(b"TLI1\xff\xff\xff\xff")
            self.assertIn("4096 bytes", receive(connection)["message"])
        self.assertEqual(set(self.ask({"request": "refresh"})), {"revoked"})
        (self.folder / "got.pem").write_text(self.ask({**join, "csr": good})["certificate"])
        self.assertIn("CN=screen,OU=observer", self.openssl("x509 -noout -subject -nameopt RFC2253 -in got.pem"))

    def test_stalled_clients_do_not_block_a_join(self):
        issuer = self.serve()
        self.token("gateway")
        for _ in range(80):
            self.addCleanup(connect(ISSUER, self.folder / "ca/authority.pem").close)
        self.tideline(f"trust join {ISSUER} --token-file gateway.token --out gateway --timeout 0")
        process = issuer.process
        issuer.stop(signal.SIGTERM)
        self.assertEqual(process.returncode, 0)

    def test_a_node_waits_for_the_issuer_and_restarts_without_it(self):
        self.token("gateway")
        caller = self.issue("laptop", "caller")
        node = self.start(self.NODE_COMMAND, ready="retrying")
        issuer = self.serve()
        self.wait_for_log("node 'gateway' is ready")
        self.status("laptop")
        serial = served_serial(NODE, caller)
        issuer.stop(signal.SIGTERM)
        for _ in ("with the used token", "without the file"):
            node.stop(signal.SIGTERM)
            node = self.start(self.NODE_COMMAND)
            self.assertEqual(served_serial(NODE, caller), serial)
            (self.folder / "gateway.token").unlink(missing_ok=True)

    def test_a_token_for_another_name_or_role_stays_unused(self):
        self.serve()
        self.token("gateway", "caller")
        self.assertIn("for the caller 'gateway'", self.tideline(self.NODE_COMMAND, exit_code=DENIED).stderr)
        self.token("gateway")
        self.assertIn("not for the node 'server'", self.tideline(f"{self.NODE_COMMAND} --name server", exit_code=DENIED).stderr)
        self.assertEqual([token["state"] for token in self.show("ca --all")["tokens"]], ["unused"] * 2)
        self.assertIn("--token-file", self.tideline(f"node --listen {NODE} --join {ISSUER}", exit_code=BAD_INPUT).stderr)

    def test_a_node_returns_after_expiry_and_after_revocation(self):
        folder, caller = self.folder / "store/trust", self.issue("laptop", "caller")
        issuer = self.serve(shifted_clock(-1800))
        self.token("gateway", options="--valid 10min")
        self.join("gateway", "store/trust")
        issuer.stop(signal.SIGTERM)
        self.serve()
        self.issue("gateway", out="replacement")
        self.assertRegex(self.tideline(self.NODE_COMMAND, exit_code=DENIED).stderr, "expired.*replaced.*new token")
        keys = {(folder / "key.pem").read_text()}
        for _ in ("expired", "revoked while it was down"):
            self.token("gateway")
            node = self.start(self.NODE_COMMAND)
            self.assertIn(": OK", self.verify("store/trust"))
            self.assertEqual(served_serial(NODE, caller), stored_serial(folder))
            keys.add((folder / "key.pem").read_text())
            node.stop(signal.SIGTERM)
            self.tideline("trust revoke ca gateway")
        self.assertEqual(len(keys), 3)


class Renewal(Site):
    def issue_due(self, name, role="node", seconds=-1, issuer=ISSUER, options=""):
        return self.issue(name, role, f"--valid {LIFETIME} --issuer {issuer} {options}", due_in(seconds))

    def test_a_running_node_renews_with_its_key(self):
        folder, caller = self.issue_due("gateway", options="--host site.example"), self.issue("laptop", "caller")
        old, key = stored_serial(folder), (folder / "key.pem").read_text()
        self.start(f"node --listen {NODE} --trust gateway")
        self.start(f"node --listen {HOST}:0 --store second --trust gateway")
        after_expiry = shifted_clock(1800)
        self.status("laptop", DENIED, after_expiry)
        self.serve()
        wait_for("no renewal", lambda: served_serial(NODE, caller) != old)
        self.status("laptop", 0, after_expiry)
        self.assertIn(": OK", self.verify("gateway", "-verify_hostname site.example"))
        self.assertEqual((folder / "key.pem").read_text(), key)
        self.assertEqual((folder / "certificate.pem").stat().st_mode & 0o777, 0o600)
        self.assertEqual([each["name"] for each in self.show("ca --all")["certificates"]].count("gateway"), 2)
        self.tideline(f"trust revoke ca --serial {old}")
        self.assertIn("certificate revoked", self.verify("gateway"))

    def test_short_commands_renew(self):
        self.serve()
        folder = self.issue_due("laptop", "caller")
        old = stored_serial(folder)
        wait_for("no renewal", lambda: self.status("laptop", UNREACHABLE) is None or stored_serial(folder) != old)

    def test_the_issuer_renews_only_what_is_due_and_valid(self):
        self.serve()
        refresh = {"request": "refresh"}
        self.assertNotIn("certificate", self.ask(refresh, self.issue("fresh")))
        due = self.issue_due("due")
        self.assertEqual(self.ask(refresh, due)["certificate"], self.ask(refresh, due)["certificate"])
        revoked = self.issue_due("revoked")
        self.tideline("trust revoke ca revoked")
        for folder in (revoked, self.issue("expired", options="--valid 1min", environment=shifted_clock(-600))):
            with contextlib.suppress(OSError):  # refused in the handshake
                self.assertNotIn("certificate", self.ask(refresh, folder) or {})
        self.assertEqual(len(self.show("ca --all")["certificates"]), 5)

    def test_only_a_node_that_is_not_due_may_ask_again(self):
        self.serve()
        for folder, is_kept in (self.issue("fresh"), True), (self.issue_due("due"), False), (self.issue("pc", "caller"), False):
            with connect(ISSUER, self.folder / "ca/authority.pem", folder) as connection:
                send(connection, {"request": "refresh"})
                self.assertIn("revoked", receive(connection))
                second = None
                with contextlib.suppress(OSError):
                    send(connection, {"request": "refresh"})
                    second = receive(connection)
                self.assertEqual(second is not None, is_kept, folder)

    def test_a_node_keeps_its_connection_and_replaces_a_silent_one(self):
        links, silent = [], set()

        def relay(listener):
            with contextlib.suppress(OSError, ValueError):
                while True:
                    others = {end: link[1 - i] for link in links if link not in silent for i, end in enumerate(link)}
                    for end in select.select([listener, *others], [], [], 0.1)[0]:
                        if end is listener:
                            links.append((self.enterContext(listener.accept()[0]),
                                          self.enterContext(socket.create_connection((HOST, 27420)))))
                        elif data := end.recv(65536):
                            others[end].sendall(data)
                        else:
                            silent.update(link for link in links if end in link)

        def revoke(name):
            before = revoked.read_text()
            self.tideline(f"trust revoke ca {name}")
            wait_for("the list has not arrived", lambda: revoked.read_text() != before)

        # Its clock is past the time of renewal and the issuer's is not, so it asks often.
        revoked = self.issue_due("gateway", seconds=600, issuer=MOCK) / "revoked.pem"
        self.issue("laptop", "caller")
        self.issue("tablet", "caller")
        self.serve()
        threading.Thread(target=relay, args=[self.enterContext(socket.create_server((HOST, 27422)))], daemon=True).start()
        self.start(f"node --listen {NODE} --trust gateway", environment=shifted_clock(601))
        revoke("laptop")
        self.assertEqual(len(links), 1)
        silent.add(links[0])
        revoke("tablet")
        self.assertEqual(len(links), 2)

    def test_revocations_reach_a_running_node(self):
        # Its clock is past the time of renewal and the issuer's is not, so it asks often.
        self.issue_due("gateway", seconds=600)
        self.issue("laptop", "caller")
        self.serve()
        self.start(f"node --listen {NODE} --trust gateway", environment=shifted_clock(601))
        self.status("laptop")
        self.tideline("trust revoke ca laptop")
        wait_for("the caller is still accepted",
                 lambda: self.tideline("status site.yaml --trust laptop", exit_code=None).returncode == DENIED)
        self.tideline("trust revoke ca gateway")
        self.wait_for_log("'gateway' has been revoked")

    def test_a_folder_that_cannot_be_written_delays_neither_revocations_nor_renewals(self):
        folder, caller = self.issue_due("gateway"), self.issue("desk", "caller")
        self.issue("laptop", "caller")
        before = {path.name: path.read_text() for path in folder.iterdir()}
        node = self.start(f"node --listen {NODE} --trust gateway")
        # Unlike a file's mode, this also stops root.
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (0, 0))
        self.tideline("trust revoke ca laptop")
        self.serve()
        self.wait_for_log("the renewed certificate is in force")
        self.status("laptop", DENIED)
        self.assertEqual({path.name: path.read_text() for path in folder.iterdir()}, before)
        # Loading the files again brings back neither the old certificate nor the caller.
        (folder / "certificate.pem").touch()
        wait_for("no warning", lambda: self.status("desk") and any("stay in force" in line for line in self.output))
        self.assertNotEqual(served_serial(NODE, caller), stored_serial(folder))
        self.status("laptop", DENIED)

    def test_a_starting_node_asks_its_issuer_before_it_listens(self):
        self.issue("gateway", options=f"--issuer {MOCK}")
        self.issue("laptop", "caller")
        self.tideline("trust revoke ca laptop")
        self.serve().stop(signal.SIGTERM)
        was_listening = []

        def reply(_):
            time.sleep(0.5)
            with socket.socket() as probe:
                was_listening.append(probe.connect_ex((HOST, int(NODE.split(":")[1]))) == 0)
            return {"revoked": (self.folder / "ca/revoked.pem").read_text()}

        with self.mock(self.folder / "ca/issuer", reply):
            self.start(f"node --listen {NODE} --trust gateway")
        self.assertEqual(was_listening, [False])
        self.status("laptop", DENIED)

    def test_a_node_without_its_issuer_reports_the_age_of_its_list_and_its_expiry(self):
        self.issue("gateway", options=f"--issuer {ISSUER}")
        self.issue("laptop", "caller")
        (self.folder / "keys").write_text("0123456789abcdef0123\n")
        self.start(f"node --listen {NODE} --trust gateway --metrics {MOCK} --api-key-file keys", environment=shifted_clock(3 * DAY))
        self.wait_for_log("using a revocation list that is 3 days old")
        expiry = ssl.cert_time_to_seconds(self.openssl("x509 -noout -enddate -in gateway/certificate.pem").strip().split("=")[1])
        self.assertEqual(json.loads(self.status("laptop -o json"))["nodes"][0]["certificate_expiry_unix_s"], expiry)
        self.assertIn(time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(expiry)), self.status("laptop"))
        self.assertEqual(fetch(f"http://{MOCK}/healthz"), "ok\n")
        with self.assertRaisesRegex(OSError, "401"):
            fetch(f"http://{MOCK}/metrics")
        metrics = samples(fetch(f"http://{MOCK}/metrics", headers={"X-API-Key": "0123456789abcdef0123"}))
        self.assertEqual(metrics["certificate_expiry_timestamp_seconds"], expiry)
        self.assertEqual(metrics["revocation_list_age_seconds"] // DAY, 3)

    def test_an_older_list_and_foreign_files_are_not_installed(self):
        self.serve().stop(signal.SIGTERM)
        older = (self.folder / "ca/revoked.pem").read_text()
        self.issue("laptop", "caller")
        self.tideline("trust revoke ca laptop")
        self.tideline("trust init other")
        folder = self.issue_due("gateway", issuer=MOCK)
        replies = [{"revoked": older, "certificate": (self.issue("gateway", out="other-key") / "certificate.pem").read_text()},
                   {"revoked": (self.folder / "other/revoked.pem").read_text(), "certificate": "x"}]
        before = {path.name: path.read_text() for path in folder.iterdir()}
        with self.mock(self.folder / "ca/issuer", lambda _: replies.pop() if replies else None) as requests:
            self.start(f"node --listen {NODE} --trust gateway")
            wait_for("no further request", lambda: len(requests) > 2)
        self.assertEqual({path.name: path.read_text() for path in folder.iterdir()}, before)

    def test_a_board_without_a_clock_joins_serves_and_renews(self):
        long_ago = shifted_clock(-3650 * DAY)
        issuer = self.serve(due_in(-1))
        self.token("gateway", options=f"--valid {LIFETIME}")
        self.join("gateway", environment=long_ago)
        issuer.stop(signal.SIGTERM)
        old, caller = stored_serial(self.folder / "gateway"), self.issue("laptop", "caller")
        self.start(f"node --listen {NODE} --trust gateway", environment=long_ago)
        self.status("laptop")
        self.serve()
        wait_for("no renewal", lambda: served_serial(NODE, caller) != old)

    def test_a_certificate_that_cannot_renew_is_reported(self):
        self.issue("gateway", options="--valid 1h", environment=shifted_clock(-3000))
        self.start(f"node --listen {NODE} --trust gateway")
        self.wait_for_log("has not been renewed")


class LateRenewal(Site):
    """The authority's clock is some days ahead, and so are those of the hosts unless a test says otherwise."""

    def late_request(self, folder, key=None):
        self.openssl(f"req -new -key {(key or folder) / 'key.pem'} -subj /CN=admin/OU=caller -out request.pem")
        return {"request": "refresh", "expired_serial": stored_serial(folder), "csr": (self.folder / "request.pem").read_text()}

    def assert_refused(self, request, reason):
        before = self.show("ca --all")["certificates"]
        reply = self.ask(request)
        self.assertNotIn("certificate", reply)
        self.assertIn(reason, reply["message"])
        self.assertEqual(len(self.show("ca --all")["certificates"]), len(before))

    def test_a_joined_node_returns_with_its_key_name_and_role(self):
        folder, command = self.folder / "store/trust", f"node --listen {NODE} --store store --join {ISSUER} --token-file"
        self.issue("laptop", "caller", "--valid 900d")
        issuer = self.serve()
        self.token("gateway")
        self.join("gateway", "store/trust")
        key = (folder / "key.pem").read_text()
        self.token("gateway", options="--expires 1min")
        (self.folder / "gateway.token").rename(self.folder / "stale.token")
        for days, token in ((179, "missing.token"), (2 * 179, "stale.token")):
            clock, old = shifted_clock(days * DAY), stored_serial(folder)
            issuer.stop(signal.SIGTERM)
            issuer = self.serve(clock)
            node = self.start(f"{command} {token}", environment=clock)
            self.status("laptop", 0, clock)
            self.wait_for_log(f"node 'gateway' renewed its expired certificate {old}")
            self.assertIn(": OK", self.verify("store/trust", f"-attime {round(time.time()) + days * DAY} -purpose sslserver"))
            self.assertEqual((folder / "key.pem").read_text(), key)
            node.stop(signal.SIGTERM)

    def test_a_command_renews_and_so_does_a_join_with_the_used_token(self):
        issuer = self.serve()
        self.token("desk", "observer")
        self.join("desk")
        laptop = self.issue("laptop", "caller", f"--issuer {ISSUER}")
        old, clock = {folder: stored_serial(folder) for folder in (laptop, self.folder / "desk")}, shifted_clock(100 * DAY)
        issuer.stop(signal.SIGTERM)
        self.serve(clock)
        self.join("desk", environment=clock)
        command = [BINARY, "status", "site.yaml", "--trust", "laptop"]
        self.status("desk", UNREACHABLE, clock)
        wait_for("no renewal", lambda: self.call(*command, env=clock, exit_code=None) and stored_serial(laptop) != old[laptop])
        for folder, serial in old.items():
            self.assertNotEqual(stored_serial(folder), serial)

    def test_the_request_chooses_nothing_and_a_lost_reply_is_sent_again(self):
        folder = self.issue("screen", "observer", "--valid 10d")
        self.serve(shifted_clock(11 * DAY))
        first = self.ask(self.late_request(folder))["certificate"]
        self.assertEqual(self.ask(self.late_request(folder))["certificate"], first)
        (self.folder / "renewed.pem").write_text(first)
        self.assertEqual(*(self.openssl(f"x509 -noout -subject -pubkey -in {name}")
                           for name in ("renewed.pem", "screen/certificate.pem")))
        self.assertEqual(len(self.show("ca --all")["certificates"]), 2)
        self.tideline("trust revoke ca screen", env=shifted_clock(11 * DAY))
        self.assert_refused(self.late_request(folder), "was revoked")

    def test_each_refusal(self):
        folders = {name: self.issue(name, options="--valid 10d") for name in ("member", "named", "serial", "replaced", "role")}
        folders["old"] = self.issue("old", options="--valid 8d")
        valid = self.issue("valid", options="--valid 900d")
        self.tideline("trust revoke ca named")
        self.tideline(f"trust revoke ca --serial {stored_serial(folders['serial'])}")
        # The later certificate counts, although it expires first.
        self.issue("replaced", options="--valid 9d", out="replacement")
        self.issue("role", "observer", out="other-role")
        self.tideline("trust init other")
        self.tideline("trust issue other member --role node --valid 10d --out foreign")
        self.serve(shifted_clock(99 * DAY))
        for name, reason in (("named", "was revoked"), ("serial", "was revoked"), ("replaced", "has been replaced"),
                             ("role", "has been replaced"), ("old", "only 90 days")):
            self.assert_refused(self.late_request(folders[name]), reason)
        self.assert_refused(self.late_request(self.folder / "foreign"), "no such certificate")
        self.assert_refused(self.late_request(folders["member"], key=valid), "no such certificate")
        request = self.late_request(folders["member"])
        signed = bytearray(base64.b64decode("".join(request["csr"].splitlines()[1:-1])))
        signed[-1] ^= 1
        damaged = ssl.DER_cert_to_PEM_cert(bytes(signed)).replace("CERTIFICATE", "CERTIFICATE REQUEST")
        self.assert_refused(request | {"csr": damaged}, "request")
        self.assert_refused({"request": "refresh", "expired_serial": request["expired_serial"]}, "malformed")
        self.assertNotIn("certificate", self.ask(self.late_request(valid)))
        self.assertNotIn("certificate", self.ask(request, valid))
        self.assertIn("certificate", self.ask(request))

    def test_a_certificate_that_was_renewed_in_time_has_been_replaced(self):
        folder = self.issue("gateway", options="--valid 9d")
        issuer = self.serve(shifted_clock(7 * DAY))
        self.assertIn("certificate", self.ask({"request": "refresh"}, folder))
        issuer.stop(signal.SIGTERM)
        self.serve(shifted_clock(10 * DAY))
        self.assert_refused(self.late_request(folder), "has been replaced")

    def test_an_expired_certificate_opens_no_connection(self):
        expired = self.issue("laptop", "caller", "--valid 1min", shifted_clock(-600))
        self.issue("gateway")
        self.serve()
        self.start(f"node --listen {NODE} --trust gateway")
        for address in (ISSUER, NODE):
            with self.assertRaisesRegex(ssl.SSLError, "expired"), connect(address, expired / "authority.pem", expired) as refused:
                refused.recv(1)
        self.assertIn("certificate", self.ask(self.late_request(expired)))
        self.status("laptop", DENIED)


if __name__ == "__main__":
    unittest.main()
