"""Test client that uses librdkafka (confluent-kafka). It takes the commands described in common.py."""

import sys

import common
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition


def produce(addr, topic, codec, numbers):
    failed = []
    producer = Producer({
        "bootstrap.servers": addr, "compression.type": codec, "enable.idempotence": True, "partitioner": "murmur2_random",
        "linger.ms": 5,
    })
    for n in numbers:
        key, value, headers = common.numbered(n)
        producer.produce(topic, key=key, value=value, headers=headers, on_delivery=lambda err, _: err and failed.append(err))
        producer.poll(0)
    if producer.flush(30) > 0 or failed:
        sys.exit(f"not delivered: {failed[:3]}")


def consume(addr, topic, group, ended):
    consumer = Consumer({
        "bootstrap.servers": addr, "group.id": group, "auto.offset.reset": "earliest", "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 500, "auto.commit.interval.ms": 100,
    })
    consumer.subscribe([topic])
    while not ended.is_set():
        for m in consumer.consume(1000, 0.1):
            if m.error():
                print(m.error(), file=sys.stderr)
                continue
            common.show(m.partition(), m.offset(), m.key(), m.value(), m.headers() or [])
        sys.stdout.flush()
    consumer.close()


def offset(addr, topic, ms):
    consumer = Consumer({"bootstrap.servers": addr, "group.id": "none"})
    return consumer.offsets_for_times([TopicPartition(topic, 0, ms)], timeout=10)[0].offset


def transact(addr, topic, inputs):
    def start():
        producer = Producer({"bootstrap.servers": addr, "transactional.id": "writer"})
        producer.init_transactions()
        return producer

    def begin(value):
        first.begin_transaction()
        first.produce("out", value)
        first.flush()

    first = start()
    begin("committed")
    first.commit_transaction()
    begin("aborted")
    first.abort_transaction()
    begin("fenced")
    second = start()
    try:
        first.commit_transaction()
        sys.exit("the first producer is not fenced")
    except KafkaException as e:
        assert e.args[0].code() == KafkaError._FENCED, e

    consumer = Consumer({"bootstrap.servers": addr, "group.id": "copier", "auto.offset.reset": "earliest", "enable.auto.commit": False})
    consumer.subscribe([topic])
    while inputs > 0:
        if messages := consumer.consume(5, 0.1):
            second.begin_transaction()
            for m in messages:
                second.produce("out", m.value())
            second.send_offsets_to_transaction(consumer.position(consumer.assignment()), consumer.consumer_group_metadata())
            second.commit_transaction()
            inputs -= len(messages)
    consumer.close()


common.main(produce, consume, offset, transact)
