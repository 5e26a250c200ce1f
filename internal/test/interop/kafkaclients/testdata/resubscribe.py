"""Reads one record of topic "old", subscribes to topic "new", and reads that to its end.

resubscribe.py CLIENT ADDR COUNT prints the topic of each record that arrives after the change, until COUNT are from "new".
CLIENT is aiokafka, or the group.protocol of librdkafka: classic or consumer.
"""

import asyncio
import sys

import aiokafka
import confluent_kafka


async def with_aiokafka(addr: str, count: int) -> None:
    consumer = aiokafka.AIOKafkaConsumer("old", bootstrap_servers=addr, group_id="g", auto_offset_reset="earliest")
    await consumer.start()
    await consumer.getone()
    consumer.subscribe(["new"])
    while count > 0:
        record = await consumer.getone()
        print(record.topic)
        count -= record.topic == "new"
    await consumer.stop()


def with_librdkafka(protocol: str, addr: str, count: int) -> None:
    consumer = confluent_kafka.Consumer({"bootstrap.servers": addr, "group.id": "g", "group.protocol": protocol, "auto.offset.reset": "earliest"})
    assigned: list[set[str]] = []
    consumer.subscribe(["old"])
    consumer.poll()
    consumer.subscribe(["new"], on_assign=lambda _, partitions: assigned.append({p.topic for p in partitions}))
    while count > 0:
        record = consumer.poll()
        if assigned:  # until then, the client may still deliver records that it has already fetched
            print(record.topic())
        count -= record.topic() == "new"
    consumer.close()
    assert all(topics <= {"new"} for topics in assigned), assigned


if __name__ == "__main__":
    client, address, records = sys.argv[1:]
    if client == "aiokafka":
        asyncio.run(with_aiokafka(address, int(records)))
    else:
        with_librdkafka(client, address, int(records))
