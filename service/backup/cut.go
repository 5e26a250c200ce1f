package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

const (
	requestTimeout = 10 * time.Second // for one request to the cluster
	leaderTimeout  = 3 * time.Second  // how long a cut waits for elections
	cutAttempts    = 4
	// cutParallelism is high because transactions wait for these small requests.
	cutParallelism = 256
)

var errLeaderChanged = errors.New("its leader keeps changing")

// A cut is the state of the cluster that a point is to have.
type cut struct {
	// Point has the time, the topics and the commits. Its partitions are empty.
	*archive.Point
	ends map[partition.ID]logEnd // lacks the unavailable partitions
	err  error                   // why some end or the commits are missing
}

// A logEnd is a leader's description of its log.
type logEnd struct {
	leader     partition.BrokerID
	epoch      log.Epoch
	start, end log.Offset // end is the stable offset, as far as its markers are committed
	high       log.Offset // the high watermark; for Kafka the same as end, because it cannot hold commits
	written    log.Offset // also counts uncommitted records; Kafka reports it only with the size
	size       int64      // 0 if unknown
}

// takeCut reads the state of the selected topics by the rules B1 and B2. If the commits are unavailable,
// the cut has the given older ones.
func takeCut(ctx context.Context, r *cluster.Router, selection []string, older []archive.Commit) (*cut, error) {
	c := &cut{Point: &archive.Point{}}
	c.Time = time.Now()
	commits, commitsErr := readCommits(ctx, r)
	if commitsErr != nil {
		commits, commitsErr = older, fmt.Errorf("read the commits of the groups: %w", commitsErr)
	}
	if err := syncMetadata(ctx, r); err != nil {
		return nil, err
	}
	for attempt := 1; ; attempt++ {
		c.Point = describeCluster(r, c.Time, selection, commits)
		c.ends, c.err = readEnds(ctx, r, cutOrder(c.Point), r.IsKafka())
		if err := syncMetadata(ctx, r); err != nil {
			return nil, err
		}
		leaderErr := dropDeposedLeaders(r, c.Point, c.ends)
		c.err = cmp.Or(c.err, leaderErr, commitsErr)
		// A new topic may hold the effects of progress that the cut has.
		if now := describeCluster(r, c.Time, selection, commits); leaderErr == nil && now.SameContent(c.Point) || attempt == cutAttempts {
			return c, nil
		}
	}
}

func syncMetadata(ctx context.Context, r *cluster.Router) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := r.Sync(ctx); err != nil {
		return fmt.Errorf("read the cluster's metadata: %w", err)
	}
	return nil
}

// describeCluster returns a point without records for the client's view of the cluster.
func describeCluster(r *cluster.Router, now time.Time, selection []string, commits []archive.Commit) *archive.Point {
	image := r.Image()
	p := &archive.Point{Cluster: image.Cluster, Brokers: countBrokers(image), Time: now, Commits: commits}
	for _, t := range image.Topics {
		if topics.IsInternal(t.Config.Name) || image.Restored[t.ID] != "" {
			continue
		}
		if t.Config.Partitions = len(t.Partitions); r.IsKafka() {
			t.Config = importedConfig(t.Config)
		}
		p.Topics = append(p.Topics, archive.Topic{
			ID: t.ID, Config: t.Config, KafkaConfigs: t.KafkaConfigs, FormerlyCompacted: t.FormerlyCompacted,
			Partitions: make([]archive.Partition, len(t.Partitions)),
		})
	}
	slices.SortFunc(p.Topics, func(a, b archive.Topic) int { return strings.Compare(a.Config.Name, b.Config.Name) })
	keepTopics(p, func(*archive.Topic) bool { return true })
	selected := selectTopics(p, selection, func(string) bool { return false })
	keepTopics(p, func(t *archive.Topic) bool { return selected[t.Config.Name] })
	return p
}

// countBrokers returns the number of brokers that store partitions, including voters that have not
// registered yet.
func countBrokers(image partition.Image) int {
	n := 0
	for _, b := range image.Brokers {
		if !b.VoterOnly {
			n++
		}
	}
	for _, id := range image.Voters {
		if !slices.ContainsFunc(image.Brokers, func(b partition.Broker) bool { return b.ID == id }) {
			n++
		}
	}
	return n
}

// cutOrder returns the topics in the groups of rule B1. A job leaves its wait topic after its dead
// letter is written, and a dead letter is deleted after it is requeued.
func cutOrder(p *archive.Point) [][]*archive.Topic {
	var waiting, dead, others []*archive.Topic
	for i := range p.Topics {
		t := &p.Topics[i]
		switch roleOf(p, t) {
		case topics.Wait, topics.JobTable:
			waiting = append(waiting, t)
		case topics.DeadLetters:
			dead = append(dead, t)
		default:
			others = append(others, t)
		}
	}
	return [][]*archive.Topic{waiting, dead, others}
}

// readEnds asks the leaders of all partitions, one group of topics after the other. The error describes
// a partition that the result lacks.
func readEnds(ctx context.Context, r *cluster.Router, order [][]*archive.Topic, withSize bool) (map[partition.ID]logEnd, error) {
	var mu sync.Mutex
	var firstErr error
	ends := make(map[partition.ID]logEnd)
	e := endReader{router: r, withSize: withSize, retryUntil: time.Now().Add(leaderTimeout)}
	for _, group := range order {
		var g errgroup.Group
		g.SetLimit(cutParallelism)
		for _, t := range group {
			for i := range t.Partitions {
				g.Go(func() error {
					id := partitionID(t, i)
					end, err := e.read(ctx, id)
					if err != nil {
						return partitionError(t, i, err)
					}
					mu.Lock()
					defer mu.Unlock()
					ends[id] = end
					return nil
				})
			}
		}
		firstErr = cmp.Or(firstErr, g.Wait())
	}
	return ends, firstErr
}

type endReader struct {
	router     *cluster.Router
	withSize   bool
	retryUntil time.Time
	silent     sync.Map // the brokers that have let a request time out
}

func (e *endReader) read(ctx context.Context, id partition.ID) (logEnd, error) {
	for {
		_, changed := e.router.View.Changed()
		st, exists := e.router.View.State(id)
		if !exists {
			return logEnd{}, partition.TopicDeleted
		}
		end, err := e.ask(ctx, id, st.Leader)
		code, isCode := errors.AsType[partition.Code](err)
		if err == nil || isCode && !code.Retriable() || time.Now().After(e.retryUntil) || e.router.Pause(ctx, changed) != nil {
			return end, err
		}
	}
}

func (e *endReader) ask(ctx context.Context, id partition.ID, leader partition.BrokerID) (logEnd, error) {
	if leader == partition.NoBroker {
		return logEnd{}, errors.New("it has no leader")
	}
	if _, silent := e.silent.Load(leader); !silent {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		info, err := e.router.Info(ctx, leader, partition.InfoRequest{ID: id, Size: e.withSize})
		if err == nil || ctx.Err() == nil {
			end := logEnd{
				leader: leader, epoch: info.Epoch, start: info.Start, end: info.Stable() - info.ReadAhead, high: info.HighWatermark,
				written: max(info.End, info.HighWatermark), size: info.Size,
			}
			if e.router.IsKafka() {
				end.high = end.end
			}
			return end, cmp.Or(err, info.Code.Err())
		}
		e.silent.Store(leader, true)
	}
	return logEnd{}, fmt.Errorf("broker %d does not respond", leader)
}

// dropDeposedLeaders removes the ends whose leader epoch is over, and returns an error if there are any.
func dropDeposedLeaders(r *cluster.Router, p *archive.Point, ends map[partition.ID]logEnd) (err error) {
	byID := p.TopicsByID()
	for id, end := range ends {
		if st, exists := r.View.State(id); !exists || st.Epoch != end.epoch {
			delete(ends, id)
			err = partitionError(byID[id.Topic], int(id.Partition), errLeaderChanged)
		}
	}
	return err
}

func partitionID(t *archive.Topic, i int) partition.ID {
	return partition.ID{Topic: t.ID, Partition: partition.PartitionID(i)}
}

func partitionError(t *archive.Topic, i int, err error) error {
	return fmt.Errorf("partition %s/%d: %w", t.Config.Name, i, err)
}
