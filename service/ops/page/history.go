package page

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle/window"
)

// A group's lag is sampled every lagSampleInterval, and samples are kept for lagHistoryDuration.
// Sampling stops lagHistoryDuration after the last request for the group.
const (
	lagSampleInterval  = 10 * time.Second
	lagHistoryDuration = time.Hour
)

// A lagHistory records the lag of recently viewed groups. It uses timers instead of a long-lived
// goroutine, so the handler needs no Close method.
type lagHistory struct {
	client *samsa.Client

	mu     sync.Mutex // guards groups
	groups map[string]*lagSeries
}

type lagSeries struct {
	lastViewed time.Time   // time of the last request for the group
	samples    []lagSample // oldest first
}

type lagSample struct {
	at  time.Time
	lag samsa.Offset
}

// samplesFor returns the samples of a group followed by one for the given current lag. It starts
// sampling the group if necessary.
func (h *lagHistory) samplesFor(group string, lag samsa.Offset) []lagSample {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.groups[group]
	if s == nil {
		s = new(lagSeries)
		h.groups[group] = s
		time.AfterFunc(lagSampleInterval, func() { h.takeSample(group) })
	}
	s.lastViewed = now
	return append(s.samples[:len(s.samples):len(s.samples)], lagSample{now, lag})
}

// takeSample records the current lag of a group and schedules the next sample. It stops if the
// group no longer exists, the client is closed, or the group has not been viewed for
// lagHistoryDuration.
func (h *lagHistory) takeSample(group string) {
	ctx, cancel := context.WithTimeout(context.Background(), lagSampleInterval/2)
	defer cancel()
	info, err := h.client.Group(group).Info(ctx)
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.groups[group]
	if errors.Is(err, samsa.ErrClosed) || errors.Is(err, samsa.ErrUnknownGroup) || now.Sub(s.lastViewed) > lagHistoryDuration {
		delete(h.groups, group)
		return
	}
	for len(s.samples) > 0 && now.Sub(s.samples[0].at) > lagHistoryDuration {
		s.samples = s.samples[1:]
	}
	if err == nil {
		s.samples = append(s.samples, lagSample{now, totalLag(info)})
	}
	time.AfterFunc(lagSampleInterval, func() { h.takeSample(group) })
}

func totalLag(info samsa.GroupInfo) (lag samsa.Offset) {
	for _, p := range info.Partitions {
		_, records := window.Lag(p)
		lag += records
	}
	return lag
}

// A lagGraph holds the points of an SVG polyline in an area of 360 by 60 units.
type lagGraph struct {
	Points string
	MaxLag samsa.Offset // highest lag among the samples
}

func newLagGraph(samples []lagSample) lagGraph {
	var g lagGraph
	for _, s := range samples {
		g.MaxLag = max(g.MaxLag, s.lag)
	}
	var points []string
	for _, s := range samples {
		x := 360 * (1 - samples[len(samples)-1].at.Sub(s.at).Hours())
		y := 59 - 58*float64(s.lag)/float64(max(g.MaxLag, 1))
		points = append(points, fmt.Sprintf("%.1f,%.1f", x, y))
	}
	g.Points = strings.Join(points, " ")
	return g
}
