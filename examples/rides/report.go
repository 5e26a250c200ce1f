package main

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
)

// A rideTracker tracks which rides a consumer group has received, to detect losses, duplicates and
// reordering.
type rideTracker struct {
	seen            map[int]bool
	highestIDByZone map[string]int // highest ride ID received for each zone
	failedSends     int            // rides that are missing because their requests failed
	duplicates      int            // duplicate deliveries
	outOfOrder      int            // rides that arrived after a later ride of the same zone
}

func newRideTracker() rideTracker {
	return rideTracker{seen: make(map[int]bool), highestIDByZone: make(map[string]int)}
}

// add decodes and tracks records. It returns the rides that the group has not received before.
func (r *rideTracker) add(records []samsa.Record) ([]Ride, error) {
	var rides []Ride
	for _, record := range records {
		var ride Ride
		if err := json.Unmarshal(record.Value, &ride); err != nil {
			return nil, fmt.Errorf("%s/%d, offset %d: %w", record.Topic, record.Partition, record.Offset, err)
		}
		if r.seen[ride.ID] {
			r.duplicates++
			continue
		}
		r.seen[ride.ID] = true
		if ride.ID < r.highestIDByZone[ride.Zone] {
			r.outOfOrder++
		}
		r.highestIDByZone[ride.Zone] = max(r.highestIDByZone[ride.Zone], ride.ID)
		rides = append(rides, ride)
	}
	return rides, nil
}

// lostCount returns the number of acknowledged rides that the group has not received.
func (r *rideTracker) lostCount(total int) int { return total - len(r.seen) - r.failedSends }

// printReport prints a table with one row per service. It returns an error if a ride was lost,
// duplicated or reordered.
func printReport(services []*service, total int) error {
	var errs []error
	fmt.Fprintf(progressOutput, "\n%-14s%10s%8s%10s%14s   %s\n", "group", "received", "lost", "repeated", "out of order", "result")
	for _, s := range services {
		r := s.tracker
		lost := r.lostCount(total)
		fmt.Fprintf(progressOutput, "%-14s%10d%8d%10d%14d   %s\n", s.name, len(r.seen), lost, r.duplicates, r.outOfOrder, s.handler.result())
		if lost > 0 || r.duplicates > 0 || r.outOfOrder > 0 {
			errs = append(errs, fmt.Errorf("group %s lost %d rides, and received %d again and %d out of order", s.name, lost, r.duplicates, r.outOfOrder))
		}
	}
	return errors.Join(errs...)
}
