// This is the login program for kafka-go. See login_test.go.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log"
	"os"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl"
	"github.com/segmentio/kafka-go/sasl/plain"
	"github.com/segmentio/kafka-go/sasl/scram"
)

func main() {
	addr, topic, caFile, mechanism, user, password := os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5], os.Args[6]
	ca, err := os.ReadFile(caFile)
	check(err)
	tlsConfig := &tls.Config{RootCAs: x509.NewCertPool()}
	tlsConfig.RootCAs.AppendCertsFromPEM(ca)
	var login sasl.Mechanism = plain.Mechanism{Username: user, Password: password}
	if algorithm, ok := map[string]scram.Algorithm{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512}[mechanism]; ok {
		login, err = scram.Mechanism(algorithm, user, password)
		check(err)
	}

	// Transport and Dialer each have their own implementation of the login.
	ctx := context.Background()
	writer := &kafka.Writer{Addr: kafka.TCP(addr), Topic: topic, BatchSize: 1, RequiredAcks: kafka.RequireAll, Transport: &kafka.Transport{TLS: tlsConfig, SASL: login}}
	defer writer.Close()
	check(writer.WriteMessages(ctx, kafka.Message{Value: []byte("hello")}))

	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: []string{addr}, Topic: topic, GroupID: topic, MaxWait: time.Second, Dialer: &kafka.Dialer{TLS: tlsConfig, SASLMechanism: login},
	})
	defer reader.Close()
	m, err := reader.FetchMessage(ctx)
	check(err)
	check(reader.CommitMessages(ctx, m))
	os.Stdout.Write(m.Value)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
