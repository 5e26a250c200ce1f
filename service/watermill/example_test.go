package watermill_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	wm "github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/watermill"
)

// The mail server rejects the first call, so the message is redelivered.
func Example() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()

	publisher, err := watermill.NewPublisher(broker.Client(), watermill.PublisherConfig{})
	if err != nil {
		log.Fatal(err)
	}
	defer publisher.Close()
	subscriber, err := watermill.NewSubscriber(broker.Client(), watermill.SubscriberConfig{Group: "mail"})
	if err != nil {
		log.Fatal(err)
	}
	defer subscriber.Close()
	if err := subscriber.SubscribeInitialize("orders"); err != nil { // creates the topic
		log.Fatal(err)
	}
	if err := publisher.Publish("orders", message.NewMessage(wm.NewUUID(), []byte("a lamp"))); err != nil {
		log.Fatal(err)
	}

	router, err := message.NewRouter(message.RouterConfig{}, nil)
	if err != nil {
		log.Fatal(err)
	}
	busy := true
	router.AddConsumerHandler("thank", "orders", subscriber, func(msg *message.Message) error {
		if busy {
			busy = false
			fmt.Println("the mail server is busy")
			return errors.New("busy")
		}
		fmt.Printf("thank you for ordering %s\n", msg.Payload)
		stop() // a real service would run until it is shut down
		return nil
	})
	if err := router.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// the mail server is busy
	// thank you for ordering a lamp
}
