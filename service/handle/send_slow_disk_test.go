package handle_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

func TestOutputIsCommittedOnSlowDisks(t *testing.T) {
	sample.SkipInPlainRun(t)
	for _, delay := range []time.Duration{3 * time.Second, 5 * time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				setDelay := func(d time.Duration) {
					for _, id := range f.cluster.Brokers() {
						f.cluster.Disk(id).Delay(d)
					}
				}
				f.startHandlers(mailGroupConfig("orders"), forward)
				f.produce(keyed("k", "fast"))
				time.Sleep(5 * time.Second)
				setDelay(delay)
				defer setDelay(0)
				f.produce(keyed("k", "slow"))
				time.Sleep(200 * delay)
				var got []string
				refunds := f.client.Topic("refunds").Partition(0)
				info, err := refunds.Info(f.Context())
				require.NoError(f, err)
				for rec, err := range refunds.Range(f.Context(), 0, info.Stable) {
					require.NoError(f, err)
					got = append(got, string(rec.Value))
				}
				require.Equal(f, []string{"fast", "slow"}, got)
			})
		})
	}
}
