package logread

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
)

const valueBytes = 500

// A fixture is one broker with a topic, and a reader on a dialled client.
type fixture struct {
	*require.Assertions
	t       *testing.T
	ctx     context.Context
	cluster *samsatest.Cluster
	client  *samsa.Client
	log     Reader
}

func run(t *testing.T, cfg samsa.TopicConfig, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		cfg.Name = "table"
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{cfg}})
		f := &fixture{Assertions: require.New(t), t: t, ctx: t.Context(), cluster: c, client: c.Client()}
		router := unexported.Router(f.client)
		id, err := router.ResolvePartition(f.ctx, cfg.Name, 0)
		f.NoError(err)
		f.log = Reader{Router: router, Topic: cfg.Name, ID: id}
		test(f)
	})
}

// write appends records with the keys from to to-1, in batches of 64 KiB.
func (f *fixture) write(from, to int) {
	p, err := f.client.NewProducer(samsa.ProducerConfig{BatchBytes: 64 << 10})
	f.NoError(err)
	defer p.Close()
	var recs []samsa.Record
	for i := from; i < to; i++ {
		recs = append(recs, samsa.Record{Topic: f.log.Topic, Key: fmt.Append(nil, i), Value: make([]byte, valueBytes)})
	}
	_, err = p.SendAll(f.ctx, recs)
	f.NoError(err)
}

func timeOf(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}
