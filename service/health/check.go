package health

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
)

// Config configures a check. Only Client is required.
type Config struct {
	// Client examines the cluster. If the brokers authorize it, it needs [samsa.OpDescribe] on the
	// cluster, the topics and the groups. Ages and dead letters also need [samsa.OpRead].
	//
	// A missing permission is reported as [Unchecked], unless ACLs are enforced and a service.App runs on
	// the client. The report then covers only the resources that the App's grants let it see.
	Client *samsa.Client

	// Timeout limits the check. Whatever has not responded by then is reported as [Unchecked]. While
	// there is no controller, a check may take a second even if Timeout is shorter.
	//
	// Zero means 5 s.
	Timeout time.Duration

	// StallAfter is how long a group may leave a record waiting, without making progress, before it
	// counts as stalled. It also limits the age of the unpublished rows of an outbox.
	//
	// Zero means 5 minutes.
	StallAfter time.Duration

	// BlockedAfter is how long a transaction may hold back readers before it counts as a problem.
	//
	// Zero means 1 minute.
	BlockedAfter time.Duration

	// SkipGroups restricts the check to the brokers and the topics. Transactions are then listed only
	// if one holds back the readers of a partition.
	SkipGroups bool
}

const (
	defaultTimeout      = 5 * time.Second
	defaultStallAfter   = 5 * time.Minute
	defaultBlockedAfter = time.Minute
)

// Check examines a cluster. It returns within cfg.Timeout, or when ctx ends if that is earlier. It
// sends a few requests to each broker, and one for each group and for each partition in which a
// transaction is open or a group lags behind one. It reads a few records for each group that lags or
// has dead letters, and for each partition that may have a gap. It also reads the handler topics of
// deleted groups and sources, and counts the rows of [Report.Outboxes]. It changes nothing.
//
// It counts up to 1,000 dead letters of a group, or 4 MiB of them. To find gaps, it reads about two
// batches for each lag above 100,000, and for each partition that has more offsets than bytes, or
// more than 100 million. For frequent checks, use a [Monitor].
//
// Three things are neither checked nor reported as [Unchecked]: the certificates of clients, a
// certificate that a callback of the TLS configuration chooses, and the free space of a Config.FS
// that does not report it.
func Check(ctx context.Context, cfg Config) Report {
	s := snapshot{
		Time:       time.Now(),
		stallAfter: cmp.Or(max(cfg.StallAfter, 0), defaultStallAfter), blockedAfter: cmp.Or(max(cfg.BlockedAfter, 0), defaultBlockedAfter),
	}
	if cfg.Client == nil {
		s.Problems = []Problem{{Kind: Unchecked, Severity: Unchecked.Severity(), Message: "Nothing was checked.", Remedy: "Set Client in health.Config."}}
		return s.Report
	}
	timeout := cmp.Or(max(cfg.Timeout, 0), defaultTimeout)
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline))
	}
	ctx, cancel := context.WithTimeout(cluster.WithoutRecoveryWait(ctx), timeout)
	defer cancel()
	c := collector{snapshot: &s, client: cfg.Client, router: unexported.Router(cfg.Client), timeout: timeout}
	var databases sync.WaitGroup
	databases.Go(func() { c.collectOutboxes(ctx) })
	c.syncMetadata(ctx)
	c.underACLs = c.router.Image().ACLsEnforced
	c.expectsDenials = c.underACLs && c.router.ServesApp()
	c.declarations = c.router.Declarations()
	c.collectBrokers(ctx)
	c.collectTopics(ctx)
	c.collectCorruptCoordinators(ctx)
	c.collectTransactions(ctx, cfg.SkipGroups)
	if !cfg.SkipGroups {
		c.collectGroups(ctx)
		c.collectPauses(ctx)
		c.collectCommitsBeyondEnd(ctx)
		c.collectSchedulers(ctx)
		c.collectStates(ctx)
		c.collectLeftovers(ctx)
	}
	databases.Wait()
	return evaluate(s)
}

// A collector fills a snapshot. Each step but the last gets only a share of the timeout, so that
// one unresponsive broker does not prevent the rest of the check.
type collector struct {
	*snapshot
	client  *samsa.Client
	router  *cluster.Router
	timeout time.Duration
}

// syncMetadata makes the client's metadata current, which also proves that the controller works.
func (c *collector) syncMetadata(ctx context.Context) {
	if c.router.View.Controller() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout/4)
	defer cancel()
	c.syncErr = c.router.Sync(ctx)
}

func (c *collector) collectBrokers(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { c.Cluster = c.client.Cluster() }) // may ping the brokers
	registered := c.router.View.Brokers()
	statuses, errs := make([]samsa.BrokerStatus, len(registered)), make([]error, len(registered))
	index := make(map[samsa.BrokerID]int)
	for i, b := range registered {
		index[b.ID] = i
		timeout := c.timeout * 2 / 5
		if b.Fenced { // unlikely to respond, and already known to be down
			timeout = c.timeout / 10
		}
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			statuses[i], errs[i] = c.client.BrokerStatus(ctx, b.ID)
		})
	}
	wg.Wait()
	c.statusErrs = make(map[samsa.BrokerID]error)
	drained := c.router.Resize().Drained
	for _, info := range c.Cluster.Brokers {
		b := Broker{BrokerInfo: info, Voter: slices.Contains(c.Cluster.Voters, info.ID), Drained: slices.Contains(drained, info.ID)}
		err := errors.New("it registered during the check")
		if i, ok := index[b.ID]; ok {
			if err = errs[i]; err == nil {
				b.Status = &statuses[i]
			}
		}
		if err != nil {
			b.Error, c.statusErrs[b.ID] = err.Error(), err
		}
		c.Brokers = append(c.Brokers, b)
	}
}

// collectTopics combines the metadata with the sizes and offsets that the leaders have reported.
func (c *collector) collectTopics(ctx context.Context) {
	c.resizing = c.router.Resize().InProgress()
	for _, t := range c.router.View.Topics() {
		topic := Topic{Config: t.Config, Internal: topics.IsInternal(t.Config.Name), Partitions: make([]Partition, len(t.Partitions))}
		topic.Restoring = c.router.RestoreMark(t.ID) != ""
		for i, st := range t.Partitions {
			topic.Partitions[i] = Partition{
				ID: samsa.PartitionID(i), Leader: st.Leader, Replicas: slices.Clone(st.Replicas), ISR: slices.Clone(st.ISR), Adding: st.Adding(),
				MinISR: max(1, min(c.router.MinISR(t, samsa.PartitionID(i)), len(st.Replicas))), Bytes: -1, Start: -1, HighWatermark: -1,
			}
		}
		c.Topics = append(c.Topics, topic)
	}
	for _, b := range c.Brokers {
		if b.Status == nil {
			continue
		}
		for _, r := range b.Status.Replicas {
			if p := c.partition(r.TopicPartition); p != nil && p.Leader == b.ID && r.Leader {
				p.Bytes, p.Start, p.HighWatermark = r.Bytes, r.Start, r.HighWatermark
				p.Transactional, p.Undecided = r.Transactional, r.Undecided
			}
		}
	}
	c.collectMissingOffsets(ctx)
	c.collectGaps(ctx)
	for i := range c.Topics {
		c.Topics[i].sumPartitions()
	}
}

// collectMissingOffsets sends one request for each partition whose leader responds but has not
// reported its offsets. Such a leader is on Apache Kafka, or has only just taken over.
func (c *collector) collectMissingOffsets(ctx context.Context) {
	var missing []samsa.TopicPartition
	for _, t := range c.Topics {
		for _, p := range t.Partitions {
			if p.HighWatermark < 0 && !t.Restoring && c.isResponsive(p.Leader) {
				missing = append(missing, samsa.TopicPartition{Topic: t.Config.Name, Partition: p.ID})
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout/4)
	defer cancel()
	forEachConcurrently(len(missing), func(i int) {
		if info, err := c.client.Topic(missing[i].Topic).Partition(missing[i].Partition).Info(ctx); err == nil {
			p := c.partition(missing[i])
			p.Start, p.HighWatermark, p.Undecided = info.Start, info.HighWatermark, info.HighWatermark-info.Stable
		}
	})
}

// likelyGapOffsets is the number of retained offsets from which a partition is searched for gaps
// whatever its size. Below it, a partition must have more offsets than bytes.
const likelyGapOffsets = 100_000_000

// collectGaps measures the gaps that restores have left.
func (c *collector) collectGaps(ctx context.Context) {
	var suspects []samsa.TopicPartition
	for _, t := range c.Topics {
		for _, p := range t.Partitions {
			sizeHidden := errors.Is(c.statusErrs[p.Leader], samsa.ErrDenied)
			if n := p.HighWatermark - p.Start; n >= cluster.MinGap && (p.Bytes >= 0 || sizeHidden) && int64(n) >= min(p.Bytes, likelyGapOffsets) && !t.Internal && !t.Restoring {
				suspects = append(suspects, samsa.TopicPartition{Topic: t.Config.Name, Partition: p.ID})
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout/10)
	defer cancel()
	forEachConcurrently(len(suspects), func(i int) {
		if t, ok := c.router.View.Topic(suspects[i].Topic); ok {
			p := c.partition(suspects[i])
			p.Gap = c.router.Gaps().OffsetsInGaps(ctx, t, p.ID, p.Start, p.HighWatermark-p.Undecided)
		}
	})
}

func (t *Topic) sumPartitions() {
	for _, p := range t.Partitions {
		if t.Bytes += p.Bytes; p.Bytes < 0 {
			t.Bytes = -1
			break
		}
	}
	for _, p := range t.Partitions {
		if t.Records += int64(max(p.HighWatermark-p.Start-p.Gap, 0)); p.HighWatermark < 0 || t.Restoring {
			t.Records = -1
			break
		}
	}
}

// forEachConcurrently calls do with 0 to n-1, at most [parallel.MaxRequests] at a time.
func forEachConcurrently(n int, do func(i int)) { parallel.ForEach(n, parallel.MaxRequests, do) }
