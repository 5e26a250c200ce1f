// Package kafkaclients tests the Kafka listener with widely used clients and tools.
//
// The Python, Node.js and Java clients are downloaded on first use, with pip, npm and Maven. A test
// is skipped if its client is unavailable, except that the Python clients are required if CI=true.
//
// A bank in Kafka Streams must keep its sum while workers and brokers are killed and paused. For a long run:
//
//	go test -C internal/test/interop ./kafkaclients -run StreamsBank -bank.kills=50 -timeout 30m
//
// A join in Kafka Streams must find every match beside a backlog. That test runs only with its flag:
//
//	go test -C internal/test/interop ./kafkaclients -run StreamsJoin -join.orders=20
//
// # Running the clients' own test suites
//
// These suites run outside this repository, against in-memory brokers that each have a listener on
// loopback. Leave out the tests that need Docker or no broker.
//
//   - franz-go 1.22.4, package kgo: use three brokers and 20,000 records. TestTxnEtl covers transactions.
//   - sarama 1.62.0, functional tests: use five brokers behind Toxiproxy. The tests of transactions
//     (TestFuncTxn*, TestFuncInitProducerId3, TestFuncDescribeProducers and TestFunc*Transactions) run without
//     it, and need a way to stop a broker without Docker.
//   - kafka-go 0.4.51: use one broker, and log in through a TLS tunnel. One test helper must be fixed,
//     because it panics with Kafka too. Two tests also fail on Kafka 4.4.
//   - librdkafka 2.15 (commit 4c3b017): use three brokers, the classic protocol, doubled timeouts, and the
//     quick mode where necessary. Leave out the share consumers. Tests 0061, 0098, 0103, 0129 and 0137 cover
//     transactions.
//
// Tests of quotas, of SCRAM users, and of changes to broker and group configs are expected to fail. The
// suites' tests of ACLs have no recorded pass.
//
// With group.protocol=consumer, two more tests of librdkafka fail. One expects a pattern's topics in a
// second assignment, where Samsa sends all topics in one. The other, u_multiple_subscription_changes, either
// meets a hang in librdkafka that also occurs with Kafka, or sees a partition at two consumers. It samples
// them 10 to 20 ms apart, and a handover can be that fast, so check the clients' logs for a real overlap.
package kafkaclients
