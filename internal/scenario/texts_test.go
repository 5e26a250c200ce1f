package scenario

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// internalPackagePrefix matches an error prefix that names a package which users never import.
// Packages log and transport are allowed, because users do import them.
var internalPackagePrefix = regexp.MustCompile(`(^|: |\n)(samsa|cluster|consume|control|datadir|group|local|node|offsets|partition|produce|replica|span|wire): `)

// requireUserFacing asserts that an error starts with "samsa: ", does not repeat that prefix, and
// names no internal package.
func requireUserFacing(t *testing.T, what string, err error) {
	t.Helper()
	require.Error(t, err, what)
	text, ok := strings.CutPrefix(err.Error(), "samsa: ")
	if !ok || internalPackagePrefix.MatchString(text) {
		t.Errorf("%s: an error for users names a package: %v", what, err)
	}
}

func TestOpenErrorsNameNoInternalPackages(t *testing.T) {
	ctx := testContext(t)
	dir := t.TempDir()
	broker, err := samsa.Open(ctx, samsa.Config{Dir: dir})
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	for what, cfg := range map[string]samsa.Config{
		"locked": {Dir: dir}, "a file": {Dir: file}, "config": {ID: -1, SessionTimeout: 1},
	} {
		_, err := samsa.Open(ctx, cfg)
		requireUserFacing(t, what, err)
	}
	require.NoError(t, broker.Close())
	requireUserFacing(t, "closed", broker.Ready(ctx))
}

// This test covers calls that time out, calls on a closed client, and the error of a failed broker.
func TestRuntimeErrorsNameNoInternalPackages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 3)
		client := c.Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "t"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: time.Second})
		require.NoError(t, err)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
		require.NoError(t, err)
		_, err = producer.Send(t.Context(), samsa.Record{Topic: "t"})
		require.NoError(t, err)
		_, err = consumer.Poll(t.Context(), 1)
		require.NoError(t, err)
		calls := map[string]func(context.Context) error{
			"Send":        func(ctx context.Context) error { _, err := producer.Send(ctx, samsa.Record{Topic: "t"}); return err },
			"Send none":   func(ctx context.Context) error { _, err := producer.Send(ctx, samsa.Record{Topic: "none"}); return err },
			"Poll":        func(ctx context.Context) error { _, err := consumer.Poll(ctx, 1); return err },
			"Commit":      func(ctx context.Context) error { return consumer.Commit(ctx, samsa.Record{Topic: "t"}) },
			"CreateTopic": func(ctx context.Context) error { return client.CreateTopic(ctx, samsa.TopicConfig{Name: "u"}) },
			"DeleteTopic": func(ctx context.Context) error { return client.DeleteTopic(ctx, "t") },
			"Info":        func(ctx context.Context) error { _, err := client.Topic("none").Info(ctx); return err },
			"OffsetAt": func(ctx context.Context) error {
				_, err := client.Topic("t").Partition(0).OffsetAt(ctx, time.Now())
				return err
			},
			"Groups":     func(ctx context.Context) error { _, err := client.Groups(ctx); return err },
			"Group.Info": func(ctx context.Context) error { _, err := client.Group("g").Info(ctx); return err },
			"AddVoter":   func(ctx context.Context) error { return client.AddVoter(ctx, 1) },
			"Ready":      c.Broker(1).Ready,
			"Dial": func(ctx context.Context) error {
				_, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"nowhere"}, Transport: transport.NewNetwork()})
				return err
			},
		}
		c.Disk(1).Inject(logtest.Fault{Op: logtest.Sync, Err: syscall.EIO, Every: 1})
		<-c.Broker(1).Done()
		requireUserFacing(t, "Err", c.Broker(1).Err())
		require.NoError(t, c.Kill(2))
		for what, call := range calls {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			requireUserFacing(t, "without a quorum: "+what, call(ctx))
			cancel()
		}
		require.NoError(t, client.Close())
		for what, call := range calls {
			if what == "Ready" || what == "Dial" {
				continue
			}
			requireUserFacing(t, "closed: "+what, call(t.Context()))
		}
	})
}
