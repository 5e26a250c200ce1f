package identity

import (
	"slices"
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A copiedBroker is broker 1 of a copy. The original has voters 1 and 2, and brokers 3 and 4 without a vote.
type copiedBroker struct {
	*AddressBook
	brokers []partition.Broker
}

func newCopiedBroker(addr string, listed map[partition.BrokerID]string) *copiedBroker {
	return &copiedBroker{
		AddressBook: NewAddressBook(partition.Broker{ID: 1, Addr: addr, Incarnation: partition.UUID{1}}, listed),
		brokers: []partition.Broker{
			{ID: 1, Epoch: 1, Addr: "a"}, {ID: 2, Epoch: 2, Addr: "b"}, {ID: 3, Epoch: 3, Addr: "c"}, {ID: 4, Epoch: 4, Addr: "d"},
		},
	}
}

// register applies the registration of a new incarnation, whose ID is that of its broker.
func (c *copiedBroker) register(id partition.BrokerID, epoch partition.BrokerEpoch, addr string) {
	c.brokers[id-1] = partition.Broker{ID: id, Epoch: epoch, Addr: addr, Incarnation: partition.UUID{byte(id)}, Fenced: true}
	c.Applied(c.brokers, false)
}

func (c *copiedBroker) setFenced(id partition.BrokerID, fenced bool) {
	c.brokers[id-1].Fenced = fenced
	c.Applied(c.brokers, false)
}

func (c *copiedBroker) addrs() (addrs []string) {
	for _, b := range c.Withhold(slices.Clone(c.brokers)) {
		addrs = append(addrs, b.Addr)
	}
	return addrs
}

func (c *copiedBroker) heartbeat(id partition.BrokerID, epoch partition.BrokerEpoch) (stayFenced bool) {
	return c.Heartbeat(partition.Member{ID: id, Epoch: epoch}, c.brokers)
}

func TestAddressBookWithholdsNothingUnlessClusterHasMoved(t *testing.T) {
	c := newCopiedBroker("a", map[partition.BrokerID]string{1: "a", 2: "outdated"})
	c.Applied(c.brokers, false)
	require.Equal(t, []string{"a", "b", "c", "d"}, c.addrs())
	c.register(1, 10, "a")
	require.False(t, c.heartbeat(1, 10))

	c.Applied(c.brokers, true)
	c.Applied(c.brokers, false)
	require.Equal(t, []string{"a", "", "", ""}, c.addrs())
}

func TestFirstAddressOfStandaloneBrokerIsNoMove(t *testing.T) {
	c := newCopiedBroker("a", nil)
	c.brokers[0].Addr = ""
	c.Applied(c.brokers, false)
	require.Equal(t, []string{"", "b", "c", "d"}, c.addrs())
}

func TestAddressBookConfirmsListedAddresses(t *testing.T) {
	c := newCopiedBroker("x", map[partition.BrokerID]string{1: "x", 2: "b"})
	c.Applied(c.brokers, false)
	require.Equal(t, []string{"x", "b", "", ""}, c.addrs())
}

func TestCopyConfirmsOnlyItsOwnAddresses(t *testing.T) {
	c := newCopiedBroker("x", nil)
	c.Applied(c.brokers, false)
	c.register(2, 9, "y")
	c.register(1, 10, "x")
	require.Equal(t, []string{"x", "", "", ""}, c.addrs())
	c.register(3, 11, "z")
	require.Equal(t, []string{"x", "", "z", ""}, c.addrs(), "registered after this incarnation")

	require.True(t, c.heartbeat(1, 10), "broker 4 is unfenced, and has sent no heartbeat")
	require.False(t, c.heartbeat(4, 5), "another epoch confirms nothing")
	require.True(t, c.heartbeat(1, 10))
	c.setFenced(4, true)
	require.False(t, c.heartbeat(1, 10))

	c.setFenced(2, false)
	require.Equal(t, []string{"x", "", "z", ""}, c.addrs(), "this incarnation is still fenced")
	c.setFenced(1, false)
	require.Equal(t, []string{"x", "y", "z", ""}, c.addrs())
	c.setFenced(2, true)
	require.Equal(t, []string{"x", "y", "z", ""}, c.addrs(), "a confirmation lasts")
}

func TestHeartbeatsConfirmBrokersThatStayedPut(t *testing.T) {
	c := newCopiedBroker("x", nil)
	c.Applied(c.brokers, false)
	c.register(1, 10, "x")
	require.False(t, c.heartbeat(2, 2), "an unfenced broker is never fenced for this")
	require.False(t, c.heartbeat(3, 3))
	require.True(t, c.heartbeat(1, 10))
	require.False(t, c.heartbeat(4, 4))
	require.False(t, c.heartbeat(1, 10))
	require.Equal(t, []string{"x", "b", "c", "d"}, c.addrs())
}
