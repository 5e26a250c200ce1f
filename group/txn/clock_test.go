package txn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/steptime"
	"github.com/samsalog/samsa/partition"
)

// aroundWrongClock runs prepare before or during a minute in which the clock is ten years off, and check after
// it. The clock is set while the coordinator runs, or before it is loaded.
func aroundWrongClock(t *testing.T, prepare, check func(*driver)) {
	const decade = 3650 * 24 * time.Hour
	// p prepares, w makes the clock wrong, m waits a minute, r makes the clock right, and l loads.
	for _, script := range []string{"pwmr", "plwmr", "pwlmr", "pwlmrl", "wpmr", "wplmr", "wpmrl"} {
		for name, offset := range map[string]time.Duration{"ahead": decade, "behind": -decade} {
			t.Run(name+"/"+script, func(t *testing.T) {
				d := newDriver(t, "t")
				d.now = time.Now()
				for _, event := range script {
					switch event {
					case 'p':
						prepare(d)
					case 'w':
						d.now = steptime.Step(d.now, offset)
					case 'm':
						d.now = d.now.Add(time.Minute)
					case 'r':
						d.now = steptime.Step(d.now, -offset)
					case 'l':
						d.reload()
					}
					d.step(Tick{})
				}
				check(d)
			})
		}
	}
}

func TestTransactionTimesOutDespiteAWrongClock(t *testing.T) {
	aroundWrongClock(t, func(d *driver) {
		d.send(InitRequest{Owner: alice, TimeoutMs: int32(DefaultTimeoutLimit.Milliseconds())})
		d.add(epoch(0), left)
	}, func(d *driver) {
		d.sleep(DefaultTimeoutLimit)
		require.Equal(d.t, Aborted, d.verdict)
	})
}

func TestNameKeepsFencingAndExpiresDespiteAWrongClock(t *testing.T) {
	aroundWrongClock(t, func(d *driver) {
		d.init(alice, Identity{})
		d.init(bob, Identity{})
	}, func(d *driver) {
		d.sleep(NameExpiry - 2*time.Minute)
		require.Equal(d.t, InitResponse{Code: partition.FencedProducer}, d.init(alice, epoch(0)))
		d.sleep(2 * time.Minute)
		require.True(d.t, d.Gone())
	})
}
