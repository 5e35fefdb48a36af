"""The client program of kcat: each operation is a command, as in a shell."""

import re
import subprocess
import sys
import threading

from line import OFTEN, SESSION, Cannot, Client


class Kcat(Client):
    def __init__(self, brokers):
        super().__init__()
        self.kcat = ["kcat", "-b", brokers]
        self.producing = self.sending = None
        self.unsaid = []

    def run(self, *args, **options):
        done = subprocess.run([*self.kcat, *args], capture_output=True, text=True, check=False, **options)
        if done.returncode != 0:
            raise RuntimeError(done.stderr.strip().splitlines()[-1])
        return done.stdout

    def version(self):
        return re.search(r"Version (\S+) .*librdkafka ([0-9.]+)", self.run("-V")).expand(r"\1 (librdkafka \2)")

    def create(self, *_):
        raise Cannot("has no command for it")

    alter = grow = delete = describe = begin = create

    def produce(self, topic, codec):
        self.producing = [*self.kcat, "-P", "-t", topic, "-z", codec, "-X", "enable.idempotence=true"]

    def send(self, value):
        if self.sending is None:
            self.sending = subprocess.Popen(self.producing, stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True, bufsize=1)
        self.sending.stdin.write(value + "\n")
        self.unsaid.append(value)

    def flush(self):
        """It says nothing of single messages: that it ends with 0 acknowledges them all."""
        if self.sending is not None:
            error = self.sending.communicate()[1] or "it failed"
            for value in self.unsaid:
                self.told(value, error if self.sending.returncode else None)
            self.sending, self.unsaid = None, []

    def read(self, name, *topics):
        for topic in topics:
            args = [*self.kcat, "-C", "-t", topic, "-p", "0", "-o", "beginning", "-E", "-u", "-q", "-f", "%t %o %s\n"]
            reader = subprocess.Popen(args, stdout=subprocess.PIPE, text=True)
            threading.Thread(target=self.follow, args=(name, reader.stdout), daemon=True).start()

    committed = read  # librdkafka uses read_committed by default

    def follow(self, name, lines):
        for line in lines:
            topic, offset, value = line.split()
            self.say(read=name, topic=topic, at=int(offset), value=value)

    def member(self, name, group, topic, protocol):
        if protocol != "classic":
            raise Cannot("has only the classic protocol")
        settings = ["auto.offset.reset=earliest", f"session.timeout.ms={SESSION}", f"heartbeat.interval.ms={OFTEN}", f"auto.commit.interval.ms={OFTEN}"]
        args = [*self.kcat, "-G", group, *(f"-X{s}" for s in settings), "-E", "-u", "-q", "-f", "%t %o %s\n", topic]
        member = subprocess.Popen(args, stdout=subprocess.PIPE, text=True)
        threading.Thread(target=self.follow, args=(name, member.stdout), daemon=True).start()
        self.members[name] = lambda: (member.terminate(), member.wait())

    def transact(self, topic):
        self.run("-P", "-t", topic, "-X", "transactional.id=transaction-" + topic, input="0\n")


Kcat(sys.argv[1]).serve()
