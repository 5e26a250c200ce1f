package resize

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/identity"
)

const (
	progressInterval = time.Second
	statusTimeout    = 2 * time.Second
)

// ErrInterrupted means that the resize that a caller waited for was cancelled or replaced.
var ErrInterrupted = errors.New("the resize was cancelled or replaced")

// Progress is the state of a resize. samsa.ResizeProgress documents the fields.
type Progress struct {
	Running, Cancelling        bool
	Brokers, Drained           []partition.BrokerID
	BytesPerSecond             int64
	AddVoters, RemoveVoters    []partition.BrokerID
	Partitions, PartitionsLeft int
	Bytes, BytesLeft           int64
	Waiting                    []string
}

// Send sends a request to the controller, and waits until the client's metadata shows its effect.
func Send(ctx context.Context, r *cluster.Router, op string, req partition.ResizeRequest) error {
	_, err := cluster.SendAdminRequest(ctx, r, op, protocol.Resize, func(seen log.Offset) partition.ResizeRequest {
		req.Seen = seen
		return req
	})
	return err
}

// Preview returns what a request would change.
func Preview(ctx context.Context, r *cluster.Router, op string, req partition.ResizeRequest) (Summary, error) {
	req.ValidateOnly = true
	if err := Send(ctx, r, op, req); err != nil {
		return Summary{}, err
	}
	if err := r.CheckNoTopicHidden(); err != nil {
		return Summary{}, cluster.WrapError(op, err)
	}
	image := r.Image()
	image.Brokers = identity.MarkWithheld(image.Brokers) // the controller has checked that all have an address
	c, err := newCluster(image)
	if err != nil {
		return Summary{}, cluster.WrapError(op, err)
	}
	next, err := control.NextResize(c.Table, c.Voters, req)
	if err != nil {
		return Summary{}, cluster.WrapError(op, err)
	}
	if next.Phase != partition.ResizeRunning { // the broker is drained already
		return Summary{Brokers: slices.Clone(next.Brokers), Voters: c.Voters}, nil
	}
	current := c.Resize()
	c.Apply(c.Offset()+1, []partition.Record{partition.SetResize{Resize: next}}) // to the client's private copy

	plan := newPlan(c) // cannot fail, because NextResize has checked the hosts
	sum := plan.summarize(c, measure(ctx, r, c))
	sum.Warnings = append(sum.Warnings, plan.Next(c).Waiting...)
	if current.Phase == partition.ResizeRunning && !slices.Equal(current.Brokers, next.Brokers) {
		sum.Warnings = append(sum.Warnings, fmt.Sprintf("this replaces the running resize to the brokers %v", current.Brokers))
	}
	return sum, nil
}

// Observe returns the progress according to the client's metadata. The totals are the remaining work.
func Observe(ctx context.Context, r *cluster.Router) (Progress, error) {
	if resize := r.Resize(); !resize.InProgress() {
		return idleProgress(resize), nil
	}
	c, err := newCluster(r.Image())
	if err != nil {
		return Progress{}, err
	}
	resize := c.Resize()
	p := idleProgress(resize)
	if !resize.InProgress() {
		return p, nil
	}
	p.Running, p.Cancelling = true, resize.Phase == partition.ResizeCancelling
	p.Brokers, p.BytesPerSecond = slices.Clone(resize.Brokers), c.CopyRate()
	if c.Controller == partition.NoBroker || !r.View.InTouch() {
		p.Waiting = []string{"there is no controller; more than half of the voters must run"}
	}
	if p.Cancelling {
		return p, nil
	}
	plan := newPlan(c)
	p.Waiting = append(p.Waiting, plan.Next(c).Waiting...)
	if plan.err == nil {
		sum := plan.summarize(c, measure(ctx, r, c))
		p.AddVoters, p.RemoveVoters = sum.AddVoters, sum.RemoveVoters
		p.Partitions, p.PartitionsLeft, p.Bytes, p.BytesLeft = sum.Partitions, sum.Partitions, sum.Bytes, sum.Bytes
	}
	return p, nil
}

func idleProgress(resize partition.Resize) Progress {
	return Progress{Drained: slices.Clone(resize.Drained)}
}

// Await waits until the resize that req has started is complete, and the drained brokers that are
// down have been unregistered. If report is not nil, it is called whenever the progress has changed.
func Await(ctx context.Context, r *cluster.Router, req partition.ResizeRequest, report func(Progress)) error {
	var last Progress
	for {
		ended, outcome := hasEnded(r, req)
		if outcome != nil {
			return outcome
		}
		if report != nil {
			p, err := Observe(ctx, r)
			if err != nil {
				return err
			}
			p.Partitions, p.Bytes = max(p.Partitions, last.Partitions), max(p.Bytes, last.Bytes)
			if ctx.Err() == nil && (ended || p.Running && !reflect.DeepEqual(p, last)) {
				report(p)
			}
			last = p
		}
		if ended {
			return nil
		}
		interval, cancel := context.WithTimeout(ctx, progressInterval)
		err := r.WaitUntil(interval, func() bool { ended, _ := hasEnded(r, req); return ended })
		cancel()
		if errors.Is(err, cluster.ErrClosed) {
			return fmt.Errorf("the resize continues in the cluster: %w", err)
		}
		if ctx.Err() != nil {
			p, _ := Observe(ctx, r)
			err := r.Explain(ctx, context.Cause(ctx), cluster.OnController())
			return fmt.Errorf("%s: %w", strings.Join(append([]string{"the resize continues in the cluster"}, p.Waiting...), "; "), err)
		}
	}
}

// hasEnded reports whether there is nothing more to wait for, and if so, whether req has failed.
func hasEnded(r *cluster.Router, req partition.ResizeRequest) (bool, error) {
	resize := r.Resize()
	wanted := !slices.Contains(resize.Brokers, req.Drain)
	if req.Drain == partition.NoBroker {
		wanted = len(without(req.Brokers, resize.Brokers))+len(without(resize.Brokers, req.Brokers)) == 0
	}
	switch {
	case slices.Contains(resize.Drained, req.Drain), wanted && resize.Phase == partition.ResizeDone:
		return len(Stopped(resize, r.View.Brokers(), r.View.Voters())) == 0, nil
	case wanted && resize.Phase == partition.ResizeRunning:
		return false, nil
	}
	return true, ErrInterrupted
}

// measure asks all running brokers for the sizes of their replicas.
func measure(ctx context.Context, r *cluster.Router, c Cluster) usage {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	used := make(usage)
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, b := range c.Brokers() {
		if b.Fenced {
			continue
		}
		wg.Go(func() {
			status, err := r.BrokerAdmin().Status(ctx, b.ID)
			if err != nil {
				return
			}
			disk := diskUsage{free: status.FreeBytes, total: status.TotalBytes, inMemory: status.InMemory, replicas: make(map[partition.ID]int64, len(status.Replicas))}
			for _, replica := range status.Replicas {
				disk.replicas[replica.ID] = max(replica.Bytes, 0)
				if replica.Bytes < 0 || replica.Damage != "" {
					disk.unsound = append(disk.unsound, replica.ID)
				}
			}
			mu.Lock()
			defer mu.Unlock()
			used[b.ID] = disk
		})
	}
	wg.Wait()
	return used
}
