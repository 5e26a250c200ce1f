package idioms

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

// urgent is the topic that gets a few records beside the input of some programs.
const urgent = "urgent"

// live is the condition of that topic.
var live = condition{records: 100, partitions: 1, batch: 1, valueBytes: 100, span: 10 * time.Second}

var filler = strings.Repeat("the quick brown fox jumps over the lazy dog ", 2500)

// record returns the record with that ID, which is its key. The value is a JSON string.
func (c condition) record(topic string, id int) samsa.Record {
	value := fmt.Appendf(make([]byte, 0, c.valueBytes), `"%d `, id)
	value = append(value, filler[:c.valueBytes-len(value)-1]...)
	return samsa.Record{Topic: topic, Key: strconv.AppendInt(nil, int64(id), 10), Value: append(value, '"')}
}

// checkValue fails unless rec has the value of its ID.
func (c condition) checkValue(rec samsa.Record) error {
	if rec.Topic == urgent {
		c = live
	}
	if !bytes.Equal(rec.Value, c.record(rec.Topic, idOf(rec)).Value) {
		return fmt.Errorf("record %s of %s has the value %.40q", rec.Key, rec.Topic, rec.Value)
	}
	return nil
}

func idOf(rec samsa.Record) int {
	id, _ := strconv.Atoi(string(rec.Key))
	return id
}

func (c condition) compression() samsa.Compression {
	if c.compressed {
		return samsa.Zstd
	}
	return samsa.NoCompression
}

// awaitArrival waits until record i of a live input is due. Records are due in whole batches.
func (r *run) awaitArrival(c condition, i int) time.Time {
	if c.late {
		return time.Now()
	}
	due := r.began.Add(cmp.Or(c.span, defaultSpan) / time.Duration(c.records) * time.Duration(i-i%c.batch))
	if wait := time.Until(due); wait > 0 {
		time.Sleep(wait)
	}
	return due
}

// feed sends the records of c, with IDs from first on. The partitions get its batches in turn.
func (r *run) feed(topic string, c condition, first int) error {
	producer, err := r.admin.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, Compression: c.compression(), DeliveryTimeout: timeLimit})
	if err != nil {
		return err
	}
	defer producer.Close()
	for i := 0; i < c.records; i += c.batch {
		due := r.awaitArrival(c, i)
		batch := make([]samsa.Record, min(c.batch, c.records-i))
		for k := range batch {
			batch[k] = c.record(topic, first+i+k)
			batch[k].Partition = samsa.PartitionID(i / c.batch % c.partitions)
			batch[k].Time = due
			if c.late {
				batch[k].Time = due.Add(time.Duration(i+k-c.records) * time.Millisecond)
			} else {
				r.arrive(first+i+k, due)
			}
		}
		_, err = producer.SendTogether(r.ctx, batch)
		if err != nil {
			return err
		}
	}
	return nil
}

// work takes the time that the application needs for one record.
func (r *run) work() { time.Sleep(serialWork / time.Duration(r.records)) }

// finish records that the program is done with a record that it has read.
func (r *run) finish(rec samsa.Record) {
	r.finishID(idOf(rec))
	r.noteRead(rec, r.checkValue(rec))
}

// process works on a record, and finishes it.
func (r *run) process(rec samsa.Record) {
	r.work()
	r.finish(rec)
}

var errRejected = errors.New("the database has rejected the record")

// poisonID is the first record of partition 0.
const poisonID = 0

// store is a database that rejects some records twice, and the poison always.
func (r *run) store(rec samsa.Record) error {
	const rejectedOneIn = 97
	r.work()
	id := idOf(rec)
	isPoison := r.poisoned && id == poisonID
	if isPoison || (id%rejectedOneIn == 1 && r.countAttempt(id) <= 2) {
		return errRejected
	}
	return nil
}

// deletePoison is the operator, who notices after a while that the program is stuck.
func (r *run) deletePoison(topic string) error {
	time.Sleep(5 * time.Second)
	_, err := r.admin.Topic(topic).Partition(0).DeleteBefore(r.ctx, 1)
	r.discard(poisonID)
	return err
}
