package requests

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
)

// runFor runs a handler for a minute.
func (s *store) runFor(cfg handle.Config, fn handle.Func) {
	ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
	defer cancel()
	require.NoError(s, handle.Run(ctx, s.client, cfg, fn))
}

func TestHandlerSeesTheOutputOfEarlierCalls(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		require.NoError(s, s.client.CreateTopic(s.ctx, samsa.TopicConfig{Name: "commands"}))
		for _, command := range []string{"count", "count", "count", "open"} {
			_, err := s.producer.Send(s.ctx, samsa.Record{Topic: "commands", Key: []byte("ann"), Value: []byte(command)})
			require.NoError(s, err)
		}
		s.runFor(handle.Config{Group: "g", Topics: []string{"commands"}}, func(ctx context.Context, rec samsa.Record) error {
			if string(rec.Value) == "open" { // it follows the second record, without reading the third
				if _, err := s.producer.SendIfUnchanged(ctx, 2, recordsOf("ann", "late")); !errors.Is(err, samsa.ErrConflict) {
					return err
				}
				return nil
			}
			seen := 0
			for _, err := range s.client.Topic(events).History(ctx, rec.Key, 0) {
				if err != nil {
					return err
				}
				seen++
			}
			return handle.Send(ctx, recordsOf("ann", strings.Repeat("x", seen))...)
		})
		s.requireHistory("ann", "", "x", "xx")
	})
}

func TestProjectionSkipsNoUndecodableEvent(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		s.send("ann", "1", "malformed", "10")
		s.send("bob", "100", `"of another type"`, "1000")
		var sum atomic.Int64
		s.runFor(handle.Config{Group: "g", Topics: []string{events}, Attempts: -1}, handle.Typed(samsa.JSON[int64](events), func(_ context.Context, n int64) error {
			sum.Add(n)
			return nil
		}))
		require.EqualValues(s, 101, sum.Load())
	})
}

func TestScheduledRecordIsRejected(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		_, err := samsa.JSON[int](events).SendAt(s.ctx, s.producer, []byte("ann"), 1, time.Now().Add(time.Hour))
		require.ErrorContains(s, err, "service.After")
	})
}

func TestSnapshotOfLostRecordsIsRejectedAfterARestore(t *testing.T) {
	archive := storetest.Memory()
	var kept, lost samsa.Offset
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		s.send("bob", "1")
		kept = s.send("ann", "1")
		_, err := backup.Once(s.ctx, s.client, archive, backup.Config{})
		require.NoError(s, err)
		lost = s.send("ann", "2")
	})
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		require.NoError(s, s.client.DeleteTopic(s.ctx, events))
		_, err := backup.Restore(s.ctx, s.client, archive, backup.RestoreConfig{})
		require.NoError(s, err)
		s.mustSendAfter(kept, "ann", "new")

		_, err = s.history("ann", lost+1)
		require.ErrorIs(s, err, samsa.ErrOutOfRange)
		_, err = s.sendAfter(lost, "ann", "3")
		require.ErrorIs(s, err, samsa.ErrOutOfRange)
		for _, key := range []string{"ann", "bob"} {
			_, err = s.history(key, kept+1)
			require.NoError(s, err)
		}
		s.requireHistory("ann", "1", "new")
	})
}
