"""The part of the model hub's HTTP interface that downloads use, on loopback. Large files are redirected to a second server."""
import contextlib
import hashlib
import http.server
import json
import re
import threading
import urllib.parse

PAGE = 2
SIGNATURE = "signature=s1gned"


def entry_of(path, content):
    blob = hashlib.sha1(b"blob %d\0" % len(content) + content).hexdigest()
    entry = {"type": "file", "path": path, "size": len(content), "oid": blob}
    if not path.endswith(".json"):
        entry |= {"oid": "0" * 40, "lfs": {"oid": hashlib.sha256(content).hexdigest(), "size": len(content)}}
    return entry


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def reply(self, status, body=b"", **headers):
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **headers}.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.server.requests.append((self.path, dict(self.headers)))
        with contextlib.suppress(ConnectionError):
            self.server.route(self, urllib.parse.urlsplit(self.path))


class MockHub(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        self.commits, self.revisions = {}, {}
        self.token = None
        self.status = None
        # Sends a large file, given the request and the content.
        self.deliver = lambda request, content: request.reply(200, content)
        self.api, self.url = self.serve(self.route_api)
        self.storage, self.storage_url = self.serve(self.route_storage)

    def serve(self, route):
        server = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        server.route, server.requests = route, []
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.callback(server.shutdown)
        return server, f"http://127.0.0.1:{server.server_port}"

    def publish(self, repository, files, revision="main"):
        """Returns the commit."""
        commit = hashlib.sha1(repr((repository, files)).encode()).hexdigest()
        self.commits[commit] = files
        self.revisions[repository, revision] = commit
        return commit

    def route_api(self, request, url):
        if self.status or (self.token and request.headers["Authorization"] != f"Bearer {self.token}"):
            return request.reply(self.status or 401, b"{}")
        if found := re.fullmatch(r"/api/models/(.+)/revision/([^/]+)", url.path):
            commit = self.revisions.get((found[1], urllib.parse.unquote(found[2])))
            return request.reply(200 if commit else 404, json.dumps({"sha": commit}).encode())
        if (found := re.fullmatch(r"/api/models/.+/tree/(\w+)", url.path)) and found[1] in self.commits:
            entries = [entry_of(*file) for file in self.commits[found[1]].items()]
            end = int(urllib.parse.parse_qs(url.query).get("cursor", [0])[0]) + PAGE
            link = {"Link": f'<{self.url}{url.path}?recursive=true&cursor={end}>; rel="next"'} if end < len(entries) else {}
            return request.reply(200, json.dumps(entries[end - PAGE:end]).encode(), **link)
        if found := re.fullmatch(r"/.+/resolve/(\w+/.+)", url.path):
            location = f"/small/{found[1]}" if url.path.endswith(".json") else f"{self.storage_url}/large/{found[1]}?{SIGNATURE}"
            return request.reply(302, b"Found", Location=location)
        if url.path.startswith("/small/"):
            return request.reply(200, self.content(url))
        return request.reply(404)

    def route_storage(self, request, url):
        self.deliver(request, self.content(url))

    def content(self, url):
        _, _, commit, path = url.path.split("/", 3)
        return self.commits[commit][urllib.parse.unquote(path)]
