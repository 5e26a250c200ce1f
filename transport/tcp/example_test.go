package tcp_test

import (
	"context"
	"fmt"
	"log"
	"net"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/tcp"
)

// This example connects a client to a broker over TCP. The two could equally run in separate
// processes.
func Example() {
	ctx := context.Background()
	listener, err := net.Listen("tcp", "127.0.0.1:0") // port 0 picks a free port
	if err != nil {
		log.Fatal(err)
	}
	addr := listener.Addr().String()
	brokerTransport, err := tcp.New(tcp.Config{Listener: listener})
	if err != nil {
		log.Fatal(err)
	}
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, ID: 1, Addr: addr, Voters: []samsa.Voter{{ID: 1, Addr: addr}}, Transport: brokerTransport})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()

	clientTransport, err := tcp.New(tcp.Config{})
	if err != nil {
		log.Fatal(err)
	}
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{addr}, Transport: clientTransport})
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
