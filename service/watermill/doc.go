// Package watermill publishes and subscribes to the topics of a Samsa cluster with Watermill, the
// library github.com/ThreeDotsLabs/watermill.
//
//	publisher, err := watermill.NewPublisher(client, watermill.PublisherConfig{})
//	subscriber, err := watermill.NewSubscriber(client, watermill.SubscriberConfig{Group: "mail"})
//	err = subscriber.SubscribeInitialize("orders") // creates the topic
//
//	router.AddConsumerHandler("thank", "orders", subscriber, func(msg *message.Message) error { ... })
//	err = publisher.Publish("orders", message.NewMessage(watermill.NewUUID(), payload))
//
// # What a handler may rely on
//
//   - Each message of a group is acknowledged at least once. After [message.Message.Nack] it comes
//     again, to the subscription that has its partition by then.
//   - A subscription delivers its next message after the previous one is acknowledged. So the
//     messages of one partition come in the order of their offsets. [PublisherConfig] has a Key,
//     which sends related messages to one partition.
//   - A clean stop repeats nothing, if the running handlers end within [SubscriberConfig].Grace.
//     After a crash, about a second of work is repeated.
//
// A message that fails again and again holds up its subscription. The middleware PoisonQueue of
// Watermill sends it to another topic instead. Package service/handle retries without holding up other
// keys, and has dead letters.
//
// To handle several messages at the same time, subscribe several times with one group, and give the
// topic at least as many partitions.
//
// # Records
//
// The payload of a message is the value of its record, and the metadata are the headers. The header
// [UUIDHeader] has the UUID. [Record] returns the record of a received message.
package watermill
