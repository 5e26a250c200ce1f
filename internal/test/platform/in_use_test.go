package platform

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/osfile"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
)

// blockedOps lists the calls that fail for each kind of reader on Windows.
var blockedOps = []logtest.Op{
	logtest.Rename,
	logtest.Remove,
	logtest.Rename | logtest.Remove,
	logtest.Create | logtest.Truncate | logtest.Remove,
	logtest.Open | logtest.Create | logtest.Rename | logtest.Remove | logtest.Mkdir,
}

// Random calls find their files in use, while brokers write, compact, expire and delete topics, and
// change leaders.
func TestModelOfFilesInUse(t *testing.T) {
	sample.Seeds(t, 0, 2, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) { runWithFilesInUse(t, rand.New(rand.NewPCG(seed, 0)), 1+int(seed%2)*2) })
	})
}

func runWithFilesInUse(t *testing.T, rng *rand.Rand, brokers int) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	cluster := samsatest.SetupConfig(t, samsatest.Config{Brokers: brokers, Topics: []samsa.TopicConfig{
		{Name: "kept", SegmentBytes: 1 << 10, Partitions: 3},
		{Name: "compacted", SegmentBytes: 1 << 10, Compact: true},
		{Name: "expiring", SegmentBytes: 1 << 10, RetentionBytes: 2 << 10},
	}})
	client := cluster.Client()
	var sent []string
	for range 4 {
		for _, id := range cluster.Brokers() {
			cluster.Disk(id).Delay(time.Millisecond) // overlapping flushes use the journal
			fault := logtest.Fault{Op: blockedOps[rng.IntN(len(blockedOps))], Nth: 1 + rng.IntN(20), Every: 1 + rng.IntN(3), Err: osfile.ErrInUse}
			time.AfterFunc(time.Duration(1+rng.IntN(20))*time.Second, cluster.Disk(id).Inject(fault))
		}
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "deleted"}))
		for range 6 {
			sent = append(sent, fmt.Sprint(len(sent), strings.Repeat(".", 400)))
			value := []byte(sent[len(sent)-1])
			send(t, client, samsa.Record{Topic: "kept", Key: value[:2], Value: value}, samsa.Record{Topic: "compacted", Key: []byte("k"), Value: value},
				samsa.Record{Topic: "expiring", Value: value}, samsa.Record{Topic: "deleted", Value: value})
		}
		require.Equal(t, sent[len(sent)-6:], values(t, client, "deleted"))
		require.NoError(t, client.DeleteTopic(ctx, "deleted"))
		cluster.Isolate(samsa.BrokerID(1 + rng.IntN(brokers)))
		time.Sleep(time.Duration(1+rng.IntN(10)) * time.Second)
		cluster.Heal()
	}
	time.Sleep(time.Minute)
	for _, id := range cluster.Brokers() {
		require.NoError(t, cluster.Broker(id).Err())
	}
	require.NoError(t, cluster.PowerFailAll())
	for _, id := range cluster.Brokers() {
		require.NoError(t, cluster.Restart(ctx, id))
	}
	require.NoError(t, cluster.WaitISR(ctx, "kept", brokers))
	require.ElementsMatch(t, sent, values(t, client, "kept"))
	for _, topic := range []string{"compacted", "expiring"} {
		left := values(t, client, topic)
		require.Contains(t, left, sent[len(sent)-1], topic)
		require.Less(t, len(left), len(sent)/2, topic)
	}
}

func TestOpenWaitsForFilesInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := logtest.NewDisk(log.NewMemFS())
		cfg := samsa.Config{FS: disk}
		broker := openBroker(t, cfg)
		require.NoError(t, broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
		send(t, broker.Client(), samsa.Record{Topic: "orders", Value: []byte("tea")})
		require.NoError(t, broker.Close())

		fault := logtest.Fault{Op: blockedOps[len(blockedOps)-1], Every: 1, Err: osfile.ErrInUse}
		end := disk.Inject(fault)
		_, err := samsa.Open(t.Context(), cfg)
		require.ErrorIs(t, err, osfile.ErrInUse)
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		_, err = samsa.Open(ctx, cfg)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		end()

		for fault.Nth = 1; fault.Nth <= 50; fault.Nth++ {
			end := disk.Inject(fault)
			time.AfterFunc(2500*time.Millisecond, end)
			broker := openBroker(t, cfg)
			require.Equal(t, []string{"tea"}, values(t, broker.Client(), "orders"), "call %d", fault.Nth)
			end()
			require.NoError(t, broker.Close())
		}
	})
}
