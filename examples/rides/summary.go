package main

import (
	"context"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
)

// A runSummary is the JSON object that -json prints.
type runSummary struct {
	Sent             int            `json:"sent"`
	Acked            int            `json:"acked"`
	Failed           int            `json:"failed"`  // failed requests that are certainly not in the log
	Unknown          int            `json:"unknown"` // failed requests that may be in the log
	Seconds          float64        `json:"seconds"` // time from the first request to the last acknowledgement
	RecordsPerSecond float64        `json:"records_per_second"`
	TotalSeconds     float64        `json:"total_seconds"`
	FailoverMS       *float64       `json:"failover_ms"` // null if partition 0 was not in use
	KilledBroker     samsa.BrokerID `json:"killed_broker"`
	EpochBefore      samsa.Epoch    `json:"epoch_before"`
	EpochAfter       samsa.Epoch    `json:"epoch_after"`
	Brokers          int            `json:"brokers"`
	Partitions       int            `json:"partitions"`
	Groups           [4]groupResult `json:"groups"`
	Matched          int            `json:"matched"`
	PaidCents        int            `json:"paid_cents"`    // total according to the payment service
	RevenueCents     int            `json:"revenue_cents"` // total according to the analytics service
	Problems         []string       `json:"problems,omitempty"`
}

// A groupResult holds the statistics of one consumer group.
type groupResult struct {
	Group      string `json:"group"`
	Consumed   int    `json:"consumed"` // includes duplicates
	Lost       int    `json:"lost"`
	Repeated   int    `json:"repeated"`
	OutOfOrder int    `json:"out_of_order"`
	Lag        int64  `json:"lag"` // records left uncommitted at the end
}

// addProblem appends each line of err to s.Problems. It ignores a nil error.
func (s *runSummary) addProblem(err error) {
	if err != nil {
		s.Problems = append(s.Problems, strings.Split(err.Error(), "\n")...)
	}
}

// addGroups adds the statistics of the services, which must have stopped. A ride whose request
// failed does not count as lost.
func (s *runSummary) addGroups(ctx context.Context, client *samsa.Client, services []*service, failed map[int]error) error {
	for _, service := range services {
		r := &service.tracker
		for id := range failed {
			if !r.seen[id] {
				r.failedSends++
			}
		}
		info, err := client.Group(service.name).Info(ctx)
		if err != nil {
			return err
		}
		g := groupResult{Group: service.name, Consumed: len(r.seen) + r.duplicates, Lost: r.lostCount(s.Sent), Repeated: r.duplicates, OutOfOrder: r.outOfOrder}
		for _, p := range info.Partitions {
			g.Lag += int64(p.Lag)
		}
		s.Groups[slices.Index([]string{"matching", "payment", "notification", "analytics"}, g.Group)] = g
		switch handler := service.handler.(type) {
		case *matchingHandler:
			s.Matched = handler.driversFound
		case *paymentHandler:
			s.PaidCents = handler.cents
		case *analyticsHandler:
			s.RevenueCents = handler.cents
		}
	}
	return nil
}
