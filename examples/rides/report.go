package main

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
)

// Received notes which rides a group received, by their IDs.
type received struct {
	rides      map[int]bool
	newest     map[string]int // the highest ID of each zone
	unsent     int            // rides that are missing because their requests failed
	repeated   int            // rides that came again
	outOfOrder int            // rides that came after a newer one of their zone
}

func newReceived() received {
	return received{rides: make(map[int]bool), newest: make(map[string]int)}
}

// add returns the rides of records that the group has not received before.
func (r *received) add(records []samsa.Record) ([]Ride, error) {
	var rides []Ride
	for _, record := range records {
		var ride Ride
		if err := json.Unmarshal(record.Value, &ride); err != nil {
			return nil, fmt.Errorf("%s/%d, offset %d: %w", record.Topic, record.Partition, record.Offset, err)
		}
		if r.rides[ride.ID] {
			r.repeated++
			continue
		}
		r.rides[ride.ID] = true
		if ride.ID < r.newest[ride.Zone] {
			r.outOfOrder++
		}
		r.newest[ride.Zone] = max(r.newest[ride.Zone], ride.ID)
		rides = append(rides, ride)
	}
	return rides, nil
}

// lost returns how many acknowledged rides are missing.
func (r *received) lost(total int) int { return total - len(r.rides) - r.unsent }

// report prints the table. It returns an error if a ride was lost, repeated or out of order.
func report(services []*service, total int) error {
	var errs []error
	fmt.Fprintf(story, "\n%-14s%10s%8s%10s%14s   %s\n", "group", "received", "lost", "repeated", "out of order", "result")
	for _, s := range services {
		r := s.received
		lost := r.lost(total)
		fmt.Fprintf(story, "%-14s%10d%8d%10d%14d   %s\n", s.name, len(r.rides), lost, r.repeated, r.outOfOrder, s.job.result())
		if lost > 0 || r.repeated > 0 || r.outOfOrder > 0 {
			errs = append(errs, fmt.Errorf("group %s lost %d rides, and received %d again and %d out of order", s.name, lost, r.repeated, r.outOfOrder))
		}
	}
	return errors.Join(errs...)
}
