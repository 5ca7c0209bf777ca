#!/usr/bin/env python3
"""A camera with a web server for tests: snapshots and Motion JPEG on loopback. Needs nothing but Python.

    tests/cameras/http_camera.py [--port N] [--user USER --password PASSWORD] [--fps N] PICTURE.jpg...

Its first line on standard output is http://127.0.0.1:PORT, without user and password; then it serves until it is killed, or for
--seconds. It shows the pictures in turn, each with a number in it that makes it new:
    /snapshot.jpg   one                                /mjpeg    as a stream
    /damaged        a stream; every third one is cut   /still    a stream that shows one picture for ever
    /page           HTML, as cameras answer who is not logged in
    /silent         nothing, and the connection stays open (so does every connection with --silent)
    /raw/NAME       the file NAME of --folder as the whole response, status line and headers included; then it closes
With --log it prints the path of each request that it has accepted.
"""
import argparse
import base64
import hashlib
import http.server
import itertools
import os
import re
import ssl
import threading
import time


def numbered(jpeg, number):
    """The picture with a comment behind its start."""
    text = str(number).encode()
    return jpeg[:2] + b"\xff\xfe" + (len(text) + 2).to_bytes(2, "big") + text + jpeg[2:]


class Camera(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        options, path = self.server.options, self.path.split("?")[0]
        if options.silent or path == "/silent":
            time.sleep(options.seconds)
            return
        if options.user and not self.is_logged_in():
            if options.log and "Authorization" in self.headers:
                print("refused", flush=True)
            offers = [f'Digest realm="camera", nonce="5f1c", qop="auth", algorithm={name}' for name in options.digest]
            self.answer(401, "text/plain", b"log in", *(("WWW-Authenticate", o) for o in offers or ['Basic realm="camera"']))
            return
        if options.log:
            print(path, flush=True)
        if path.startswith("/raw/"):
            self.close_connection = True
            with open(os.path.join(options.folder, os.path.basename(path)), "rb") as file:
                self.wfile.write(file.read())
        elif path == "/snapshot.jpg":
            self.answer(200, "image/jpeg", self.server.next_picture())
        elif path == "/page":
            self.answer(200, "text/html", b"<html>log in</html>")
        elif path in ("/mjpeg", "/damaged", "/still"):
            self.stream(path)
        else:
            self.answer(404, "text/plain", b"")

    def is_logged_in(self):
        options, said = self.server.options, self.headers.get("Authorization", "")
        if not options.digest:
            return said == "Basic " + base64.b64encode(f"{options.user}:{options.password}".encode()).decode()
        given = {key: quoted or plain for key, quoted, plain in re.findall(r'(\w+)=(?:"([^"]*)"|([^,\s]*))', said)}
        algorithm = given.get("algorithm", "MD5")
        if "cnonce" not in given or algorithm not in options.digest:
            return False

        def digest(*parts):
            return hashlib.new(algorithm.replace("-", "").lower(), ":".join(parts).encode()).hexdigest()

        secret = digest(options.user, "camera", options.password)
        return given["response"] == digest(secret, "5f1c", given["nc"], given["cnonce"], "auth", digest("GET", given["uri"]))

    def answer(self, status, kind, body, *headers):
        self.send_response(status)
        for name, value in (("Content-Type", kind), ("Content-Length", str(len(body))), *headers):
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def stream(self, path):
        self.close_connection = True
        self.send_response(200)
        self.send_header("Content-Type", "multipart/x-mixed-replace; boundary=picture")
        self.end_headers()
        still = self.server.next_picture()
        for number in itertools.count(1):
            picture = still if path == "/still" else self.server.next_picture()
            if path == "/damaged" and number % 3 == 0:
                picture = picture[:len(picture) // 2]
            self.wfile.write(b"--picture\r\nContent-Type: image/jpeg\r\nContent-Length: %d\r\n\r\n" % len(picture))
            self.wfile.write(picture + b"\r\n")
            time.sleep(1 / self.server.options.fps)

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    def __init__(self, options):
        super().__init__(("127.0.0.1", options.port), Camera)
        if options.certificate:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(options.certificate)
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.options = options
        self.numbers = itertools.count()
        self.pictures = []
        for name in options.pictures:
            with open(name, "rb") as file:
                self.pictures.append(file.read())

    def next_picture(self):
        number = next(self.numbers)
        return numbered(self.pictures[number % len(self.pictures)], number)

    def handle_error(self, *_):
        """Clients come and go."""


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("pictures", nargs="+")
    parser.add_argument("--port", type=int, default=0, help="0: a free one")
    parser.add_argument("--fps", type=float, default=10)
    parser.add_argument("--user")
    parser.add_argument("--password", default="")
    parser.add_argument("--digest", action="append", default=[], choices=["MD5", "SHA-256"], help="instead of basic; repeatable")
    parser.add_argument("--certificate", help="https, with the key and the certificate in this PEM file")
    parser.add_argument("--folder", default=".", help="of /raw")
    parser.add_argument("--log", action="store_true")
    parser.add_argument("--silent", action="store_true", help="accepts connections and says nothing")
    parser.add_argument("--seconds", type=int, default=600, help="it ends then, whoever has forgotten it")
    options = parser.parse_args()
    server = Server(options)
    print(f"http{'s' if options.certificate else ''}://127.0.0.1:{server.server_port}", flush=True)
    threading.Timer(options.seconds, server.shutdown).start()
    server.serve_forever()


if __name__ == "__main__":
    main()
