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

// Encode appends m to a message.
func (m *DeleteTopicRequest) Encode(w *wire.Writer) {
	w.Int64(int64(m.Seen))
	w.String(m.Name)
	w.ID(m.Topic)
}

// DecodeDeleteTopicRequest is the inverse of Encode.
func DecodeDeleteTopicRequest(b []byte) (DeleteTopicRequest, error) {
	d := newDecoder(b)
	m := DeleteTopicRequest{Seen: d.readOffset(), Name: d.String(maxTextLength), Topic: d.ID()}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message.
func (m *AddPartitionsRequest) Encode(w *wire.Writer) {
	w.Int64(int64(m.Seen))
	w.ID(m.Topic)
	w.Int64(int64(m.Total))
}

// DecodeAddPartitionsRequest is the inverse of Encode.
func DecodeAddPartitionsRequest(b []byte) (AddPartitionsRequest, error) {
	d := newDecoder(b)
	m := AddPartitionsRequest{Seen: d.readOffset(), Topic: d.ID(), Total: d.readInt()}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message.
func (m *AlterTopicRequest) Encode(w *wire.Writer) {
	w.Int64(int64(m.Seen))
	w.ID(m.Topic)
	m.Config.encode(w)
	w.Field(1, m.Config.encodeCleanupSettingsIfSet)
	w.Field(2, m.Config.encodeTimestampSettingsIfSet)
	w.Field(3, m.Config.encodeKeyHistoryIfSet)
	if !m.OnlyValues {
		w.Field(4, m.Config.encodeMarks)
	}
}

// DecodeAlterTopicRequest is the inverse of Encode. The config is not validated.
func DecodeAlterTopicRequest(b []byte) (AlterTopicRequest, error) {
	d := newDecoder(b)
	m := AlterTopicRequest{Seen: d.readOffset(), Topic: d.ID(), Config: d.readTopicConfig()}
	var marks optionalMarks
	err := d.readOptionalFields(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.Config.decodeCleanupSettings(r)
		case 2:
			m.Config.decodeTimestampSettings(r)
		case 3:
			m.Config.KeyHistory = r.Bool()
		case 4:
			marks = decodeMarks(r)
		}
	})
	m.Config = marks.applyTo(m.Config)
	m.OnlyValues = !marks.present
	return m, err
}

// Encode appends m to a message.
func (m *ReplaceTopicConfigRequest) Encode(w *wire.Writer) {
	w.Int64(int64(m.Seen))
	m.Change.encodeComplete(w)
	if !m.OnlyValues {
		w.Field(1, func(w *wire.Writer) {
			m.Change.Expect.encodeMarks(w)
			m.Change.Config.encodeMarks(w)
		})
	}
}

// DecodeReplaceTopicConfigRequest is the inverse of Encode. The config is not validated.
func DecodeReplaceTopicConfigRequest(b []byte) (ReplaceTopicConfigRequest, error) {
	d := newDecoder(b)
	m := ReplaceTopicConfigRequest{Seen: d.readOffset(), Change: d.readCompleteChangeTopic()}
	var expected, marks optionalMarks
	err := d.readOptionalFields(func(field int, r *wire.Reader) {
		if field == 1 {
			expected = decodeMarks(r)
			marks = decodeMarks(r)
		}
	})
	m.Change.Expect = expected.applyTo(m.Change.Expect)
	m.Change.Config = marks.applyTo(m.Change.Config)
	m.OnlyValues = !marks.present
	return m, err
}

// Encode appends m to a message.
func (m *RemoveBrokerRequest) Encode(w *wire.Writer) {
	w.Int64(int64(m.Seen))
	w.Int32(int32(m.Broker))
	w.Int64(int64(m.Epoch))
}

// DecodeRemoveBrokerRequest is the inverse of Encode.
func DecodeRemoveBrokerRequest(b []byte) (RemoveBrokerRequest, error) {
	d := newDecoder(b)
	m := RemoveBrokerRequest{Seen: d.readOffset(), Broker: d.readBrokerID(), Epoch: BrokerEpoch(d.Int64())}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message.
func (m *ReassignRequest) Encode(w *wire.Writer) {
	w.Int64(int64(m.Seen))
	m.ID.Encode(w)
	encodeBrokerIDs(w, m.Replicas)
}

// DecodeReassignRequest is the inverse of Encode.
func DecodeReassignRequest(b []byte) (ReassignRequest, error) {
	d := newDecoder(b)
	m := ReassignRequest{Seen: d.readOffset(), ID: DecodeID(&d.Reader), Replicas: decodeBrokerIDs(&d.Reader)}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message.
func (m *TransferRequest) Encode(w *wire.Writer) {
	w.Int64(int64(m.Seen))
	m.ID.Encode(w)
	w.Int32(int32(m.To))
}

// DecodeTransferRequest is the inverse of Encode.
func DecodeTransferRequest(b []byte) (TransferRequest, error) {
	d := newDecoder(b)
	m := TransferRequest{Seen: d.readOffset(), ID: DecodeID(&d.Reader), To: d.readBrokerID()}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message.
func (m *VoterRequest) Encode(w *wire.Writer) {
	w.Int64(int64(m.Seen))
	w.Int32(int32(m.Add))
	w.Int32(int32(m.Remove))
}

// DecodeVoterRequest is the inverse of Encode.
func DecodeVoterRequest(b []byte) (VoterRequest, error) {
	d := newDecoder(b)
	m := VoterRequest{Seen: d.readOffset(), Add: d.readBrokerID(), Remove: d.readBrokerID()}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message.
func (m *ElectRequest) Encode(w *wire.Writer) {
	w.Int64(int64(m.Seen))
	m.ID.Encode(w)
	w.Int32(int32(m.To))
}

// DecodeElectRequest is the inverse of Encode.
func DecodeElectRequest(b []byte) (ElectRequest, error) {
	d := newDecoder(b)
	m := ElectRequest{Seen: d.readOffset(), ID: DecodeID(&d.Reader), To: d.readBrokerID()}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message. It truncates a long Text.
func (m *ChangeResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.String(m.Text[:min(len(m.Text), maxTextLength)])
	w.Int64(int64(m.Offset))
	w.Int32(int32(m.Controller))
	w.Field(1, func(w *wire.Writer) {
		if m.Cluster != (UUID{}) {
			w.ID(m.Cluster)
		}
	})
}

// DecodeChangeResponse is the inverse of Encode.
func DecodeChangeResponse(b []byte) (ChangeResponse, error) {
	d := newDecoder(b)
	m := ChangeResponse{Code: d.readErrorCode(), Text: d.String(maxTextLength), Offset: d.readOffset(), Controller: d.readBrokerID()}
	err := d.readOptionalFields(func(field int, r *wire.Reader) {
		if field == 1 {
			m.Cluster = r.ID()
		}
	})
	return m, err
}
