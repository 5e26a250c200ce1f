package kafka

import (
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (f *wireFixture) initIdempotentProducer() testProducer {
	return testProducer{ID: f.expect(&kmsg.InitProducerIDRequest{}).(*kmsg.InitProducerIDResponse).ProducerID}
}

func (p testProducer) batchAt(sequence int32, value string) log.Batch {
	var b log.Builder
	if b.Identify(p.ID, p.Epoch, sequence); p.name != "" {
		b.SetTransactional()
	}
	b.Append(time.Now().UnixMilli(), nil, []byte(value), nil)
	return b.Build()
}

// produceAt returns a request of the first transaction protocol, or an idempotent one if p has no name.
func (p testProducer) produceAt(sequence int32) *kmsg.ProduceRequest {
	req := produceRequest(-1, 0, p.batchAt(sequence, "v"))
	if p.name != "" {
		req.TransactionID = &p.name
	}
	return req
}

// transact runs send in a transaction if p is transactional.
func (f *wireFixture) transact(p testProducer, send func()) {
	if p.name == "" {
		send()
		return
	}
	f.expect(p.addPartition())
	send()
	f.expect(p.commit(3))
}

func (f *wireFixture) idleForADay() {
	time.Sleep(25 * time.Hour)
	f.connect(Config{}, memoryBudgetBytes)
}

func (f *wireFixture) recreateTopic() {
	client := f.Broker(f.leader).Client()
	require.NoError(f.t, client.DeleteTopic(f.t.Context(), "a"))
	require.NoError(f.t, client.CreateTopic(f.t.Context(), samsa.TopicConfig{Name: "a"}))
}

func (f *wireFixture) restoreTopic(store backup.Store, gap samsa.Offset) {
	client := f.Broker(f.leader).Client()
	require.NoError(f.t, client.DeleteTopic(f.t.Context(), "a"))
	_, err := backup.Restore(f.t.Context(), client, store, backup.RestoreConfig{Topics: []string{"a"}, NewIDs: true, Gap: gap})
	require.NoError(f.t, err)
}

func TestForgottenProducerResumes(t *testing.T) {
	for cause, forget := range map[string]func(*wireFixture, backup.Store){
		"idle":      func(f *wireFixture, _ backup.Store) { f.idleForADay() },
		"recreated": func(f *wireFixture, _ backup.Store) { f.recreateTopic() },
		"small gap": func(f *wireFixture, store backup.Store) { f.restoreTopic(store, 1000) },
		"no gap":    func(f *wireFixture, store backup.Store) { f.restoreTopic(store, backup.NoGap) },
		"restored and restarted": func(f *wireFixture, store backup.Store) {
			f.restoreTopic(store, backup.DefaultGap)
			require.NoError(f.t, f.Kill(f.leader))
			require.NoError(f.t, f.Restart(f.t.Context(), f.leader))
			f.connect(Config{}, memoryBudgetBytes)
		},
	} {
		t.Run(cause, func(t *testing.T) {
			withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
				producers, store := []testProducer{f.initIdempotentProducer(), f.initProducer("p")}, storetest.Memory()
				each := func(send func(testProducer)) {
					for _, p := range producers {
						f.transact(p, func() { send(p) })
					}
				}
				each(func(p testProducer) { f.expect(p.produceAt(0)) })
				_, err := backup.Once(t.Context(), f.Client(), store, backup.Config{})
				require.NoError(t, err)
				each(func(p testProducer) { f.expect(p.produceAt(1)) })
				forget(f, store)
				each(func(p testProducer) {
					f.send(p.produceAt(2), p.produceAt(3), p.produceAt(2))
					first := f.receiveProduce()
					require.Zero(t, first.ErrorCode)
					f.expectOffset(first.BaseOffset+1, first.BaseOffset)
					f.expect(p.produceAt(5), errcode.OutOfOrderSequenceNumber)
				})
			})
		})
	}
}

func TestResumedProducerSurvivesForwardingFailoverAndReplay(t *testing.T) {
	withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
		p, leader := f.initIdempotentProducer(), f.leader
		f.expect(p.produceAt(0))
		f.leader = leader%3 + 1
		f.idleForADay()
		f.expect(f.initIdempotentProducer().produceAt(7), errcode.UnknownProducerID)
		f.expect(p.produceAt(7))

		require.NoError(t, f.Kill(leader))
		f.send(p.produceAt(7), p.produceAt(8))
		f.expectOffset(2, 3)

		require.NoError(t, f.KillAll())
		for _, id := range f.Brokers() {
			require.NoError(t, f.Restart(t.Context(), id))
		}
		require.NoError(t, f.WaitISR(t.Context(), "a", 3))
		f.connect(Config{}, memoryBudgetBytes)
		f.send(p.produceAt(7), p.produceAt(9))
		f.expectOffset(2, 4)
	})
}

func TestResumedProducerSurvivesBackupAndRestore(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		p, store := f.initIdempotentProducer(), storetest.Memory()
		f.expect(p.produceAt(0))
		f.idleForADay()
		f.expect(p.produceAt(7))
		_, err := backup.Once(t.Context(), f.Client(), store, backup.Config{})
		require.NoError(t, err)
		f.restoreTopic(store, backup.NoGap)
		f.send(p.produceAt(7), p.produceAt(8))
		f.expectOffset(2, 3)
	})
}

func TestNewProducerMustBeginAtSequenceZero(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		for _, c := range []struct {
			name string
			code int16
		}{{"a new log", errcode.OutOfOrderSequenceNumber}, {"a log that has forgotten others", errcode.UnknownProducerID}} {
			for _, p := range []testProducer{f.initIdempotentProducer(), f.initProducer(c.name)} {
				f.transact(p, func() {
					f.expect(p.produceAt(1), c.code)
					f.expect(p.produceAt(0))
					f.expect(p.produceAt(1))
				})
			}
			f.idleForADay()
		}
		withOwnEpoch := f.initProducer("a new log").produceAt(1)
		withOwnEpoch.Version = 12
		f.expect(withOwnEpoch, errcode.UnknownProducerID)

		topic, _ := f.listener.router.View.Topic("a")
		resp, err := f.listener.router.Produce(t.Context(), partition.ProduceRequest{ID: partition.ID{Topic: topic.ID}}, idempotentBatchOf(1, "native"))
		require.NoError(t, err)
		require.Equal(t, partition.UnknownProducer, resp.Code)
	})
}

func TestResumedBatchDoesNotOvertakeAFailedOne(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		client := f.Broker(f.leader).Client()
		retries, splits, givesUp := f.initIdempotentProducer(), f.initIdempotentProducer(), f.initIdempotentProducer()
		require.NoError(t, client.DeleteTopic(t.Context(), "a"))
		f.expect(retries.produceAt(0), errcode.UnknownTopicOrPartition) // KAFKA-15591
		f.expect(givesUp.produceAt(4), errcode.UnknownTopicOrPartition)
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", MaxBatchBytes: 1024}))
		f.expect(retries.produceAt(1), errcode.OutOfOrderSequenceNumber)
		f.send(retries.produceAt(0), retries.produceAt(1))
		f.expectOffset(0, 1)

		f.send(produceRequest(-1, 0, splits.batchAt(4, strings.Repeat("v", 2048))), splits.produceAt(5), splits.produceAt(4), splits.produceAt(5))
		require.Equal(t, errcode.MessageTooLarge, f.receiveProduce().ErrorCode)
		require.Equal(t, errcode.OutOfOrderSequenceNumber, f.receiveProduce().ErrorCode)
		f.expectOffset(2, 3)

		time.Sleep(failedBatchMemory / 2)
		f.expect(givesUp.produceAt(5), errcode.OutOfOrderSequenceNumber)
		time.Sleep(failedBatchMemory / 2)
		f.expect(givesUp.produceAt(6))
	})
}

func TestFailedBatchesKeepsTheEarliestWithinItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f failedBatches
		last, wrapped := idempotentBatchOf(math.MaxInt32, ""), idempotentBatchOf(1, "")
		for p := range int32(maxFailedBatches + 1) {
			f.record("a", p, last, errcode.UnknownTopicOrPartition)
		}
		require.Len(t, f.earliest, maxFailedBatches)
		time.Sleep(failedBatchMemory - 1)
		f.record("a", 0, wrapped, errcode.UnknownTopicOrPartition)
		time.Sleep(failedBatchMemory - 1)
		require.True(t, f.precede(time.Now(), "a", 0, wrapped))
		require.False(t, f.precede(time.Now(), "a", 0, last))
		f.record("a", 0, last, 0)
		require.False(t, f.nonEmpty.Load())
	})
}
