package handle

import (
	"errors"
	"math/rand"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/partition/topics/deadletter"
	"github.com/samsalog/samsa/samsatest"
)

func TestDeadLetterIDsAreLookedUpInALargeTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const letters = maxScannedDeadLetters + 1
		topic := topics.DeadLetterTopic("mail")
		client := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: topic, Compact: true}}}).Client()
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		defer producer.Close()
		write := func(letters ...Letter) {
			recs := make([]samsa.Record, len(letters))
			for i := range recs {
				recs[i] = letters[i].encode("mail")
				recs[i].Topic = topic
			}
			_, err := producer.SendAll(t.Context(), recs)
			require.NoError(t, err)
		}
		sent := time.Now()
		letter := func(offset samsa.Offset, value string) Letter {
			return Letter{Record: samsa.Record{Topic: "orders", Offset: offset, Time: sent, Value: []byte(value)}}
		}
		old := make([]Letter, letters)
		for i := range old {
			old[i] = letter(samsa.Offset(i), "old")
		}
		write(old...)
		afterRestart := func(l Letter) Letter {
			x := newDeadLetterIDIndex(client, "mail", shareOf(1<<30, 1))
			require.NoError(t, x.reserveUniqueID(t.Context(), &l))
			require.Less(t, len(x.fingerprintByIDHash), 10, "it has not read the topic")
			return l
		}
		require.Zero(t, afterRestart(letter(letters, "new")).Variant, "the plain ID is free")
		require.Zero(t, afterRestart(old[7]).Variant, "a repeated record keeps its ID")

		reused := afterRestart(letter(7, "new"))
		require.NotZero(t, reused.Variant, "another record has the plain ID")
		write(reused)
		require.NoError(t, Drop(t.Context(), client, "mail", old[7]))
		require.Equal(t, reused.ID(), afterRestart(letter(7, "new")).ID())
		require.NotZero(t, afterRestart(letter(7, "newest")).Variant, "a repeated Drop would delete it")

		first, second := letter(8, "first"), letter(8, "second")
		first.Variant = deadletter.VariantOf(new(letter(8, "third")).stored().Fingerprint())
		second.Variant = first.Variant%deadletter.MaxVariant + 1
		write(first, second)
		require.NotContains(t, []int{0, first.Variant, second.Variant}, afterRestart(letter(8, "third")).Variant)
	})
}

func TestDeadLetterIDIndexNoticesALogThatHasRegrown(t *testing.T) {
	cfg := samsa.TopicConfig{Name: topics.DeadLetterTopic("mail"), Compact: true, Durability: samsa.Unsynced}
	for name, loseRecords := range map[string]func(*testing.T, *samsatest.Cluster){
		"recreated": func(t *testing.T, c *samsatest.Cluster) {
			require.NoError(t, c.Client().DeleteTopic(t.Context(), cfg.Name))
			require.NoError(t, c.Client().CreateTopic(t.Context(), cfg))
		},
		"truncated": func(t *testing.T, c *samsatest.Cluster) {
			require.NoError(t, c.Kill(1))
			require.NoError(t, c.Disk(1).PowerFailKeeping(0, rand.New(rand.NewSource(1))))
			require.NoError(t, c.Restart(t.Context(), 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{cfg}})
				x := newDeadLetterIDIndex(c.Client(), "mail", shareOf(1<<30, 1))
				variantAt := func(offset samsa.Offset) int {
					l := Letter{Record: samsa.Record{Topic: "orders", Offset: offset, Value: []byte("own")}}
					require.NoError(t, x.reserveUniqueID(t.Context(), &l))
					return l.Variant
				}
				writeAsOtherMember := func(offset samsa.Offset) {
					producer, err := c.Client().NewProducer(samsa.ProducerConfig{})
					require.NoError(t, err)
					defer producer.Close()
					l := Letter{Record: samsa.Record{Topic: "orders", Offset: offset, Value: []byte("other")}}
					rec := l.encode("mail")
					rec.Topic = cfg.Name
					rec, err = producer.Send(t.Context(), rec)
					require.NoError(t, err)
					require.Zero(t, rec.Offset)
				}
				writeAsOtherMember(1)
				require.NotZero(t, variantAt(1))
				loseRecords(t, c)
				writeAsOtherMember(2)
				require.NotZero(t, variantAt(2), "it would overwrite the other member's dead letter")
				require.Zero(t, variantAt(1), "a member with a new index would choose the plain ID")
			})
		})
	}
}

// An idFixture is an index whose callers all wait for its lock, and a topic with the dead letters of the offsets 0
// to stored-1.
type idFixture struct {
	*deadLetterIDIndex
	t      *testing.T
	client *samsa.Client
	reads  atomic.Int64
	denied atomic.Bool
}

func storedLetter(offset int, value string) Letter {
	return Letter{Record: samsa.Record{Topic: "orders", Offset: samsa.Offset(offset), Time: time.Unix(1, 0), Value: []byte(value)}}
}

func newIDFixture(t *testing.T, stored int) *idFixture {
	f := &idFixture{t: t}
	topic := topics.DeadLetterTopic("mail")
	authorize := func(r samsa.Request) error {
		if r.Operation != samsa.OpRead || r.Topic != topic {
			return nil
		}
		f.reads.Add(1)
		if f.denied.Load() {
			return errors.New("not allowed")
		}
		return nil
	}
	cfg := samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: topic, Compact: true}}, Broker: samsa.Config{Authorize: authorize}}
	client := samsatest.SetupConfig(t, cfg).Client()
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	defer producer.Close()
	recs := make([]samsa.Record, stored)
	for i := range recs {
		recs[i] = new(storedLetter(i, "old")).encode("mail")
		recs[i].Topic = topic
	}
	_, err = producer.SendTogether(t.Context(), recs)
	require.NoError(t, err)
	f.client = client
	f.deadLetterIDIndex = newDeadLetterIDIndex(client, "mail", shareOf(1<<30, 1))
	return f
}

// reserveTogether calls reserveUniqueID for each dead letter, and whileWaiting once all wait for the lock. It returns
// which of them have kept their plain IDs.
func (f *idFixture) reserveTogether(whileWaiting func(), letters ...Letter) []bool {
	plain := make([]bool, len(letters))
	var calls sync.WaitGroup
	f.lock <- struct{}{}
	for i, l := range letters {
		calls.Go(func() {
			assert.NoError(f.t, f.reserveUniqueID(f.t.Context(), &l))
			plain[i] = l.Variant == 0
		})
		synctest.Wait()
	}
	whileWaiting()
	<-f.lock
	calls.Wait()
	return plain
}

func TestWaitingCallersShareARefreshOfDeadLetterIDs(t *testing.T) {
	for name, stored := range map[string]int{"scan": maxScannedDeadLetters, "lookup": maxScannedDeadLetters + 1} {
		letters := []Letter{
			storedLetter(stored, "new"), storedLetter(1, "old"), storedLetter(2, "new"), storedLetter(stored, "newer"), storedLetter(3, "new"),
		}
		want := []bool{true, true, false, false, false}
		test := func(situation string, test func(*testing.T, *idFixture)) {
			t.Run(name+"/"+situation, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { test(t, newIDFixture(t, stored)) })
			})
		}
		test("one read serves all", func(t *testing.T, f *idFixture) {
			require.Equal(t, want, f.reserveTogether(func() {}, letters...))
			require.EqualValues(t, 1, f.reads.Load())
			require.Equal(t, name == "scan", f.hasScanned)
		})
		test("the index is discarded after the refresh", func(t *testing.T, f *idFixture) {
			require.Equal(t, want, f.reserveTogether(func() {
				require.NoError(t, f.ensureRefreshed(t.Context(), new(idRequest)))
				f.reset()
			}, letters...))
		})
		test("the refresh fails", func(t *testing.T, f *idFixture) {
			require.Equal(t, want, f.reserveTogether(func() {
				f.denied.Store(true)
				require.ErrorIs(t, f.ensureRefreshed(t.Context(), new(idRequest)), samsa.ErrDenied)
				f.denied.Store(false)
			}, letters...))
		})
		test("the index fills up", func(t *testing.T, f *idFixture) {
			f.capacity = func() int { return 1 }
			require.Equal(t, []bool{false, false}, f.reserveTogether(func() {}, storedLetter(2, "new"), storedLetter(3, "new")))
		})
	}
}

func TestSharedLookupGivesEachDeadLetterItsOwnResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stored = maxScannedDeadLetters + 1
		f := newIDFixture(t, stored)
		require.NoError(t, Drop(t.Context(), f.client, "mail", storedLetter(1, "old")))
		f.capacity = func() int { return 1 } // a full index does not matter for an ID that was looked up
		letters := []Letter{storedLetter(2, "new"), storedLetter(1, "new"), storedLetter(stored, "new")}
		require.Equal(t, []bool{false, false, true}, f.reserveTogether(func() {}, letters...))
	})
}
