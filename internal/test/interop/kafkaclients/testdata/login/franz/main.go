// This is the login program for franz-go. See login_test.go.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func main() {
	addr, topic, caFile, mechanism, user, password := os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5], os.Args[6]
	ca, err := os.ReadFile(caFile)
	check(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	mechanisms := map[string]sasl.Mechanism{ // with the optional authorization identity, which the other programs omit
		"PLAIN":         plain.Auth{Zid: user, User: user, Pass: password}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{Zid: user, User: user, Pass: password}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{Zid: user, User: user, Pass: password}.AsSha512Mechanism(),
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(mechanisms[mechanism]),
		kgo.ConsumeTopics(topic), kgo.ConsumerGroup(topic), kgo.DisableAutoCommit())
	check(err)
	defer client.Close()

	ctx := context.Background()
	check(client.Ping(ctx))
	check(client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("hello")}).FirstErr())
	fetches := client.PollFetches(ctx)
	check(fetches.Err())
	check(client.CommitRecords(ctx, fetches.Records()...))
	os.Stdout.Write(fetches.Records()[0].Value)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
