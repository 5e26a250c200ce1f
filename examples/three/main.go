// Three is a service that runs as three processes. Each process embeds a broker, so there is no
// separate server to install. If you kill one with kill -9, the others take over its work. See
// examples/cluster for TLS.
//
//	go build ./examples/three
//	./three -id 1 & ./three -id 2 & ./three -id 3
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport/tcp"
)

func main() {
	id := flag.Int("id", 1, "`number` of this process, from 1")
	addrs := flag.String("addrs", "127.0.0.1:7071,127.0.0.1:7072,127.0.0.1:7073", "`addresses` of all")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()

	var voters []samsa.Voter
	for i, addr := range strings.Split(*addrs, ",") {
		voters = append(voters, samsa.Voter{ID: samsa.BrokerID(i + 1), Addr: addr})
	}
	if *id < 1 || *id > len(voters) {
		log.Fatalf("-id is %d; give 1 to %d", *id, len(voters))
	}
	self := voters[*id-1]
	listener, err := net.Listen("tcp", self.Addr)
	check(err)
	transport, err := tcp.New(tcp.Config{Listener: listener})
	check(err)
	broker, err := samsa.Open(ctx, samsa.Config{ID: self.ID, Addr: self.Addr, Voters: voters, Transport: transport, Dir: fmt.Sprint("data/", *id)})
	check(err)
	client := broker.Client()
	check(client.EnsureTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: 6, Replicas: 3})) // blocks until three brokers are up

	producer, err := client.NewProducer(samsa.ProducerConfig{})
	check(err)
	go func() {
		for now := range time.Tick(100 * time.Millisecond) {
			if _, err := producer.Send(ctx, samsa.Record{Topic: "rides", Value: now.AppendFormat(nil, time.TimeOnly)}); ctx.Err() == nil {
				check(err)
			}
		}
	}()
	err = handle.Run(ctx, client, handle.Config{Group: "matching", Topics: []string{"rides"}}, func(_ context.Context, rec samsa.Record) error {
		fmt.Printf("process %d matches the ride of %s\n", *id, rec.Value)
		return nil
	})
	shutdownCtx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	check(errors.Join(err, broker.Shutdown(shutdownCtx))) // Shutdown hands leadership to the other brokers first.
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
