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

// A sourceKey is a key in the partition that its records were sent to, or with state, in its home.
type sourceKey struct {
	partition samsa.TopicPartition
	key       string
}

// keyClaims holds the claimed keys of a dispatcher. Its methods require the monitor.
type keyClaims struct {
	partitions partitionMap
	layout     *stateLayout          // may be nil
	runQueue   *runQueue             // gets the partitions whose records may continue
	holders    map[sourceKey]attempt // the dead letter that holds each key
}

func (k *keyClaims) sourceKeyOf(it *window.Item) sourceKey {
	tp := samsa.TopicPartition{Topic: it.Record.Topic, Partition: it.Record.Partition}
	if k.layout != nil {
		tp.Partition = k.layout.Home([]byte(it.Key()))
	}
	return sourceKey{tp, it.Key()}
}

// deferClaimedKeys sets records aside until the next one of s may use its key.
func (k *keyClaims) deferClaimedKeys(s *partitionState, now time.Time) {
	for (s.isRequeueTopic || len(k.holders) > 0) && s.canStartAttempts() {
		if _, _, ok := s.window.Peek(now); !ok || k.acquireKey(s, s.window.Next()) {
			return
		}
		s.window.DeferNext()
	}
}

// acquireKey reports whether a record may start. A dead letter claims its key even if it must wait.
func (k *keyClaims) acquireKey(s *partitionState, it *window.Item) bool {
	if it.Record.Key == nil {
		return true
	}
	key := k.sourceKeyOf(it)
	if holder, claimed := k.holders[key]; claimed && holder.item != it {
		return false
	}
	if !s.isRequeueTopic {
		return true
	}
	k.holders[key] = attempt{partition: s, item: it}
	source := k.partitions[key.partition]
	return source == nil || !source.window.IsRunningKey(key.key)
}

// sharesClaim reports whether a record may join the call of an earlier one in its queue. Dead letters with one
// key may be from different partitions.
func (k *keyClaims) sharesClaim(it, earlier *window.Item) bool {
	return k.sourceKeyOf(it) == k.sourceKeyOf(earlier)
}

// releaseKey follows each attempt. The caller must dispatch afterwards.
func (k *keyClaims) releaseKey(it *window.Item) {
	if len(k.holders) == 0 {
		return
	}
	key := k.sourceKeyOf(it)
	holder, claimed := k.holders[key]
	if !claimed {
		return
	}
	if holder.item == it {
		delete(k.holders, key)
	}
	k.resumeDeferred()
}

// releaseKeysOf follows the drop of a partition. The caller must dispatch afterwards.
func (k *keyClaims) releaseKeysOf(s *partitionState) {
	if len(k.holders) > 0 {
		maps.DeleteFunc(k.holders, func(_ sourceKey, holder attempt) bool { return holder.partition == s })
		k.resumeDeferred()
	}
}

func (k *keyClaims) resumeDeferred() {
	for _, s := range k.partitions {
		if s.window.ResumeDeferred() {
			k.runQueue.push(s)
		}
	}
}
