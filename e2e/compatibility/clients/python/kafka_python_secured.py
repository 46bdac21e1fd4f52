"""Produces and consumes through a secured listener. See round_trip in security/programs.py.

Usage: secured.py SETTINGS_JSON TOPIC COUNT INTERVAL_MS
"""

import itertools
import json
import logging
import sys
import time

from kafka import KafkaConsumer, KafkaProducer
from kafka.net.sasl.oauth import AbstractTokenProvider

NAMES = {
    "bootstrap.servers": "bootstrap_servers",
    "security.protocol": "security_protocol",
    "ssl.ca.location": "ssl_cafile",
    "ssl.certificate.location": "ssl_certfile",
    "ssl.key.location": "ssl_keyfile",
    "sasl.mechanism": "sasl_mechanism",
    "sasl.username": "sasl_plain_username",
    "sasl.password": "sasl_plain_password",
}
given, topic = json.loads(sys.argv[1]), sys.argv[2]
count, interval_ms = int(sys.argv[3]), int(sys.argv[4])
logging.basicConfig(level=logging.WARNING)


class TokenProvider(AbstractTokenProvider):
    def token(self):
        return given["token"]


settings = {NAMES[name]: value for name, value in given.items() if name in NAMES}
settings["sasl_oauth_token_provider"] = TokenProvider()

producer = KafkaProducer(enable_idempotence=False, retries=0, **settings)
for number in range(count):
    producer.send(topic, b"%d" % number).get(timeout=30)
    time.sleep(interval_ms / 1000)
producer.close()

consumer = KafkaConsumer(
    topic,
    group_id=topic,
    auto_offset_reset="earliest",
    enable_auto_commit=False,
    fetch_max_wait_ms=50,
    **settings,
)
for record in itertools.islice(consumer, count):
    print(record.value.decode())
consumer.commit()
consumer.close()
