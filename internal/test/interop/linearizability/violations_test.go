package linearizability

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"
)

// injectedViolations lists mutations that each make a linearizable history non-linearizable.
var injectedViolations = []struct {
	name   string
	inject func(history []porcupine.Operation)
}{
	{"a read returns the wrong value", func(h []porcupine.Operation) {
		i := slices.IndexFunc(h, isRead)
		out := h[i].Output.(operationResult)
		out.value++ // the value of another append
		h[i].Output = out
	}},
	{"an acknowledged offset is off by one", func(h []porcupine.Operation) {
		i := slices.IndexFunc(h, isAcked)
		out := h[i].Output.(operationResult)
		out.offset++
		h[i].Output = out
	}},
	{"a stored append is reported as failed", func(h []porcupine.Operation) {
		i := slices.IndexFunc(h, isAcked)
		h[i].Output = operationResult{outcome: outcomeFailed}
	}},
	{"the last read precedes the first append", func(h []porcupine.Operation) {
		last := &h[len(h)-1]
		last.Call, last.Return = -2, -1
	}},
	{"two acknowledged offsets are swapped", func(h []porcupine.Operation) {
		i := slices.IndexFunc(h, isAcked)
		j := slices.IndexFunc(h, func(op porcupine.Operation) bool {
			return isAcked(op) && op.Call > h[i].Return && op.Input.(operation).partition == h[i].Input.(operation).partition
		})
		h[i].Output, h[j].Output = h[j].Output, h[i].Output
	}},
}

func isRead(op porcupine.Operation) bool { return op.Input.(operation).isRead }

func isAcked(op porcupine.Operation) bool {
	return !isRead(op) && op.Output.(operationResult).outcome == outcomeAcked
}

func TestCheckerDetectsInjectedViolations(t *testing.T) {
	var history []porcupine.Operation
	synctest.Test(t, func(t *testing.T) { history = recordHistory(t, 1) })
	require.Equal(t, porcupine.Ok, checkHistory(history))
	for _, v := range injectedViolations {
		t.Run(v.name, func(t *testing.T) {
			h := slices.Clone(history)
			v.inject(h)
			require.Equal(t, porcupine.Illegal, checkHistory(h))
		})
	}
}

// TestCheckerDetectsLossFromIgnoredSyncs uses disks that report successful syncs without persisting
// anything. No broker can tolerate that, so a power failure loses acknowledged records, and the
// checker must detect the loss.
func TestCheckerDetectsLossFromIgnoredSyncs(t *testing.T) {
	var history []porcupine.Operation
	synctest.Test(t, func(t *testing.T) {
		cluster := startCluster(t)
		r := new(historyRecorder)
		r.startLoad(t, cluster, 1).Wait()
		for _, id := range cluster.Brokers() {
			cluster.Disk(id).Lie("")
		}
		r.startLoad(t, cluster, 2).Wait()
		require.NoError(t, cluster.PowerFailAll())
		for _, id := range cluster.Brokers() {
			require.NoError(t, cluster.Restart(t.Context(), id))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, cluster.WaitISR(ctx, topic, 3))
		r.startLoad(t, cluster, 3).Wait()
		r.readFinalLog(t, cluster.Client())
		history = r.history
	})
	require.Equal(t, porcupine.Illegal, checkHistory(history))
}
