package keystate

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/cluster/table"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// maxConcurrentReads limits the requests of one read that asks all partitions.
const maxConcurrentReads = 64

// A Reader reads single keys of a state, whoever updates it. It needs only the permission to read the state
// topic. It is safe for concurrent use.
type Reader struct {
	client           *samsa.Client
	router           *cluster.Router
	state, ownerName string

	route        atomic.Pointer[route] // the latest one that cannot change
	scans        *partitionScans       // used where the brokers have no index
	stopCounting func()
}

// A route is the partition count of the claim that holds for certain topics.
type route struct {
	topics     topicIDs
	partitions int // 0 if it is unknown
}

// topicIDs identifies a state topic and its owner topic. A restore into another cluster keeps their IDs.
type topicIDs struct{ cluster, state, owner partition.UUID }

// NewReader returns a reader, which the caller must close.
func NewReader(client *samsa.Client, state string) *Reader {
	r := &Reader{client: client, router: unexported.Router(client), state: state, ownerName: topics.StateOwnerTopic(state), scans: newPartitionScans()}
	r.stopCounting = register(client, &part{keys: r.scans.keys, grown: func() {}, changed: func() {}})
	return r
}

// Close releases the reader's memory. It always returns nil.
func (r *Reader) Close() error {
	r.scans.close()
	r.stopCounting()
	return nil
}

// Get returns a copy of the latest record of a key that was committed before the call, or of a later one. Its
// Value is nil if the key has none.
func (r *Reader) Get(ctx context.Context, key string) (samsa.Record, error) {
	if err := cluster.AwaitBufferedOutput(ctx, r.state); err != nil {
		return samsa.Record{}, err
	}
	rec, err := r.read(ctx, key)
	for repaired := true; repaired && errors.Is(err, samsa.ErrCorrupt); {
		repaired = unexported.Client(r.client).Backups.RepairTopic(ctx, r.state)
		rec, err = r.read(ctx, key) // in any case, because a running backup may have been quicker
	}
	return rec, err
}

func (r *Reader) read(ctx context.Context, key string) (samsa.Record, error) {
	for mustSync := !r.hasCurrentRoute(); ; mustSync = true {
		b, err := r.bind(ctx, mustSync)
		if err != nil || IsReserved(key) {
			return samsa.Record{}, err
		}
		rec, err := r.readKey(ctx, b, key)
		mayBeReplaced := errors.Is(err, samsa.ErrUnknownTopic) && (!mustSync || !r.exists(b.state))
		if !mayBeReplaced {
			return rec, err
		}
	}
}

func (r *Reader) exists(t partition.Topic) bool {
	_, ok := r.router.View.TopicByID(t.ID)
	return ok
}

// hasCurrentRoute reports whether a read can do without a request for the metadata. If the state topic has just
// been replaced, its leader says so.
func (r *Reader) hasCurrentRoute() bool {
	state, _ := r.router.View.Topic(r.state)
	owner, _ := r.router.View.Topic(r.ownerName)
	cached := r.route.Load()
	return cached != nil && cached.partitions > 0 && cached.topics == topicIDs{r.router.View.Cluster(), state.ID, owner.ID} &&
		r.router.Keys().HasIndex() && r.router.View.InTouch()
}

// bind returns a binding for reads. Its Partitions is 0 if no claim applies.
func (r *Reader) bind(ctx context.Context, mustSync bool) (_ *Binding, err error) {
	if mustSync {
		if err := r.router.Sync(ctx); err != nil {
			return nil, err
		}
		if err := r.router.WaitUntil(ctx, func() bool { return !r.router.AwaitsRestore(r.state) }); err != nil {
			return nil, fmt.Errorf("the cluster was replaced, and the topic has not been restored: %w", err)
		}
	}
	b := &Binding{State: r.state, Indexed: r.router.Keys().HasIndex(), client: r.client, router: r.router}
	clusterID := r.router.View.Cluster()
	if b.state, err = r.router.Find(ctx, r.state); err != nil {
		return nil, err
	}
	if settingsKnown := b.state.Config.MaxBatchBytes != 0; settingsKnown && !b.state.Config.Compact {
		return nil, fmt.Errorf("%w: the topic is not compacted, so retention would delete its values; set TopicConfig.Compact", samsa.ErrInvalidTopic)
	}
	var visible bool
	if b.owner, visible = r.router.View.Topic(r.ownerName); visible {
		b.Partitions, err = r.claimedPartitions(ctx, b, topicIDs{clusterID, b.state.ID, b.owner.ID})
	}
	return b, err
}

// claimedPartitions returns the partition count of the claim, or 0 if none applies or may be read (V7).
func (r *Reader) claimedPartitions(ctx context.Context, b *Binding, ids topicIDs) (int, error) {
	if cached := r.route.Load(); cached != nil && cached.topics == ids {
		return cached.partitions, nil
	}
	next := &route{topics: ids}
	switch c, err := b.readFirstClaim(ctx); {
	case errors.Is(err, samsa.ErrDenied):
	case errors.Is(err, samsa.ErrUnknownTopic):
		return 0, nil
	case err != nil:
		return 0, err
	case c == nil || c.OwnerID != ids.owner.String(): // the handlers will write a claim, perhaps with another count
		return 0, nil
	case c.StateID == ids.state.String():
		next.partitions = c.Partitions
	}
	r.route.Store(next)
	return next.partitions, nil
}

// readFirstClaim reads the owner topic up to the first claim for its ID, which fixes the route. The marks behind
// that claim may be in an open transaction.
func (b *Binding) readFirstClaim(ctx context.Context) (c *claim, err error) {
	err = b.scanWhile(ctx, b.owner, 0, -1, func(rec samsa.Record) bool {
		c = nextClaim(c, rec.Value)
		return c == nil || c.OwnerID != b.owner.ID.String()
	})
	return c, err
}

// readKey returns the record of a key from its home. Without a claim, the topic's writers may use any partitioner, so
// it asks all partitions, and chooses as a table does (V7).
func (r *Reader) readKey(ctx context.Context, b *Binding, key string) (samsa.Record, error) {
	if b.Partitions > 0 {
		return r.readPartition(ctx, b, b.Home([]byte(key)), key)
	}
	recs := make([]samsa.Record, len(b.state.Partitions))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(maxConcurrentReads)
	for p := range recs {
		reads.Go(func() (err error) {
			recs[p], err = r.readPartition(ctx, b, samsa.PartitionID(p), key)
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return samsa.Record{}, err
	}
	latest := make([]log.Record, len(recs))
	for p, rec := range recs {
		latest[p].Offset = -1
		if rec.Key != nil {
			latest[p] = log.Record{Offset: rec.Offset, Timestamp: rec.Time.UnixMilli(), Value: rec.Value}
		}
	}
	if p := table.Choose(r.router, b.state, key, latest); p >= 0 {
		return recs[p], nil
	}
	return samsa.Record{}, nil
}

func (r *Reader) readPartition(ctx context.Context, b *Binding, p samsa.PartitionID, key string) (samsa.Record, error) {
	if !b.Indexed {
		return r.scans.read(ctx, b, p, key)
	}
	query := cluster.KeyQuery{Keys: [][]byte{[]byte(key)}, MinOffset: cluster.HighWatermark, SkipUndecided: true}
	result, err := b.lookUp(ctx, p, query)
	if err != nil {
		return samsa.Record{}, err
	}
	return b.recordOf(p, query.Keys[0], result.Records[0]), nil
}
