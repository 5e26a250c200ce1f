"""The login program for kafka-python. See login_test.go."""

import sys

from kafka import KafkaConsumer, KafkaProducer

addr, topic, ca_file, mechanism, user, password = sys.argv[1:]
config = dict(
    bootstrap_servers=addr, security_protocol="SASL_SSL", ssl_cafile=ca_file,
    sasl_mechanism=mechanism, sasl_plain_username=user, sasl_plain_password=password,
)

producer = KafkaProducer(**config)
producer.send(topic, b"hello").get()
producer.close()

consumer = KafkaConsumer(topic, group_id=topic, auto_offset_reset="earliest", enable_auto_commit=False, **config)
record = next(consumer)
consumer.commit()
consumer.close()
print(record.value.decode())
