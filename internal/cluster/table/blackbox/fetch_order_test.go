package blackbox

import (
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

func TestImportIntoOtherPartitionsDoesNotDelayUpdates(t *testing.T) {
	const partitions, fetchTime = 8, 2 * time.Second
	withFixture(t, samsa.TopicConfig{Name: prices.Name, Compact: true, Partitions: partitions}, func(f *fixture) {
		live := f.put("live", 0).Partition
		keys := make(map[samsa.PartitionID]string)
		for i := 0; len(keys) < partitions; i++ {
			key := fmt.Sprint("import", i)
			keys[f.put(key, 0).Partition] = key
		}
		delete(keys, live)
		w := f.openTable()
		f.slow.Store(true)
		value := fmt.Appendf(nil, "%600000d", 1)
		for range 6 {
			for _, key := range keys {
				f.send(key, value)
			}
		}
		time.Sleep(partitions*fetchTime + fetchTime/2)
		for price := 1; price <= 4; price++ {
			f.put("live", price)
			time.Sleep(2 * fetchTime) // the response in transit, and the next one
			require.Equal(t, price, w.content()["live"])
		}
	})
}
