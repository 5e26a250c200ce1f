// Package differential tests the listener against Apache Kafka. It has only tests.
//
// A scenario sends a sequence of requests over raw connections. It runs on three Samsa brokers with
// a listener each, in virtual time, and every response is compared with the one that Kafka gave.
// Kafka's responses are recorded in testdata, so a plain go test needs no Java:
//
//	go test                                  compare the listeners with the recordings
//	go test -run Name -record                start Kafka, and write the recording of a scenario
//	go test -live                            start Kafka, and check that the recordings are still its responses
//	SAMSA_SEEDS=20 go test -run Fresh -live  start Kafka, and compare random sequences without recording them
//
// With -kafka=host:port, -record and -live use a running Kafka, which must have default settings
// except for kafkaProperties. Scenarios that need another number of brokers are then skipped.
//
// # Writing a scenario
//
// A scenario is a test, or a subtest, that calls run:
//
//	func TestDeleteTopics(t *testing.T) {
//		run(t, func(c *client) {
//			orders := c.createTopic("orders", 2)
//			send(c, "an existing topic", 1, &kmsg.DeleteTopicsRequest{TopicNames: []string{orders}, TimeoutMillis: 5000})
//		})
//	}
//
// It asserts nothing itself, and must send the same steps to both systems. Take every topic and
// group name from client.name, and every record timestamp from client.timestamp. A struct literal
// lacks kmsg's defaults, such as -1 for ReplicaID. Build a Fetch request with kmsg's constructors:
// Kafka closes the connection if a tagged field of a later version differs from its default.
//
// client_test.go has the operations: send, start for a request that blocks, await to poll for a
// state, client.as for a further client, and client.at to override the routing.
//
// Most scenarios are recorded on one Kafka broker, so their topics have one replica. See options for
// three brokers and for SASL.
//
// share_helpers_test.go has the operations of share groups. Their epochs are compared by sign, and of a
// ShareFetch's records only the acquired ones are compared.
//
// Time passes with session.elapse: seconds on a Kafka with shortened settings, and up to days of virtual
// time on Samsa, which keeps its defaults.
//
// # Comparison
//
// Whole responses are compared, field by field. normalize_test.go replaces the values that cannot be
// equal, such as IDs, times and hosts, and drops error messages. A recording omits fields that have
// their default value. Its lines that start with ">" show the request, and are not compared.
//
// A mismatch fails the test, unless differences_test.go or share_differences_test.go lists it as deliberate.
// A run of all
// scenarios also fails if an entry of that list, or a recording, is unused.
package differential
