package processes

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/stretchr/testify/require"
)

var allowEverything = []samsa.ACL{
	{Principal: "*", Operation: samsa.ACLAlter, Resource: samsa.ResourceCluster},
	{Principal: "*", Operation: samsa.ACLAll, Resource: samsa.ResourceGroup, Name: "*"},
	{Principal: "*", Operation: samsa.ACLAll, Resource: samsa.ResourceTopic, Name: "*"},
}

// allowCopies names the topics of a group that the wildcard does not cover beside a denial.
func allowCopies(group, source string) (acls []samsa.ACL) {
	for _, name := range slices.Concat(topics.SharedTopics(group), topics.SourceTopics(group, source)) {
		acls = append(acls, samsa.ACL{Principal: "*", Operation: samsa.ACLRead, Resource: samsa.ResourceTopic, Name: name})
	}
	return acls
}

// A broker of the earlier release blocks enforcement and cannot return after it. Its clients keep working.
func (p releaseBinaries) testACLs(t *testing.T) {
	c := startMixedReleaseCluster(t, 1, []string{p.old, p.old})
	requireRefusal := func(text string) {
		err := c.client.EnforceACLs(c.ctx, true)
		require.ErrorIs(t, err, samsa.ErrUnsupported)
		require.ErrorContains(t, err, text)
		permissions, err := c.client.Permissions(c.ctx)
		require.NoError(t, err)
		require.Zero(t, permissions)
	}
	requireRefusal("broker 1, the controller, does not know")
	c.restart(1, p.new, c.shutDownBroker)
	requireRefusal("broker 2 runs an earlier release")
	c.restart(2, p.new, func(id int) {
		c.shutDownBroker(id)
		requireRefusal("broker 2 runs an earlier release")
		c.shutDownBroker(1)
		c.startBroker(1, p.new)
		c.await("an error that names the stopped broker", func() bool {
			ctx, cancel := context.WithTimeout(c.ctx, time.Second)
			defer cancel()
			err := c.client.EnforceACLs(ctx, true)
			require.Error(t, err)
			return strings.Contains(err.Error(), "broker 2 has not reported its release; start or remove it")
		})
	})

	require.NoError(t, c.client.CreateTopic(c.ctx, samsa.TopicConfig{Name: "hidden"}))
	require.NoError(t, c.client.CreateACLs(c.ctx, allowEverything...))
	require.NoError(t, c.client.EnforceACLs(c.ctx, true))
	require.NoError(t, c.client.CreateACLs(c.ctx, samsa.ACL{Principal: "*", Operation: samsa.ACLAll, Resource: samsa.ResourceTopic, Name: "hidden", Deny: true}))
	require.NoError(t, c.client.CreateACLs(c.ctx, allowCopies("handler", "events")...))
	c.runApplication(p.old, p.new)
	c.restart(2, p.new, func(id int) { c.shutDownBroker(id); c.requireStartFails(id, p.old) })
	c.requireStartFails(3, p.old) // broker 3 has an empty data directory
}

// Handlers of the earlier release take a topic that their metadata lacks for deleted.
func (p releaseBinaries) testHiddenTopics(t *testing.T) {
	c := startMixedReleaseCluster(t, 1, []string{p.new})
	require.NoError(t, c.client.CreateACLs(c.ctx, allowEverything...))
	require.NoError(t, c.client.EnforceACLs(c.ctx, true))
	for name, hidden := range map[string]string{"source": "source", "wait": topics.WaitTopic("wait", "wait")} {
		t.Run(name, func(t *testing.T) {
			const perKey = 100
			g := newMixedGroup(t, c, name, false)
			denial := samsa.ACL{Principal: "*", Operation: samsa.ACLAll, Resource: samsa.ResourceTopic, Name: hidden, Deny: true}
			require.NoError(t, c.client.CreateACLs(c.ctx, allowCopies(name, name)...))
			g.send(perKey)
			g.release(5)
			worker, _ := g.startWorkerProcess(p.old)
			running, exit := context.WithCancel(context.Background())
			go func() { _ = worker.Wait(); exit() }()
			t.Cleanup(func() { <-running.Done() })
			g.awaitReleased()
			g.awaitCommits("jobs in the wait topic", func(c window.Commit) bool { return c.Checkpoint != nil && c.Checkpoint.Waiting > perKey })

			require.NoError(t, c.client.CreateACLs(c.ctx, denial))
			g.release(5)
			// The worker exits if a fetch of the source is denied before its metadata omits the topic.
			g.await("the records in the worker's memory, or its exit", func() bool {
				return g.hasFinished("held", g.limit) || hidden == name && running.Err() != nil
			})
			_ = worker.Process.Kill()
			<-running.Done()
			g.evictMember("old")
			if hidden != name {
				g.release(5)
				stop := g.startWorker(p.old) // stop fails if the worker has reported a loss
				g.awaitReleased()
				stop()
			}

			require.NoError(t, c.client.DeleteACLs(c.ctx, denial))
			g.release(perKey)
			stop := g.startWorker(p.old)
			g.awaitCommits("all records", func(c window.Commit) bool { return c.Offset == (heldKeysPerPartition+1)*perKey })
			stop()
			g.requireAllInOrder()
		})
	}
}
