package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cluster"
)

// An Outbox describes the unpublished rows of a SQL outbox. If several databases have an outbox
// with the same name, it has the highest values.
type Outbox struct {
	Name string
	Rows int64
	Age  time.Duration // of the oldest row; zero if there is none
}

// collectOutboxes queries the databases of the client's outboxes and SQL handlers.
func (c *collector) collectOutboxes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout/2)
	defer cancel()
	probes := c.router.OutboxProbes()
	results := make([][]cluster.OutboxBacklog, len(probes))
	c.outboxErrs = make([]error, len(probes))
	var wg sync.WaitGroup
	for i, probe := range probes {
		wg.Go(func() { results[i], c.outboxErrs[i] = probe(ctx) })
	}
	wg.Wait()

	byName := make(map[string]Outbox)
	for _, b := range slices.Concat(results...) {
		known := byName[b.Name]
		byName[b.Name] = Outbox{Name: b.Name, Rows: max(known.Rows, b.Rows), Age: max(known.Age, b.Age)}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		c.Outboxes = append(c.Outboxes, byName[name])
	}
}

func (s *snapshot) evaluateOutboxes() {
	for _, o := range s.Outboxes {
		if o.Age < s.stallAfter {
			continue
		}
		s.add(Problem{
			Kind: StalledOutbox,
			Message: fmt.Sprintf("Outbox %s has %s, and the oldest has waited for %s.",
				formatGroup(o.Name), textfmt.Plural(int(o.Rows), "unpublished row"), formatDuration(o.Age)),
			Remedy: "Fix the error in the log of its relay. If it has none, as after a rename, " +
				"run an outbox with that Name until its backlog is zero.",
		})
	}
	for _, err := range s.outboxErrs {
		if err != nil {
			s.add(Problem{
				Kind:    Unchecked,
				Message: fmt.Sprintf("The backlog of an outbox is unknown: %v.", err),
				Remedy:  "Check its database.",
			})
		}
	}
}
