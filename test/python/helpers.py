"""The cluster that `client.test.ts` has started, and a proxy that makes one of its signers lie."""
import json
import logging
import os
import subprocess
import threading
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from musig_paxos import Client, Manifest, SigningKey

SETTINGS = json.loads(os.environ['TEST_SETTINGS'])
FOLDER = Path(SETTINGS['folder'])
KEY = SigningKey.generate()
PATIENT = 90
logging.getLogger('musig_paxos').addHandler(logging.NullHandler())


def genesis(): return Manifest.load(FOLDER / 'manifest.json')
def addresses(): return [signer['url'] for signer in json.loads((FOLDER / 'cluster.json').read_text())['signers']]
def musig(*args): return subprocess.run([*SETTINGS['musig'], *args], check=True, stdout=subprocess.PIPE, text=True).stdout


def connect(urls=None, token=None, **options):
    return Client(urls or addresses(), genesis(), token or (FOLDER / 'token').read_text(), **{'timeout': PATIENT, **options})


def opening(client, name):
    return client.transaction([f'acct:{name}'], {'op': 'open', 'account': name, 'amount': 100}, KEY)


def payment(client, source, target, amount=1):
    operation = {'op': 'transfer', 'from': source, 'to': target, 'amount': amount}
    return client.transaction([f'acct:{target}', f'acct:{source}'], operation, KEY)


class Liar(ThreadingHTTPServer):
    """Passes requests to a signer, and each line of its response through `change`.

    If `change` returns None, the connection is closed. With `refusal`, the signer gets the request,
    but the client gets that status and error code."""

    daemon_threads = True

    def __init__(self, test, target, change=lambda line: line, refusal=None):
        super().__init__(('127.0.0.1', 0), Forwarder)
        self.target, self.change, self.refusal, self.requests = target, change, refusal, 0
        self.url = f'http://127.0.0.1:{self.server_port}'
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        test.addCleanup(self.server_close)
        test.addCleanup(self.shutdown)

    def handle_error(self, *_): pass


class Forwarder(BaseHTTPRequestHandler):
    def do_GET(self):
        liar = self.server
        liar.requests += 1
        signer = HTTPConnection(liar.target.removeprefix('http://'))
        headers = {name: value for name, value in self.headers.items() if name != 'Host'}
        signer.request(self.command, self.path, self.rfile.read(int(self.headers.get('Content-Length', 0))), headers)
        with signer.getresponse() as response:
            status, lines = response.status, response
            if liar.refusal:
                status, code = liar.refusal
                lines = [json.dumps({'error': {'code': code, 'message': 'forged', 'definite': True}}).encode()]
            self.send_response_only(status)
            self.send_header('Musig-Capabilities', response.getheader('musig-capabilities'))
            self.end_headers()
            for line in lines:
                changed = liar.change(line.decode())
                if changed is None: return
                self.wfile.write(changed.encode())

    do_POST = do_GET

    def do_OPTIONS(self):
        signer = HTTPConnection(self.server.target.removeprefix('http://'))
        signer.request('OPTIONS', '*', headers={'Expect': self.headers['Expect']})
        with signer.getresponse() as response:
            self.send_response_only(response.status)
            self.send_header('Musig-Proof', response.headers['musig-proof'])
            self.end_headers()
