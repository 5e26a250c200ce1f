package tcp_test

import (
	"context"
	"fmt"
	"log"
	"net"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/tcp"
)

// A broker and a client that could run in different processes.
func Example() {
	ctx := context.Background()
	listener, err := net.Listen("tcp", "127.0.0.1:0") // any free port
	if err != nil {
		log.Fatal(err)
	}
	addr := listener.Addr().String()
	server, err := tcp.New(tcp.Config{Listener: listener})
	if err != nil {
		log.Fatal(err)
	}
	broker, err := samsa.Open(ctx, samsa.Config{ID: 1, Addr: addr, Voters: []samsa.Voter{{ID: 1, Addr: addr}}, Transport: server})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()

	dialler, err := tcp.New(tcp.Config{})
	if err != nil {
		log.Fatal(err)
	}
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{addr}, Transport: dialler})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: 1}); err != nil {
		log.Fatal(err)
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		log.Fatal(err)
	}
	record, err := producer.Send(ctx, samsa.Record{Topic: "rides", Value: []byte("to the station")})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("stored at offset", record.Offset)
	// Output: stored at offset 0
}
