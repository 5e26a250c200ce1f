package health_test

import (
	"context"
	"fmt"
	"log"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/health"
)

func ExampleCheck() {
	ctx := context.Background()
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()

	report := health.Check(ctx, health.Config{Client: broker.Client()})
	for _, p := range report.Problems {
		fmt.Printf("%s: %s %s\n", p.Severity, p.Message, p.Remedy)
	}
	fmt.Printf("%d brokers may fail. %s\n", report.Tolerance.Brokers, report.Tolerance.Reason)
}
