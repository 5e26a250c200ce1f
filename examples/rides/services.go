package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
)

// A service is one program of the company. It reads the requests as a consumer group.
type service struct {
	name     string
	job      job
	received received
}

// A job is what a service does with the rides.
type job interface {
	// do handles rides that the service has not seen before.
	do(ctx context.Context, rides []Ride) error
	// result is what the table says about the job.
	result() string
}

func newService(name string, job job) *service {
	return &service{name: name, job: job, received: newReceived()}
}

// run works until ctx ends.
func (s *service) run(ctx context.Context, client *samsa.Client) error {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: s.name, Topics: []string{requested}})
	if err != nil {
		return err
	}
	for {
		// Poll also tells the consumer that the last records are done and can be
		// committed. A service that dies before the commit receives them again.
		records, err := consumer.Poll(ctx, 1000)
		if ctx.Err() != nil {
			return consumer.Close()
		}
		if err != nil {
			return err
		}
		rides, err := s.received.add(records)
		if err != nil {
			return err
		}
		if err := s.job.do(ctx, rides); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
}

// Matching finds a driver for each ride.
type matching struct {
	producer *samsa.Producer
	drivers  int
}

func (m *matching) do(ctx context.Context, rides []Ride) error {
	answers := make([]samsa.Record, len(rides))
	for i, ride := range rides {
		driver := fmt.Appendf(nil, `{"ride":%d,"driver":%d}`, ride.ID, ride.ID%1000)
		answers[i] = samsa.Record{Topic: matched, Key: []byte(ride.Zone), Value: driver}
	}
	m.drivers += len(rides)
	_, err := m.producer.SendAll(ctx, answers) // It returns when the answers are safe.
	return err
}

func (m *matching) result() string { return fmt.Sprintf("%d drivers found", m.drivers) }

// Payment adds up the money.
type payment struct{ cents int }

func (p *payment) do(_ context.Context, rides []Ride) error {
	for _, ride := range rides {
		p.cents += ride.Cents
	}
	return nil
}

func (p *payment) result() string { return fmt.Sprintf("$%.2f taken", float64(p.cents)/100) }

// Analytics counts the rides of each hour of the day, and the revenue.
type analytics struct {
	hours [24]int
	cents int
}

func (a *analytics) do(_ context.Context, rides []Ride) error {
	for _, ride := range rides {
		a.hours[ride.Pickup.Hour()]++
		a.cents += ride.Cents
	}
	return nil
}

func (a *analytics) result() string {
	most := slices.Max(a.hours[:])
	return fmt.Sprintf("busiest hour from %d:00, %d rides", slices.Index(a.hours[:], most), most)
}

// Notification informs the passengers.
type notification struct{ passengers int }

func (n *notification) do(_ context.Context, rides []Ride) error {
	for _, ride := range rides {
		n.passengers += ride.Passengers
	}
	return nil
}

func (n *notification) result() string { return fmt.Sprintf("%d passengers informed", n.passengers) }
