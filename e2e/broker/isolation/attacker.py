"""The hostile tenant, and the threads that keep its attacks running."""

import http.client
import socket
import threading
from contextlib import ExitStack, suppress

from broker.security.raw_client import LoginRejected

from .tenant import Tenant

# Their long names make transactions and responses large.
LONG_TOPICS = [f"mallory-{number}-".ljust(249, "x") for number in range(64)]
# The attacker's requests queue behind each other, and its quota delays them.
TIMEOUT_S = 60
PAUSE_S = 0.5
TCP_ESTABLISHED = 1
# An attack may fail in any way once it competes with the others, or once its user is denied.
FAILURES = (OSError, http.client.HTTPException, LoginRejected)


def costly_pattern(length):
    """Each repetition folds the case of all of Unicode, and compiles to nothing."""
    return "(?i)" + r"[\s\S]{0}" * (length // 9)


def is_open(connection):
    return connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] == TCP_ESTABLISHED


class Attacker(Tenant):
    def __init__(self, gateway):
        super().__init__(gateway, "mallory", "127.0.0.2", TIMEOUT_S)
        self.control_listeners = [
            node.settings["millrace.control.listener"] for node in gateway.cluster.nodes.values()
        ]
        self._stopping, self._threads, self._sockets = threading.Event(), [], ExitStack()
        # Suspends repeated requests, behind which the first request of a new attack would queue.
        self.is_paused = False

    def close(self):
        self._stopping.set()
        for thread in self._threads:
            thread.join()
        self._sockets.close()
        self.disconnect()

    def repeat(self, action, *arguments):
        """Returns the result of a first call, and keeps calling `action` on two threads."""
        result = action(*arguments)
        for _ in range(2):
            self._run_periodically(lambda: self.is_paused or action(*arguments))
        return result

    def hold(self, count, open_socket, trickle=b""):
        """Opens sockets, sends `trickle` on each twice a second, and replaces the closed ones."""
        sockets = [open_socket() for _ in range(count)]
        self._sockets.callback(lambda: [each.close() for each in sockets])

        def maintain():
            for index, each in enumerate(sockets):
                if self._stopping.is_set():
                    break
                if not is_open(each):
                    sockets[index] = open_socket()
                    each.close()
                elif trickle:
                    with suppress(OSError):
                        each.send(trickle)

        self._run_periodically(maintain)

    def _run_periodically(self, action):
        def run():
            while not self._stopping.wait(PAUSE_S):
                with suppress(*FAILURES):
                    action()

        self._threads.append(threading.Thread(target=run, daemon=True))
        self._threads[-1].start()
