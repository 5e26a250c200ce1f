package handle

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
)

// A Lag describes how far a consumer group is behind in one topic.
type Lag struct {
	Topic   string        // "_other" for the sum of all topics after the first 200
	Records samsa.Offset  // number of records that the group has yet to handle; with transactions or compaction, an upper bound
	Age     time.Duration // age of the oldest such record; 0 if at most a second

	// Incomplete reports that the end of a partition is unknown, usually because it has no leader.
	// Records and Age then cover only the other partitions.
	Incomplete bool `json:",omitempty"`
}

// LagOf returns the lag of a group for each of its topics, sorted by topic. Obtain info from
// [samsa.Group.Info]. Records that handlers have finished do not count, even if an earlier record
// of their partition is still unfinished. To determine ages, LagOf reads from the leaders of the
// partitions that are behind; ctx bounds those requests.
//
// Ages are based on record timestamps. If the oldest record's timestamp is missing or in the
// future, the following records are used instead. If a backfilled record is far older than the
// topic's Retention, the age is reported as the Retention, unless that is the default and waits for the
// group. Records that an open transaction holds back count, but have no age.
//
// A scheduled record in a wait topic counts from when it is due. Those of a partition that no handler
// has found due yet, because none is running or free, count as one record.
func LagOf(ctx context.Context, client *samsa.Client, info samsa.GroupInfo) ([]Lag, error) {
	parts := slices.DeleteFunc(slices.Clone(info.Partitions), func(p samsa.GroupPartition) bool {
		return deploy.IsRetired(p.Metadata) // another group has the progress
	})
	slices.SortStableFunc(parts, func(a, b samsa.GroupPartition) int { return cmp.Compare(a.Topic, b.Topic) })
	var all []Lag
	jobAges := make(map[string]time.Duration) // by topic; Retention does not cap them
	var backlogs []lagBacklog
	for _, p := range parts {
		if last := len(all) - 1; last < 0 || all[last].Topic != p.Topic && last < maxLagTopics {
			all = append(all, Lag{Topic: p.Topic})
		}
		l := &all[len(all)-1]
		if len(all) > maxLagTopics {
			l.Topic = otherTopicsLabel
		}
		l.Incomplete = l.Incomplete || p.End < 0
		first, records := window.Lag(p)
		overdue, age := waitLogLag(p, time.Now())
		l.Records, jobAges[l.Topic] = l.Records+records+overdue, max(jobAges[l.Topic], age)
		if records > 0 {
			backlogs = append(backlogs, lagBacklog{GroupPartition: p, first: first, lagIndex: len(all) - 1})
		}
	}
	ages := lagAgeEstimator{client: client}
	if err := ages.setAges(ctx, all, backlogs); err != nil {
		return nil, err
	}
	for i, l := range all {
		all[i].Age = max(capAgeAtRetention(ctx, client, info, l), jobAges[l.Topic])
	}
	return all, nil
}

// waitLogSlack is how outdated the times in a commit may be while its handlers are on time.
const waitLogSlack = 5 * time.Second

// waitLogLag returns how long the oldest record in a partition's wait log has waited. overdue is 1 if
// scheduled records are due that the commit does not count as waiting; their number is unknown.
func waitLogLag(p samsa.GroupPartition, now time.Time) (overdue samsa.Offset, age time.Duration) {
	c := window.ParseCommit(samsa.Position{Offset: p.Committed, Metadata: p.Metadata}).Checkpoint
	if c == nil {
		return 0, 0
	}
	if late := now.Sub(time.Unix(c.NextDue, 0)); c.Scheduled > 0 && late > waitLogSlack {
		overdue, age = 1, late
	}
	if waited := now.Sub(time.Unix(c.WaitingSince+1, 0)); c.Waiting > 0 && waited > waitLogSlack {
		age = max(age, waited)
	}
	return overdue, age
}

// Topics beyond the first maxLagTopics are reported together as otherTopicsLabel. Client and broker
// statistics follow the same rule.
const (
	maxLagTopics     = 200
	otherTopicsLabel = "_other"
)

const (
	maxTimestampAhead      = time.Hour // how far in the future a broker allows a timestamp to be
	maxRecordsPerAgeSample = 1000      // maximum number of records in one sample
	maxBytesPerAgeSample   = 256 << 10
	maxTotalAgeSampleBytes = 8 << 20 // bytes that LagOf samples before it falls back to the time index
)

// A lagAgeEstimator estimates how long records have been waiting by sampling their timestamps.
type lagAgeEstimator struct {
	client       *samsa.Client
	sampledBytes atomic.Int64 // bytes sampled so far
}

// A lagBacklog is a partition in which a group is behind.
type lagBacklog struct {
	samsa.GroupPartition
	first    samsa.Offset // the oldest record to handle
	lagIndex int          // of the Lag that covers the partition
}

// setAges sets the age of each lag to that of its oldest backlog.
func (a *lagAgeEstimator) setAges(ctx context.Context, lags []Lag, backlogs []lagBacklog) error {
	var mu sync.Mutex // guards lags
	return parallel.Do(ctx, backlogs, func(ctx context.Context, b lagBacklog) error {
		l := &lags[b.lagIndex]
		mu.Lock()
		known := l.Age
		mu.Unlock()
		age, err := a.maxAge(ctx, known, b.GroupPartition, b.first)
		mu.Lock()
		defer mu.Unlock()
		l.Age = max(l.Age, age)
		return err
	})
}

// maxAge returns the greater of age and the age of the partition's backlog, which starts at offset
// from. A backlog age of up to one second is ignored.
func (a *lagAgeEstimator) maxAge(ctx context.Context, age time.Duration, gp samsa.GroupPartition, from samsa.Offset) (time.Duration, error) {
	p, now := a.client.Topic(gp.Topic).Partition(gp.Partition), time.Now()
	// The time index saves a read, but a single future timestamp makes all later records look
	// recent.
	looksRecent := func() bool {
		younger, err := p.OffsetAt(ctx, now.Add(-max(age, time.Second)))
		return err == nil && younger <= from
	}
	if a.sampledBytes.Load() > maxTotalAgeSampleBytes && age > 0 && looksRecent() {
		return age, nil
	}
	// If a sample has no timestamp in the past, take the next one halfway to the end.
	for at, end := from, gp.End-gp.Undecided; at < end; at += (end - at) / 2 {
		sent, next, err := a.sampleSendTime(ctx, p, at, end, now)
		switch {
		case errors.Is(err, samsa.ErrOutOfRange), errors.Is(err, samsa.ErrUnknownTopic): // deleted in the meantime
			return age, nil
		case errors.Is(err, samsa.ErrDenied) && looksRecent():
			return age, nil
		case err != nil:
			return age, err
		case sent.IsZero() && a.sampledBytes.Load() <= maxTotalAgeSampleBytes:
			at = next
		case sent.IsZero() || now.Sub(sent) <= time.Second:
			return age, nil
		default:
			return max(age, now.Sub(sent)), nil
		}
	}
	return age, nil
}

// sampleSendTime estimates when the first record in [from, to) was sent, and returns the offset
// after the last record that it read. The time is zero if no sampled record has a timestamp in the
// past.
//
// The first record arrived before the others, so an earlier timestamp among them shows that its own
// was too late. If the difference exceeds maxTimestampAhead, the earlier timestamp belongs to a
// backfilled record and is ignored.
func (a *lagAgeEstimator) sampleSendTime(ctx context.Context, p *samsa.Partition, from, to samsa.Offset, now time.Time) (sent time.Time, next samsa.Offset, err error) {
	var floor time.Time
	var records, bytes int
	defer func() { a.sampledBytes.Add(int64(bytes)) }()
	for rec, err := range p.Range(ctx, from, to) {
		switch {
		case err != nil:
			return sent, from, err
		case rec.Time.UnixMilli() <= 0 || rec.Time.After(now):
		case sent.IsZero():
			sent, floor = rec.Time, rec.Time.Add(-maxTimestampAhead)
		case rec.Time.Before(sent) && !rec.Time.Before(floor):
			sent = rec.Time
		}
		bytes += len(rec.Key) + len(rec.Value)
		records++
		if records == maxRecordsPerAgeSample || bytes >= maxBytesPerAgeSample {
			bytes = max(bytes, maxBytesPerAgeSample) // charge a full sample, since the response was larger
			return sent, rec.Offset + 1, nil
		}
	}
	return sent, to, nil
}

// capAgeAtRetention limits the age of a topic's backlog to the topic's Retention if the timestamp
// is too old to be an arrival time, because the record would have expired long ago. The default
// retention waits for handlers and share groups, so their backlog can really be that old.
func capAgeAtRetention(ctx context.Context, client *samsa.Client, info samsa.GroupInfo, l Lag) time.Duration {
	if l.Age < 24*time.Hour || l.Topic == otherTopicsLabel {
		return l.Age
	}
	router := unexported.Router(client)
	t, err := router.Find(ctx, l.Topic)
	_, runsHandlers := router.View.Topic(topics.RequeueTopic(info.Name))
	holdsRecords := runsHandlers || info.Assignor == share.AssignorName
	if holdsRecords && t.Config.HasDefaultRetention() && !router.IsKafka() {
		return l.Age
	}
	if retention := t.Config.Retention; err == nil && !t.Config.Compact && retention > 0 && l.Age/2 > retention {
		return retention
	}
	return l.Age
}
