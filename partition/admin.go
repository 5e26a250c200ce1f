package partition

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// Admin requests, which are sent to the controller. The response to each is a [ChangeResponse]. The
// requests are idempotent: requesting a change that has already been made succeeds. Seen is the
// offset of the newest metadata known to the sender; a controller whose metadata is older has been
// deposed.
type (
	// DeleteTopicRequest deletes the topic with the ID Topic or, if that is zero, the topic called
	// Name.
	DeleteTopicRequest struct {
		Seen  log.Offset
		Name  string
		Topic UUID
	}

	// AddPartitionsRequest increases a topic's number of partitions to Total.
	AddPartitionsRequest struct {
		Seen  log.Offset
		Topic UUID
		Total int
	}

	// AlterTopicRequest changes a topic's configuration. Zero fields are left unchanged. KeyHash is
	// not encoded, because it cannot change; the client checks it against its own metadata.
	AlterTopicRequest struct {
		Seen   log.Offset
		Topic  UUID
		Config TopicConfig
		// OnlyValues means that the sender is of 0.10.0, and does not know Config.Defaults. An unchanged
		// value then keeps its mark.
		OnlyValues bool
	}

	// ReplaceTopicConfigRequest replaces a topic's whole configuration, provided that it is still the
	// expected one. Otherwise the response is NotAttempted, and the sender must derive a new request
	// from newer metadata. Zero fields of Config select their defaults. KeyHistory is not encoded, and
	// keeps its value.
	ReplaceTopicConfigRequest struct {
		Seen   log.Offset
		Change ChangeTopic

		OnlyValues bool // as in AlterTopicRequest
	}

	// ReassignRequest moves a partition to Replicas, given in order of preference. An empty list
	// cancels the ongoing reassignment.
	ReassignRequest struct {
		Seen     log.Offset
		ID       ID
		Replicas []BrokerID
	}

	// TransferRequest transfers leadership to replica To, or to the preferred replica if To is
	// NoBroker.
	TransferRequest struct {
		Seen log.Offset
		ID   ID
		To   BrokerID
	}

	// ElectRequest forces an unclean election of replica To, which may be incomplete, in a
	// partition that has no other eligible leader. If To is NoBroker, the most complete available
	// replica is elected.
	ElectRequest struct {
		Seen log.Offset
		ID   ID
		To   BrokerID
	}

	// RemoveBrokerRequest unregisters a broker that has left permanently. Epoch is the broker epoch
	// of its registration.
	RemoveBrokerRequest struct {
		Seen   log.Offset
		Broker BrokerID
		Epoch  BrokerEpoch
	}

	// VoterRequest adds a voter to the metadata quorum or removes one. Exactly one of Add and
	// Remove is set.
	VoterRequest struct {
		Seen        log.Offset
		Add, Remove BrokerID
	}

	// ChangeResponse is the response to an admin request. With OK, Offset is a metadata offset at
	// which the change is in effect. Text gives the reason for a rejection or, after a successful
	// election, describes the records that may have been lost.
	ChangeResponse struct {
		Code       Code
		Text       string
		Offset     log.Offset
		Controller BrokerID // set with NotController; NoBroker if the controller is unknown
		Cluster    UUID     // the cluster to which Offset belongs; set only for a metadata sync, and not by earlier releases
	}
)

// Layout implements [wire.Message].
func (m *DeleteTopicRequest) Layout(c *wire.Codec) {
	c.Int64(&m.Seen)
	c.String(&m.Name, maxTextLength)
	c.ID(&m.Topic)
}

// Layout implements [wire.Message].
func (m *AddPartitionsRequest) Layout(c *wire.Codec) {
	c.Int64(&m.Seen)
	c.ID(&m.Topic)
	c.Int(&m.Total)
}

// Layout implements [wire.Message]. It does not validate the config.
func (m *AlterTopicRequest) Layout(c *wire.Codec) {
	c.Int64(&m.Seen)
	c.ID(&m.Topic)
	layOutBasicSettings(&m.Config, c)
	c.Field(1, func() { layOutCleanupSettings(&m.Config, c) })
	c.Field(2, func() { layOutTimestampSettings(&m.Config, c) })
	c.Flag(3, &m.Config.KeyHistory)
	hasMarks := layOutOptionalMarks(c, 4, !m.OnlyValues, &m.Config)
	if c.Decoding() {
		m.OnlyValues = !hasMarks
	}
}

// Layout implements [wire.Message]. It does not validate the configs.
func (m *ReplaceTopicConfigRequest) Layout(c *wire.Codec) {
	c.Int64(&m.Seen)
	layOutCompleteChange(&m.Change, c)
	hasMarks := layOutOptionalMarks(c, 1, !m.OnlyValues, &m.Change.Expect, &m.Change.Config)
	if c.Decoding() {
		m.OnlyValues = !hasMarks
	}
}

// Layout implements [wire.Message].
func (m *RemoveBrokerRequest) Layout(c *wire.Codec) {
	c.Int64(&m.Seen)
	c.Int32(&m.Broker)
	c.Int64(&m.Epoch)
}

// Layout implements [wire.Message].
func (m *ReassignRequest) Layout(c *wire.Codec) {
	c.Int64(&m.Seen)
	m.ID.Layout(c)
	layOutBrokerIDs(&m.Replicas, c)
}

// Layout implements [wire.Message].
func (m *TransferRequest) Layout(c *wire.Codec) {
	c.Int64(&m.Seen)
	m.ID.Layout(c)
	c.Int32(&m.To)
}

// Layout implements [wire.Message].
func (m *VoterRequest) Layout(c *wire.Codec) {
	c.Int64(&m.Seen)
	c.Int32(&m.Add)
	c.Int32(&m.Remove)
}

// Layout implements [wire.Message].
func (m *ElectRequest) Layout(c *wire.Codec) {
	c.Int64(&m.Seen)
	m.ID.Layout(c)
	c.Int32(&m.To)
}

// Layout implements [wire.Message].
func (m *ChangeResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Text(&m.Text, maxTextLength)
	c.Int64(&m.Offset)
	c.Int32(&m.Controller)
	c.Field(1, func() { c.ID(&m.Cluster) })
}
