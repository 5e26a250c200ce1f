"""The login program for librdkafka (confluent-kafka). See login_test.go."""

import sys

from confluent_kafka import Consumer, KafkaException, Producer


def check(err, _message=None):
    if err:
        raise KafkaException(err)


addr, topic, ca_file, mechanism, user, password = sys.argv[1:]
config = {
    "bootstrap.servers": addr, "security.protocol": "SASL_SSL", "ssl.ca.location": ca_file,
    "sasl.mechanism": mechanism, "sasl.username": user, "sasl.password": password,
}

producer = Producer({**config, "error_cb": check})  # otherwise it retries a failed login forever
producer.produce(topic, b"hello", on_delivery=check)
while len(producer) > 0:
    producer.poll(0.1)

consumer = Consumer({**config, "group.id": topic, "auto.offset.reset": "earliest", "enable.auto.commit": False})
consumer.subscribe([topic])
message = consumer.poll()
check(message.error())
consumer.commit(message, asynchronous=False)
consumer.close()
print(message.value().decode())
