package main

import (
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

func TestTopicsAreCreatedShownAndDeleted(t *testing.T) {
	sample.Heavy(t)
	_, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	require.Empty(t, s.mustRun("topic list"))
	require.Equal(t, "topic orders is ready\n", s.mustRun("topic create orders -partitions 2 -retention 48h"))
	require.Equal(t, "orders\n", s.mustRun("topic list"))
	require.Equal(t, `{"Name":"orders"}`+"\n", s.mustRun("topic list -json"))
	shown := s.mustRun("topic show orders")
	require.Contains(t, shown, "samsa topic create orders -partitions 2 -replicas 1 -min-isr 1 -retention 48h0m0s")
	require.Regexp(t, `(?m)^1 +1 +1 +1 +0 +0`, shown)
	require.Contains(t, s.mustRun("topic show orders -json"), `"HighWatermark":0`)

	s.requireExit(1, "Partitions is 2, not 3", "topic create orders -partitions 3")
	s.requireExit(1, "samsa topic alter changes a topic", "topic create orders -partitions 3")
	s.requireExit(2, "what shall change?", "topic alter orders")
	s.requireExit(2, "samsa: change topic orders to -partitions 2? Add -yes", "topic alter orders -partitions 2")
	s.requireExit(2, "records out of order; change topic orders to -partitions 3 -retention 1h0m0s? Add -yes", "topic alter orders -retention 1h -partitions 3")
	require.Equal(t, "topic orders is changed\n", s.mustRun("topic alter orders -yes -partitions 3 -retention 1h -retention-bytes 5000000 -max-batch-bytes 2000000"))
	require.Equal(t, "topic orders is changed\n", s.mustRun("topic alter orders -yes -partitions 4"))
	require.Contains(t, s.mustRun("topic show orders"), "samsa topic create orders -partitions 4 -replicas 1 -min-isr 1 -retention 1h0m0s -retention-bytes 5000000 -max-batch-bytes 2000000 -key-hash murmur2\n")
	s.requireExit(1, "has 4 partitions, and they cannot be taken away\nsamsa: all other changes are made", "topic alter orders -yes -partitions 1 -retention 2h")
	s.requireExit(1, `topic "oders" does not exist`, "topic alter oders -yes -partitions 9")
	s.requireExit(1, `topic "none" does not exist`, "topic show none")
	s.requireExit(4, "samsa: the change may or may not have happened", "topic create wide -replicas 3 -timeout 300ms")
	s.requireExit(4, "the cluster did not answer within 300ms; samsa status shows", "topic create wide -replicas 3 -timeout 300ms")
	s.requireExit(2, "Add -yes", "topic delete orders")
	s.interactive, s.stdin = true, "n\n"
	s.requireExit(1, "delete topic orders with all its records? [y/N] samsa: nothing was changed", "topic delete orders")
	s.stdin = "y\n"
	code, out, _ := s.run("topic delete orders")
	require.Equal(t, 0, code)
	require.Equal(t, "topic orders is deleted\n", out)
	s.requireExit(1, `topic "orders" does not exist`, "topic delete orders -yes")
}

func TestTopicSegmentAndCompactionSettingsRoundTrip(t *testing.T) {
	broker, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create a -compact -segment-age 1h -min-compaction-lag 2h")
	s.mustRun("topic alter a -yes -max-compaction-lag 1w -tombstone-retention -1")
	s.mustRun("topic alter a -yes -compact-and-delete")
	shown, _, _ := strings.Cut(s.mustRun("topic show a"), "\n")
	s.mustRun(strings.Replace(shown, "samsa topic create a", "topic create b", 1))
	require.NoError(t, broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{
		Name: "b", SegmentAge: time.Hour, MinCompactionLag: 2 * time.Hour, MaxCompactionLag: 7 * cli.Day, TombstoneRetention: -1, CompactAndDelete: true,
	}), "CreateTopic fails if a setting differs")
	s.requireExit(0, "warning: -compact=false leaves the setting as it is", "topic alter a -yes -compact=false -retention 1d")
}

// Without a controller, the remaining broker does not learn that a leader is down.
func TestTopicShowPrintsPartialResultWhileLeaderIsDown(t *testing.T) {
	sample.Heavy(t)
	t.Parallel()
	first, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	second, addr := startBroker(t, samsa.Config{ID: 2, Voters: []samsa.Voter{{ID: 1, Addr: addr}}}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr, addrAsFlag: true}
	s.mustRun("topic create orders -partitions 2 -replicas 1")
	_, err := second.Client().Topic("orders").Info(t.Context()) // ensures that the second broker knows the topic
	require.NoError(t, err)
	require.NoError(t, first.Close())
	code, out, stderr := s.run("topic show orders -timeout 1500ms")
	require.Equal(t, 3, code, out+stderr)
	require.Regexp(t, `(?m)^\d +2 +2 +2 +0 +0 *$`, out)
	require.Regexp(t, `(?m)^\d +1, no answer +1 +1 +- +- *$`, out)
	require.Contains(t, stderr, "partitions without a leader that answers: 1; samsa status shows which brokers are away")
}

func TestTopicCreateWarnsAboutZeroValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openLocalBroker(t, "")
		for args, want := range map[string]string{
			"a -retention 0":           "warning: -retention=0s selects the default, 7 days",
			"b -retention-bytes 0":     "warning: -retention-bytes=0 selects the default, which is no limit",
			"c -retention-bytes 0.1B":  "warning: -retention-bytes=0 selects the default, which is no limit",
			"d -tombstone-retention 0": "warning: -tombstone-retention=0s selects the default",
		} {
			code, out, warning := b.run("topic create "+args, "")
			require.Equal(t, 0, code, warning)
			require.Equal(t, "topic "+args[:1]+" is ready\n", out)
			require.Contains(t, warning, want)
		}
		b.mustRun("topic create e -retention -1 -retention-bytes -1 -compact=false -timeout 15s", "")
	})
}

func TestKeyHistoryIsShownOnlyForTopicsThatHaveIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, v := startVirtualCluster(t, 1)
		v.mustRun("topic create plain")
		for _, command := range []string{"topic show plain", "topic show plain -json", "topic list", "topic list -json", "status -json"} {
			require.NotContains(t, strings.ToLower(v.mustRun(command)+v.onTerminal().mustRun(command)), "history", command)
		}
		v.mustRun("topic create a -key-history")
		shown, _, _ := strings.Cut(v.mustRun("topic show a"), "\n")
		require.Contains(t, shown, " -key-history")
		v.mustRun("topic alter a -yes" + strings.TrimPrefix(shown, "samsa topic create a"))
		require.Regexp(t, `key-history +true\nretention +forever\n`, v.onTerminal().mustRun("topic show a"))
		require.Contains(t, v.mustRun("topic show a -json"), "KeyHistory")
		require.Contains(t, v.onTerminal().mustRun("topic list"), "forever, key history")

		v.requireExit(1, "it has KeyHistory", "topic alter a -partitions 2 -yes")
		v.requireExit(2, "add them first", "topic alter plain -key-history -partitions 2 -yes")
	})
}

// The configuration sets every field, so the test fails for a new setting until it has a flag.
func TestEveryTopicSettingIsCreatedAndShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, v := startVirtualCluster(t, 1)
		want := samsa.TopicConfig{
			Name: "a", Partitions: 2, Replicas: 1, MinISR: 1, Retention: 2 * cli.Day, RetentionBytes: 1 << 30, SegmentBytes: 1 << 20, MaxBatchBytes: 4096,
			Compact: true, Durability: samsa.Unsynced, KeyHash: samsa.Murmur2,
			SegmentAge: time.Hour, MinCompactionLag: time.Minute, MaxCompactionLag: 90 * time.Minute, TombstoneRetention: -1, CompactAndDelete: true,
			LogAppendTime: true, MaxTimestampAge: time.Hour, MaxTimestampAhead: -1,
		}
		require.NoError(t, v.client.CreateTopic(t.Context(), want))
		shown, _, _ := strings.Cut(v.mustRun("topic show a"), "\n")
		flags := strings.TrimPrefix(shown, "samsa topic create a")
		v.mustRun("topic create b" + flags)
		v.mustRun("topic alter b -yes" + flags)
		info, err := v.client.Topic("b").Info(t.Context())
		require.NoError(t, err)
		want.Name = "b"
		require.Equal(t, want, info.Config)

		table := v.onTerminal().mustRun("topic show b")
		settings := reflect.ValueOf(want)
		for i := 1; i < settings.NumField(); i++ {
			name := settings.Type().Field(i).Name
			if name == "KeyHistory" || name == "Defaults" { // the first excludes Compact, and both have their own tests
				continue
			}
			require.False(t, settings.Field(i).IsZero(), name)
			require.Contains(t, strings.ReplaceAll(table, "-", ""), "\n"+strings.ToLower(name)+" ")
		}
		require.Regexp(t, `(?s)retention +2d\n.*segment-bytes +1.0 MiB\n.*max-compaction-lag +1h30m\ntombstone-retention +forever\n`, table)

		v.requireExit(1, "topic b has -durability unsynced, not synced; it is fixed", "topic alter b -durability synced -retention 1h -yes")
		v.requireExit(1, "topic b has -key-hash murmur2, not xxhash64", "topic create b -key-hash xxhash64")
		v.requireExit(1, "change it with samsa partition reassign", "topic alter b -replicas 3 -yes")
		v.requireExit(1, "(change it with samsa topic alter)", "topic create b -retention 1h")
		v.requireExit(2, "give one of synced, replicated, unsynced", "topic create c -durability fsync")
		v.mustRun("topic create b -retention 1h -if-not-exists")
		require.Equal(t, table, v.onTerminal().mustRun("topic show b"))
	})
}
