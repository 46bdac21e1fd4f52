"""Java and librdkafka clients that keep running while their address moves to another cluster.

Consumers read `orders`. Their kinds are `assign`, `strict` (which has no reset policy), and the
group protocols `classic` and `consumer`. A producer is `idempotent` or `transactional`, and writes
to the topic of that name. `results` maps a kind to its values, read or written, and its errors.
"""

import socket
import subprocess
import threading
from collections import defaultdict
from contextlib import closing, suppress
from pathlib import Path

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from harness.clients import TIMEOUT_S
from harness.installed import java_classes
from harness.link_proxy import Link, LinkProxy
from harness.systems import java

GROUP_PROTOCOLS = ("classic", "consumer")


class MovableAddress(LinkProxy):
    """The address that the only broker of each cluster advertises, like a name in the DNS."""

    def __init__(self):
        super().__init__("127.0.0.1", port=None, find_links=lambda _client: (Link(), Link()))
        self.bootstrap = self.address
        self._ports, self._connections = {}, []
        threading.Thread(target=self.serve_forever, args=[0.05]).start()

    def close(self):
        self.shutdown()
        self.server_close()

    def add_listener(self, node, port):
        self._ports[node] = port
        node.settings["listeners"] += f",MOVABLE://{node.host}:{port}"
        node.settings["advertised.listeners"] += f",MOVABLE://{self.bootstrap}"
        node.settings["listener.security.protocol.map"] += ",MOVABLE:PLAINTEXT"

    def move_to(self, cluster):
        (node,) = cluster.nodes.values()
        self.broker_address = node.host, self._ports[node]
        for connection in list(self._connections):
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def process_request(self, request, client_address):
        self._connections.append(request)
        super().process_request(request, client_address)


class JavaClients:
    name = "java"
    truncation_error = "LogTruncationException"

    def __init__(self, bootstrap):
        self.results = defaultdict(list)
        classes = java_classes([Path(__file__).with_name("RunningClients.java")])
        command = java("RunningClients", bootstrap, classes=classes)
        pipe = subprocess.PIPE
        self._process = subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True)
        self._reader = threading.Thread(target=self._read_results)
        self._reader.start()

    def close(self):
        with self._process:
            self._process.kill()
            self._reader.join()

    def consume(self, kind):
        print("consume", kind, file=self._process.stdin, flush=True)

    def produce(self, kind, value):
        print(kind, value, file=self._process.stdin, flush=True)

    def _read_results(self):
        for kind, result in map(str.split, self._process.stdout):
            self.results[kind].append(result)


class LibrdkafkaClients:
    name = "librdkafka"
    truncation_error = "_AUTO_OFFSET_RESET"

    def __init__(self, bootstrap):
        self.results = defaultdict(list)
        self._config = {"bootstrap.servers": bootstrap}
        self._producers, self._threads = {}, []
        self._closing = threading.Event()

    def close(self):
        self._closing.set()
        for thread in self._threads:
            thread.join()
        self._producers.clear()

    def consume(self, kind):
        self._threads.append(threading.Thread(target=self._consume, args=[kind]))
        self._threads[-1].start()

    def produce(self, kind, value):
        is_transactional = kind == "transactional"
        if kind not in self._producers:
            config = {"transactional.id": self.name} if is_transactional else {}
            self._producers[kind] = Producer(self._config | {"enable.idempotence": True} | config)
            if is_transactional:
                self._producers[kind].init_transactions(TIMEOUT_S)

        producer, errors = self._producers[kind], []
        try:
            if is_transactional:
                producer.begin_transaction()
            producer.produce(kind, value, on_delivery=lambda error, _: errors.append(error))
            if is_transactional:
                producer.commit_transaction(TIMEOUT_S)
            producer.flush(TIMEOUT_S)
        except KafkaException as error:
            errors.append(error)
        print(f"{kind} producer of librdkafka: {errors}")
        self.results[kind].append(value if errors == [None] else "failed")

    def _consume(self, kind):
        is_member = kind in GROUP_PROTOCOLS
        config = {
            "group.id": f"{self.name}-{kind}",
            "group.protocol": kind if is_member else "classic",
            "auto.offset.reset": "error" if kind == "strict" else "latest",
            "enable.auto.commit": is_member,
            "auto.commit.interval.ms": 200,
        }
        with closing(Consumer(self._config | config)) as consumer:
            if is_member:
                consumer.subscribe(["orders"])
            else:
                consumer.assign([TopicPartition("orders", 0, 0)])

            while not self._closing.is_set():
                if (message := consumer.poll(0.1)) is not None:
                    error = message.error()
                    self.results[kind].append(error.name() if error else message.value().decode())
