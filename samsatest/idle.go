package samsatest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
)

// WaitIdle waits until the producers, consumers and handlers of all the cluster's clients have
// finished their work, including the work that they cause for each other. It does not wait for
// commits. The cluster is idle when:
//
//   - Every send has been acknowledged or has failed, and its callback has returned.
//   - Every consumer has started, has joined its group, and has requested the record after the last
//     one in each of its partitions.
//   - No handler is running, and no record is waiting for a retry. If a retry is due after the
//     timeout, WaitIdle fails at once.
//   - Every transaction has ended, unless WaitIdle is called inside one. Consumers and tables then
//     need to read only as far as they can.
//   - Every table is current, and its watchers have processed all changes.
//   - No goroutine that the test has started is running or waiting for a broker's response. A
//     service started with a go statement has therefore reached its consumer or handler.
//   - Group members that use another client, such as a Kafka client, have committed all records. A Kafka
//     client that has just connected has a second to join its group.
//   - No deployed service is making a [Request]. If one uses that or a Kafka client, 30 s have passed
//     since the last fault of [Explore], so that its own goroutines could retry.
//   - In Explore or a bubble, no deployed Kafka client has fetched or produced a record for 10 s. One that
//     neither commits nor rejoins its group counts as idle after a minute.
//
// In real time, those three periods are 6 s, 1.5 s and 15 s. [Explore] counts only the time in which the process runs.
//
// It does not wait for paused partitions, for the records of a paused group, for scheduled records
// that are not due, for groups without members, or for a consumer that the calling goroutine reads or
// whose goroutine has exited. It cannot see work that the application does after a sleep or a network
// call, unless that is inside a handler or the body of a consumer's loop.
func (c *Cluster) WaitIdle(t testing.TB) {
	t.Helper()
	k, end := c.begin(t, "WaitIdle")
	defer end()
	k.waitIdle()
}

func (k *call) waitIdle() {
	k.t.Helper()
	k.poll(func() error {
		if err := k.checkTopicWaits(); err != nil {
			return err
		}
		s, err := k.stableSurvey()
		if err != nil {
			return err
		}
		deadline := time.Now().Add(k.timeout() - k.cluster.pauses.since(k.begun))
		for _, w := range s.retries {
			if w.Due.After(deadline) {
				return finalf("%s, which is after the timeout of %v; if the failure is intended, shorten the handler's Backoff or raise Config.Timeout, or call Advance instead", w, k.timeout())
			}
		}
		if len(s.retries) > 0 {
			return errors.New(s.retries[0].String())
		}
		k.giveUpOn(s.abandoned)
		return nil
	})
}

// stableSurvey returns a survey if nothing is active, and otherwise an error that names an
// activity. Records may still be waiting for a retry.
//
// A survey is not atomic, so work can pass from a consumer that it has yet to check to one that it
// has checked. That changes an offset, so two equal surveys prove that nothing was active between
// them.
func (k *call) stableSurvey() (*survey, error) {
	first, err := k.survey()
	if err != nil {
		return nil, err
	}
	if hasWaitedForAll := inBubble() && k.cluster.hasKafkaServices(); !hasWaitedForAll {
		if err := k.checkInactive(); err != nil {
			return nil, err
		}
	}
	second, err := k.survey()
	if err != nil {
		return nil, err
	}
	if !maps.Equal(first.ends, second.ends) || !slices.Equal(first.positions, second.positions) || !slices.Equal(first.retries, second.retries) {
		return nil, errors.New("records keep arriving")
	}
	return second, k.checkTopicWaits()
}

// checkInactive returns an error if one of the test's goroutines is active. It names the one that has been so for longest.
func (k *call) checkInactive() error {
	previous := k.activeDumps
	k.activeDumps = make(map[int64]int)
	var longest activeGoroutineError
	for _, g := range k.cluster.goroutines().working(k.cluster.origin, k.begun) {
		dumps := previous[g.id] + 1
		k.activeDumps[g.id] = dumps
		if dumps > longest.dumps {
			longest = activeGoroutineError{g, dumps}
		}
	}
	if longest.dumps == 0 {
		return nil
	}
	return &longest
}

type activeGoroutineError struct {
	goroutine
	dumps int // consecutive ones in which it was active
}

func (e *activeGoroutineError) Error() string {
	return fmt.Sprintf("goroutine %d, started at %s, is still active (%s)", e.id, e.creator.location, e.state)
}

// working returns the test's active goroutines, without those of parallel subtests that are waiting too.
func (d *goroutineDump) working(o origin, begun time.Time) []goroutine {
	return slices.DeleteFunc(d.active(o, begun), func(g goroutine) bool { return hasFrame(g.frames, pollFunc) })
}

// A survey is one pass over the producers, consumers, handlers and groups of a cluster.
type survey struct {
	ctx    context.Context
	client *samsa.Client
	silent []string // the members whose commits are not awaited

	ends      map[testhook.Partition]partitionEnds // of the partitions that are being read
	positions []testhook.Position
	retries   []waitingRecord
	abandoned []string // the lag of the silent members
}

// partitionEnds holds the offsets at which the readers of a partition stop.
type partitionEnds struct{ stable, highWatermark int64 }

// A waitingRecord is a record that a group's handler will start at a known time.
type waitingRecord struct {
	testhook.WaitingRecord
	group string
}

func (w waitingRecord) String() string {
	event := "is scheduled to be handled"
	if w.AwaitsBatch {
		event = "will be handled in a batch"
	} else if w.Retry {
		event = "will be retried"
	}
	record := fmt.Sprintf("record %s/%d@%d", w.Topic, w.Number, w.Offset)
	if w.Offset < 0 {
		record = fmt.Sprintf("a record of %s/%d", w.Topic, w.Number)
	}
	text := fmt.Sprintf("%s %s by group %q in %v", record, event, w.group, time.Until(w.Due).Round(time.Millisecond))
	if w.Retry && w.LastError != "" {
		text += fmt.Sprintf(" (last error: %s)", w.LastError)
	}
	return text
}

// survey returns an error that names the first activity that it finds. The checks without requests
// come first.
func (k *call) survey() (*survey, error) {
	c, ctx, client := k.cluster, k.ctx, k.client
	if err := k.checkUnobserved(); err != nil {
		return nil, err
	}
	s := &survey{ctx: ctx, client: client, silent: k.silentMembers(), ends: make(map[testhook.Partition]partitionEnds)}
	for _, h := range c.hooks.Handlers.All() {
		if err := s.checkHandler(h); err != nil {
			return nil, err
		}
	}
	consumers, err := c.surveyConsumers(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range c.hooks.Producers.All() {
		if topics := p.Pending(); len(topics) > 0 {
			return nil, fmt.Errorf("a producer is sending to topic %q", topics[0])
		}
	}
	if err := routerOf(client).Sync(ctx); err != nil {
		return nil, err
	}
	if err := s.checkTransactions(); err != nil {
		return nil, err
	}
	for _, con := range consumers {
		if err := s.checkConsumer(con); err != nil {
			return nil, err
		}
	}
	for _, table := range c.hooks.Tables.All() {
		if err := s.checkTable(table); err != nil {
			return nil, err
		}
	}
	if c.recoveryTime.Load() > 0 {
		if err := s.checkAbandonedTransactions(); err != nil {
			return nil, err
		}
	}
	return s, s.checkGroups(consumers)
}

// checkAbandonedTransactions returns an error if a partition has an open transaction. That of a crashed instance may be
// unknown to its coordinator, and outlast it.
func (s *survey) checkAbandonedTransactions() error {
	for _, name := range userTopics(s.client) {
		for _, p := range s.partitionsOf(name) {
			if ends, err := s.endsOf(p); err != nil {
				return err
			} else if ends.stable < ends.highWatermark && !isInTransaction() {
				return fmt.Errorf("%s/%d has an open transaction", p.Topic, p.Number)
			}
		}
	}
	return nil
}

func (s *survey) checkHandler(h testhook.Handler) error {
	state := h.State()
	if state.Busy != "" {
		return errors.New(describeBusy(h, state))
	}
	slices.SortFunc(state.Waiting, func(a, b testhook.WaitingRecord) int { return a.Due.Compare(b.Due) })
	for _, w := range state.Waiting {
		switch w := (waitingRecord{w, h.Group}); {
		case w.Retry:
			s.retries = append(s.retries, w)
		case !w.Due.After(time.Now()):
			return errors.New(w.String())
		}
	}
	return nil
}

// checkTransactions returns an error if a transaction is unfinished. Inside a transaction, it accepts
// open ones, because the caller's own cannot end.
func (s *survey) checkTransactions() error {
	unfinished, err := s.client.Transactions(s.ctx)
	for _, t := range unfinished {
		if t.Status != "open" || !isInTransaction() {
			return errors.New(describeTransaction(t))
		}
	}
	return err
}

// A consumerState is the state of a consumer at the time of a survey.
type consumerState struct {
	testhook.ConsumerState
	unattended bool // no goroutine will read from the consumer while the caller waits
}

func (con consumerState) String() string {
	if con.Group == "" {
		return "a consumer without a group"
	}
	return fmt.Sprintf("a consumer of group %q", con.Group)
}

// surveyConsumers returns the states of all consumers, or an error if one is not waiting for records.
func (c *Cluster) surveyConsumers(ctx context.Context) (all []consumerState, _ error) {
	self := testhook.GoroutineID()
	for _, consumer := range c.hooks.Consumers.All() {
		if consumer.SyncMetadata != nil {
			if err := consumer.SyncMetadata(ctx); err != nil && !errors.Is(err, samsa.ErrClosed) {
				return nil, err
			}
		}
		con := consumerState{ConsumerState: consumer.State()}
		if con.unattended = con.Reader == self; !con.unattended && con.Reader != 0 && !con.Reading {
			_, alive := c.goroutines().byID[con.Reader]
			con.unattended = !alive
		}
		switch {
		case con.unattended:
		case con.Reader == 0:
			return nil, fmt.Errorf("%v has been created, but nothing reads from it; start its loop, close it, or create it later", con)
		case con.Rebalancing:
			return nil, fmt.Errorf("%v is joining, rebalancing or closing", con)
		case con.Processing:
			return nil, fmt.Errorf("%v is processing records, and has not requested more", con)
		}
		all = append(all, con)
	}
	return all, nil
}

// checkConsumer checks that a consumer has reached the end of its partitions and, if it has no
// group, that it reads all those that it should.
func (s *survey) checkConsumer(con consumerState) error {
	if con.unattended {
		return nil
	}
	for _, pos := range con.Positions {
		s.positions = append(s.positions, pos)
		topic, _ := routerOf(s.client).View.Topic(pos.Topic)
		if deleted := pos.Number >= len(topic.Partitions); deleted || pos.Paused {
			continue
		}
		if topic.ID != pos.TopicID {
			return fmt.Errorf("%v has not noticed that topic %q was recreated", con, pos.Topic)
		}
		ends, err := s.endsOf(pos.Partition)
		if err != nil {
			return err
		}
		end := max(ends.stable, min(pos.Next, ends.highWatermark)) // it may have begun behind an open transaction
		if con.Uncommitted {
			end = ends.highWatermark
		}
		if pos.Next != end {
			return fmt.Errorf("%v is at offset %d of %s/%d, which ends at %d", con, pos.Next, pos.Topic, pos.Number, end)
		}
	}
	if con.Group != "" {
		return nil
	}
	return con.checkReads(s.subscribedPartitions(con))
}

// checkReads returns an error unless the consumer has begun to read all the partitions.
func (con consumerState) checkReads(partitions []testhook.Partition) error {
	reads := make(map[testhook.Partition]bool)
	for _, pos := range con.Positions {
		reads[pos.Partition] = true
	}
	for _, p := range partitions {
		if !reads[p] {
			return fmt.Errorf("%v has not begun to read %s/%d", con, p.Topic, p.Number)
		}
	}
	return nil
}

// subscribedPartitions returns the existing partitions that a consumer or its group must read.
func (s *survey) subscribedPartitions(con consumerState) (all []testhook.Partition) {
	for _, name := range con.Topics {
		all = append(all, s.partitionsOf(name)...)
	}
	for _, p := range con.Partitions {
		if topic, _ := routerOf(s.client).View.Topic(p.Topic); p.Number < len(topic.Partitions) {
			all = append(all, p)
		}
	}
	return all
}

// partitionsOf returns the partitions of a topic, or none if it does not exist.
func (s *survey) partitionsOf(name string) (all []testhook.Partition) {
	topic, _ := routerOf(s.client).View.Topic(name)
	for n := range topic.Partitions {
		all = append(all, testhook.Partition{Topic: name, Number: n})
	}
	return all
}

// checkTable waits until a table is current, and checks that its watchers are.
func (s *survey) checkTable(table testhook.Table) error {
	for _, p := range s.partitionsOf(table.Topic) {
		if _, err := s.endsOf(p); err != nil {
			return err
		}
	}
	if err := table.Sync(s.ctx); err != nil && s.ctx.Err() != nil { // after any other error, the table has stopped following its topic
		return err
	}
	self := testhook.GoroutineID()
	if slices.ContainsFunc(table.BusyWatchers(), func(id int64) bool { return id != self }) {
		return fmt.Errorf("a watcher of the table of topic %q is processing changes", table.Topic)
	}
	return nil
}

// endsOf returns the ends of a partition, or an error if its high watermark is about to advance.
func (s *survey) endsOf(p testhook.Partition) (none partitionEnds, _ error) {
	if ends, ok := s.ends[p]; ok {
		return ends, nil
	}
	info, err := s.client.Topic(p.Topic).Partition(samsa.PartitionID(p.Number)).Info(s.ctx)
	switch {
	case err != nil:
		return none, err
	case info.Leader == 0:
		return none, fmt.Errorf("%s/%d has no leader", p.Topic, p.Number)
	case info.HighWatermark != info.End:
		return none, fmt.Errorf("%s/%d has records that are not replicated yet", p.Topic, p.Number)
	}
	s.ends[p] = partitionEnds{int64(info.Stable), int64(info.HighWatermark)}
	return s.ends[p], nil
}

func (s *survey) checkGroups(consumers []consumerState) error {
	names, err := s.client.Groups(s.ctx)
	if err != nil {
		return err
	}
	members := make(map[string][]consumerState)
	for _, con := range consumers {
		if con.Group != "" {
			members[con.Group] = append(members[con.Group], con)
			names = append(names, con.Group)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		info, err := s.client.Group(name).Info(s.ctx)
		if err != nil && !errors.Is(err, samsa.ErrUnknownGroup) {
			return err
		}
		if err := s.checkGroup(info, members[name]); err != nil {
			return err
		}
	}
	return nil
}

// checkGroup checks that each partition of a group has reached its final owner. local holds the
// group's consumers in the cluster's clients. The progress of other members is known only from
// their commits.
func (s *survey) checkGroup(info samsa.GroupInfo, local []consumerState) error {
	owners := make(map[testhook.Partition]samsa.MemberInfo)
	assigned := make(map[string][]testhook.Partition) // by member ID
	for _, m := range info.Members {
		assigned[m.ID] = nil
		for _, tp := range m.Assigned {
			p := testhook.Partition{Topic: tp.Topic, Number: int(tp.Partition)}
			owners[p], assigned[m.ID] = m, append(assigned[m.ID], p)
		}
	}
	if len(info.Members) > 0 && info.Status != "stable" {
		return fmt.Errorf("group %q is %s", info.Name, info.Status)
	}
	isLocal := make(map[string]bool)
	for _, con := range local {
		if isLocal[con.Member] = true; con.unattended {
			continue
		}
		partitions, joined := assigned[con.Member]
		if !joined {
			return fmt.Errorf("%v is joining", con)
		}
		if err := con.checkReads(partitions); err != nil {
			return err
		}
		for _, p := range s.subscribedPartitions(con) {
			if _, ok := owners[p]; !ok {
				return fmt.Errorf("group %q has not assigned %s/%d", con.Group, p.Topic, p.Number)
			}
		}
	}
	for _, gp := range info.Partitions {
		p := testhook.Partition{Topic: gp.Topic, Number: int(gp.Partition)}
		if m, owned := owners[p]; owned && !m.Away && !isLocal[m.ID] {
			ends, err := s.endsOf(p)
			if err != nil {
				return err
			}
			switch {
			case int64(gp.End-gp.Lag) >= ends.stable && int64(gp.End) == ends.highWatermark:
			case slices.Contains(s.silent, m.ID):
				s.abandoned = append(s.abandoned, fmt.Sprintf("group %q, which has not committed %s of %s/%d", info.Name, countRecords(int(gp.Lag)), p.Topic, p.Number))
			default:
				return fmt.Errorf("member %s of group %q has not committed all records of %s/%d", m.ID, info.Name, p.Topic, p.Number)
			}
		}
	}
	return nil
}
