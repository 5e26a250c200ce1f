package kafka

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	atEnd   = -1 // times of ListOffsets with a meaning of their own
	atStart = -2

	// answerWithin is how long an answer waits for leaders and coordinators. Clients wait 10 s or more.
	answerWithin = 8 * time.Second
	// together is how many partitions one request asks for at the same time.
	together = 32
	// writeTogether is how many partitions one request writes at the same time.
	writeTogether = 1000
)

// each calls do for each number below n, some at the same time.
func each(n int, do func(i int)) { spread(n, together, do) }

// spread calls do for each number below n, as many at the same time as there are workers.
func spread(n, workers int, do func(i int)) {
	if n == 1 {
		do(0)
		return
	}
	var running sync.WaitGroup
	for w := range min(n, workers) {
		running.Go(func() {
			for i := w; i < n; i += workers {
				do(i)
			}
		})
	}
	running.Wait()
}

// listOffsets finds the start or end of partitions, or records by their time.
func (c *conn) listOffsets(ctx context.Context, r *kmsg.ListOffsetsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	a := kmsg.NewPtrListOffsetsResponse()
	a.Topics = make([]kmsg.ListOffsetsResponseTopic, len(r.Topics))
	for i := range r.Topics {
		q, x := &r.Topics[i], &a.Topics[i]
		x.Default()
		x.Topic, x.Partitions = q.Topic, make([]kmsg.ListOffsetsResponseTopicPartition, len(q.Partitions))
		topic, code := c.topicFor(ctx, samsa.OpDescribe, q.Topic)
		each(len(q.Partitions), func(k int) {
			p, y := &q.Partitions[k], &x.Partitions[k]
			y.Default()
			y.Partition, y.ErrorCode = p.Partition, partitionOf(topic, p.Partition, code)
			if y.ErrorCode == 0 {
				c.l.locate(ctx, q.Topic, p, y)
			}
		})
	}
	return a
}

// locate finds one offset.
func (l *Listener) locate(ctx context.Context, topic string, p *kmsg.ListOffsetsRequestTopicPartition, y *kmsg.ListOffsetsResponseTopicPartition) {
	n := partition.PartitionID(p.Partition)
	if p.Timestamp == atEnd || p.Timestamp == atStart {
		id, start, end, err := l.router.Bounds(ctx, topic, n)
		if err != nil {
			y.ErrorCode = number(failed(err))
			return
		}
		if y.Offset = int64(end); p.Timestamp == atStart {
			y.Offset = int64(start)
		}
		if st, ok := l.router.View.State(id); ok {
			y.LeaderEpoch = int32(st.Epoch)
		}
		return
	}
	if p.Timestamp < 0 {
		y.ErrorCode = unsupportedVersion
		return
	}
	var at partition.FindTimeResponse
	err := l.router.AskLeader(ctx, topic, n, func(id partition.ID, leader partition.BrokerID) (_ partition.Code, err error) {
		at, err = l.router.FindTime(ctx, leader, partition.FindTimeRequest{ID: id, Time: p.Timestamp})
		return at.Code, err
	})
	switch {
	case err != nil:
		y.ErrorCode = number(failed(err))
	case at.Found:
		y.Offset, y.Timestamp, y.LeaderEpoch = int64(at.Offset), p.Timestamp, int32(at.Epoch)
		if timestamp, ok := l.timestampAt(ctx, topic, n, at.Offset); ok { // retention may have deleted the record
			y.Timestamp = timestamp
		}
	}
}

// timestampAt returns the timestamp of a committed record.
func (l *Listener) timestampAt(ctx context.Context, topic string, n partition.PartitionID, offset log.Offset) (int64, bool) {
	var records []byte
	err := l.router.AskLeader(ctx, topic, n, func(id partition.ID, leader partition.BrokerID) (partition.Code, error) {
		oneBatch := []partition.ReadPartition{{ID: id, Epoch: log.NoEpoch, From: offset, MaxBytes: 1}}
		resp, data, err := l.router.Fetch(ctx, leader, partition.ReadRequest{MaxBytes: 1, Partitions: oneBatch})
		if err != nil {
			return partition.OK, err
		}
		records = data[0]
		return resp.Partitions[0].Code, nil
	})
	if err != nil {
		return 0, false
	}
	batch, _, err := log.SplitBatch(records)
	if err != nil || batch.Check() != nil {
		return 0, false
	}
	for rec, err := range l.decoding.Keys(ctx, batch) {
		if err == nil && rec.Offset == offset {
			return rec.Timestamp, true
		}
	}
	return 0, false
}

// coordinated calls attempt until the coordinator of a group has done what it was asked for, or has refused
// with a code that is not retriable. It returns the last code.
func (l *Listener) coordinated(ctx context.Context, attempt func() (partition.Code, error)) partition.Code {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	for {
		_, changed := l.router.View.Changed()
		code, err := attempt()
		if err == nil && !code.Retriable() {
			return code
		}
		if err != nil {
			code = partition.NotCoordinator
		}
		if l.router.Pause(ctx, changed) != nil {
			return code
		}
	}
}

// inGroup returns Kafka's number for an answer to a member of a group.
func inGroup(code partition.Code) int16 {
	if code == partition.Denied {
		return groupDenied
	}
	return number(code)
}

// commit commits offsets of a group.
func (c *conn) commit(ctx context.Context, r *kmsg.OffsetCommitRequest) kmsg.Response {
	a := kmsg.NewPtrOffsetCommitResponse()
	a.Topics = make([]kmsg.OffsetCommitResponseTopic, len(r.Topics))
	req := offsets.CommitRequest{Group: r.Group}
	var bears func() (string, group.MemberEpoch, int64)
	var stale, whole int16
	switch {
	case !c.allowed(samsa.OpJoin, "", r.Group): // first, because looking up a member extends its session
		whole = groupDenied
	case tooLong(r.Group):
		whole = invalidGroupID
	case tooLong(r.MemberID):
		whole = unknownMember
	default:
		bears, stale, whole = c.l.committer(ctx, r)
	}
	var places []*kmsg.OffsetCommitResponseTopicPartition // those of req.Partitions
	for i := range r.Topics {
		q, x := &r.Topics[i], &a.Topics[i]
		x.Default()
		x.Topic, x.Partitions = q.Topic, make([]kmsg.OffsetCommitResponseTopicPartition, len(q.Partitions))
		topic, code := partition.Topic{}, whole
		if code == 0 {
			topic, code = c.l.find(ctx, q.Topic)
		}
		for k := range q.Partitions {
			p, y := &q.Partitions[k], &x.Partitions[k]
			y.Default()
			y.Partition, y.ErrorCode = p.Partition, partitionOf(topic, p.Partition, code)
			if code == 0 && p.Metadata != nil && len(*p.Metadata) > offsets.MaxMetadata {
				y.ErrorCode = metadataTooLarge
			}
			if y.ErrorCode != 0 {
				continue
			}
			places = append(places, y)
			place := offsets.PartitionCommit{
				ID: partition.ID{Topic: topic.ID, Partition: partition.PartitionID(p.Partition)}, Offset: log.Offset(p.Offset), Epoch: log.Epoch(p.LeaderEpoch),
			}
			if p.Metadata != nil {
				place.Metadata = *p.Metadata
			}
			req.Partitions = append(req.Partitions, place)
		}
	}
	if len(places) == 0 {
		return a
	}
	var resp offsets.CommitResponse
	send := func() int16 {
		return inGroup(c.l.coordinated(ctx, func() (_ partition.Code, err error) {
			req.Member, req.MemberEpoch, req.Sequence = bears() // a repeated commit needs a new number
			resp, err = c.l.router.Commit(ctx, req)
			return resp.Code, err
		}))
	}
	if s := c.l.stewardOf(r.Group); s != nil && r.MemberID != "" {
		whole = s.commitLed(ctx, r, req.Partitions, send)
	} else {
		whole = send()
	}
	if whole == unknownMember && r.InstanceID != nil {
		whole = c.l.stranger(ctx, r.Group, r.MemberID, r.InstanceID)
	}
	for i, y := range places {
		if y.ErrorCode = whole; whole == 0 {
			y.ErrorCode = inGroup(resp.Partitions[i])
		}
		if y.ErrorCode == illegalGeneration {
			y.ErrorCode = stale
		}
	}
	return a
}

// committed returns the commits of groups.
func (c *conn) committed(ctx context.Context, r *kmsg.OffsetFetchRequest) kmsg.Response {
	a := kmsg.NewPtrOffsetFetchResponse()
	if r.Version >= 8 {
		for _, g := range distinct(r.Groups, func(g kmsg.OffsetFetchRequestGroup) string { return g.Group }) {
			a.Groups = append(a.Groups, c.commitsOf(ctx, g))
		}
		return a
	}
	q := kmsg.NewOffsetFetchRequestGroup()
	q.Group = r.Group
	if r.Topics != nil {
		q.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for _, t := range r.Topics {
		x := kmsg.NewOffsetFetchRequestGroupTopic()
		x.Topic, x.Partitions = t.Topic, t.Partitions
		q.Topics = append(q.Topics, x)
	}
	g := c.commitsOf(ctx, q)
	a.ErrorCode = g.ErrorCode
	for _, t := range g.Topics {
		x := kmsg.NewOffsetFetchResponseTopic()
		x.Topic, x.Partitions = t.Topic, make([]kmsg.OffsetFetchResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			y := &x.Partitions[i]
			y.Default()
			y.Partition, y.Offset, y.LeaderEpoch, y.Metadata, y.ErrorCode = p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode
		}
		a.Topics = append(a.Topics, x)
	}
	return a
}

// commitsOf returns the commits of one group, of some partitions or, if Topics is nil, of all.
func (c *conn) commitsOf(ctx context.Context, q kmsg.OffsetFetchRequestGroup) kmsg.OffsetFetchResponseGroup {
	a := kmsg.NewOffsetFetchResponseGroup()
	a.Group = q.Group
	if !c.allowed(samsa.OpDescribe, "", q.Group) {
		a.ErrorCode = groupDenied
		return a
	}
	if tooLong(q.Group) {
		a.ErrorCode = invalidGroupID
		return a
	}
	var resp offsets.FetchResponse
	code := c.l.coordinated(ctx, func() (_ partition.Code, err error) {
		resp, err = c.l.router.FetchOffsets(ctx, offsets.FetchRequest{Group: q.Group, MemberEpoch: offsets.NoMember})
		return resp.Code, err
	})
	if a.ErrorCode = inGroup(code); a.ErrorCode != 0 {
		return a
	}
	commits := make(map[partition.ID]offsets.Commit)
	topics := make(map[partition.UUID][]int32) // with commits
	for _, p := range resp.Partitions {
		if p.Found {
			commits[p.ID] = p.Commit
			topics[p.ID.Topic] = append(topics[p.ID.Topic], int32(p.ID.Partition))
		}
	}
	if q.Topics == nil {
		for id, partitions := range topics {
			if t, code := c.l.findID(ctx, id); code == 0 {
				x := kmsg.NewOffsetFetchRequestGroupTopic()
				x.Topic, x.Partitions = t.Config.Name, partitions
				q.Topics = append(q.Topics, x)
			}
		}
	}
	for _, t := range q.Topics {
		x := kmsg.NewOffsetFetchResponseGroupTopic()
		x.Topic, x.Partitions = t.Topic, make([]kmsg.OffsetFetchResponseGroupTopicPartition, len(t.Partitions))
		topic, _ := c.l.router.View.Topic(t.Topic)
		for i, p := range t.Partitions {
			y, none := &x.Partitions[i], ""
			y.Default()
			y.Partition, y.Offset, y.LeaderEpoch, y.Metadata = p, -1, -1, &none
			if at, ok := commits[partition.ID{Topic: topic.ID, Partition: partition.PartitionID(p)}]; ok {
				y.Offset, y.LeaderEpoch, y.Metadata = int64(at.Offset), int32(at.Epoch), &at.Metadata
			}
		}
		a.Topics = append(a.Topics, x)
	}
	return a
}
