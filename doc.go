// Package samsa is a partitioned, replicated log that runs inside a Go program. It provides Kafka's
// topics, partitions, keys, consumer groups and replication without a separate server.
//
// # Open a broker
//
// A [Broker] stores and serves records. It keeps them in a directory, or with [Config.InMemory] in memory.
// A [Client] uses the cluster, through a broker in the same process ([Broker.Client]) or over the
// network ([Dial]).
//
//	broker, err := samsa.Open(ctx, samsa.Config{Dir: "data"})
//	if err != nil {
//		return err
//	}
//	defer broker.Close()
//	client := broker.Client()
//	err = client.EnsureTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: 6})
//
// # Send records
//
// A [Producer] appends records to topics. Records with the same key go to the same partition.
// [Producer.Send] returns once the record is stored, and concurrent calls share batches:
//
//	producer, err := client.NewProducer(samsa.ProducerConfig{})
//	if err != nil {
//		return err
//	}
//	defer producer.Close()
//	rec, err := producer.Send(ctx, samsa.Record{Topic: "rides", Key: []byte("Soho"), Value: []byte("to the airport")})
//	if err != nil {
//		return err
//	}
//	fmt.Println("stored in partition", rec.Partition, "at offset", rec.Offset)
//
// # Consume records
//
// Each [Consumer] of a group gets some of the topic's partitions. The group commits its position in
// the background, and continues from there after a restart:
//
//	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "payment", Topics: []string{"rides"}})
//	if err != nil {
//		return err
//	}
//	defer consumer.Close()
//	for rec, err := range consumer.Records(ctx) {
//		if err != nil {
//			return err
//		}
//		fmt.Printf("from %s: %s\n", rec.Key, rec.Value)
//	}
//
// A [TypedTopic] encodes and decodes values for you, and a [Table] keeps the latest value of each key
// in memory.
//
// # Replicate to three brokers
//
// Brokers with the same [Config.Voters] form a cluster, and a topic then gets three replicas. They reach
// each other through a [github.com/samsalog/samsa/transport], here one in memory:
//
//	network := transport.NewNetwork()
//	voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
//	for _, v := range voters {
//		broker, err := samsa.Open(ctx, samsa.Config{ID: v.ID, Addr: v.Addr, Voters: voters, Transport: network, InMemory: true})
//		if err != nil {
//			return err
//		}
//		defer broker.Close()
//	}
//
// In production, each instance of your service opens one broker, with package
// [github.com/samsalog/samsa/transport/tcp]. Package [github.com/samsalog/samsa/samsatest] runs a whole
// cluster inside a unit test.
//
// # Use a handler instead of a loop
//
// Package [github.com/samsalog/samsa/service] builds on this one. Its App runs a broker, creates
// the topics, and calls your function for each record:
//
//	type Signup struct{ Email string }
//
//	// Records with the same key, here the address, are handled in order.
//	var signups = service.JSON("signups", func(s Signup) string { return s.Email })
//
//	func run(ctx context.Context) error {
//		app, err := service.Open(ctx, service.Config{Dir: "data"})
//		if err != nil {
//			return err
//		}
//		service.Handle(app, "welcome", signups, func(ctx context.Context, s Signup) error {
//			fmt.Println("Welcome,", s.Email)
//			return nil // an error would be retried
//		})
//		if err := signups.Send(ctx, app, Signup{"ann@example.com"}); err != nil {
//			return errors.Join(err, app.Close())
//		}
//		return app.Run(ctx) // until ctx ends
//	}
//
// That package also has retries, dead letters, delayed jobs, cron schedules and state per key.
//
// # Guarantees
//
//   - By default, an acknowledged record has been fsynced on every in-sync replica, and on at least
//     MinISR replicas. See [Durability].
//   - Consumers receive the records of a partition in offset order. The acknowledged records that
//     one producer sends to a partition are stored in the order in which they were sent.
//   - A consumer group receives each record at least once. Requesting the next record marks the
//     previous one as processed. See [Consumer.Records].
//   - By default, producers are idempotent: a record is stored once, however often the producer has
//     to retry the request.
//   - A [Transactor] writes to several partitions and commits a group's offsets, all or nothing.
//     Readers see only committed records.
//   - If a send fails with an error that matches [ErrOutcomeUnknown], the record may be in the log.
//     After any other error it is not in the log, and never will be.
//
// # Limits
//
// A consumer may receive a record again after a failure. If you resend a record whose outcome is
// unknown, the log may contain it twice. A cluster of two brokers cannot fail over safely, so use
// three voters.
//
// # Terminology
//
// Terms such as offset, ISR, high watermark and controller mean what they mean in Kafka. A voter is
// a broker that takes part in the Raft quorum for the cluster's metadata. docs/contributing/architecture.md has
// a glossary and describes each package.
//
// # API stability
//
// The compatibility promise covers the samsa command, this package, and the following ones:
//
//   - Services: [github.com/samsalog/samsa/service],
//     [github.com/samsalog/samsa/service/handle],
//     [github.com/samsalog/samsa/service/jobs] and
//     [github.com/samsalog/samsa/service/watermill].
//   - Monitoring: [github.com/samsalog/samsa/service/health],
//     [github.com/samsalog/samsa/service/ops],
//     [github.com/samsalog/samsa/service/ops/page] and
//     [github.com/samsalog/samsa/service/otel].
//   - Backups: [github.com/samsalog/samsa/service/backup],
//     [github.com/samsalog/samsa/service/backup/s3] and
//     [github.com/samsalog/samsa/service/backup/storetest].
//   - SQL: [github.com/samsalog/samsa/offsets/sqloffsets],
//     [github.com/samsalog/samsa/offsets/sqloffsets/outbox] and
//     [github.com/samsalog/samsa/offsets/sqloffsets/sqlservice].
//   - Networks: [github.com/samsalog/samsa/transport],
//     [github.com/samsalog/samsa/transport/tcp] and
//     [github.com/samsalog/samsa/transport/transporttest].
//   - Kafka: [github.com/samsalog/samsa/transport/kafka] and
//     [github.com/samsalog/samsa/transport/kafka/remote].
//   - A single log: [github.com/samsalog/samsa/log],
//     [github.com/samsalog/samsa/log/vfs] and
//     [github.com/samsalog/samsa/log/logtest].
//   - Tests: [github.com/samsalog/samsa/samsatest] and
//     [github.com/samsalog/samsa/transport/kafka/kafkatest].
//
// It includes the fields and documented methods of the types that these packages reach through
// aliases, fields and results. If a release removes or changes any of that, docs/run/upgrading.md
// has the step to take. Structs may gain fields, so name the fields in literals.
//
// The examples, and the packages whose summary says "(engine internals)", change freely. Some of
// the packages above are separate modules that use the engine, so upgrade all Samsa modules together.
package samsa
