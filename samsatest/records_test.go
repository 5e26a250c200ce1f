package samsatest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestCollectReturnsSeededRecords(t *testing.T) {
	onBothClocks(t, func(t *testing.T) {
		c := samsatest.Setup(t, "in")
		require.Nil(t, c.Collect(t, "in", 0))
		recs := []samsatest.Record{{}, {Key: "k", Value: "v", Headers: map[string]string{"a": "1", "b": ""}}, {Key: "k", Tombstone: true}}
		c.Seed(t, "in", recs...)
		require.Equal(t, recs, c.Collect(t, "in", 1), "surplus records must be returned too")
	})
}

func TestSeedPartitionedUsesFunctionOfService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "in", Partitions: 4}}})
		byLength := func(key []byte, partitions int) int { return partitions - len(key) }
		recs := []samsatest.Record{{Key: "a"}, {Key: "bb"}, {Key: "ccc"}, {Key: "dddd"}}
		c.SeedPartitioned(t, "in", byLength, recs...)
		require.Equal(t, []samsatest.Record{recs[3], recs[2], recs[1], recs[0]}, c.Collect(t, "in", 4))
		c.SeedPartitioned(t, "in", byLength, samsatest.Record{Value: "no key"})

		failure := failureOf(t, func(t testing.TB) { c.SeedPartitioned(t, "in", byLength, samsatest.Record{Key: "eeeeee"}) })
		require.Contains(t, failure, `SeedPartitioned("in")`)
		require.Contains(t, failureOf(t, func(t testing.TB) { c.SeedPartitioned(t, "in", nil) }), "partitionOf is nil")
	})
}

func TestCollectWaitsAndOrdersByPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "in", Partitions: 2}}})
		p := producerOf(t, c.Client(), samsa.ProducerConfig{Partitioner: samsa.Manual})
		c.Go(t, func(ctx context.Context) error {
			p.SendAsync(ctx, samsa.Record{Topic: "in", Partition: 1, Value: []byte("b")}, nil)
			time.Sleep(time.Second)
			p.SendAsync(ctx, samsa.Record{Topic: "in", Value: []byte("a"), Headers: []samsa.Header{{Key: "h", Value: []byte("1")}, {Key: "h", Value: []byte("2")}}}, nil)
			return nil
		})
		require.Equal(t, []samsatest.Record{{Value: "a", Headers: map[string]string{"h": "1, 2"}}, {Value: "b"}}, c.Collect(t, "in", 2))
	})
}

func TestCollectFailureShowsRecordsAndDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t, "in", "out")
		goRead(t, c, runHandler, "g", "in", func(context.Context, samsa.Record) error { return handle.Permanent(errors.New("no such customer")) })
		c.Seed(t, "in", values("a")...)
		c.Seed(t, "out", samsatest.Record{Key: "k", Value: "first"})
		failure := failureOf(t, func(t testing.TB) { c.Collect(t, "out", 2) })
		require.Contains(t, failure, `samsatest: Collect("out", 2): timed out after 10s: the topic has 1 record`)
		require.Contains(t, failure, "out/0@0 key `k` value `first`")
		require.Contains(t, failure, "failed with `no such customer`")
	})
}

func TestHelpersRejectBadInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t, "in", "other")
		c.Seed(t, "in", values("not json")...)
		goRead(t, c, runLoop, "g", "in", new(received).add)
		untyped := samsa.TypedTopic[int]{Name: "in"}
		for want, test := range map[string]func(testing.TB){
			"tombstone and has a value":  func(t testing.TB) { c.Seed(t, "in", samsatest.Record{Value: "v", Tombstone: true}) },
			"no Encode":                  func(t testing.TB) { samsatest.SeedValues(t, c, untyped, 1) },
			"no Decode":                  func(t testing.TB) { samsatest.CollectValues(t, c, untyped, 1) },
			"its value is `not json`":    func(t testing.TB) { samsatest.CollectValues(t, c, samsa.JSON[int]("in"), 1) },
			"records is negative":        func(t testing.TB) { c.Collect(t, "in", -1) },
			`Collect("a b", 1): invalid`: func(t testing.TB) { c.Collect(t, "a b", 1) },
			"the outcome is 7":           func(t testing.TB) { c.FailNextSend(t, "in", 7) },
			`FailNextCommit(""):`:        func(t testing.TB) { c.FailNextCommit(t, "", samsatest.Rejected) },
			"unknown group":              func(t testing.TB) { c.Redeliver(t, "typo", "in") },
			"has never read the topic":   func(t testing.TB) { c.Redeliver(t, "g", "other") },
			"the time is -1s":            func(t testing.TB) { c.RunCleanup(t, "in", -time.Second) },
			"Timeout is -1ns":            func(t testing.TB) { samsatest.SetupConfig(t, samsatest.Config{Timeout: -1}) },
			`"a/b"`:                      func(t testing.TB) { samsatest.Setup(t, "a/b") },
		} {
			require.Contains(t, failureOf(t, test), want)
		}
	})
}
