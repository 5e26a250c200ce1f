package keystate

import (
	"encoding/json"

	"github.com/samsalog/samsa/partition"
)

// An origin is a record of the owner topic. It identifies the topic with KeyHistory whose events the
// values reflect. Earlier releases ignore it, because it has the fields of neither a claim nor a mark.
type origin struct {
	Topic    string `json:"topic"`
	TopicID  string `json:"topic_id"`
	OwnerID  string `json:"owner_id"`
	Replaced bool   `json:"replaced,omitempty"` // another topic has been seen under that name
}

func originOf(input, owner partition.Topic) origin {
	return origin{Topic: input.Config.Name, TopicID: input.ID.String(), OwnerID: owner.ID.String()}
}

func (o origin) hasSameIDs(other origin) bool {
	return o.TopicID == other.TopicID && o.OwnerID == other.OwnerID
}

// isReplacedBy reports whether the values reflect another topic than that of current. A restore of
// both the input and the state keeps both IDs, or changes both.
func (o origin) isReplacedBy(current origin) bool {
	return o.Replaced || (o.OwnerID == current.OwnerID && o.TopicID != current.TopicID)
}

// A lineage is the result of an owner topic's records for one input. It uses no I/O.
type lineage struct {
	latest origin // zero if there is none
	mixed  bool   // an earlier release has committed records of a replacement
}

// lineages holds the lineage of each input, by name.
type lineages map[string]lineage

// add applies the next record of the owner topic. Marks count as origins of markedInput, because
// earlier releases write nothing else.
func (all lineages) add(markedInput string, record []byte) {
	var m mark
	if json.Unmarshal(record, &m) == nil && m.InputID != "" {
		all.addMark(origin{Topic: markedInput, TopicID: m.InputID, OwnerID: m.OwnerID})
		return
	}
	var o origin
	if json.Unmarshal(record, &o) != nil || o.TopicID == "" {
		return
	}
	l := all[o.Topic]
	if o.Replaced && !l.latest.hasSameIDs(o) { // its writer has missed a later origin
		return
	}
	l.latest = o
	all[o.Topic] = l
}

func (all lineages) addMark(o origin) {
	l := all[o.Topic]
	if l.latest.hasSameIDs(o) {
		return
	}
	all[o.Topic] = lineage{latest: o, mixed: l.mixed || l.latest.isReplacedBy(o)}
}
