package handle

import (
	"maps"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle/window"
)

// A requeued dead letter is in another window than the newer records of its key. To keep them from
// running concurrently, it claims the key when its turn comes, and releases it after the attempt. It
// waits for a record that is already running, and the key's other records wait for it.

// A sourceKey is a key in the partition that its records were sent to.
type sourceKey struct {
	partition samsa.TopicPartition
	key       string
}

// keyClaims maps each claimed key to the dead letter that holds it. It is guarded by runner.mu.
type keyClaims map[sourceKey]attempt

func sourceKeyOf(it *window.Item) sourceKey {
	return sourceKey{samsa.TopicPartition{Topic: it.Record.Topic, Partition: it.Record.Partition}, it.Key()}
}

// deferClaimedKeys sets records aside until the next one of s may use its key. The caller must hold r.mu.
func (r *runner) deferClaimedKeys(s *partitionState, now time.Time) {
	for (s.isRequeueTopic || len(r.keyClaims) > 0) && s.canStartAttempts() {
		if _, _, ok := s.window.Peek(now); !ok || r.acquireKey(s, s.window.Next()) {
			return
		}
		s.window.DeferNext()
	}
}

// acquireKey reports whether a record may start. A dead letter claims its key even if it must wait.
func (r *runner) acquireKey(s *partitionState, it *window.Item) bool {
	if it.Record.Key == nil {
		return true
	}
	key := sourceKeyOf(it)
	if holder, claimed := r.keyClaims[key]; claimed && holder.item != it {
		return false
	}
	if !s.isRequeueTopic {
		return true
	}
	r.keyClaims[key] = attempt{partition: s, item: it}
	source := r.partitions[key.partition]
	return source == nil || !source.window.IsRunningKey(key.key)
}

// releaseKey follows each attempt. The caller must hold r.mu and dispatch afterwards.
func (r *runner) releaseKey(it *window.Item) {
	key := sourceKeyOf(it)
	holder, claimed := r.keyClaims[key]
	if !claimed {
		return
	}
	if holder.item == it {
		delete(r.keyClaims, key)
	}
	r.resumeDeferred()
}

// releaseKeysOf follows the drop of a partition. The caller must hold r.mu and dispatch afterwards.
func (r *runner) releaseKeysOf(s *partitionState) {
	if len(r.keyClaims) > 0 {
		maps.DeleteFunc(r.keyClaims, func(_ sourceKey, holder attempt) bool { return holder.partition == s })
		r.resumeDeferred()
	}
}

func (r *runner) resumeDeferred() {
	for _, s := range r.partitions {
		if s.window.ResumeDeferred() {
			r.runQueue.push(s)
		}
	}
}
