package sharetest

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/jobs"
	"github.com/samsalog/samsa/service/ops/page"
)

func describe(letters []handle.Letter) string {
	var texts []string
	for _, l := range letters {
		texts = append(texts, fmt.Sprintf("%s %s %d", l.Record.Value, l.Reason, l.Attempts))
	}
	return strings.Join(texts, ", ")
}

func TestFailedRecordsBecomeDeadLettersThatOperatorsSee(t *testing.T) {
	run(t, 3, func(t *testing.T, f *fixture) {
		require.Zero(t, f.configure("mail", "delivery.count.limit=2", "record.lock.duration.ms=5000"))
		w := f.start("a", 1)
		require.Empty(t, f.letters())
		f.produce("x", "y", "z")
		got := w.expect("x1 y1 z1")
		w.mark(share.Release, got[0]).mark(share.Reject, got[1]).mark(share.Accept, got[2]).expect("x2")
		require.Equal(t, "y rejected 1", describe(f.letters()))
		require.EqualValues(t, 1, f.lag(), "finished records behind an unfinished one do not count")
		time.Sleep(5 * time.Second)
		require.Equal(t, "y rejected 1, x deliveries 2", describe(f.letters()))
		require.Equal(t, 2, strings.Count(f.log(), `ERROR msg="records became dead letters"`))
		require.Regexp(t, `locks of a share group expired.* records=1 `, f.log())

		report := health.Check(t.Context(), health.Config{Client: f.Client()})
		require.Equal(t, 2, report.Groups[0].DeadLetters)
		require.Zero(t, report.Groups[0].Lag)
		require.NotContains(t, fmt.Sprint(report.Problems), "send-back")
		site := page.New(page.Config{Client: f.Client(), ShowRecords: true, Allow: func(*http.Request, page.Action) error { return nil }})
		for query, want := range map[string]string{"group=mail": ">shared", "letters=mail": "2 dead letters"} {
			response := httptest.NewRecorder()
			site.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "http://localhost/?"+query, nil))
			require.Contains(t, response.Body.String(), want)
			require.NotRegexp(t, `send-back|\?jobs=`, response.Body.String())
		}
		require.ErrorIs(t, handle.SendBack(t.Context(), f.Client(), "mail", f.letters()...), samsa.ErrUnsupported)
		require.NoError(t, handle.Drop(t.Context(), f.Client(), "mail", f.letters()[0]))
		require.Equal(t, "x deliveries 2", describe(f.letters()))
		w.leave()
		require.ErrorIs(t, jobs.Pause(t.Context(), f.Client(), "mail"), samsa.ErrUnsupported)

		require.NoError(t, f.Client().CreateTopic(t.Context(), topics.Requeue.Settings("mail.again")))
		f.Seed(t, "mail.again", samsatest.Record{Value: "sent back by an earlier release"})
		require.Contains(t, fmt.Sprint(health.Check(t.Context(), health.Config{Client: f.Client()}).Problems), "which its workers do not read")
	})
}

func TestGroupCannotConsumeTheRecordsThatItCauses(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		join := func(topic string) *kmsg.ShareGroupHeartbeatResponse {
			resp, err := f.connect("a", 1).call(&kmsg.ShareGroupHeartbeatRequest{GroupID: "mail", MemberID: "a", SubscribedTopicNames: []string{topic}})
			require.NoError(t, err)
			return resp.(*kmsg.ShareGroupHeartbeatResponse)
		}
		require.Equal(t, errcode.InvalidRequest, join("mail.dead").ErrorCode)
		require.Empty(t, join(topics.Offsets).Assignment.TopicPartitions)
	})
}

func TestRejectedRecordStaysUntilItsDeadLetterIsStored(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "mail.dead", Partitions: 1, Compact: true}))
		f.Seed(t, "mail.dead", samsatest.Record{Key: "k", Value: "the application's"})
		w := f.start("a", 1)
		f.produce("x")
		w.mark(share.Reject, w.expect("x1")...).expect("")
		require.NoError(t, f.PowerFailAll())
		f.restart(1)
		time.Sleep(time.Minute)
		require.Len(t, f.Collect(t, "mail.dead", 1), 1, "the topic is the application's")
		require.Regexp(t, `ERROR msg="dead letters not written.*is not a dead-letter topic`, f.log())
		require.EqualValues(t, 1, f.lag())
		require.NoError(t, f.Client().DeleteTopic(t.Context(), "mail.dead"))
		time.Sleep(time.Minute)
		require.Equal(t, "x rejected 1", describe(f.letters()))
		require.Zero(t, f.lag())
	})
}

func TestDeadLettersOfRecreatedTopicAndOfSeveralBatchesAreAllKept(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		for _, v := range []string{"x", "y"} {
			w, large := f.start("a", 1), strings.Repeat(v, 300<<10)
			f.produce(large, large, large)
			w.mark(share.Reject, w.expect(fmt.Sprintf("%s1 %[1]s1 %[1]s1", v))...).expect("")
			require.NoError(t, f.Client().DeleteTopic(t.Context(), "jobs"))
			require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "jobs", Partitions: 1}))
		}
		require.Len(t, f.letters(), 6)
	})
}

func TestRecordThatIsTooLargeToCopyHoldsUpNoDeadLetter(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		w := f.start("a", 1)
		p, err := f.Client().NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		defer p.Close()
		_, err = p.Send(t.Context(), samsa.Record{Topic: "jobs", Value: []byte("x"), Headers: make([]samsa.Header, log.MaxHeaders)})
		require.NoError(t, err)
		f.produce("y")
		w.mark(share.Reject, w.expect("x1 y1")...).flush()
		require.Equal(t, " rejected 1, y rejected 1", describe(f.letters()))
		require.Contains(t, f.letters()[0].Error, "read it from its topic")
	})
}

func TestRestoreKeepsUnfinishedRecordsSettingsAndDeadLetters(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		w := f.start("a", 1)
		f.produce("w", "x", "y", "z")
		got := w.expect("w1 x1 y1 z1")
		w.mark(share.Release, got[0]).mark(share.Accept, got[1]).mark(share.Reject, got[2]).flush()
		require.Zero(t, f.configure("mail", "delivery.count.limit=2"))
		store := storetest.Memory()
		_, err := backup.Once(t.Context(), f.Client(), store, backup.Config{})
		require.NoError(t, err)

		f = newFixture(t, samsatest.Config{})
		_, err = backup.Restore(t.Context(), f.Client(), store, backup.RestoreConfig{})
		require.NoError(t, err)
		require.NoError(t, f.KillAll())
		f.restart(f.Brokers()...)
		time.Sleep(time.Minute)
		f.produce("n")
		require.EqualValues(t, 3, f.lag())
		w = f.join("b", 1)
		w.mark(share.Release, w.expect("w2 z1 n1")...).expect("z2 n2")
		require.Equal(t, "y rejected 1, w deliveries 2", describe(f.letters()))
		require.EqualValues(t, 2, f.lag())
	})
}

func TestOperatorEvictsResetsAndDeletes(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		w, g := f.start("a", 1), f.Client().Group("mail")
		f.produce("x", "y")
		w.mark(share.Accept, w.expect("x1 y1")[1]).flush()
		require.ErrorIs(t, g.Reset(t.Context(), samsa.StartEarliest), samsa.ErrGroupNotEmpty)
		require.ErrorIs(t, g.Delete(t.Context()), samsa.ErrGroupNotEmpty)
		require.NoError(t, g.Evict(t.Context(), "a"))
		w.expect("x2")
		require.NoError(t, g.Reset(t.Context(), samsa.StartEarliest))
		w.expect("x1 y1")
		require.NoError(t, g.Commit(t.Context(), samsa.Position{Topic: "jobs", Offset: 100}))
		w.expect("")
		f.produce("z")
		w.expect("z1")
		require.NoError(t, g.Commit(t.Context(), samsa.Position{Topic: "jobs", Offset: 1, Epoch: 99}))
		w.expect("y1 z1")

		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		ignore := func(context.Context, samsa.Record) error { return nil }
		require.ErrorContains(t, handle.Run(ctx, f.Client(), handle.Config{Group: "mail", Topics: []string{"jobs"}}, ignore), "share group")
		require.NoError(t, handle.Run(ctx, f.Client(), handle.Config{Group: "post", FormerGroup: "mail", Topics: []string{"jobs"}}, ignore))
		require.Regexp(t, `cannot take over from group .*mail.*it is a share group`, f.log())
		require.NoError(t, g.Delete(t.Context()))
		f.Go(t, func(ctx context.Context) error {
			return handle.Run(ctx, f.Client(), handle.Config{Group: "mail", Topics: []string{"jobs"}}, ignore)
		})
		f.WaitIdle(t)
		require.Equal(t, kafkaError(errcode.GroupIDNotFound), w.heartbeat(0))
		require.Contains(t, f.log(), "the name belongs to a consumer group")
	})
}

func TestIdleGroupsAndSettingsCountTowardsTheLimitUntilTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		f := newFixture(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{MaxGroups: 2, GroupExpiry: 10 * day}, Topics: []samsa.TopicConfig{{Name: "jobs"}}})
		before := f.Broker(1).Limits()[1:]
		f.start("a", 1).leave()
		require.Equal(t, errcode.InvalidGroupID, f.configure("two words", "delivery.count.limit=2"))
		require.Zero(t, f.configure("second", "delivery.count.limit=2"))
		require.Equal(t, errcode.GroupMaxSizeReached, f.configure("third", "delivery.count.limit=2"))
		f.Advance(t, 365*day)
		require.Equal(t, before, f.Broker(1).Limits()[1:])
	})
}

func TestGrantSufficesAndItsRevocationEndsAWaitingFetch(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		admin, grant := f.Broker(1).Client(), samsa.Grant{Principal: "ANONYMOUS", May: samsa.MayConsume, Name: "jobs", Group: "mail"}
		require.NoError(t, admin.AddSuperUser(t.Context(), "root"))
		require.NoError(t, admin.Grant(t.Context(), grant))
		require.NoError(t, admin.Grant(t.Context(), samsa.Grant{Principal: "ANONYMOUS", May: samsa.MaySend, Name: "jobs"}))
		require.NoError(t, admin.EnforceACLs(t.Context(), true))
		w := f.start("a", 1)
		require.NoError(t, admin.CreateTopic(t.Context(), samsa.TopicConfig{Name: "mail.dead"})) // the coordinator adopts it without a grant
		fetched := make(chan []delivery)
		go func() { got, _ := w.exchange(1); fetched <- got }()
		synctest.Wait()
		require.NoError(t, admin.Revoke(t.Context(), grant))
		f.produce("x")
		require.Empty(t, <-fetched)
		require.NoError(t, admin.Grant(t.Context(), grant))
		w = f.join("b", 1)
		w.mark(share.Reject, w.expect("x1")...).flush()
		time.Sleep(time.Second)
		require.Contains(t, f.log(), "records became dead letters")
	})
}
