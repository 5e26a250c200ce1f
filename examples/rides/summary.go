package main

import (
	"context"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
)

// A summary is the object that -json prints.
type summary struct {
	Sent             int            `json:"sent"`
	Acked            int            `json:"acked"`
	Failed           int            `json:"failed"`  // certainly not in the log
	Unknown          int            `json:"unknown"` // possibly in the log
	Seconds          float64        `json:"seconds"` // from the first request to the last acknowledgement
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
	PaidCents        int            `json:"paid_cents"`    // counted by payment
	RevenueCents     int            `json:"revenue_cents"` // counted by analytics
	Problems         []string       `json:"problems,omitempty"`
}

type groupResult struct {
	Group      string `json:"group"`
	Consumed   int    `json:"consumed"` // includes repeated rides
	Lost       int    `json:"lost"`
	Repeated   int    `json:"repeated"`
	OutOfOrder int    `json:"out_of_order"`
	Lag        int64  `json:"lag"` // records not committed at the end
}

// problem records err, unless it is nil.
func (s *summary) problem(err error) {
	if err != nil {
		s.Problems = append(s.Problems, strings.Split(err.Error(), "\n")...)
	}
}

// addGroups adds the figures of the stopped services. A ride whose request failed is not lost.
func (s *summary) addGroups(ctx context.Context, client *samsa.Client, services []*service, failed map[int]error) error {
	for _, service := range services {
		r := &service.received
		for id := range failed {
			if !r.rides[id] {
				r.unsent++
			}
		}
		info, err := client.Group(service.name).Info(ctx)
		if err != nil {
			return err
		}
		g := groupResult{Group: service.name, Consumed: len(r.rides) + r.repeated, Lost: r.lost(s.Sent), Repeated: r.repeated, OutOfOrder: r.outOfOrder}
		for _, p := range info.Partitions {
			g.Lag += int64(p.Lag)
		}
		s.Groups[slices.Index([]string{"matching", "payment", "notification", "analytics"}, g.Group)] = g
		switch job := service.job.(type) {
		case *matching:
			s.Matched = job.drivers
		case *payment:
			s.PaidCents = job.cents
		case *analytics:
			s.RevenueCents = job.cents
		}
	}
	return nil
}
