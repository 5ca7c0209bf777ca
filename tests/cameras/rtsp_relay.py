#!/usr/bin/env python3
"""Gives the RTSP server of rtsp_camera.py the habits of other cameras. Needs nothing but Python.

    tests/cameras/rtsp_relay.py PORT_OF_THE_CAMERA [--refuse-tcp STATUS] [--digest ALGORITHM]... [--delay SECONDS]

Its first line on standard output is its address on loopback. Then it prints TCP or UDP for each SETUP, until it is killed or
for --seconds.
"""
import argparse
import contextlib
import re
import socket
import socketserver
import threading
import time


class Relay(socketserver.BaseRequestHandler):
    def handle(self):
        with socket.create_connection(("127.0.0.1", self.server.options.camera)) as camera, contextlib.suppress(OSError):
            threading.Thread(target=self.pass_replies, args=(camera,), daemon=True).start()
            while request := self.request.recv(65536):
                if refusal := self.refusal(request.decode("latin1")):
                    number = re.search(rb"CSeq: \d+", request)[0]
                    self.request.sendall(b"RTSP/1.0 %s\r\n%s\r\n\r\n" % (refusal.encode(), number))
                else:
                    camera.sendall(request)
            camera.shutdown(socket.SHUT_RDWR)

    def refusal(self, request):
        options = self.server.options
        if request.startswith("DESCRIBE") and options.digest:
            offers = (f'\r\nWWW-Authenticate: Digest realm="camera", nonce="5f1c", algorithm={name}' for name in options.digest)
            return "401 Unauthorized" + "".join(offers)
        if request.startswith("SETUP"):
            is_tcp = "RTP/AVP/TCP" in request
            print("TCP" if is_tcp else "UDP", flush=True)
            if is_tcp and options.refuse_tcp:
                return f"{options.refuse_tcp} Refused"
        if request.startswith("PLAY"):
            time.sleep(options.delay)
        return None

    def pass_replies(self, camera):
        with contextlib.suppress(OSError):
            while reply := camera.recv(65536):
                self.request.sendall(reply)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("camera", type=int)
    parser.add_argument("--refuse-tcp", type=int, help="answers a SETUP for TCP with this status")
    parser.add_argument("--digest", action="append", default=[], help="asks for this digest, and accepts no password")
    parser.add_argument("--delay", type=float, default=0, help="before it starts to play")
    parser.add_argument("--seconds", type=int, default=600, help="it ends then, whoever has forgotten it")
    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay)
    server.daemon_threads = True
    server.options = parser.parse_args()
    print(f"rtsp://127.0.0.1:{server.server_address[1]}/stream", flush=True)
    threading.Timer(server.options.seconds, server.shutdown).start()
    server.serve_forever()


if __name__ == "__main__":
    main()
