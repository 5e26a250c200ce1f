package handle

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle/window"
)

// A Lag says how far a group is behind in one topic.
type Lag struct {
	Topic   string        // or "_other" for all topics after the first 200
	Records samsa.Offset  // that the group has still to handle
	Age     time.Duration // of the oldest one; 0: below a second
}

// LagOf returns how far a group is behind, by topic. The information comes from [samsa.Group.Info].
// Records that handlers have finished do not count, even if an older one of their partition is open.
// LagOf asks the leaders of partitions that are behind how old their records are, until ctx ends.
//
// Ages come from timestamps. If that of the oldest record is missing or in the future, the records
// after it decide. A backfilled record that is far older than the topic's Retention counts as that old.
func LagOf(ctx context.Context, client *samsa.Client, info samsa.GroupInfo) ([]Lag, error) {
	parts := slices.Clone(info.Partitions)
	slices.SortStableFunc(parts, func(a, b samsa.GroupPartition) int { return cmp.Compare(a.Topic, b.Topic) })
	var all []Lag
	ages := ageReader{client: client}
	for _, p := range parts {
		if last := len(all) - 1; last < 0 || all[last].Topic != p.Topic && last < apart {
			all = append(all, Lag{Topic: p.Topic})
		}
		l := &all[len(all)-1]
		if len(all) > apart {
			l.Topic = other
		}
		first, records := window.Lag(p)
		if records == 0 {
			continue
		}
		l.Records += records
		var err error
		if l.Age, err = ages.olderOf(ctx, l.Age, p, first); err != nil {
			return nil, err
		}
	}
	for i, l := range all {
		all[i].Age = capAge(ctx, client, l)
	}
	return all, nil
}

// After apart topics, the rest of a group's topics share the label other. The counts of clients and
// brokers follow the same rule.
const (
	apart = 200
	other = "_other"
)

const (
	maxAhead      = time.Hour // how far a broker lets a timestamp lie in the future
	sampleRecords = 1000      // of one partition that are read for its age
	sampleBytes   = 256 << 10
	readBudget    = 8 << 20 // bytes that LagOf samples before it relies on the time index
)

// An ageReader finds out how long records have waited.
type ageReader struct {
	client *samsa.Client
	bytes  int // sampled so far
}

// olderOf returns the age of the records of a partition from an offset on if it is above age and
// above a second, and age if not.
func (a *ageReader) olderOf(ctx context.Context, age time.Duration, gp samsa.GroupPartition, from samsa.Offset) (time.Duration, error) {
	p, now := a.client.Topic(gp.Topic).Partition(gp.Partition), time.Now()
	// The time index saves a read, but one future timestamp makes all later records look young.
	looksYoung := func() bool {
		younger, err := p.OffsetAt(ctx, now.Add(-max(age, time.Second)))
		return err == nil && younger <= from
	}
	if a.bytes > readBudget && age > 0 && looksYoung() {
		return age, nil
	}
	// If a sample has no timestamp in the past, the next one is taken halfway to the end.
	for at := from; at < gp.End; at += (gp.End - at) / 2 {
		sent, next, err := a.sample(ctx, p, at, gp.End, now)
		switch {
		case errors.Is(err, samsa.ErrOutOfRange), errors.Is(err, samsa.ErrUnknownTopic): // deleted meanwhile
			return age, nil
		case errors.Is(err, samsa.ErrDenied) && looksYoung():
			return age, nil
		case err != nil:
			return age, err
		case sent.IsZero() && a.bytes <= readBudget:
			at = next
		case sent.IsZero() || now.Sub(sent) <= time.Second:
			return age, nil
		default:
			return max(age, now.Sub(sent)), nil
		}
	}
	return age, nil
}

// sample estimates when the first record in [from, to) was sent, and returns the offset after the
// records that it has read. The time is zero if none of them has a timestamp in the past.
//
// The first record arrived before the others, so an earlier timestamp among them shows that its
// own was ahead. A difference above maxAhead means a backfilled record instead, which is ignored.
func (a *ageReader) sample(ctx context.Context, p *samsa.Partition, from, to samsa.Offset, now time.Time) (sent time.Time, next samsa.Offset, err error) {
	var floor time.Time
	records, limit := 0, a.bytes+sampleBytes
	for rec, err := range p.Range(ctx, from, to) {
		switch {
		case err != nil:
			return sent, from, err
		case rec.Time.UnixMilli() <= 0 || rec.Time.After(now):
		case sent.IsZero():
			sent, floor = rec.Time, rec.Time.Add(-maxAhead)
		case rec.Time.Before(sent) && !rec.Time.Before(floor):
			sent = rec.Time
		}
		a.bytes += len(rec.Key) + len(rec.Value)
		if records++; records == sampleRecords || a.bytes >= limit {
			a.bytes = max(a.bytes, limit) // the response was larger than the sample
			return sent, rec.Offset + 1, nil
		}
	}
	return sent, to, nil
}

// capAge limits the age of a topic's backlog to its Retention if the timestamp is so old that it
// cannot be the time of arrival: the record would have expired long ago.
func capAge(ctx context.Context, client *samsa.Client, l Lag) time.Duration {
	if l.Age < 24*time.Hour || l.Topic == other { // not worth the requests
		return l.Age
	}
	info, err := client.Topic(l.Topic).Info(ctx)
	if keep := info.Config.Retention; err == nil && !info.Config.Compact && keep > 0 && l.Age/2 > keep {
		return keep
	}
	return l.Age
}
