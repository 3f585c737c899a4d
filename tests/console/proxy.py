"""A reverse proxy as an Ingress is one: it serves a member below a prefix, and names the member in `Host`."""

import http.client
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

PREFIX = "/tools/mq"
# Browsers send `Sec-Fetch-Site` to localhost, but not to other hosts without TLS.
DROPPED = ("host", "connection", "sec-fetch-site")


def start(member: str) -> ThreadingHTTPServer:
    """Serves the console with the URL `member` on a free port."""

    class Handler(BaseHTTPRequestHandler):
        def forward(self) -> None:
            if not self.path.startswith(f"{PREFIX}/"):
                self.send_error(404)
                return
            headers = {name: value for name, value in self.headers.items() if name.lower() not in DROPPED}
            headers["X-Forwarded-Host"] = self.headers["Host"]
            body = self.rfile.read(int(self.headers.get("Content-Length", "0")))
            connection = http.client.HTTPConnection(urlsplit(member).netloc)
            connection.request(self.command, self.path.removeprefix(PREFIX), body, headers)
            answer = connection.getresponse()
            self.send_response_only(answer.status)
            for name, value in answer.getheaders():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(answer.read())
            connection.close()

        do_GET = do_PUT = do_POST = do_DELETE = forward

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server
