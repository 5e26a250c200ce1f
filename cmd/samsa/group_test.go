package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

func TestGroupsAreShownResetAndDeleted(t *testing.T) {
	broker, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders")
	s.stdin = "one\ntwo\nthree\n"
	s.mustRun("produce orders")
	require.Empty(t, s.mustRun("group list"))
	s.requireExit(1, `group "mail" has neither members nor offsets`, "group show mail")

	member, err := broker.Client().NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}, Client: "host-a\x1b[1m"})
	require.NoError(t, err)
	recs, err := member.Poll(t.Context(), 1)
	require.NoError(t, err)
	require.NoError(t, member.Commit(t.Context(), recs...))
	require.Equal(t, "mail\n", s.mustRun("group list"))
	shown := s.mustRun("group show mail")
	require.Regexp(t, `(?m)^orders/0 +1 +3 +2 +host-a\\x1b\[1m \(.*\)$`, shown)
	require.Regexp(t, `(?m)^[0-9a-f]{32} +host-a\\x1b\[1m +- +1 +live$`, shown)
	require.Contains(t, shown, "stable, members: 1, assignor: uniform")
	s.mustRun("group show mail -max-lag 2")
	s.requireExit(3, "2 records behind in orders/0; the limit is 1", "group show mail -max-lag 1")
	s.requireExit(1, "close its members first, or evict those that are away: host-a", "group reset mail -to start")
	s.requireExit(1, "close its members first, or evict those that are away: host-a", "group delete mail")
	require.NoError(t, member.Close())

	s.requireExit(2, "let group mail go on there? Add -yes to do it", "group reset mail -to end")
	require.Regexp(t, `(?m)^orders/0 +1 +3$`, s.mustRun("group reset mail -to end -yes"))
	require.Regexp(t, `(?m)^orders/0 +3 +0$`, s.mustRun("group reset mail orders -to 24h -yes"))
	require.Contains(t, s.mustRun("group show mail -json"), `"Committed":0,"End":3,"Lag":3`)
	s.requireExit(2, "-to: ", "group reset mail")
	s.requireExit(2, "each partition has its own", "group reset mail -to 0")
	s.requireExit(1, "does not exist", "group reset mail none -to end -yes")
	require.Equal(t, "group mail is deleted\n", s.mustRun("group delete mail -yes"))
	require.Empty(t, s.mustRun("group list"))
}

func TestGroupEvictRemovesMember(t *testing.T) {
	broker, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders -partitions 2")
	s.stdin = "one\n"
	s.mustRun("produce orders")
	join := func(instance string) *samsa.Consumer {
		member, err := broker.Client().NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}, InstanceID: instance})
		require.NoError(t, err)
		_, err = member.Poll(t.Context(), 1)
		require.NoError(t, err)
		return member
	}
	require.NoError(t, join("mail-0").Close())
	require.Regexp(t, `(?m)^[0-9a-f]{32} +- +mail-0 +2 +away$`, s.mustRun("group show mail"))
	require.Equal(t, "mail-0", s.completeLine("group evict mail "))
	s.requireExit(2, "take 2 partitions of group mail from member mail-0? Add -yes to do it", "group evict mail mail-0")
	s.requireExit(1, `away, instance "mail-0"`, "group evict mail mail-1 -yes")
	s.requireExit(1, `group "none" has neither members nor offsets`, "group evict none mail-0 -yes")
	require.Equal(t, "member mail-0 is evicted\n", s.mustRun("group evict mail mail-0 -yes"))
	require.Contains(t, s.mustRun("group show mail"), "empty, members: 0")

	s.mustRun("group reset mail -to start -yes")
	stuck := join("")
	info, err := broker.Client().Group("mail").Info(t.Context())
	require.NoError(t, err)
	s.mustRun("group evict mail -yes", info.Members[0].ID)
	require.Contains(t, s.mustRun("group show mail"), "empty, members: 0")
	require.NoError(t, stuck.Close())
}

// One record awaits a retry while the later ones have been handled, so the lag is 1.
func TestGroupShowExcludesHandledRecordsFromLag(t *testing.T) {
	broker, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders")
	s.stdin = "one\ntwo\nthree\n"
	s.mustRun("produce orders")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	cfg := handle.Config{Group: "mail", Topics: []string{"orders"}, Workers: 1, Backoff: func(int) time.Duration { return time.Hour }}
	require.NoError(t, handle.Run(ctx, broker.Client(), cfg, func(_ context.Context, rec samsa.Record) error {
		switch rec.Offset {
		case 0:
			return errors.New("mailbox is full")
		case 2:
			stop()
		}
		return nil
	}))
	require.Regexp(t, `(?m)^orders/0 +0 +3 +1 `, s.mustRun("group show mail -max-lag 1"))
	s.requireExit(3, "1 records behind in orders/0", "group show mail -max-lag 0")
}

func TestGroupResetWarnsBeforeCreatingGroup(t *testing.T) {
	_, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders")
	s.requireExit(1, "a reset that names topics would create it", "group reset mial -to earliest")
	s.requireExit(2, "create group mial at these offsets? Add -yes", "group reset mial orders -to earliest")
	require.Empty(t, s.mustRun("group list"))
	code, _, warning := s.run("group reset mial orders -to earliest -yes -json")
	require.Zero(t, code)
	require.Contains(t, warning, `group "mial" does not exist, so this reset would create it`)
	s.mustRun("group reset mial orders -to latest -yes")
}

func TestLagLimitFailsIfLagIsUnknown(t *testing.T) {
	info := samsa.GroupInfo{Name: "mail", Partitions: []samsa.GroupPartition{{Topic: "orders", End: -1}}}
	require.NoError(t, checkLagLimits(info, nil, -1, 0))
	require.ErrorContains(t, checkLagLimits(info, nil, 100, 0), "the lag of group mail in orders/0 is unknown")
	require.ErrorContains(t, checkLagLimits(info, nil, -1, time.Minute), "is unknown")
}
