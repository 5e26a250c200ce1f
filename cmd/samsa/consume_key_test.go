package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
)

// keyedTopics is a cluster with the topic "indexed", which has KeyHistory, and "scanned", which
// does not.
type keyedTopics struct {
	virtualCLI
	cluster   *samsatest.Cluster
	producer  *samsa.Producer
	home      samsa.PartitionID // of the key "a"
	reads     atomic.Int64      // read requests
	failRead  atomic.Int64      // the number of one read request to deny
	denyReads atomic.Bool
}

func startKeyedTopics(t *testing.T) *keyedTopics {
	k := new(keyedTopics)
	indexed := samsa.TopicConfig{Name: "indexed", Partitions: 3, KeyHistory: true}
	cluster := samsatest.SetupConfig(t, samsatest.Config{
		Brokers: 1,
		Topics:  []samsa.TopicConfig{indexed, {Name: "scanned", Partitions: 3}},
		Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			if r.Operation != samsa.OpRead {
				return nil
			}
			if k.reads.Add(1) == k.failRead.Load() || k.denyReads.Load() {
				return errors.New("no reading")
			}
			return nil
		}},
	})
	k.cluster = cluster
	k.virtualCLI = virtualCLI{t: t, client: cluster.Client()}
	k.home, _ = samsa.Murmur2.Partition([]byte("a"), indexed.Partitions)
	var err error
	k.producer, err = k.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	return k
}

// forBothTopics returns a record for each topic.
func forBothTopics(key, value string) (recs []samsa.Record) {
	for _, topic := range []string{"indexed", "scanned"} {
		recs = append(recs, samsa.Record{
			Topic: topic, Key: []byte(key), Value: []byte(value), Time: time.Now(),
			Headers: []samsa.Header{{Key: "h", Value: []byte(key)}},
		})
	}
	return recs
}

func (k *keyedTopics) send(recs ...samsa.Record) {
	_, err := k.producer.SendAll(k.t.Context(), recs)
	require.NoError(k.t, err)
}

// neighbor returns another key in the partition of "a".
func (k *keyedTopics) neighbor() string {
	for i := 0; ; i++ {
		key := fmt.Sprint("b", i)
		if p, _ := samsa.Murmur2.Partition([]byte(key), 3); p == k.home {
			return key
		}
	}
}

// beginTransaction writes a record of "a" to both topics in a transaction. It commits if end is
// called with nil, and aborts otherwise.
func (k *keyedTopics) beginTransaction(value string) (end func(error)) {
	transactor, err := k.client.NewTransactor(samsa.TransactorConfig{Timeout: 10 * time.Minute})
	require.NoError(k.t, err)
	outcome := make(chan error)
	result := make(chan error)
	go func() {
		result <- transactor.Do(k.t.Context(), func(tx *samsa.Tx) error {
			return errors.Join(tx.Send(forBothTopics("a", value)...), tx.Flush(), <-outcome)
		})
	}()
	time.Sleep(time.Second)
	return func(err error) {
		outcome <- err
		require.ErrorIs(k.t, <-result, err)
		require.NoError(k.t, transactor.Close())
		time.Sleep(time.Second)
	}
}

// consumeBoth runs "consume" on both topics at once, for at most 2 s. It requires equal results, and
// returns the output. PARTITION in flags stands for the partition of "a".
func (k *keyedTopics) consumeBoth(flags string, more ...string) string {
	k.t.Helper()
	flags = strings.ReplaceAll(flags, "PARTITION", fmt.Sprint(k.home))
	run := func(topic string) (result [3]string) {
		code, out, errOut := k.interruptedAfter(2*time.Second).run("consume "+topic+" "+flags, more...)
		return [3]string{fmt.Sprint(code), strings.ReplaceAll(out, topic, "TOPIC"), strings.ReplaceAll(errOut, topic, "TOPIC")}
	}
	scanned := make(chan [3]string)
	go func() { scanned <- run("scanned") }()
	indexed := run("indexed")
	require.Equal(k.t, <-scanned, indexed, flags)
	return indexed[1]
}

func TestInterruptedConsumeFailsOnlyBeforeItsCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := startKeyedTopics(t)
		k.send(forBothTopics("a", "tea")...)
		for flags, want := range map[string]string{"": "", "-n 1": "", "-n 2": "samsa: interrupted after 1 of 2 records\n"} {
			code, out, errOut := k.interruptedAfter(time.Second).run("consume scanned -raw -from start " + flags)
			require.Equal(t, "tea\n", out, flags)
			require.Equal(t, want, errOut, flags)
			require.Equal(t, want != "", code != 0, flags)
		}
	})
}

func TestConsumeKeyPrintsTheSameWithIndexAsWithScan(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		k := startKeyedTopics(t)
		var middle string
		for i := range 20 {
			for _, key := range []string{"a", k.neighbor(), "", fmt.Sprint("c", i)} {
				k.send(forBothTopics(key, fmt.Sprint(key, i))...)
			}
			time.Sleep(time.Second)
			if i == 9 {
				middle = time.Now().Format(time.RFC3339)
			}
		}
		k.beginTransaction("aborted")(errors.New("abort"))
		k.beginTransaction("committed")(nil)
		for _, topic := range []string{"indexed", "scanned"} {
			_, err := k.client.Topic(topic).Partition(k.home).DeleteBefore(t.Context(), 2)
			require.NoError(t, err)
		}
		compareAll := func() {
			for _, flags := range []string{
				"", "-from start", "-from start -n 3", "-from " + middle, "-from start -uncommitted",
				"-from start -until now", "-from start -until now -json", "-from start -until now -n 3",
				"-from start -until now -uncommitted", "-from start -until " + middle, "-until now -from " + middle,
				"-last 3", "-last 100", "-last 3 -follow", "-last 3 -uncommitted", "-last 3 -until " + middle,
				"-partition 0 -from start -until now", "-partition 1 -from start", "-partition 2 -last 3",
				"-partition PARTITION -from 9", "-partition PARTITION -from 0", "-partition PARTITION -from 999",
				"-partition PARTITION -from 9 -until 20", "-partition PARTITION -from 0 -until 20",
				"-partition PARTITION -from 9 -until 999", "-partition PARTITION -last 99 -from 9 -until 20",
			} {
				for _, key := range []string{"a", "", "absent"} {
					k.consumeBoth(flags, "-key", key)
				}
			}
		}
		compareAll()
		require.Equal(t, "a19\ncommitted\n", k.consumeBoth("-key a -raw -last 2"))

		// Topic.History would wait for this transaction, but the scan ends before it.
		end := k.beginTransaction("open")
		k.send(forBothTopics("a", "behind")...)
		compareAll()
		end(nil)

		k.denyReads.Store(true)
		for _, flags := range []string{"-from start", "-from start -until now", "-last 3"} {
			require.Empty(t, k.consumeBoth("-key a -partition PARTITION "+flags))
			require.Empty(t, k.consumeBoth(fmt.Sprintf("-key a -partition %d %s", (k.home+1)%3, flags)))
		}
	})
}

func TestConsumeKeyFollowsAfterHistoryWithoutGapsOrDuplicates(t *testing.T) {
	for _, flags := range []string{"-from start", "-from 1h", "-partition PARTITION -from 0", "-last 9 -follow"} {
		synctest.Test(t, func(t *testing.T) {
			k := startKeyedTopics(t)
			k.send(forBothTopics("a", "old")...)
			end := k.beginTransaction("open")
			k.send(forBothTopics("a", "behind")...)
			time.AfterFunc(100*time.Millisecond, func() { end(nil) })
			time.AfterFunc(1500*time.Millisecond, func() { k.send(forBothTopics("a", "new")...) })
			require.Equal(t, "old\nopen\nbehind\nnew\n", k.consumeBoth("-key a -raw "+flags), flags)
		})
	}
}

func TestConsumeKeyReadsLongHistoryAndScansIfIndexFails(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		k := startKeyedTopics(t)
		for i := range 30 {
			k.send(forBothTopics("a", fmt.Sprintf("%100000d", i))...)
		}
		for flags, want := range map[string]int{"-from start": 30, "-from start -until now": 30, "-last 25": 25, "-last 99": 30} {
			values := strings.Fields(k.consumeBoth("-key a -raw " + flags))
			require.Len(t, values, want, flags)

			// The scan takes over at whichever request to the index fails.
			for n := range int64(4) {
				k.failRead.Store(k.reads.Load() + 1 + n)
				out := k.interruptedAfter(time.Second).mustRun("consume indexed -key a -raw " + flags)
				require.Equal(t, values, strings.Fields(out), flags)
			}
		}
	})
}

func TestConsumeKeyCostDoesNotGrowWithPartition(t *testing.T) {
	sample.Heavy(t)
	countReads := func(flags string, fillers int) (reads int64) {
		synctest.Test(t, func(t *testing.T) {
			k := startKeyedTopics(t)
			filler := samsa.Record{Topic: "indexed", Key: []byte(k.neighbor()), Value: make([]byte, 100_000)}
			for _, value := range []string{"first", "second"} {
				k.send(forBothTopics("a", value)...)
				k.send(slices.Repeat([]samsa.Record{filler}, fillers)...)
			}
			k.cluster.BandwidthAll(1e9) // so that a consumer cannot read ahead in no time
			k.reads.Store(0)
			command := "consume indexed -key a -raw " + strings.ReplaceAll(flags, "PARTITION", fmt.Sprint(k.home))
			require.Equal(t, "first\nsecond\n", k.interruptedAfter(time.Second).mustRun(command))
			reads = k.reads.Load()
		})
		return reads
	}
	for _, flags := range []string{"-from start -until now", "-last 5", "-from start", "-partition PARTITION -from 0"} {
		small := countReads(flags, 30)
		require.Positive(t, small, flags)
		// The polls for new records vary with the order of goroutines. A scan would add a request for each of 24 MB.
		require.Less(t, countReads(flags, 150), small+10, flags)
	}
}

func TestConsumeKeyFollowsRecreatedTopicFromItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := startKeyedTopics(t)
		k.beginTransaction("aborted")(errors.New("abort"))
		time.AfterFunc(time.Second, func() {
			require.NoError(t, k.client.DeleteTopic(t.Context(), "indexed"))
			require.NoError(t, k.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "indexed", Partitions: 3}))
			k.withInput("new").mustRun("produce indexed -key a")
		})
		require.Equal(t, "new\n", k.interruptedAfter(time.Minute).mustRun("consume indexed -key a -raw -from start"))
	})
}
