#!/usr/bin/python3
"""Answers each request with the result of a database query. /etc/shop.ini is a connection service file for psql."""
import socket
import subprocess
from http.server import BaseHTTPRequestHandler, HTTPServer


class Shop(BaseHTTPRequestHandler):
    def do_GET(self):
        query = ["/usr/bin/psql", "service=database user=shop dbname=shop", "-wAtc", "SELECT current_database()"]
        name = subprocess.check_output(query, env={"PGSERVICEFILE": "/etc/shop.ini"}, text=True).strip()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"{socket.gethostname()} read from the database {name}\n".encode())


HTTPServer(("", 8080), Shop).serve_forever()
