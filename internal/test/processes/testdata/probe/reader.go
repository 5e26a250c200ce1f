package main

import (
	"context"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/tcp"
)

// read prints the values of a topic up to the value "end", once as a group and once as a range.
func read(ctx context.Context, addrs []string) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	client := must(samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: must(tcp.New(tcp.Config{}))}))
	consumer := must(client.NewConsumer(samsa.ConsumerConfig{Group: *group, Topics: []string{*group}}))
	for rec, err := range consumer.Records(ctx) {
		check(err)
		if fmt.Printf("%s\n", rec.Value); string(rec.Value) == "end" {
			break
		}
	}
	for rec, err := range client.Topic(*group).Partition(0).Range(ctx, 0, -1) {
		check(err)
		fmt.Printf("%s\n", rec.Value)
	}
	check(client.Close())
}
