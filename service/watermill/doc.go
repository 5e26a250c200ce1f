// Package watermill implements the Publisher and Subscriber interfaces of Watermill
// (github.com/ThreeDotsLabs/watermill) on top of a Samsa cluster.
//
//	publisher, err := watermill.NewPublisher(client, watermill.PublisherConfig{})
//	subscriber, err := watermill.NewSubscriber(client, watermill.SubscriberConfig{Group: "mail"})
//	err = subscriber.SubscribeInitialize("orders") // creates the topic
//
//	router.AddConsumerHandler("thank", "orders", subscriber, func(msg *message.Message) error { ... })
//	err = publisher.Publish("orders", message.NewMessage(watermill.NewUUID(), payload))
//
// # Guarantees
//
//   - Delivery is at least once per group. After [message.Message.Nack], a message is redelivered
//     to whichever subscription then owns its partition.
//   - A subscription delivers a message only after the previous one has been acknowledged, so the
//     messages of a partition arrive in offset order. Set [PublisherConfig].Key to send related
//     messages to the same partition.
//   - A clean shutdown repeats no message, provided that running handlers finish within
//     [SubscriberConfig].Grace. After a crash, about one second of work is repeated.
//
// A message that keeps failing blocks its subscription. Use Watermill's PoisonQueue middleware to
// move such messages to another topic. Alternatively, package service/handle retries without
// blocking other keys, and supports dead letters.
//
// To handle messages concurrently, subscribe several times with the same group, and give the topic
// at least that many partitions.
//
// # Record format
//
// A message's payload is stored as the record's value, its metadata as headers, and its UUID in the
// header [UUIDHeader]. [Record] returns the record behind a received message.
package watermill
