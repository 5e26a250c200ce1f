package crashsweep

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

// An operation is something that a team does to a cluster.
type operation struct {
	name    string
	voters  []samsa.BrokerID // Config.Voters
	brokers []samsa.BrokerID // the brokers that run during the operation

	// prepare builds the cluster, and returns the program that a crash interrupts. That runs once more
	// after the crash, and must then leave the cluster at the newest level.
	prepare func(ctx context.Context, s *site) (program func(context.Context) error)
}

var (
	one   = []samsa.BrokerID{1}
	three = []samsa.BrokerID{1, 2, 3}

	synced     = samsa.TopicConfig{Name: "synced", Partitions: 1}
	unsynced   = samsa.TopicConfig{Name: "unsynced", Partitions: 1, Durability: samsa.Unsynced}
	replicated = samsa.TopicConfig{Name: "replicated", Partitions: 1, Durability: samsa.Replicated}
	lone       = samsa.TopicConfig{Name: "lone", Partitions: 3, Replicas: 1}
)

var operations = []operation{
	{"first start of one", one, one, firstStart(one, unsynced, synced)},
	{"first start of three", three, three, firstStart(three, unsynced, synced, replicated)},
	{"grow", one, three, grow},
	{"swap", three, machines, swap},
	{"refill", three, three, refill},
	{"busy partitions", one, one, busyPartitions},
	{"deletions in one", one, one, deletions(one)},
	{"deletions in three", three, three, deletions(three)},
	{"restore into one", one, one, restore(one)},
	{"restore into three", three, three, restore(three)},
	{"upgrade of one", one, one, upgradeFrom("version-1-killed", one)},
	{"upgrade of three", one, three, upgradeFrom("version-17-killed", three)},
}

type preparation = func(context.Context, *site) func(context.Context) error

func firstStart(brokers []samsa.BrokerID, topics ...samsa.TopicConfig) preparation {
	return func(_ context.Context, s *site) func(context.Context) error {
		return func(ctx context.Context) error {
			if err := s.start(ctx, brokers...); err != nil {
				return err
			}
			return s.createTopics(ctx, topics...)
		}
	}
}

func (s *site) mustStart(ctx context.Context, brokers []samsa.BrokerID, topics ...samsa.TopicConfig) {
	require.NoError(s.t, s.start(ctx, brokers...))
	require.NoError(s.t, s.createTopics(ctx, topics...))
	time.Sleep(2 * time.Second) // for the flush of a Replicated topic
}

// resize returns a program that starts the running brokers, and moves the cluster to the goal.
func (s *site) resize(running []samsa.BrokerID, goal ...samsa.BrokerID) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.start(ctx, running...); err != nil {
			return err
		}
		return s.client().Resize(ctx, samsa.ResizeConfig{Brokers: goal})
	}
}

func grow(ctx context.Context, s *site) func(context.Context) error {
	s.mustStart(ctx, one, synced, unsynced)
	return s.resize(three, three...)
}

func swap(ctx context.Context, s *site) func(context.Context) error {
	s.mustStart(ctx, three, synced, unsynced, replicated, lone)
	return s.resize(machines, 1, 2, 4)
}

// refill starts broker 3 with a new disk, after its replicas have left the ISR.
func refill(ctx context.Context, s *site) func(context.Context) error {
	s.mustStart(ctx, three, synced, unsynced, replicated)
	s.kill(3)
	s.installDisk(3, log.NewMemFS())
	time.Sleep(10 * time.Second)
	return func(ctx context.Context) error {
		if err := s.start(ctx, three...); err != nil {
			return err
		}
		return s.broker(3).InSync(ctx)
	}
}

// busyPartitions sends to partitions that share the journal, until they have written their buffers.
func busyPartitions(ctx context.Context, s *site) func(context.Context) error {
	s.mustStart(ctx, one, lone)
	sendWaves := func(ctx context.Context, waves int) error {
		for range waves {
			var senders errgroup.Group
			for range 2 * lone.Partitions {
				senders.Go(func() error { return s.send(ctx, lone.Name) })
			}
			if err := senders.Wait(); err != nil {
				return err
			}
		}
		time.Sleep(time.Second)
		return nil
	}
	require.NoError(s.t, sendWaves(ctx, 10))
	return func(ctx context.Context) error {
		if err := s.start(ctx, one...); err != nil {
			return err
		}
		return sendWaves(ctx, 4)
	}
}

// deletions deletes the first segments of one topic, and replaces another topic with an empty one. No deleted
// record may come back, and no file may stay.
func deletions(brokers []samsa.BrokerID) preparation {
	return func(ctx context.Context, s *site) func(context.Context) error {
		trimmed := samsa.TopicConfig{Name: "trimmed", Partitions: 1, SegmentBytes: 4 << 10}
		replaced := samsa.TopicConfig{Name: "replaced", Partitions: 1, SegmentBytes: 4 << 10}
		for range 3 {
			s.mustStart(ctx, brokers, trimmed, replaced)
		}
		s.topics = []samsa.TopicConfig{trimmed}
		s.acked[trimmed.Name] = s.acked[trimmed.Name][2:]
		s.starts[trimmed.Name] = 2
		var isTrimmed, isDeleted bool
		return func(ctx context.Context) error {
			if err := s.start(ctx, brokers...); err != nil {
				return err
			}
			if !isTrimmed {
				if _, err := s.client().Topic(trimmed.Name).Partition(0).DeleteBefore(ctx, 2); err != nil {
					return err
				}
				isTrimmed = true
			}
			if !isDeleted {
				if err := s.client().DeleteTopic(ctx, replaced.Name); err != nil && !errors.Is(err, samsa.ErrUnknownTopic) {
					return err
				}
				isDeleted = true
			}
			if err := s.client().EnsureTopic(ctx, replaced); err != nil {
				return err
			}
			return await(ctx, func() error {
				return errors.Join(s.checkNoSegmentBelow(brokers, trimmed.Name, 2), s.checkNoSegmentBelow(brokers, replaced.Name, 3))
			})
		}
	}
}

// checkNoSegmentBelow fails if a directory of the topic has a segment's file below base, or a removal marker.
func (s *site) checkNoSegmentBelow(brokers []samsa.BrokerID, topic string, base int) error {
	for _, id := range brokers {
		dirs, err := s.disks[id].ReadDir(dataDir)
		if err != nil {
			return err
		}
		for _, dir := range dirs {
			if !strings.HasPrefix(dir, topic) {
				continue
			}
			names, _ := s.disks[id].ReadDir(filepath.Join(dataDir, dir)) // it may just have been removed
			for _, name := range names {
				isSnapshot := filepath.Ext(name) == ".snapshot" // the next one that is written removes it
				if name < fmt.Sprintf("%020d", base) && !isSnapshot || name == "partition.removed" {
					return fmt.Errorf("broker %d still has %s in %s", id, name, dir)
				}
			}
		}
	}
	return nil
}

// restore starts a new cluster from the backup of a lost one.
func restore(brokers []samsa.BrokerID) preparation {
	return func(ctx context.Context, s *site) func(context.Context) error {
		store := storetest.Memory()
		s.mustStart(ctx, brokers, synced, unsynced)
		_, err := backup.Once(ctx, s.client(), store, backup.Config{})
		require.NoError(s.t, err)
		s.kill(brokers...)
		for _, id := range brokers {
			s.installDisk(id, log.NewMemFS())
		}
		topics := s.topics
		s.topics = nil // no traffic until they are back
		return func(ctx context.Context) error {
			if err := s.start(ctx, brokers...); err != nil {
				return err
			}
			if _, err := backup.Recover(ctx, s.client(), store); err != nil {
				return err
			}
			return s.createTopics(ctx, topics...)
		}
	}
}

// upgradeFrom restarts each broker of an earlier release's cluster, and then raises the level. Only broker 1
// has such a directory, so the others join it beforehand.
func upgradeFrom(directory string, brokers []samsa.BrokerID) preparation {
	return func(ctx context.Context, s *site) func(context.Context) error {
		s.installStoredDirectory(directory)
		for i := range 20 {
			s.acked["rides"] = append(s.acked["rides"], fmt.Sprint("ride ", i))
		}
		s.topics = []samsa.TopicConfig{{Name: "rides"}}
		if len(brokers) > 1 {
			require.NoError(s.t, s.resize(brokers, brokers...)(ctx))
		}
		finalizing := false
		return func(ctx context.Context) error {
			if err := s.restartInTurn(ctx, brokers); err != nil {
				return err
			}
			if level := s.level(); level > partition.MinLevel && !finalizing {
				s.t.Errorf("the level has risen to %d, which leaves no time for a rollback", level)
			}
			finalizing = true
			return s.client().FinalizeUpgrade(ctx)
		}
	}
}

func (s *site) restartInTurn(ctx context.Context, brokers []samsa.BrokerID) error {
	for _, id := range brokers {
		if s.broker(id) != nil {
			if err := s.stop(ctx, id); err != nil {
				return err
			}
		}
		if err := s.start(ctx, brokers...); err != nil {
			return err
		}
		if err := s.broker(id).InSync(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) level() int32 { return unexported.Router(s.client()).MetadataLevel() }

func (s *site) checkNewestLevel() error {
	if level := s.level(); level != partition.NewestLevel {
		return fmt.Errorf("the metadata level is %d", level)
	}
	return nil
}

// await polls check until it succeeds, and returns its last error if ctx ends first.
func await(ctx context.Context, check func() error) error {
	for {
		err := check()
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}
