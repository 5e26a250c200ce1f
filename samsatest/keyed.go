package samsatest

import (
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
)

// A KeyedTopic derives a whole record from a value, including its topic and key. A service.Topic is one.
type KeyedTopic[T any] interface {
	Record(value T) (samsa.Record, error)
}

// SeedKeyed is like [SeedValues], but the records have the keys that the topic gives them. If a
// service.Topic does not exist yet, it is created as declared, so you can seed before the App runs.
func SeedKeyed[T any](t testing.TB, c *Cluster, topic KeyedTopic[T], values ...T) {
	t.Helper()
	k, end := c.begin(t, "SeedKeyed")
	defer end()
	byTopic := make(map[string][]samsa.Record)
	for _, v := range values {
		rec, err := topic.Record(v)
		k.must(err)
		byTopic[rec.Topic] = append(byTopic[rec.Topic], rec)
	}
	k.ensureDeclared(topic)
	for name, recs := range byTopic {
		k.seed(name, func(p *samsa.Producer) error {
			_, err := p.SendAll(k.ctx, recs)
			return err
		})
	}
}

// CollectKeyed is [CollectValues] for a service.Topic, which it creates if nothing has used it yet. Such a
// topic has several partitions by default, so only the values of one key are in the order of their sends.
func CollectKeyed[T any](t testing.TB, c *Cluster, topic KeyedTopic[T], n int) []T {
	t.Helper()
	codec, ok := testhook.DeclarationOf(topic).Codec.(samsa.TypedTopic[T])
	if !ok {
		t.Fatalf("samsatest: CollectKeyed: a %T is no service.Topic; use CollectValues", topic)
	}
	k, end := c.begin(t, "CollectKeyed(%q, %d)", codec.Name, n)
	defer end()
	k.ensureDeclared(topic)
	return collectValues(k, codec, n)
}

// ensureDeclared creates a service.Topic as an App would. It first lets the Apps start, because they may
// restore the topic from a backup.
func (k *call) ensureDeclared(topic any) {
	k.t.Helper()
	settings, ok := testhook.DeclarationOf(topic).Settings.(samsa.TopicConfig)
	if !ok {
		return
	}
	k.poll(func() error {
		if _, exists := routerOf(k.client).View.Topic(settings.Name); exists {
			return nil
		}
		return k.cluster.goroutines().checkAppsStarted(k.cluster.origin, k.begun)
	})
	k.must(routerOf(k.client).TopicAdmin().CreateIfAbsent(k.ctx, routerOf(k.client).TopicAdmin().FitReplication(settings)))
}
