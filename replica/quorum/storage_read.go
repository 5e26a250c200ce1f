package quorum

import (
	"errors"
	"fmt"

	"github.com/samsalog/samsa/log"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// This file has what raft asks of its storage. An error of the disk is kept in
// s.err, because raft only panics about it.

// InitialState returns the term and the vote that were kept, and the voters as of the
// newest snapshot.
func (s *storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	commit := max(s.kept.Commit, s.snap.index)
	hard := &pb.HardState{Term: new(s.kept.Term), Vote: new(s.kept.Vote), Commit: new(commit)}
	return hard, s.roster().confState(), nil
}

// roster returns the members as of the newest snapshot.
func (s *storage) roster() roster {
	if s.snap.index == 0 {
		return rosterOf(s.kept.formation)
	}
	return s.snap.roster
}

// FirstIndex returns the index of the first entry that can be had.
func (s *storage) FirstIndex() (uint64, error) { return s.base.index + 1, nil }

// LastIndex returns the index of the newest entry, 0 if there is none.
func (s *storage) LastIndex() (uint64, error) { return s.last(), nil }

// Term returns the term of one entry, and of the one before the first: 0 for index 0.
func (s *storage) Term(index uint64) (uint64, error) {
	switch {
	case index == s.base.index:
		return s.base.term, nil
	case index < s.base.index:
		return 0, raft.ErrCompacted
	case index > s.last():
		return 0, raft.ErrUnavailable
	}
	epoch, _ := s.log.EpochAt(log.Offset(index))
	return uint64(epoch), nil
}

// Entries returns entries from lo up to, not including, hi: at least one, and no
// more than about maxSize bytes.
func (s *storage) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	if lo <= s.base.index {
		return nil, raft.ErrCompacted
	}
	if hi > s.last()+1 {
		return nil, raft.ErrUnavailable
	}
	if len(s.tail) > 0 && lo >= s.tail[0].GetIndex() {
		first := s.tail[0].GetIndex()
		return limit(s.tail[lo-first:hi-first:hi-first], maxSize), nil
	}
	entries, err := s.read(lo, hi, maxSize)
	if err != nil {
		return nil, s.fail(err)
	}
	return entries, nil
}

// read decodes some entries from lo on, at least one. Each is a batch of its own.
func (s *storage) read(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	var data []byte
	err := log.Patiently(func() (err error) { // raft takes no error
		data, err = s.log.Read(log.Offset(lo), log.Offset(hi), int(min(maxSize, readSize)))
		return err
	})
	if errors.Is(err, log.ErrCorrupt) {
		return nil, &CorruptError{Reason: fmt.Sprintf("entry %d", lo), Err: err}
	}
	if err != nil {
		return nil, fmt.Errorf("read metadata entry %d: %w", lo, err)
	}
	var entries []*pb.Entry
	for len(data) > 0 {
		batch, rest, err := log.SplitBatch(data)
		if err != nil {
			return nil, fmt.Errorf("split the batches of the quorum's log: %w", err)
		}
		data = rest
		for r, err := range batch.Records() {
			if err != nil {
				return nil, fmt.Errorf("read a batch of the quorum's log: %w", err)
			}
			if next := log.Offset(lo) + log.Offset(len(entries)); r.Offset != next {
				return nil, &CorruptError{Reason: fmt.Sprintf("entry %d follows entry %d", r.Offset, next-1)}
			}
			e, err := entryOf(batch.Epoch(), r)
			if err != nil {
				return nil, err
			}
			entries = append(entries, e)
		}
	}
	if len(entries) == 0 {
		return nil, &CorruptError{Reason: fmt.Sprintf("entry %d is not in the log", lo)}
	}
	return entries, nil
}

// limit returns as many of the first entries as maxSize allows, at least one.
func limit(entries []*pb.Entry, maxSize uint64) []*pb.Entry {
	size := uint64(0)
	for i, e := range entries {
		size += uint64(sizeOf(e))
		if i > 0 && size > maxSize {
			return entries[:i:i]
		}
	}
	return entries
}
