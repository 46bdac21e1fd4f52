"""Arguments: BOOTSTRAP JOURNAL NAME TOPICS RATE

Runs an idempotent aiokafka producer, and periodically replaces it with a new instance.
"""

import asyncio
import random
import sys
import time

from aiokafka import AIOKafkaProducer
from harness.client_pool import Throttle, stopping, watch_stdin

from .journal import Journal, RecordTracker, partitions_of
from .settings import LIFETIME_S, PENDING_LIMIT, REQUEST_TIMEOUT_S

BOOTSTRAP, JOURNAL, NAME, TOPICS = sys.argv[1:5]
RATE = float(sys.argv[5])
# aiokafka expires a record after the request timeout, and stop() waits for all pending records.
STOP_TIMEOUT_S = 30


class ProducerSession:
    def __init__(self, number):
        self.records = RecordTracker(journal, f"{NAME}.{number}", partitions)
        self.until = time.monotonic() + random.uniform(*LIFETIME_S)
        self.producer = AIOKafkaProducer(
            bootstrap_servers=BOOTSTRAP.split(","),
            enable_idempotence=True,
            acks="all",
            linger_ms=5,
            request_timeout_ms=REQUEST_TIMEOUT_S * 1000,
            metadata_max_age_ms=5000,
        )

    async def send(self):
        partition, sequence, value = self.records.new()
        topic, number = partitions[partition]
        try:
            future = await self.producer.send(
                topic, value, key=self.records.name.encode(), partition=number
            )
        except Exception as error:
            self.records.not_sent(partition, sequence, type(error).__name__)
            return

        def on_done(done):
            if done.cancelled():
                self.records.unknown(partition, sequence, "cancelled")
            elif reason := done.exception():
                self.records.unknown(partition, sequence, type(reason).__name__)
            else:
                self.records.acknowledged(partition, sequence, done.result().offset)

        future.add_done_callback(on_done)

    async def stop(self):
        try:
            await asyncio.wait_for(self.producer.stop(), STOP_TIMEOUT_S + REQUEST_TIMEOUT_S)
        except Exception as error:
            print(
                f"{self.records.name} did not stop cleanly: {error!r}", file=sys.stderr, flush=True
            )


async def start_session(number):
    while not stopping.is_set():
        session = ProducerSession(number)
        try:
            await session.producer.start()
            return session
        except Exception as error:
            print(f"{session.records.name}: {error!r}", file=sys.stderr, flush=True)
            await session.stop()
            await asyncio.sleep(1)
    return None


async def main():
    count, current = 0, await start_session(0)
    while not stopping.is_set():
        if time.monotonic() > current.until:
            await current.stop()
            count += 1
            current = await start_session(count)
            continue
        await asyncio.sleep(throttle.reserve())
        if current.records.pending < PENDING_LIMIT:
            await current.send()
        journal.flush()
    if current is not None:
        await current.stop()
    journal.flush()


watch_stdin()
journal, partitions, throttle = Journal(JOURNAL), partitions_of(TOPICS), Throttle(RATE)
asyncio.run(main())
