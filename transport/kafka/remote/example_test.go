package remote_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"log"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka/remote"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Only the Dial call differs from a program that runs on Samsa. docs/kafka/migrating.md shows the same call.
func Example() {
	ctx, tlsConfig := context.Background(), &tls.Config{MinVersion: tls.VersionTLS12}
	client, err := samsa.Dial(ctx, samsa.DialConfig{
		Addrs:     []string{"kafka1.example:9093", "kafka2.example:9093"},
		Transport: &remote.Kafka{AcceptWeaker: true, Options: []kgo.Opt{kgo.DialTLSConfig(tlsConfig)}},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fmt.Println(client.Topics(context.Background()))
}
