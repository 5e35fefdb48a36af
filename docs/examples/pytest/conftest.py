"""The `cluster` fixture. With assay on the PATH: pip install -r requirements.txt && pytest"""
import json
import socket
import subprocess
import tempfile

import pytest


class Cluster:
    def __init__(self, started):
        self.brokers = started["brokers"]
        with socket.socket(socket.AF_UNIX) as s:
            s.connect(started["socket"])
            self.control = s.makefile("rw")

    def do(self, what, **fields):
        """Sends a request (see `assay cluster --help`), and fails the test on an error."""
        print(json.dumps({"do": what, **fields}), file=self.control, flush=True)
        reply = json.loads(self.control.readline())
        assert reply["ok"], reply["error"]
        return reply


@pytest.fixture
def cluster():
    with tempfile.TemporaryDirectory() as tmp:
        command = ["assay", "cluster", "--json", "--until-eof", "--socket", tmp + "/control"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as assay:
            started = json.loads(assay.stdout.readline())
            assert started["ok"], started["error"]
            c = Cluster(started)
            yield c
            c.do("stop")
