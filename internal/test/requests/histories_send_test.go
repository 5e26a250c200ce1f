package requests

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
)

func TestSendDependsOnlyOnTheLatestRecordOfItsKey(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		first := s.mustSendAfter(-1, "ann", "1")
		other := s.send("bob", "x")
		latest := s.mustSendAfter(first, "ann", "2", "3")

		for _, last := range []samsa.Offset{math.MinInt64, -1, first, latest - 1} {
			_, err := s.sendAfter(last, "ann", "late")
			require.ErrorIs(s, err, samsa.ErrConflict)
			require.NotErrorAs(s, err, new(*samsa.ConflictError))
			require.NotErrorIs(s, err, samsa.ErrOutcomeUnknown)
		}
		for _, last := range []samsa.Offset{other, latest + 1, math.MaxInt64} {
			_, err := s.sendAfter(last, "ann", "wrong")
			require.ErrorIs(s, err, samsa.ErrOutOfRange)
			require.NotErrorIs(s, err, samsa.ErrConflict)
		}
		s.mustSendAfter(-1, "", "an empty key is a key")
		s.requireHistory("ann", "1", "2", "3")
		s.requireHistory("", "an empty key is a key")
	})
}

func TestDeletedRecordsCountAsAbsent(t *testing.T) {
	withStore(t, 3, samsa.TopicConfig{}, func(s *store) {
		gone := s.send("ann", "1")
		kept := s.send("bob", "1", "2")
		_, err := s.client.Topic(events).Partition(0).DeleteBefore(s.ctx, kept)
		require.NoError(s, err)

		s.requireHistory("ann")
		s.requireHistory("bob", "2")
		_, err = s.sendAfter(kept-1, "bob", "3")
		require.ErrorIs(s, err, samsa.ErrConflict)
		s.mustSendAfter(gone, "ann", "2")
	})
}

func TestOneOfManyEqualCallsSucceeds(t *testing.T) {
	withStore(t, 3, samsa.TopicConfig{}, func(s *store) {
		s.slowDownDisks()
		var successes atomic.Int64
		var rivals sync.WaitGroup
		for range 20 {
			rivals.Go(func() {
				if _, err := s.sendAfter(-1, "ann", "opened"); err == nil {
					successes.Add(1)
				} else {
					assert.ErrorIs(s, err, samsa.ErrConflict)
				}
			})
		}
		rivals.Wait()
		require.EqualValues(s, 1, successes.Load())
		s.requireHistory("ann", "opened")
	})
}

func TestCallsForDifferentKeysShareRounds(t *testing.T) {
	withStore(t, 3, samsa.TopicConfig{}, func(s *store) {
		s.mustSendAfter(-1, "first", "1")
		for from := range s.brokers {
			for to := range s.brokers {
				s.network.Delay(transportAddr(from), transportAddr(to), 10*time.Millisecond)
			}
		}
		alone := timeOf(func() { s.mustSendAfter(-1, "alone", "1") })
		together := timeOf(func() {
			var writers sync.WaitGroup
			for i := range 100 {
				writers.Go(func() { s.mustSendAfter(-1, fmt.Sprint(i), "1") })
			}
			writers.Wait()
		})
		require.Less(s, together, 4*alone)
	})
}

func TestRepeatedCallFindsItsOwnWrite(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{LogAppendTime: true}, func(s *store) {
		const calls = 2000 // more than SendIf remembers
		s.losesResponses.Store(true)
		var writers sync.WaitGroup
		for i := range calls {
			writers.Go(func() {
				ctx, cancel := context.WithTimeout(s.ctx, 20*time.Millisecond)
				defer cancel()
				_, err := s.producer.SendIfUnchanged(ctx, -1, recordsOf(fmt.Sprint(i), "1", "2"))
				assert.ErrorIs(s, err, samsa.ErrOutcomeUnknown)
			})
		}
		writers.Wait()
		s.losesResponses.Store(false)
		s.send("7", "3")

		_, err := s.newProducer(samsa.ProducerConfig{}).SendIfUnchanged(s.ctx, -1, recordsOf("7", "1", "2"))
		require.ErrorIs(s, err, samsa.ErrConflict, "equal records of another producer")
		for i := range calls {
			sent, err := s.producer.SendIfUnchanged(s.ctx, -1, recordsOf(fmt.Sprint(i), "1", "2"))
			require.NoError(s, err)
			for stored, err := range s.client.Topic(events).History(s.ctx, sent[0].Key, 0) {
				require.NoError(s, err)
				require.True(s, stored.Equal(sent[0]), "%v is not %v", stored, sent[0])
				break
			}
		}
		s.requireHistory("7", "1", "2", "3")
		_, err = s.sendAfter(-1, "7", "1", "2")
		require.ErrorIs(s, err, samsa.ErrConflict, "the call has been resolved")
	})
}

func TestRetryIsNotFailedByLaterCalls(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		end := s.beginTransaction("ann", "aborted")
		waiting := inBackground(func() error {
			_, err := s.sendAfter(-1, "ann", "1")
			return err
		})
		time.Sleep(time.Second)
		s.mustSendAfter(-1, "bob", "1")
		end(false)
		require.NoError(s, <-waiting)
		s.requireHistory("ann", "1")
	})
}

func TestOpenTransactionDelaysOnlyItsKey(t *testing.T) {
	withStore(t, 3, samsa.TopicConfig{}, func(s *store) {
		s.producer = s.newProducer(samsa.ProducerConfig{BufferBytes: 64 << 10})
		end := s.beginTransaction("ann", "1")
		var waiting []<-chan error
		for range 200 { // together, they exceed the buffer
			waiting = append(waiting, inBackground(func() error {
				_, err := s.sendAfter(-1, "ann", string(make([]byte, 1000)))
				return err
			}))
		}
		time.Sleep(time.Second)

		took := timeOf(func() {
			s.mustSendAfter(s.send("bob", "1"), "bob", "2")
			s.requireHistory("bob", "1", "2")
			s.requireHistory("ann")
		})
		require.Less(s, took, 10*time.Millisecond)
		require.Empty(s, waiting[0])
		end(true)
		s.requireHistory("ann", "1")
		for _, result := range waiting {
			require.ErrorIs(s, <-result, samsa.ErrConflict)
		}
	})
}

func TestWaitingCallEndsWithoutDoubt(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		defer s.beginTransaction("ann", "1")(false)
		s.producer = s.newProducer(samsa.ProducerConfig{DeliveryTimeout: 5 * time.Second})
		_, err := s.sendAfter(-1, "ann", "2")
		require.ErrorIs(s, err, samsa.ErrTimeout)
		require.ErrorContains(s, err, "an open transaction has written the key")
		require.NotErrorIs(s, err, samsa.ErrOutcomeUnknown)
	})
}

func TestCloseWaitsForCallsInFlight(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		s.mustSendAfter(-1, "first", "1")
		s.disks[1].Delay(100 * time.Millisecond)
		result := inBackground(func() error {
			_, err := s.sendAfter(-1, "ann", "1")
			return err
		})
		time.Sleep(time.Millisecond)
		require.NoError(s, s.producer.Close())
		require.NoError(s, <-result)
		_, err := s.sendAfter(-1, "bob", "1")
		require.ErrorIs(s, err, samsa.ErrClosed)
	})
}

func TestSendWaitsForAnUncommittedRecordOfItsKey(t *testing.T) {
	withStore(t, 3, samsa.TopicConfig{}, func(s *store) {
		s.mustSendAfter(-1, "first", "1")
		s.disks[s.leader()%3+1].Delay(100 * time.Millisecond)
		hasty := s.newProducer(samsa.ProducerConfig{Acks: samsa.AcksLeader})

		ann, err := hasty.Send(s.ctx, recordsOf("ann", "1")[0])
		require.NoError(s, err)
		s.mustSendAfter(ann.Offset, "ann", "2")
		_, err = hasty.Send(s.ctx, recordsOf("bob", "1")[0])
		require.NoError(s, err)
		_, err = s.sendAfter(-1, "bob", "2")
		require.ErrorIs(s, err, samsa.ErrConflict)
		s.requireHistory("bob", "1")
	})
}

func TestSendReturnsWhileTheIndexHangs(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		s.fill(20_000, 100)
		client := s.brokers[1].Client()
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(s, err)
		defer s.disks[1].Hold(logtest.Open, "*.keys")()

		ctx, cancel := context.WithTimeout(s.ctx, time.Second)
		defer cancel()
		took := timeOf(func() { _, err = producer.SendIfUnchanged(ctx, -1, recordsOf("ann", "1")) })
		require.ErrorIs(s, err, context.DeadlineExceeded)
		require.Less(s, took, 2*time.Second)
		s.send("bob", "a plain send needs no index")
	})
}

func TestCallsExplainInvalidArguments(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{Partitions: 4}, func(s *store) {
		require.NoError(s, s.client.CreateTopic(s.ctx, samsa.TopicConfig{Name: "plain"}))
		for want, recs := range map[string][]samsa.Record{
			"no records":              nil,
			"needs a key":             {{Topic: events}},
			"another topic or key":    append(recordsOf("ann", "1"), recordsOf("bob", "1")...),
			"created with KeyHistory": {{Topic: "plain", Key: []byte("ann")}},
			"does not exist":          {{Topic: "missing", Key: []byte("ann")}},
			"too large":               recordsOf("ann", string(make([]byte, 600<<10)), string(make([]byte, 600<<10))),
		} {
			_, err := s.producer.SendIfUnchanged(s.ctx, -1, recs)
			require.ErrorContains(s, err, want)
		}
		for _, c := range []struct {
			topic string
			key   []byte
			want  error
		}{{"plain", []byte("ann"), samsa.ErrInvalidTopic}, {"missing", []byte("ann"), samsa.ErrUnknownTopic}, {events, nil, samsa.ErrMissingKey}} {
			var last error
			for _, last = range s.client.Topic(c.topic).History(s.ctx, c.key, 0) {
			}
			require.ErrorIs(s, last, c.want)
		}
		s.producer = s.newProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		for _, key := range []string{"ann", "bob", "cid", "dee"} {
			s.mustSendAfter(-1, key, "1")
			s.requireHistory(key, "1")
		}
	})
}

// Earlier releases and Kafka's clients do not check the keys themselves.
func TestLeaderRejectsRecordsOutsideTheirKeysPartition(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{Partitions: 2}, func(s *store) {
		var keys [2][][]byte // by partition
		for i := range 20 {
			key := fmt.Append(nil, i)
			home, _ := partition.Murmur2.Partition(key, 2)
			keys[home] = append(keys[home], key)
		}
		router := unexported.Router(s.client)
		id, err := router.ResolvePartition(s.ctx, events, 0)
		require.NoError(s, err)
		batchOf := func(c log.Compression, keys ...[]byte) log.Batch {
			var b log.Builder
			b.Reset(nil)
			b.Identify(1, 0, 0)
			for _, key := range keys {
				b.Append(time.Now().UnixMilli(), key, make([]byte, 500), nil)
			}
			return b.Compress(c)
		}
		req := partition.ProduceRequest{ID: id, Epoch: log.NoEpoch, PerKey: true}
		for _, c := range []log.Compression{log.NoCompression, log.Zstd} {
			for _, misplaced := range [][]byte{nil, keys[1][0]} {
				resp, err := router.Produce(s.ctx, req, batchOf(c, keys[0][0], misplaced))
				require.NoError(s, err)
				require.Equal(s, partition.MissingKey, resp.Code)
			}
		}
		for want, batch := range map[partition.Code]log.Batch{
			partition.MissingKey: batchOf(log.NoCompression, keys[1][0]),
			partition.Malformed:  batchOf(log.NoCompression, keys[0][0], keys[0][1]),
		} {
			resp, err := router.ProduceIf(s.ctx, partition.ProduceIfRequest{ProduceRequest: req}, batch)
			require.NoError(s, err)
			require.Equal(s, want, resp.Code)
		}
		s.requireHistory(string(keys[0][0]))
	})
}

func TestRepeatedCallFindsItsOwnDeletedWrite(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		s.losesResponses.Store(true)
		_, err := s.sendAfter(-1, "ann", "1")
		require.ErrorIs(s, err, samsa.ErrOutcomeUnknown)
		s.losesResponses.Store(false)
		_, err = s.client.Topic(events).Partition(0).DeleteBefore(s.ctx, -1)
		require.NoError(s, err)
		require.Zero(s, s.mustSendAfter(-1, "ann", "1"))
		s.requireHistory("ann")
	})
}

func TestCloseEndsACallThatWaitsForATransaction(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		defer s.beginTransaction("ann", "1")(false)
		result := inBackground(func() error {
			_, err := s.sendAfter(-1, "ann", "2")
			return err
		})
		time.Sleep(time.Second)
		require.Less(s, timeOf(func() { require.NoError(s, s.producer.Close()) }), time.Second)
		require.ErrorIs(s, <-result, samsa.ErrClosed)
	})
}
