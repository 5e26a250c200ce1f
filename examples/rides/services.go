package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
)

// A service is one of the company's applications. It consumes the ride requests in its own consumer
// group.
type service struct {
	name    string
	handler rideHandler
	tracker rideTracker
}

// A rideHandler is the business logic of a service.
type rideHandler interface {
	// handle processes rides that the service has not seen before.
	handle(ctx context.Context, rides []Ride) error
	// result summarizes the work done, for the final table.
	result() string
}

func newService(name string, handler rideHandler) *service {
	return &service{name: name, handler: handler, tracker: newRideTracker()}
}

// run consumes and handles rides until ctx is done.
func (s *service) run(ctx context.Context, client *samsa.Client) error {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: s.name, Topics: []string{requestedTopic}})
	if err != nil {
		return err
	}
	for {
		// Calling Poll also marks the previous records as processed, so that they can be committed.
		// A service that crashes before the commit receives them again.
		records, err := consumer.Poll(ctx, 1000)
		if ctx.Err() != nil {
			return consumer.Close()
		}
		if err != nil {
			return err
		}
		rides, err := s.tracker.add(records)
		if err != nil {
			return err
		}
		if err := s.handler.handle(ctx, rides); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
}

// matchingHandler assigns a driver to each ride.
type matchingHandler struct {
	producer     *samsa.Producer
	driversFound int
}

func (m *matchingHandler) handle(ctx context.Context, rides []Ride) error {
	matches := make([]samsa.Record, len(rides))
	for i, ride := range rides {
		driver := fmt.Appendf(nil, `{"ride":%d,"driver":%d}`, ride.ID, ride.ID%1000)
		matches[i] = samsa.Record{Topic: matchedTopic, Key: []byte(ride.Zone), Value: driver}
	}
	m.driversFound += len(rides)
	_, err := m.producer.SendAll(ctx, matches) // SendAll blocks until the records are committed.
	return err
}

func (m *matchingHandler) result() string { return fmt.Sprintf("%d drivers found", m.driversFound) }

// paymentHandler adds up the fares.
type paymentHandler struct{ cents int }

func (p *paymentHandler) handle(_ context.Context, rides []Ride) error {
	for _, ride := range rides {
		p.cents += ride.Cents
	}
	return nil
}

func (p *paymentHandler) result() string { return fmt.Sprintf("$%.2f taken", float64(p.cents)/100) }

// analyticsHandler counts the rides in each hour of the day and adds up the revenue.
type analyticsHandler struct {
	ridesByHour [24]int
	cents       int
}

func (a *analyticsHandler) handle(_ context.Context, rides []Ride) error {
	for _, ride := range rides {
		a.ridesByHour[ride.Pickup.Hour()]++
		a.cents += ride.Cents
	}
	return nil
}

func (a *analyticsHandler) result() string {
	most := slices.Max(a.ridesByHour[:])
	return fmt.Sprintf("busiest hour from %d:00, %d rides", slices.Index(a.ridesByHour[:], most), most)
}

// notificationHandler counts the passengers that a real service would notify.
type notificationHandler struct{ passengers int }

func (n *notificationHandler) handle(_ context.Context, rides []Ride) error {
	for _, ride := range rides {
		n.passengers += ride.Passengers
	}
	return nil
}

func (n *notificationHandler) result() string {
	return fmt.Sprintf("%d passengers informed", n.passengers)
}
