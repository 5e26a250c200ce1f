// Package samsa is a partitioned, replicated log that a Go program imports: Kafka's topics,
// partitions, keys, consumer groups and replication, without a server.
//
// A [Broker] keeps data and serves it. Several brokers form a cluster: in one process, for
// example in a unit test, or one in each of your services. A [Client] uses the cluster, through
// a broker of its own process ([Broker.Client]) or from outside ([Dial]).
//
//	broker, err := samsa.Open(ctx, samsa.Config{Dir: "data"})
//	client := broker.Client()
//	err = client.EnsureTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: 6})
//
//	producer, err := client.NewProducer(samsa.ProducerConfig{})
//	rec, err := producer.Send(ctx, samsa.Record{Topic: "rides", Key: zone, Value: ride})
//
//	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "payment", Topics: []string{"rides"}})
//	for rec, err := range consumer.Records(ctx) { ... }
//
// # Guarantees
//
//   - By default an acknowledged record is fsynced on every in-sync replica, and on at least
//     MinISR of them. See [Durability].
//   - Consumers read the records of one partition in the order of their offsets. Acknowledged
//     records of one producer have the order in which they were sent.
//   - A consumer group receives each record at least once. Asking for the next record says that
//     the previous one is processed. See [Consumer.Records].
//   - A record is in the log once, however often its producer has to repeat the request.
//   - An error that matches [ErrOutcomeUnknown] means that a record may be in the log. Any
//     other error of a send means that it is not, and never will be.
//
// # Limits
//
// A record may be delivered again after a failure. If you repeat a send whose outcome is
// unknown, the log may have the record twice. Two brokers cannot fail over safely: use three
// voters.
//
// # Words
//
// The words are Kafka's, with its meanings. docs/architecture.md has a glossary and says what
// each package does. Applications import this package, and sometimes transport, samsatest and
// log. The other packages may change.
package samsa
