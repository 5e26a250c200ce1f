package identity

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A testClient follows the clusters that its lineage chooses.
type testClient struct {
	Lineage
	now     time.Time
	current partition.Image
}

// imageOf returns the metadata of an old cluster with one topic, whose ID is that of the cluster.
func imageOf(cluster byte) partition.Image {
	return partition.Image{
		Cluster: partition.UUID{cluster}, Offset: 10, Age: -1, ReportsAge: true,
		Brokers: []partition.Broker{{ID: 1, Addr: string('a' + rune(cluster))}},
		Topics:  []partition.Topic{{ID: partition.UUID{cluster}, Config: partition.TopicConfig{Name: "orders"}}},
	}
}

func restoredFrom(cluster byte, image partition.Image) partition.Image {
	image.Restored = map[partition.UUID]string{{cluster}: ""}
	return image
}

func newTestClient() *testClient {
	c := &testClient{now: time.Unix(1e9, 0)}
	c.receive(0, imageOf(1))
	return c
}

func (c *testClient) step(after time.Duration, r Response) Move {
	c.now = c.now.Add(after)
	move := c.Step(c.now, &c.current, r)
	if move == Stay || move == Replace {
		c.current = *r.Image
	}
	return move
}

// receive passes a response from a seed, after all other polls have failed for some time.
func (c *testClient) receive(after time.Duration, image partition.Image) Move {
	return c.step(after, Response{Image: &image, FromSeed: true, AllFailed: true})
}

// probe passes a response from a seed before the other polls have failed.
func (c *testClient) probe(image partition.Image) Move {
	return c.step(time.Second, Response{Image: &image, FromSeed: true})
}

func TestLineageDecidesOnAnotherCluster(t *testing.T) {
	const silence = 10 * time.Second
	for _, tt := range []struct {
		name   string
		change func(*partition.Image)
		want   Move
	}{
		{"unrelated", func(*partition.Image) {}, Ignore},
		{"recovered", func(m *partition.Image) { m.Predecessors = []partition.UUID{{7}, {1}} }, Replace},
		{"recovered from another", func(m *partition.Image) { m.Predecessors = []partition.UUID{{7}} }, Ignore},
		{"restored", func(m *partition.Image) { *m = restoredFrom(1, *m) }, Replace},
		{"restored from another", func(m *partition.Image) { *m = restoredFrom(7, *m) }, Ignore},
		{"source of the client's restore", func(m *partition.Image) { m.Topics = imageOf(1).Topics }, Ignore},
		{"earlier release", func(m *partition.Image) { m.ReportsAge = false }, Replace},
		{"founded just now", func(m *partition.Image) { m.Age = 0 }, Replace},
		{"founded after the last contact", func(m *partition.Image) { m.Age = silence - 1 }, Replace},
		{"founded before the last contact", func(m *partition.Image) { m.Age = silence + 1 }, Ignore},
		{"founded at the last contact", func(m *partition.Image) { m.Age = silence }, Ignore},
		{"founded at the last contact and address", func(m *partition.Image) {
			m.Age = silence
			m.Brokers = imageOf(1).Brokers
		}, Replace},
	} {
		t.Run(tt.name, func(t *testing.T) {
			image := imageOf(2)
			tt.change(&image)
			require.Equal(t, tt.want, newTestClient().step(silence, Response{Image: &image, AllFailed: true}))
			require.Equal(t, Ignore, newTestClient().step(silence, Response{Image: &image, FromSeed: true}), "another broker may respond")
		})
	}
}

func TestLineageCountsParkedPollAsContact(t *testing.T) {
	c, younger := newTestClient(), imageOf(2)
	younger.Age = time.Minute
	c.InContact(c.now.Add(time.Hour))
	c.InContact(time.Time{})
	require.Equal(t, Ignore, c.receive(time.Hour+time.Second, younger))
}

func TestLineageNeverFollowsUnrelatedCluster(t *testing.T) {
	c, foreign := newTestClient(), imageOf(2)
	require.Equal(t, Ignore, c.receive(ForeignClusterDelay-1, foreign))
	require.Equal(t, Refuse, c.receive(1, foreign))
	require.Equal(t, Refuse, c.receive(365*24*time.Hour, foreign))
	require.Equal(t, Ignore, c.probe(foreign), "another broker may respond")
	require.Equal(t, Stay, c.probe(imageOf(1)))
	require.Equal(t, Ignore, c.receive(time.Second, foreign), "the minute begins again")
}

func TestLineageFollowsRefusedClusterOnceItRestoresTheOwn(t *testing.T) {
	c := newTestClient()
	require.Equal(t, Refuse, c.receive(time.Hour, imageOf(2)))
	require.Equal(t, Replace, c.receive(time.Second, restoredFrom(1, imageOf(2))))
	require.Equal(t, Refuse, c.receive(time.Hour, imageOf(1)))
}

func TestLineageDecidesOnFormerCluster(t *testing.T) {
	type image = partition.Image
	for name, tt := range map[string]struct {
		change            func(former, present *image) // both have the same address
		atOnce, afterWait Move
	}{
		"founded":                {func(_, _ *image) {}, Ignore, Replace},
		"at another address":     {func(_, p *image) { p.Brokers = imageOf(2).Brokers }, Ignore, Replace},
		"addresses withheld":     {func(f, _ *image) { f.Brokers[0].Addr = "" }, Ignore, Replace},
		"earlier release":        {func(f, _ *image) { f.ReportsAge = false }, Ignore, Replace},
		"empty":                  {func(_, p *image) { p.Topics = nil }, Replace, Replace},
		"restored":               {func(_, p *image) { *p = restoredFrom(1, *p) }, Ignore, Refuse},
		"restored the other way": {func(f, _ *image) { *f = restoredFrom(2, *f) }, Replace, Replace},
		"restored, and the source has been emptied": {func(f, p *image) {
			*p = restoredFrom(1, *p)
			f.Topics = nil
		}, Ignore, Refuse},
		"recovered and empty": {func(_, p *image) {
			p.Predecessors = []partition.UUID{{1}}
			p.Topics = nil
		}, Ignore, Refuse},
	} {
		t.Run(name, func(t *testing.T) {
			for silence, want := range map[time.Duration]Move{ForeignClusterDelay - 1: tt.atOnce, ForeignClusterDelay: tt.afterWait} {
				c, former, present := newTestClient(), imageOf(1), imageOf(2)
				present.Age = 0
				present.Brokers = former.Brokers
				require.Equal(t, Replace, c.receive(time.Second, present))
				tt.change(&former, &present)
				require.Equal(t, Stay, c.receive(time.Second, present))
				require.Equal(t, Ignore, c.step(silence, Response{Image: &former, FromSeed: true}), "another broker may respond")
				require.Equal(t, want, c.receive(0, former))
			}
		})
	}
}

func TestLineageReturnsToFormerClusterOnlyAtSeedOrOwnAddress(t *testing.T) {
	for addr, want := range map[string]Move{imageOf(2).Brokers[0].Addr: Replace, "elsewhere": Refuse} {
		c, former, present := newTestClient(), imageOf(1), imageOf(2)
		present.Age = 0
		require.Equal(t, Replace, c.receive(time.Second, present))
		former.Brokers[0].Addr = addr
		require.Equal(t, want, c.step(time.Hour, Response{Image: &former, AllFailed: true}), addr)
	}
}

func TestBrokerWithoutClusterIsNoContact(t *testing.T) {
	c := newTestClient()
	require.Equal(t, Stay, c.Step(c.now.Add(time.Hour), &c.current, Response{Image: &partition.Image{}}))
	require.Equal(t, Refuse, c.receive(ForeignClusterDelay, imageOf(2)))
}
