package groups

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Decoding a subscription must never yield nil topics, even if it lacks fields of its version.
func FuzzSubscription(f *testing.F) {
	sub := kmsg.NewConsumerMemberMetadata()
	sub.Topics = []string{"a", "b"}
	f.Add(sub.AppendTo(nil))
	short := sub.AppendTo(nil)
	short[1] = 1 // claim version 1, but omit its owned partitions
	f.Add(short)
	f.Fuzz(func(t *testing.T, b []byte) {
		if sub, err := decodeSubscription(b); err == nil && sub.Topics == nil {
			t.Error("nil topics would mean an unchanged subscription")
		}
	})
}
