package sharetest

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/service/health"
)

// work lets time pass. Like real clients, the worker sends its heartbeats on another connection.
func (f *fixture) work(w *worker, d time.Duration) {
	heartbeats := f.connect(w.id, 1)
	defer heartbeats.conn.Close()
	for range d / (30 * time.Second) {
		time.Sleep(30 * time.Second)
		require.NoError(f.t, heartbeats.heartbeat(0))
	}
}

func (w *worker) renew(d delivery) {
	resp, err := w.call(&kmsg.ShareAcknowledgeRequest{
		GroupID: &w.group, MemberID: &w.id, ShareSessionEpoch: w.epoch, IsRenewAck: true,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: d.Topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			Partition: int32(d.Partition),
			AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
				{FirstOffset: int64(d.offset), LastOffset: int64(d.offset), AcknowledgeTypes: []int8{int8(share.Renew)}},
			},
		}}}},
	})
	require.NoError(w.t, err)
	require.Zero(w.t, resp.(*kmsg.ShareAcknowledgeResponse).Topics[0].Partitions[0].ErrorCode)
	w.epoch++
}

func (f *fixture) isStalled(client *samsa.Client) bool {
	g := health.Check(f.t.Context(), health.Config{Client: client}).Groups[0]
	require.Empty(f.t, g.Error)
	return g.Stalled
}

func TestQuietConnectionStaysOpenUntilItsLocksExpire(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		require.Zero(t, f.configure("mail", "record.lock.duration.ms=3600000"))
		w := f.start("a", 1)
		f.produce("x", "y")
		got := w.expect("x1 y1")
		f.work(w, 59*time.Minute)
		w.mark(share.Accept, got[0]).flush()
		require.EqualValues(t, 1, f.lag())

		require.NoError(t, w.conn.SetDeadline(time.Now().Add(70*time.Minute)))
		_, err := w.conn.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF, "the listener closes it in the end")
	})
}

func TestShorterLockDurationDoesNotCloseTheConnectionOfALongerLock(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		require.Zero(t, f.configure("mail", "record.lock.duration.ms=3600000"))
		w := f.start("a", 1)
		f.produce("x")
		got := w.expect("x1")
		require.Zero(t, f.configure("mail", "record.lock.duration.ms=1000"))
		w.expect("")
		f.work(w, 15*time.Minute)
		w.mark(share.Accept, got...).flush()
	})
}

func TestListenerLogsWhyLocksEndWithTheirSession(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		const event = `WARN msg="locks of a share group ended with their session" group=mail `
		idle, w := f.start("idle", 1), f.start("a", 1)
		f.produce("x", "y")
		w.expect("x1 y1")
		require.NoError(t, idle.conn.Close())
		require.NoError(t, w.conn.Close())
		time.Sleep(time.Second)
		require.Contains(t, f.log(), event+`member=a records=2 cause="the client has closed the connection"`)

		f.join("b", 1).expect("x2 y2")
		w = f.join("b", 1)
		w.expect("x3 y3")
		require.Contains(t, f.log(), event+`member=b records=2 cause="the member has moved to another connection"`)

		w.epoch = -1 // the worker closes its session
		w.flush()
		w.leave()
		synctest.Wait()
		require.Equal(t, 2, strings.Count(f.log(), event))
	})
}

func TestGroupIsStalledOnlyIfNoMemberHoldsALock(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		require.Zero(t, f.configure("mail", "record.lock.duration.ms=1200000"))
		w := f.start("a", 1)
		f.produce("x", "y")
		f.work(w, 6*time.Minute)
		require.True(t, f.isStalled(f.Client()), "the worker sends heartbeats, but does not fetch")

		w.maxRecords = 1
		got := w.expect("x1")
		f.work(w, 15*time.Minute)
		require.False(t, f.isStalled(f.Client()), "y waits behind a running job")

		w.renew(got[0])
		f.work(w, 15*time.Minute)
		require.False(t, f.isStalled(f.Client()), "the lock is renewed")

		f.work(w, 11*time.Minute)
		require.True(t, f.isStalled(f.Client()), "the lock has expired")
	})
}

func TestPermissionToDescribeSufficesToSeeARunningJob(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		require.Zero(t, f.configure("mail", "record.lock.duration.ms=3600000"))
		w := f.start("a", 1)
		f.produce("x")
		w.expect("x1")
		f.work(w, 6*time.Minute)
		admin := f.Broker(1).Client()
		require.NoError(t, admin.AddSuperUser(t.Context(), "root"))
		require.NoError(t, admin.CreateACLs(t.Context(),
			samsa.ACL{Principal: "monitor", Resource: samsa.ResourceCluster, Operation: samsa.ACLDescribe},
			samsa.ACL{Principal: "monitor", Resource: samsa.ResourceGroup, Name: "*", Operation: samsa.ACLDescribe},
			samsa.ACL{Principal: "monitor", Resource: samsa.ResourceTopic, Name: "*", Operation: samsa.ACLRead}))
		require.NoError(t, admin.EnforceACLs(t.Context(), true))
		monitor, err := f.DialAs(t.Context(), "monitor")
		require.NoError(t, err)
		defer monitor.Close()
		require.False(t, f.isStalled(monitor))
	})
}
