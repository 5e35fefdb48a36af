"""How the test talks with a client program: the package ci/e2e/clients/line has the operations."""

import json
import sys
import threading

# The settings of members, in ms.
SESSION, OFTEN = 10000, 500


class Cannot(Exception):
    """What the client itself cannot do, whatever the broker does."""


class Client:
    """A program has a method for each operation, and calls told once for each message of send."""

    def __init__(self):
        self.lock = threading.Condition()
        self.sent = 0
        self.members = {}  # what ends each
        self.writers = {}  # transactional producers

    def say(self, **fields):
        with self.lock:
            print(json.dumps(fields), flush=True)

    def told(self, value, error=None):
        if error is None:
            self.say(acked=value)
        else:
            self.say(failed=value, error=str(error))
        with self.lock:
            self.sent -= 1
            self.lock.notify_all()

    def flush(self):
        with self.lock:
            self.lock.wait_for(lambda: self.sent == 0)

    def read(self, name, *topics, isolation="read_uncommitted"):
        """Says what self.messages yields: (topic, offset, value)."""

        def follow():
            for topic, offset, value in self.messages(topics, isolation):
                self.say(read=name, topic=topic, at=offset, value=value.decode())

        threading.Thread(target=follow, daemon=True).start()

    def committed(self, name, topic):
        self.read(name, topic, isolation="read_committed")

    def do(self, result):
        """Waits for the result of a call, if the client is asynchronous."""
        return result

    def begin(self, name, txn_id):
        if name not in self.writers:
            self.writers[name] = self.transactional(txn_id)
        self.do(self.writers[name].begin_transaction())

    def consume(self, txn_id, topic):
        self.begin(txn_id, txn_id)
        self.add_offset(self.writers[txn_id], txn_id, topic)

    def end(self, name, how):
        writer = self.writers[name]
        self.do(writer.commit_transaction() if how == "commit" else writer.abort_transaction())

    def protocols(self):
        return ["classic"]

    def member(self, name, group, topic, protocol):
        """Calls poll, which returns (offset, value) of some messages, until the member leaves."""
        if protocol not in self.protocols():
            raise Cannot("has only the classic protocol")
        poll, close = self.subscribe(group, topic, protocol)
        leaving = threading.Event()

        def follow():
            while not leaving.is_set():
                for offset, value in poll():
                    self.say(read=name, topic=topic, at=offset, value=value.decode())

        def leave():
            leaving.set()
            thread.join()
            close()

        thread = threading.Thread(target=follow, daemon=True)
        thread.start()
        self.members[name] = leave

    def leave(self, name):
        self.members.pop(name)()

    def serve(self):
        for line in sys.stdin:
            op, *args = line.split()
            if op == "send":
                with self.lock:
                    self.sent += 1
                self.send(args[0])
                continue
            answer = {"done": op}
            try:
                says = getattr(self, op)(*args)
                if says is not None:
                    answer["says"] = str(says)
            except Cannot as e:
                answer["cannot"] = str(e)
            except Exception as e:  # noqa: BLE001
                answer["error"] = f"{type(e).__name__}: {e}"
            self.say(**answer)
