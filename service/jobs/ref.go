package jobs

import (
	"fmt"
	"hash/crc32"
	"net/url"
	"strconv"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
)

const maxRefBytes = 4096

// The kinds of refs, which are also their prefixes.
const (
	positionKind  = ""           // orders/3@743.5f3a09c1
	scheduledKind = "scheduled:" // scheduled:orders/ID
	idKind        = "id:"        // id:orders/ID

	nameKind = "name" // orders/3@743 or orders/3@743#1, without a prefix
)

// A ref is the parsed form of Job.Ref or Job.Name.
type ref struct {
	kind  string
	topic string
	name  string // the ID, or for nameKind the suffix of a dead letter

	// The position is that in the topic from which the group reads the job, or in its dead-letter topic.
	// A name has the record's original position.
	partition samsa.PartitionID
	offset    samsa.Offset
	checksum  uint32 // of the topic's ID, so that the ref does not apply to a recreated topic
}

// ByID returns a ref for [RunNow] and [Cancel] that stands for all unfinished jobs with an ID, whether
// they are still scheduled or have been delivered. If there are none, it stands for the dead letters with
// that ID, except in a topic with UniqueUntilHandled: there, a letter may be that of an earlier job, so the
// error only names it. topic may be empty for all topics of the group.
func ByID(topic, id string) string { return ref{kind: idKind, topic: topic, name: id}.String() }

func positionRef(topic, topicID string, p samsa.PartitionID, offset samsa.Offset) ref {
	return ref{topic: topic, partition: p, offset: offset, checksum: crc32.ChecksumIEEE([]byte(topicID))}
}

func (s *source) ref(offset samsa.Offset) ref {
	return positionRef(s.Topic, s.topicID.String(), s.Partition, offset)
}

func (r ref) String() string {
	switch r.kind {
	case positionKind:
		return fmt.Sprintf("%s/%d@%d.%08x", r.topic, r.partition, r.offset, r.checksum)
	case nameKind:
		return fmt.Sprintf("%s/%d@%d%s", r.topic, r.partition, r.offset, r.name)
	}
	return r.kind + r.topic + "/" + url.QueryEscape(r.name)
}

// label names the job in a message.
func (r ref) label() string {
	if r.kind == idKind {
		return fmt.Sprintf("%.300q", r.name)
	}
	return fmt.Sprintf("%.300s", r)
}

func parseRef(text string) (r ref, err error) {
	head, tail, _ := strings.Cut(text[:min(len(text), maxRefBytes)], "/")
	colon := strings.IndexByte(head, ':') + 1
	r.kind, r.topic = head[:colon], head[colon:]
	if r.kind == positionKind && !strings.Contains(tail, ".") {
		r.kind = nameKind
	}
	valid := false
	switch r.kind {
	case nameKind:
		position, suffix, _ := strings.Cut(tail, "#")
		if n, err := strconv.ParseUint(suffix, 10, 31); err == nil {
			r.name = fmt.Sprint("#", n)
		}
		_, err = fmt.Sscanf(position, "%d@%d", &r.partition, &r.offset)
		valid = r.partition >= 0 && r.offset >= 0
	case positionKind:
		_, err = fmt.Sscanf(tail, "%d@%d.%x", &r.partition, &r.offset, &r.checksum)
		valid = r.partition >= 0 && r.offset >= 0
	case scheduledKind, idKind:
		r.name, err = url.QueryUnescape(tail)
		valid = r.name != ""
	}
	allTopics := r.kind == idKind && r.topic == ""
	if err != nil || !valid || r.String() != text || !allTopics && partition.CheckName(r.topic) != nil {
		return ref{}, fmt.Errorf("%w: %.64q is not the ref of a job; take one from the list of jobs", ErrInvalid, text)
	}
	return r, nil
}
