package fulldisk

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
)

// A warningCounter counts the warnings that contain a text.
type warningCounter struct {
	atomic.Int32
	text string
}

func (c *warningCounter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), c.text) {
		c.Add(1)
	}
	return len(line), nil
}

func (h *host) countWarnings(text string) *warningCounter {
	c := &warningCounter{text: text}
	h.cfg.Logger = slog.New(slog.NewTextHandler(c, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return c
}

func TestCompactionThatDoesNotFitWarnsOncePerEpisode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		warnings := h.countWarnings("log cleanup failed")
		h.open(samsa.TopicConfig{Name: "state", Compact: true})
		for episode := 1; episode <= 2; episode++ {
			for i := range 50 {
				_, err := h.send("state", fmt.Sprint(episode, i%49))
				require.NoError(t, err)
			}
			end := h.keepDiskFull()
			time.Sleep(7 * time.Minute)
			require.EqualValues(t, episode, warnings.Load())
			end()
			time.Sleep(time.Hour)
		}
	})
}

// A waitTopicDisk can run out of space for the wait topic alone, so that handlers still join their group.
type waitTopicDisk struct {
	*logtest.Disk
	full atomic.Bool
}

func (d *waitTopicDisk) Create(name string) (log.File, error) {
	f, err := d.Disk.Create(name)
	if err == nil && strings.Contains(name, topics.WaitTopic("mail", "jobs")) {
		f = waitTopicFile{f, d}
	}
	return f, err
}

type waitTopicFile struct {
	log.File
	disk *waitTopicDisk
}

func (f waitTopicFile) WriteAt(p []byte, off int64) (int, error) {
	if f.disk.full.Load() {
		return 0, log.ErrFull
	}
	return f.File.WriteAt(p, off)
}

func TestTakeoverThatWaitsForSpaceWarnsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		disk := &waitTopicDisk{Disk: h.disk}
		h.cfg.FS = disk
		warnings := h.countWarnings("wait topic not writable")
		h.open(samsa.TopicConfig{Name: "jobs"})
		_, err := h.producer.Send(h.ctx(), samsa.Record{Topic: "jobs", Headers: []samsa.Header{samsa.NotBefore(time.Now().Add(3 * time.Minute))}})
		require.NoError(t, err)
		require.Zero(t, h.handleJobs())
		require.Zero(t, warnings.Load())
		disk.full.Store(true)
		time.AfterFunc(3*time.Minute, func() { disk.full.Store(false) })
		ctx, cancel := context.WithTimeout(t.Context(), 6*time.Minute)
		defer cancel()
		var calls atomic.Int32
		require.NoError(t, handle.Run(ctx, h.client, handle.Config{Group: "mail", Topics: []string{"jobs"}}, func(context.Context, samsa.Record) error {
			calls.Add(1)
			return nil
		}))
		require.EqualValues(t, 1, warnings.Load())
		require.EqualValues(t, 1, calls.Load())
	})
}
