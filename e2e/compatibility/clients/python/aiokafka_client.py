"""The adapter for aiokafka. See client.py.

The event loop runs in its own thread, so the tests are synchronous and heartbeats never pause.
"""

import asyncio
import inspect
import threading
from contextlib import closing
from functools import partial

import aiokafka
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition, errors
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic, RecordsToDelete
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from harness.clients import TIMEOUT_S

from .client import CONSUMER_DEFAULTS, LATEST, Client, dotted


def raise_error(topic_results):
    ((_topic, code, *_),) = topic_results
    if code:
        raise errors.for_code(code)()


class BlockingProxy:
    """Passes each method call on one of aiokafka's clients to `Aiokafka.call`."""

    def __init__(self, target, call):
        self.target, self._call = target, call

    def __getattr__(self, name):
        return partial(self._call, getattr(self.target, name))

    def close(self):
        is_admin = isinstance(self.target, AIOKafkaAdminClient)
        self._call(self.target.close if is_admin else self.target.stop)


class Aiokafka(Client):
    name, version = "aiokafka", aiokafka.__version__
    error_type, partition = errors.KafkaError, TopicPartition
    fenced_errors = {"commit": errors.ProducerFenced, "write": errors.ProducerFenced}

    def __init__(self, bootstrap):
        super().__init__(bootstrap)
        self._loop = self.enter_context(closing(asyncio.new_event_loop()))
        thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        thread.start()
        self.callback(thread.join)
        self.callback(self._loop.call_soon_threadsafe, self._loop.stop)
        self.admin = self._start(AIOKafkaAdminClient)

    def call(self, function, *arguments, **options):
        """Calls a function in the event loop, and waits for its result."""

        async def run():
            result = function(*arguments, **options)
            return await result if inspect.isawaitable(result) else result

        return asyncio.run_coroutine_threadsafe(run(), self._loop).result(TIMEOUT_S)

    def producer(self, compression_type="none", **settings):
        settings["compression_type"] = None if compression_type == "none" else compression_type
        return self._start(AIOKafkaProducer, **settings)

    def write(self, producer, topic, records):
        async def write_all():
            futures = [await producer.target.send(topic, **record) for record in records]
            return await asyncio.gather(*futures)

        return self.call(write_all)

    def send_offset(self, producer, member, group_id, topic, offset):
        producer.send_offsets_to_transaction({TopicPartition(topic, 0): offset}, group_id)

    def consumer(self, **settings):
        defaults = CONSUMER_DEFAULTS | {"heartbeat_interval_ms": 500, "metadata_max_age_ms": 2_000}
        return self._start(AIOKafkaConsumer, **defaults | settings)

    def poll_once(self, consumer, timeout_ms):
        batches = consumer.getmany(timeout_ms=timeout_ms).values()
        return [record for batch in batches for record in batch]

    def create_topic(self, topic, partitions=1, replicas=1, validate_only=False, **config):
        request = [NewTopic(topic, partitions, replicas, topic_configs=dotted(config))]
        raise_error(self.admin.create_topics(request, validate_only=validate_only).topic_errors)

    def topics(self):
        return self.admin.list_topics()

    def partitions(self, topic):
        (description,) = self.admin.describe_topics([topic])
        return sorted(partition["partition"] for partition in description["partitions"])

    def create_partitions(self, topic, count):
        self.admin.create_partitions({topic: NewPartitions(count)})

    def delete_topic(self, topic):
        raise_error(self.admin.delete_topics([topic]).topic_error_codes)

    def delete_records(self, topic, offset):
        partition = TopicPartition(topic, 0)
        return self.admin.delete_records({partition: RecordsToDelete(offset)})[partition]

    def config(self, topic):
        (response,) = self.admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)])
        ((*_, entries),) = response.resources
        return {name: value for name, value, *_ in entries}

    def list_offsets(self, topic, timestamp, partitions=1):
        assert timestamp == LATEST, "aiokafka's admin client cannot list offsets"
        request = [TopicPartition(topic, number) for number in range(partitions)]
        with closing(self.consumer()) as consumer:
            response = consumer.end_offsets(request)
        return [response[partition] for partition in request]

    def committed(self, group_id):
        return self.admin.list_consumer_group_offsets(group_id)

    def _start(self, kind, **settings):
        target = self.call(kind, bootstrap_servers=self.bootstrap, **settings)
        proxy = self.enter_context(closing(BlockingProxy(target, self.call)))
        proxy.start()
        return proxy
