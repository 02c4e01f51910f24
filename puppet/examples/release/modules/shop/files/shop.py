"""A shop: it serves the files in the folder `pages`, and writes each sale to the database. Arguments: address, version."""
import http.server
import pathlib
import signal
import subprocess
import sys
import threading

address, version = sys.argv[1:]
host, port = address.split(":")
pages = {path.name: path.read_bytes() for path in pathlib.Path("pages").iterdir()}
pages["version"] = f"{version}\n".encode()


class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        name = self.path.strip("/") or "index"
        page = pages.get(name)
        if page and name == "checkout":
            subprocess.run(["psql", "service=shop", "-c", f"insert into sales values ('{version}')"], check=True)
        self.send_response(200 if page else 404)
        self.end_headers()
        self.wfile.write(page or b"There is no such page.\n")

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    # Requests in progress finish before the server exits.
    daemon_threads = False


server = Server((host, int(port)), Shop)
signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
server.serve_forever()
server.server_close()
