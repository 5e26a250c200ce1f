package scheduler

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

func TestSendOrderWaitsOnlyForUnconfirmedJobsOfTheKey(t *testing.T) {
	var o SendOrder
	a, b := []byte("a"), []byte("b")
	accept := func(key []byte, due int64) {
		c := jobtable.Command{Op: jobtable.Send, ID: "id", Due: due, Immediate: due == 0, Payload: jobtable.Payload{Key: key}}
		o.Accept([]samsa.Record{{Topic: "other"}, {Topic: "commands", Value: c.Encode()}})
	}
	o.undelivered("commands", a)()
	accept(a, 0)
	accept(b, 9)
	require.Nil(t, o.undelivered("commands", b))
	confirm := o.undelivered("commands", a)
	accept(b, 0)
	confirm()
	require.Nil(t, o.undelivered("commands", a))

	confirm = o.undelivered("commands", b)
	require.NotNil(t, confirm, "its job was accepted during the wait")
	o.Reset()
	confirm()
	require.NotNil(t, o.undelivered("commands", a), "the new partition may have had jobs")
}

type fakeCall struct{ ended bool }

func (c *fakeCall) Ended() bool { return c.ended }

func TestSendOrderForgetsOnlyEndedCalls(t *testing.T) {
	var o SendOrder
	running := new(fakeCall)
	o.addToCall(running, "commands", []byte("a"))
	o.addToCall(running, "commands", []byte("b"))
	for range 100 {
		o.addToCall(&fakeCall{ended: true}, "commands", []byte("c"))
		require.LessOrEqual(t, len(o.calls), 2, "twice the running calls")
	}
	require.True(t, o.isInCall(running, "commands", []byte("a")))
	require.False(t, o.isInCall(running, "commands", []byte("c")))
}

func TestSendOrderIgnoresAnOutdatedConfirmation(t *testing.T) {
	var o SendOrder
	key := []byte("a")
	confirmEarlier := o.undelivered("commands", key)
	c := jobtable.Command{Op: jobtable.Send, ID: "id", Immediate: true, Payload: jobtable.Payload{Key: key}}
	o.Accept([]samsa.Record{{Topic: "commands", Value: c.Encode()}})
	confirmLater := o.undelivered("commands", key)
	confirmLater()
	confirmEarlier()
	require.Nil(t, o.undelivered("commands", key))
}
