package service

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

var uploads = JSON[string]("uploads", nil).KeepUntilHandled("upload")

const afterDeletion = 2*time.Minute + 10*time.Second

func countInto(n *atomic.Int64) func(context.Context, string) error {
	return func(context.Context, string) error {
		n.Add(1)
		return nil
	}
}

func (f *appFixture) storedUploads() (n int) {
	info, err := f.Client().Topic("uploads").Info(f.t.Context())
	require.NoError(f.t, err)
	for _, p := range info.Partitions {
		n += int(p.HighWatermark - p.Start)
	}
	return n
}

func (f *appFixture) problemsOf(kind health.Kind) (found []health.Problem) {
	for _, p := range health.Check(f.t.Context(), health.Config{Client: f.Client()}).Problems {
		if p.Kind == kind {
			found = append(found, p)
		}
	}
	return found
}

func TestKeptTopicHasNoLimitsUnlessTheyAreGiven(t *testing.T) {
	plain, week := JSON[string]("uploads", nil), samsa.TopicConfig{Retention: 168 * time.Hour}
	for name, c := range map[string]struct {
		topic     Topic[string]
		retention time.Duration
		bytes     int64
	}{
		"default":      {uploads, -1, -1},
		"With later":   {uploads.With(week), week.Retention, -1},
		"With earlier": {plain.With(samsa.TopicConfig{RetentionBytes: 1 << 30}).KeepUntilHandled("upload"), -1, 1 << 30},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := openFixture(t, Config{Client: samsatest.Setup(t).Client()})
			stored := f.storedSettings(c.topic)
			require.Equal(t, []any{c.retention, c.bytes}, []any{stored.Retention, stored.RetentionBytes}, name)
			require.Empty(t, f.problemsOf(health.NotKept), name)

			require.NoError(t, f.Client().DeleteTopic(t.Context(), "uploads"))
			require.NoError(t, c.topic.Create(t.Context(), f.App))
			require.Equal(t, stored, f.storedSettings(c.topic), name)
		})
	}
	require.Equal(t, []string{"audit", "upload"}, uploads.KeepUntilHandled("audit", "upload").HandledBy)
	require.Equal(t, []string{"upload"}, uploads.HandledBy)
}

func TestKeptTopicThatIsInvalidFailsTheApp(t *testing.T) {
	plain := JSON[string]("uploads", nil)
	for name, c := range map[string]struct {
		topic  Topic[string]
		stored samsa.TopicConfig
		text   string
	}{
		"no groups":          {topic: plain.KeepUntilHandled(), text: "has no groups"},
		"empty name":         {topic: plain.KeepUntilHandled(""), text: "name of a group"},
		"dead letters":       {topic: JSON[string]("mail.dead", nil).KeepUntilHandled("upload"), text: "Samsa uses this name"},
		"compacted":          {topic: uploads.With(samsa.TopicConfig{Compact: true}), text: "compacted"},
		"compact and delete": {topic: uploads.With(samsa.TopicConfig{CompactAndDelete: true}), text: "compacted"},
		"key history":        {topic: uploads.With(samsa.TopicConfig{KeyHistory: true}), text: "KeyHistory"},
		"stored compaction":  {uploads, samsa.TopicConfig{Name: "uploads", CompactAndDelete: true}, "compacted"},
		"stored key history": {uploads, samsa.TopicConfig{Name: "uploads", KeyHistory: true}, "KeyHistory"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := openFixture(t, Config{})
			if c.stored.Name != "" {
				require.NoError(t, f.Client().CreateTopic(t.Context(), c.stored))
			}
			Handle(f.App, "upload", c.topic, ignoreValue)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err := f.Run(ctx)
			require.ErrorIs(t, err, samsa.ErrInvalidTopic, name)
			require.ErrorContains(t, err, c.text, name)
			require.NotContains(t, f.logged(), "topic setting changed", name)
		})
	}
}

func TestKeptTopicMustHaveTheSameGroupsInAllDeclarations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{})
		require.NoError(t, uploads.Send(t.Context(), f.App, "a"))
		require.ErrorContains(t, uploads.KeepUntilHandled("audit").Send(t.Context(), f.App, "b"), "differ in HandledBy")
	})
}

func TestKeptTopicFreesAFullDisk(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{DiskLimit: 16 << 20}})
		noise := make([]byte, 100_000)
		send := func(f *appFixture) error {
			rand.Read(noise)
			return uploads.Send(t.Context(), f.App, hex.EncodeToString(noise))
		}
		var handled atomic.Int64
		f := openFixture(t, Config{Client: c.Client()})
		Handle(f.App, "upload", uploads, countInto(&handled))
		defer f.goRun()()
		for range 2 {
			for sent := 0; send(f) == nil; sent++ {
				require.Less(t, sent, 1000, "the disk does not fill up")
			}
			time.Sleep(afterDeletion)
			require.Zero(t, f.storedUploads())
			time.Sleep(time.Minute)
			require.NoError(t, send(f))
		}
	})
}

func TestKeptRecordsWaitAMonthForAGroupInAnotherApp(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c, topic := samsatest.Setup(t), uploads.KeepUntilHandled("audit")
		var uploaded, audited atomic.Int64
		first := openFixture(t, Config{Client: c.Client()})
		Handle(first.App, "upload", topic, countInto(&uploaded))
		defer first.goRun()()
		for range 20 {
			require.NoError(t, topic.Send(t.Context(), first.App, "a"))
		}
		time.Sleep(30 * 24 * time.Hour)
		c.WaitIdle(t)
		require.Equal(t, 20, first.storedUploads())
		require.Regexp(t, "WARN.*records kept.* topic=uploads group=audit", first.logged())

		second := openFixture(t, Config{Client: c.Client()})
		Handle(second.App, "audit", JSON[string]("uploads", nil), countInto(&audited))
		defer second.goRun()()
		time.Sleep(afterDeletion)
		c.WaitIdle(t)
		require.EqualValues(t, 20, audited.Load())
		require.Zero(t, first.storedUploads())
	})
}

func TestKeptRecordsOfAnEarlierRunAreDeletedByASenderWithoutRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		f := openFixture(t, Config{Client: c.Client()})
		Handle(f.App, "upload", uploads, ignoreValue)
		stop := f.goRun()
		require.NoError(t, uploads.Send(t.Context(), f.App, "a"))
		time.Sleep(10 * time.Second)
		require.NoError(t, stop())
		time.Sleep(time.Hour)
		require.Equal(t, 1, f.storedUploads())

		other := JSON[string]("other", nil).KeepUntilHandled("upload")
		f = openFixture(t, Config{Client: c.Client()})
		require.NoError(t, other.Create(t.Context(), f.App))
		time.Sleep(time.Hour)
		require.NoError(t, uploads.Create(t.Context(), f.App))
		time.Sleep(afterDeletion)
		require.Zero(t, f.storedUploads())
	})
}

func TestKeptTopicLosesNoScheduledRecordThatIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, due := samsatest.Setup(t), time.Now().Add(time.Hour)
		var handled atomic.Int64
		start := func() (*appFixture, func() error) {
			f := openFixture(t, Config{Client: c.Client()})
			Handle(f.App, "upload", uploads, func(ctx context.Context, v string) error {
				if time.Since(due) < 20*time.Minute {
					return handle.Later(5*time.Minute, nil)
				}
				return countInto(&handled)(ctx, v)
			})
			return f, f.goRun()
		}
		f, stop := start()
		require.NoError(t, uploads.Create(t.Context(), f.App))
		rec, err := uploads.Record("a")
		require.NoError(t, err)
		rec.Headers = append(rec.Headers, samsa.NotBefore(due))
		_, err = f.Producer().Send(t.Context(), rec)
		require.NoError(t, err)
		time.Sleep(time.Hour - time.Minute)
		require.Zero(t, f.storedUploads(), "the wait topic has it")
		time.Sleep(10 * time.Minute)
		require.NoError(t, stop())
		restarted, stop := start()
		defer stop()
		time.Sleep(time.Hour)
		require.EqualValues(t, 1, handled.Load())
		require.NotRegexp(t, "WARN|ERROR", f.logged()+restarted.logged())
	})
}

func TestKeptTopicWithoutGrantsIsHandledAndReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newGrantFixture(t), t.Context()
		require.NoError(t, f.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "uploads", RetentionBytes: 1 << 30}))
		trim := samsa.Grant{Principal: "agent", May: samsa.MayTrim, Name: "uploads"}
		others := []samsa.Grant{{Principal: "agent", May: samsa.MayHandle, Name: "uploads", Group: "upload"}, {Principal: "agent", May: samsa.MaySend, Name: "uploads"}}
		require.NoError(t, f.Client().Grant(ctx, others...))
		client, err := f.cluster.DialAs(ctx, "agent")
		require.NoError(t, err)
		var handled atomic.Int64
		app := openFixture(t, Config{Client: client})
		Handle(app.App, "upload", uploads, countInto(&handled))
		defer app.goRun()()
		require.NoError(t, uploads.Send(ctx, app.App, "a"))
		require.Equal(t, append(others, trim), app.Grants("agent"))

		time.Sleep(5 * time.Minute)
		require.EqualValues(t, 1, handled.Load())
		require.Equal(t, 1, f.storedUploads())
		require.Contains(t, app.logged(), "samsa acl grant PRINCIPAL trim uploads")
		require.NoError(t, f.Client().Grant(ctx, trim))
		time.Sleep(afterDeletion)
		require.Zero(t, f.storedUploads())

		for _, c := range []struct {
			flags string
			lift  samsa.TopicConfig
		}{
			{"-retention -1 -retention-bytes -1", samsa.TopicConfig{Name: "uploads", Retention: -1}},
			{"-retention-bytes -1", samsa.TopicConfig{Name: "uploads", RetentionBytes: -1}},
		} {
			problems := app.problemsOf(health.NotKept)
			require.Len(t, problems, 1)
			require.Contains(t, problems[0].Remedy, "`samsa topic alter uploads "+c.flags+"`")
			require.NoError(t, f.Client().AlterTopic(ctx, c.lift))
		}
		require.Empty(t, app.problemsOf(health.NotKept))
	})
}
