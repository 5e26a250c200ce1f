"""Test client that uses kafka-python. It takes the commands described in common.py."""

import sys

import common
from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.errors import ProducerFencedError


def produce(addr, topic, codec, numbers):
    producer = KafkaProducer(bootstrap_servers=addr, compression_type=None if codec == "none" else codec, linger_ms=5)
    sent = []
    for n in numbers:
        key, value, headers = common.numbered(n)
        sent.append(producer.send(topic, key=key, value=value, headers=headers))
    producer.flush(30)
    for s in sent:
        s.get(timeout=10)
    producer.close()


def consume(addr, topic, group, ended):
    consumer = KafkaConsumer(
        topic, bootstrap_servers=addr, group_id=group, auto_offset_reset="earliest", session_timeout_ms=6000,
        heartbeat_interval_ms=500, auto_commit_interval_ms=100,
    )
    while not ended.is_set():
        for records in consumer.poll(timeout_ms=100, max_records=1000).values():
            for r in records:
                common.show(r.partition, r.offset, r.key, r.value, r.headers)
        sys.stdout.flush()
    consumer.close()


def offset(addr, topic, ms):
    consumer = KafkaConsumer(bootstrap_servers=addr)
    at = TopicPartition(topic, 0)
    return consumer.offsets_for_times({at: ms})[at].offset


def transact(addr, topic, inputs):
    def start():
        producer = KafkaProducer(bootstrap_servers=addr, transactional_id="writer")
        producer.init_transactions()
        return producer

    def begin(value):
        first.begin_transaction()
        first.send("out", value).get(timeout=30)

    first = start()
    begin(b"committed")
    first.commit_transaction()
    begin(b"aborted")
    first.abort_transaction()
    begin(b"fenced")
    second = start()
    try:
        first.commit_transaction()
        sys.exit("the first producer is not fenced")
    except ProducerFencedError:
        first.close()

    consumer = KafkaConsumer(
        topic, bootstrap_servers=addr, group_id="copier", auto_offset_reset="earliest", enable_auto_commit=False, isolation_level="read_committed",
    )
    while inputs > 0:
        for at, records in consumer.poll(timeout_ms=100, max_records=5).items():
            second.begin_transaction()
            for r in records:
                second.send("out", r.value)
            second.send_offsets_to_transaction({at: OffsetAndMetadata(records[-1].offset + 1, "", -1)}, consumer.group_metadata())
            second.commit_transaction()
            inputs -= len(records)
    consumer.close()
    second.close()


common.main(produce, consume, offset, transact)
