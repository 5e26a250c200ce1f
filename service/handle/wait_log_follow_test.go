package handle

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/logread"
)

// follow returns a mirror of the fixture's wait log.
func (f *openerFixture) follow() *followedLog {
	l := &followedLog{tail: &logread.Tail{Router: f.log.router, Topic: f.log.topic, ID: f.log.id}}
	require.NoError(f, l.catchUp(f.Context(), 10))
	return l
}

func (f *openerFixture) finishMirror(l *followedLog) bool {
	end, err := f.log.end(f.Context())
	require.NoError(f, err)
	_, ok := l.finish(f.Context(), end)
	return ok
}

func TestWaitLogMirrorIsCompletedAtTakeover(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		f.store(f.job(0).Entry())
		l := f.follow()
		f.store(f.job(1).Entry(), f.job(2).Entry())
		f.store(f.job(0).AppendTombstones(nil, 0, false)...)
		require.True(f, f.finishMirror(l))
		require.Equal(f, 2, l.mirror.Len())
	})
}

func TestWaitLogMirrorThatMayHaveMissedTombstoneIsDiscarded(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		require.NoError(f, f.client.AlterTopic(f.Context(), samsa.TopicConfig{Name: f.log.topic, MaxCompactionLag: time.Minute}))
		f.store(f.job(0).Entry(), f.job(1).Entry())
		taken, followed := f.follow(), f.follow()
		f.store(f.job(0).AppendTombstones(nil, 0, false)...)
		time.Sleep(4 * time.Hour)
		require.False(f, f.finishMirror(taken))
		require.NoError(f, followed.catchUp(f.Context(), 10))
		require.Equal(f, 1, followed.mirror.Len())
	})
}

func TestWaitLogMirrorStaysWithinItsLimit(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		f.store(f.job(0).Entry())
		l := f.follow()
		f.store(f.job(1).Entry())
		require.ErrorIs(f, l.catchUp(f.Context(), 1), errMirrorTooLarge)
		require.Zero(f, l.mirror.Len())
		require.False(f, f.finishMirror(l))
	})
}
