package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sync/atomic"
)

// keyedRecords generates the records of concurrent senders, and verifies them when they are read
// back. The order within a partition is not known in advance, so each value begins with the numbers
// of its sender and of the record.
type keyedRecords struct {
	bodies  [][]byte
	senders []senderState
	unread  atomic.Int64
}

// A senderState belongs to one sender until all senders have finished.
type senderState struct {
	key, value []byte        // reused for every record
	sent       int           // number of records generated
	read       []atomic.Bool // indexed by record number
	nextFrom   []int         // lowest record number that may still be read, per partition
}

const keyBytes = 8

func newKeyedRecords(j *workloadRun, senders int) *keyedRecords {
	k := &keyedRecords{bodies: j.values, senders: make([]senderState, senders)}
	for i := range k.senders {
		k.senders[i] = senderState{key: make([]byte, keyBytes), value: make([]byte, j.ValueBytes), nextFrom: make([]int, j.Partitions)}
	}
	return k
}

// next returns a sender's next record, which is valid until the next call for that sender. All keys
// are distinct.
func (k *keyedRecords) next(sender int) (key, value []byte) {
	s := &k.senders[sender]
	binary.BigEndian.PutUint32(s.key, uint32(sender))
	binary.BigEndian.PutUint32(s.key[4:], uint32(s.sent))
	copy(s.value, s.key)
	copy(s.value[keyBytes:], k.body(sender, s.sent))
	s.sent++
	return s.key, s.value
}

func (k *keyedRecords) body(sender, n int) []byte {
	return k.bodies[(sender*7+n)%len(k.bodies)][keyBytes:]
}

// finishSending makes every generated record an expected one. It must precede verification.
func (k *keyedRecords) finishSending() {
	for i := range k.senders {
		s := &k.senders[i]
		s.read = make([]atomic.Bool, s.sent)
		k.unread.Add(int64(s.sent))
	}
}

// verify checks that value was sent, is intact and has not been read before, and reports whether
// all records have been read. It is safe for concurrent use.
func (k *keyedRecords) verify(value []byte) (done bool, err error) {
	sender, n, err := k.decode(value)
	if err != nil {
		return false, err
	}
	return k.markRead(sender, n)
}

// decode returns the origin of an intact value. Unlike verify, it may run while senders do.
func (k *keyedRecords) decode(value []byte) (sender, n int, err error) {
	if len(value) < keyBytes {
		return 0, 0, fmt.Errorf("a record of %d bytes was never sent", len(value))
	}
	sender, n = recordOrigin(value)
	switch {
	case sender >= len(k.senders):
		err = fmt.Errorf("record %d of sender %d was never sent", n, sender)
	case !bytes.Equal(value[keyBytes:], k.body(sender, n)):
		err = fmt.Errorf("record %d of sender %d is damaged", n, sender)
	}
	return sender, n, err
}

func (k *keyedRecords) markRead(sender, n int) (done bool, err error) {
	switch {
	case n >= k.senders[sender].sent:
		return false, fmt.Errorf("record %d of sender %d was never sent", n, sender)
	case k.senders[sender].read[n].Swap(true):
		return false, fmt.Errorf("record %d of sender %d is repeated", n, sender)
	}
	return k.unread.Add(-1) == 0, nil
}

// verifyInOrder is like verify, but also checks that a partition has each sender's records in the
// order in which they were sent. It may be called concurrently for different partitions.
func (k *keyedRecords) verifyInOrder(partition int, value []byte) (done bool, err error) {
	if done, err = k.verify(value); err != nil {
		return false, err
	}
	sender, n := recordOrigin(value)
	next := &k.senders[sender].nextFrom[partition]
	if n < *next {
		return false, fmt.Errorf("partition %d: record %d of sender %d is out of order", partition, n, sender)
	}
	*next = n + 1
	return done, nil
}

func recordOrigin(value []byte) (sender, n int) {
	return int(binary.BigEndian.Uint32(value)), int(binary.BigEndian.Uint32(value[4:]))
}

// partitionForKey is the partitioner of the systems that have none.
func partitionForKey(key []byte, partitions int) int {
	return int(crc32.Checksum(key, castagnoli) % uint32(partitions))
}
