package requests

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

const (
	warning  = `level=WARN msg="consumers wait for a broker; they keep trying"`
	recovery = `level=INFO msg="consumers no longer wait for a broker"`
)

// A logBuffer collects the lines of a logger.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logBuffer) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(line)
}

func (l *logBuffer) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func (l *logBuffer) linesWith(text string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(strings.Lines(l.buf.String())), func(line string) bool { return !strings.Contains(line, text) })
}

// startReaders starts each kind of reader on a client of its own, and returns their logs.
func startReaders(s *outageSite) map[string]*logBuffer {
	s.createTopics()
	logs := make(map[string]*logBuffer)
	for name, start := range map[string]func(*samsa.Client){
		"consumer": func(c *samsa.Client) { consumer(s, c) },
		"member":   func(c *samsa.Client) { member(s, c) },
		"table":    func(c *samsa.Client) { s.table(c) },
		"handlers": s.runHandlers,
		"partition": func(c *samsa.Client) {
			go func() { _ = firstError(eventsPartition(s, c).Records(s.t.Context(), 0)) }()
		},
	} {
		logs[name] = new(logBuffer)
		start(s.dial(logs[name].logger()))
	}
	s.placeReplicas()
	return logs
}

func restartReplicas(s *outageSite) {
	for _, id := range replicas {
		s.open(id)
	}
}

func TestReadersLogOutageOnce(t *testing.T) {
	repair := breaking(nil)
	for name, test := range map[string]struct {
		begin, end func(*outageSite)
		attrs      string
	}{
		"address refused":       {breaking(refused), repair, `broker=4 address=broker-4:7070 error=.*connection refused`},
		"name does not resolve": {breaking(unresolved), repair, `broker=4 address=broker-4:7070 error=.*no such host`},
		"silent link":           {breaking(silent), repair, `broker=4 address=broker-4:7070 error=.*has not responded`},
		"no leader":             {killing(replicas...), restartReplicas, `broker=0 address="" error=.*has no leader`},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newOutageSite(t)
				logs := startReaders(s)
				for outages := 1; outages <= 2; outages++ {
					test.begin(s)
					time.Sleep(time.Minute)
					for reader, log := range logs {
						lines := log.linesWith(warning)
						require.Len(t, lines, outages, reader)
						require.Regexp(t, test.attrs, lines[0], reader)
						require.Len(t, log.linesWith(recovery), outages-1, reader)
					}
					test.end(s)
					time.Sleep(time.Minute)
					for reader, log := range logs {
						require.Len(t, log.linesWith(warning), outages, reader)
						require.Len(t, log.linesWith(recovery), outages, reader)
					}
				}
			})
		})
	}
}

func TestReadersStopWarningOfTimeoutsAtTheLongestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newOutageSite(t)
		s.createTopics()
		var log logBuffer
		client := s.dial(log.logger())
		consumer(s, client)
		records := newMember(s, client).Records(t.Context())
		go func() { _ = firstError(records) }()
		time.Sleep(10 * time.Second)
		s.breakLinks(silent)
		time.Sleep(8 * time.Minute)
		earlier := log.linesWith("timed out")
		require.NotEmpty(t, earlier)
		time.Sleep(5 * time.Minute)
		require.Equal(t, earlier, log.linesWith("timed out"))
	})
}

func TestReadersLogNoShortOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newOutageSite(t)
		logs := startReaders(s)
		s.kill(4) // another replica takes over
		time.Sleep(30 * time.Second)
		s.open(4)
		for range 5 {
			time.Sleep(5 * time.Second)
			s.breakLinks(refused)
			time.Sleep(5 * time.Second)
			s.breakLinks(nil)
		}
		time.Sleep(30 * time.Second)
		for reader, log := range logs {
			require.Empty(t, log.linesWith(warning), reader)
			require.Empty(t, log.linesWith(recovery), reader)
		}
	})
}

func TestClosingTheLastReaderLogsNoRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newOutageSite(t)
		s.createTopics()
		var log logBuffer
		c := consumer(s, s.dial(log.logger()))
		s.breakLinks(refused)
		time.Sleep(30 * time.Second)
		require.NoError(t, c.Close())
		time.Sleep(30 * time.Second)
		require.Len(t, log.linesWith(warning), 1)
		require.Empty(t, log.linesWith(recovery))
	})
}
