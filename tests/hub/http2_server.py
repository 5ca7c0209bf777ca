"""Just enough of HTTP/2 over TLS (RFC 9113) to send one small file, on loopback."""
import contextlib
import socketserver
import ssl
import subprocess
import threading

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM = ACK = 1
END_HEADERS = 4
STATUS_200 = b"\x88"


def frame(kind, flags, stream=bytes(4), payload=b""):
    return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream + payload


@contextlib.contextmanager
def http2_server(folder, content):
    """Yields its URL, and writes its certificate to server.pem. Its first HTTP/2 connection responds to no request."""
    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=server -keyout server.key "
                   "-addext subjectAltName=IP:127.0.0.1 -out server.pem".split(), cwd=folder, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "server.pem", folder / "server.key")
    context.set_alpn_protocols(["h2"])
    first = threading.Lock()

    def handle(plain, *_):
        with contextlib.suppress(OSError), context.wrap_socket(plain, server_side=True) as peer, peer.makefile("rb") as received:
            if received.read(len(PREFACE)) != PREFACE:
                return
            is_silent = first.acquire(blocking=False)
            peer.sendall(frame(SETTINGS, 0) + frame(SETTINGS, ACK))
            while head := received.read(9):
                received.read(int.from_bytes(head[:3], "big"))
                if head[3] == HEADERS and not is_silent:
                    peer.sendall(frame(HEADERS, END_HEADERS, head[5:], STATUS_200) + frame(DATA, END_STREAM, head[5:], content))

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), handle) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"https://127.0.0.1:{server.server_address[1]}/file"
        finally:
            server.shutdown()
