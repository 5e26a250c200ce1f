"""Test client that uses kafka-python. It takes the commands described in common.py."""

import sys

import common
from kafka import KafkaConsumer, KafkaProducer, TopicPartition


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


common.main(produce, consume, offset)
