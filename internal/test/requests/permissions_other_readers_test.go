package requests

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
)

var (
	noReader     = protocol.OtherReader{}
	hiddenReader = protocol.OtherReader{Found: true}
	deniedTopic  = protocol.OtherReader{Code: partition.Denied}
)

func (f *aclFixture) allowFreeingIDs(topic string) {
	f.grant(onTopic(samsa.ACLWrite, topic), onTopic(samsa.ACLWrite, topics.JobCommandTopic(topic)))
}

func addReader(t *testing.T, admin *samsa.Client, group, topic string) {
	t.Helper()
	require.NoError(t, admin.Group(group).Reset(t.Context(), samsa.StartEarliest, topic))
}

// findOtherReaders returns the readers other than the group "mail".
func findOtherReaders(t *testing.T, client *samsa.Client, names ...string) ([]protocol.OtherReader, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	return unexported.Router(client).Groups().FindOtherReaders(ctx, "mail", names)
}

func requireOtherReader(t *testing.T, client *samsa.Client, topic string, want protocol.OtherReader) {
	t.Helper()
	readers, err := findOtherReaders(t, client, topic)
	require.NoError(t, err)
	require.Equal(t, []protocol.OtherReader{want}, readers)
}

func TestOtherReadersIncludeTheHiddenGroupsOfAllCoordinators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newACLFixture(t, samsatest.Config{Brokers: 3})
		f.grant(onGroup(samsa.ACLRead, "mail"))
		f.allowFreeingIDs("rides")
		addReader(t, f.root, "mail", "rides")
		addReader(t, f.root, "payroll", "wages")
		for i := range 12 {
			requireOtherReader(t, f.alice, "rides", noReader)
			hidden := fmt.Sprint("hidden-", i)
			addReader(t, f.root, hidden, "rides")
			requireOtherReader(t, f.alice, "rides", hiddenReader)
			require.NoError(t, f.root.Group(hidden).Delete(f.ctx))
		}
	})
}

func TestOtherReadersAreUnknownWhileACoordinatorIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newACLFixture(t, samsatest.Config{Brokers: 3})
		f.grant(onGroup(samsa.ACLRead, "mail"))
		f.allowFreeingIDs("rides")
		addReader(t, f.root, "payroll", "wages")
		for _, id := range f.Brokers() {
			time.Sleep(time.Minute)
			requireOtherReader(t, f.alice, "rides", noReader)
			f.Pause(id)
			_, err := findOtherReaders(t, f.alice, "rides")
			f.Resume(id)
			require.ErrorIs(t, err, context.DeadlineExceeded, "broker %d", id)
		}
	})
}

// newSlowFixture returns a cluster in which a request takes time only if it makes a broker call another.
func newSlowFixture(t *testing.T) *aclFixture {
	f := newACLFixture(t, samsatest.Config{Brokers: 3})
	addReader(t, f.root, "payroll", "rides")
	for _, from := range f.Brokers() {
		for _, to := range f.Brokers() {
			if from != to {
				f.Delay(from, to, time.Millisecond)
			}
		}
	}
	return f
}

func TestOtherReadersAreNotSearchedWithoutAPermittedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSlowFixture(t)
		f.grant(onGroup(samsa.ACLRead, "mail"), onTopic(samsa.ACLRead, "rides"))
		require.Zero(t, timeOf(func() { requireOtherReader(t, f.alice, "rides", deniedTopic) }))
		require.Zero(t, timeOf(func() {
			_, err := findOtherReaders(t, f.alice)
			require.NoError(t, err)
		}))
	})
}

func TestSearchesForOtherReadersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSlowFixture(t)
		f.grant(onGroup(samsa.ACLRead, "mail"))
		f.allowFreeingIDs("rides")
		search := func() {
			readers, err := findOtherReaders(t, f.alice, "rides")
			assert.NoError(t, err)
			assert.Equal(t, []protocol.OtherReader{hiddenReader}, readers)
		}
		one := timeOf(search)
		ten := timeOf(func() {
			var searches sync.WaitGroup
			for range 10 {
				searches.Go(search)
			}
			searches.Wait()
		})
		require.Greater(t, ten, 5*one)
	})
}

func TestOtherReadersRevealOnlyPermittedTopicsAndGroups(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		addReader(t, f.root, "payroll", "wages")
		addReader(t, f.root, "payroll", "rides")
		f.grant(onGroup(samsa.ACLRead, "mail"))
		f.allowFreeingIDs("rides")
		readers, err := findOtherReaders(t, f.alice, "wages", "rides", "missing")
		require.NoError(t, err)
		require.Equal(t, []protocol.OtherReader{deniedTopic, hiddenReader, deniedTopic}, readers)

		f.grant(onGroup(samsa.ACLDescribe, "payroll"))
		requireOtherReader(t, f.alice, "rides", protocol.OtherReader{Found: true, Group: "payroll"})

		hideTopic := onTopic(samsa.ACLDescribe, "rides")
		hideTopic.Deny = true
		f.grant(hideTopic)
		requireOtherReader(t, f.alice, "rides", hiddenReader)
	})
}

func TestOtherReadersNeedAPermissionOnTheGroupOrItsDeadLetters(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		addReader(t, f.root, "mail", "rides")
		mayDrop := onTopic(samsa.ACLWrite, "mail.dead")
		f.grant(mayDrop)
		f.allowFreeingIDs("rides")
		_, err := findOtherReaders(t, f.alice, "rides")
		f.requireDenied(err, onGroup(samsa.ACLDescribe, "mail"))

		require.NoError(t, f.root.CreateTopic(f.ctx, samsa.TopicConfig{Name: "mail.dead"}))
		requireOtherReader(t, f.alice, "rides", noReader)

		f.revoke(mayDrop)
		_, err = findOtherReaders(t, f.alice, "rides")
		f.requireDenied(err, onGroup(samsa.ACLDescribe, "mail"))
	})
}

func TestOtherReadersRespectAuthorize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authorize := func(r samsa.Request) error {
			if r.Group == "mail" || strings.HasPrefix(r.Topic, "rides") || r.Peer.Name != "alice" {
				return nil
			}
			return errors.New("no rights")
		}
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: authorize}, Topics: []samsa.TopicConfig{{Name: "rides"}}})
		alice, err := c.DialAs(t.Context(), "alice")
		require.NoError(t, err)
		requireOtherReader(t, alice, "rides", noReader)
		addReader(t, c.Client(), "payroll", "rides")
		requireOtherReader(t, alice, "rides", hiddenReader)
		requireOtherReader(t, alice, "wages", deniedTopic)
	})
}
