package deploy

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition/topics"
)

// A Kind determines where the progress of a name is stored.
type Kind string

// The kinds. Their values are stored.
const (
	Handler Kind = "handler" // also with state, a schedule or a SQL transaction
	Process Kind = "process"
)

// A Descriptor says what runs under a name.
type Descriptor struct {
	Name   string        `json:"-"`
	Kind   Kind          `json:"kind"`
	Inputs []string      `json:"inputs,omitempty"` // sorted names or patterns
	State  string        `json:"state,omitempty"`
	Expiry time.Duration `json:"expiry_ns,omitempty"` // of idle keys

	// Pause is the encoded report of a later build that waits outside the group, and so has no heartbeat.
	Pause string `json:"pause,omitempty"`
}

// ProcessKey is the context key with which a process passes its Descriptor to its groups.
type ProcessKey struct{}

// ProgressGroup returns the group that commits the positions in the inputs.
func (d Descriptor) ProgressGroup() string {
	if d.Kind == Process {
		return topics.InputGroup(d.Name)
	}
	return d.Name
}

// Sources returns the topics from which the group with the descriptor's name takes its records.
func (d Descriptor) Sources() []string {
	if d.Kind == Process {
		return []string{topics.InboxTopic(d.Name)}
	}
	return d.Inputs
}

// Uncovered returns the names and patterns of former that current neither lists nor matches.
func Uncovered(former, current []string) []string {
	return slices.DeleteFunc(slices.Clone(former), func(name string) bool {
		return slices.Contains(current, name) || topics.MatchAny(current, name)
	})
}

const metadataPrefix = "samsa-descriptor:"

// Encode returns the descriptor as commit metadata. It omits the inputs if they do not fit.
func (d Descriptor) Encode() string {
	text, _ := json.Marshal(d) // strings and integers cannot fail
	if len(metadataPrefix)+len(text) > offsets.MaxMetadata {
		d.Inputs = nil
		text, _ = json.Marshal(d)
	}
	return metadataPrefix + string(text)
}

// Parse is the inverse of [Descriptor.Encode]. ok is false for any other metadata.
func Parse(name, metadata string) (d Descriptor, ok bool) {
	text, ok := strings.CutPrefix(metadata, metadataPrefix)
	if !ok || json.Unmarshal([]byte(text), &d) != nil {
		return Descriptor{}, false
	}
	d.Name = name
	return d, true
}
