package topics

import (
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestNamesAreThoseOfReleasedVersions(t *testing.T) {
	for role, names := range map[Role][2]string{
		DeadLetters: {"a.b.dead", DeadLetterTopic("a.b")},
		Requeue:     {"a.b.again", RequeueTopic("a.b")},
		Forward:     {"a.b.again-1c168adb00d208e4", ForwardTopic("a.b", "orders")},
		Wait:        {"a.b.wait-b1b1f6ea337489da", WaitTopic("a.b", "orders")},
		Receipts:    {"a.b.outbox-receipts", ReceiptTopic("a.b")},
	} {
		require.Equal(t, names[0], names[1])
		owner, parsed := ParseName(names[0])
		require.Equal(t, "a.b", owner)
		require.Equal(t, role, parsed)
	}
	require.Len(t, WaitTopic(strings.Repeat("g", 240), "orders"), maxNameBytes)
}

func TestClassify(t *testing.T) {
	type config = partition.TopicConfig
	exists := func(name string) bool { return name == "pair.dead" || name == "pair.again" }
	for _, c := range []struct {
		config config
		owner  string
		role   Role
	}{
		{config{Name: "pair.dead"}, "pair", DeadLetters},
		{config{Name: "pair.again"}, "pair", Requeue},
		{config{Name: "half.dead", MaxBatchBytes: HandlerBatchBytes}, "half", DeadLetters},
		{config{Name: "half.again", MaxBatchBytes: 2 * HandlerBatchBytes}, "half", Requeue},
		{config{Name: "g.again-0123456789abcdef"}, "g", Forward},
		{config{Name: "g.wait-0123456789abcdef"}, "g", Wait},
		{config{Name: "shop.outbox-receipts", Partitions: 1, Compact: true, Retention: time.Hour}, "shop", Receipts},
		{config{Name: "unreadable.outbox-receipts", Partitions: 1}, "unreadable", Receipts},

		{config: config{Name: "players.dead", Compact: true}},
		{config: config{Name: "try.again"}},
		{config: config{Name: ".dead", MaxBatchBytes: HandlerBatchBytes}},
		{config: config{Name: "videos", MaxBatchBytes: HandlerBatchBytes}},
		{config: config{Name: "g.wait-list"}},
		{config: config{Name: "g.wait-0123456789abcdeX"}},
		{config: config{Name: "mail.outbox-receipts", Partitions: 1, Retention: time.Hour}},
		{config: config{Name: "mail.outbox-receipts", Partitions: 3, Compact: true, Retention: -1}},
		{config: config{Name: "mail.outbox-receipts.eu", Partitions: 1, Compact: true}},
	} {
		owner, role := Classify(c.config, exists)
		require.Equal(t, c.owner, owner, c.config.Name)
		require.Equal(t, c.role, role, c.config.Name)
	}
}

func TestHoldsDeadLettersNeedsCompactionButNoSecondTopic(t *testing.T) {
	require.True(t, HoldsDeadLetters("mail", partition.TopicConfig{Name: "mail.dead", Compact: true}))
	require.False(t, HoldsDeadLetters("players", partition.TopicConfig{Name: "players.dead"}))
	require.False(t, HoldsDeadLetters("mail", partition.TopicConfig{Name: "other.dead", Compact: true}))
}
