package scenario

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

func TestBackupContinuesAfterQuorumRecoveryThatLostRecords(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		client, store := c.dial(2, 3), storetest.Memory()
		require.NoError(t, client.CreateTopic(c.ctx, samsa.TopicConfig{Name: ordersTopic}))
		c.send(client, ordersTopic, "kept")
		c.waitUntilWhole(1, 1, 2, 3)
		c.crash(1)
		c.send(client, ordersTopic, "lost")
		before, err := backup.Once(c.ctx, client, store, backup.Config{})
		require.NoError(t, err)
		c.destroy(2, 3)
		c.recoverQuorum(1)

		client = c.start(1)
		require.NotContains(t, c.values(client, ordersTopic, 0), "lost")
		_, err = backup.Recover(c.ctx, client, store)
		require.NoError(t, err)
		after, err := backup.Once(c.ctx, client, store, backup.Config{})
		require.NoError(t, err)
		require.NotEqual(t, before.Cluster, after.Cluster)
		require.Less(t, after.Records, before.Records)
	})
}
