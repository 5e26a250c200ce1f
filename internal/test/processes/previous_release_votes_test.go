package processes

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

// The voter of the previous release loses its directory first, so a controller of this release
// restores its vote. The later replacements need that vote. They call AddVoter, because the
// controller may then be of either release.
func TestPreviousReleaseVoterGetsItsVoteBack(t *testing.T) {
	p := buildReleaseBinaries(t, previousRelease)
	programs := []string{p.new, p.new, p.old}
	c := startMixedReleaseCluster(t, 3, programs)
	require.NoError(t, c.client.CreateTopic(c.ctx, samsa.TopicConfig{Name: "t"}))
	destroy := func(id int) {
		c.kill(id)
		require.NoError(t, os.RemoveAll(filepath.Join(c.dir, fmt.Sprint("data", id))))
	}
	c.restart(3, p.old, destroy)
	c.await("all brokers to apply the promotion", func() bool { return len(c.logsContaining("voters=3 learners=0")) == 3 })
	for id := 1; id <= 2; id++ {
		c.restart(id, programs[id-1], destroy)
		require.NoError(t, c.client.AddVoter(c.ctx, samsa.BrokerID(id)))
	}
	c.kill(1)
	require.NoError(t, c.client.CreateTopic(c.ctx, samsa.TopicConfig{Name: "u", Replicas: 2}))
}
