package scenario

import (
	"fmt"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
)

// The voters 4 and 5 join late. Broker 6 has no vote.
func TestNewClusterThatIsKilledIsNotTakenForAnUpgradedOne(t *testing.T) {
	for _, runs := range []time.Duration{0, 10 * time.Second} {
		t.Run(fmt.Sprint("killed after ", runs), func(t *testing.T) {
			withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
				s, all := n.newSite("new", 5), brokerIDs(1, 2, 3, 4, 5, 6)
				defer s.stop(all...)
				kill := func() {
					for _, disk := range s.disks {
						disk.Fail(logtest.ErrCrashed)
					}
					s.stop(all...)
					for _, disk := range s.disks {
						disk.Revive()
					}
				}
				s.open(4, 5)
				cannotJoin := logtest.Fault{Op: logtest.Create, Name: "quorum-state*", Every: 1, Err: syscall.ENOSPC}
				endFault4, endFault5 := s.disks[4].Inject(cannotJoin), s.disks[5].Inject(cannotJoin)
				s.start(1, 2, 3, 6)
				require.NoError(t, s.client(1).CreateTopic(n.ctx, samsa.TopicConfig{Name: "orders", Partitions: 4, Replicas: 4}))
				s.mustSend(s.client(1), "tea")
				require.EqualValues(t, partition.NewestLevel, routerView(s.client(1)).MetadataLevel())
				endFault4()
				endFault5()
				time.Sleep(runs)
				kill()

				s.open(6) // finds no quorum, so it saves no arrival times
				time.Sleep(time.Second)
				kill()

				s.start(all...)
				time.Sleep(5 * time.Second)
				interruptedByKill := regexp.MustCompile("upgrade progress not saved.*" + logtest.ErrCrashed.Error())
				require.NotContains(t, interruptedByKill.ReplaceAllString(s.logs.String(), ""), "upgrade")
				require.EqualValues(t, partition.NewestLevel, routerView(s.client(1)).MetadataLevel())
				s.requireValues(6, "tea")
			})
		})
	}
}
