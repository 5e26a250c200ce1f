package blackbox

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

const manyJobs = 1500

// sendMany stores manyJobs jobs of 500 bytes, whose IDs are their numbers, in rounds that fill a batch.
func (f *fixture) sendMany(delay func(i int) time.Duration) {
	var commands []samsa.Record
	for i := range manyJobs {
		req := request(fmt.Sprint(i), delay(i))
		req.Record.Value = make([]byte, 500)
		if commands = append(commands, f.command(req)); len(commands) == 100 {
			f.NoError(f.produce(commands...))
			time.Sleep(time.Second)
			commands = nil
		}
	}
	f.Equal(manyJobs, f.count())
}

func inOrder(i int) int   { return i }
func scattered(i int) int { return i * 7919 % manyJobs }

// requireOrderIndependent requires that work on scattered jobs takes about as long as in the order of the table.
func requireOrderIndependent(t *testing.T, prepare func(f *fixture, order func(int) int) (work func())) {
	var took []time.Duration
	for _, order := range []func(int) int{inOrder, scattered} {
		run(t, func(f *fixture) {
			work := prepare(f, order)
			f.cluster.BandwidthAll(1e7)
			began := time.Now()
			work()
			took = append(took, time.Since(began))
		})
	}
	assert.Less(t, took[1], 2*took[0])
}

func TestOverdueJobsAreDeliveredAsFastInAnyOrder(t *testing.T) {
	sample.Heavy(t)
	requireOrderIndependent(t, func(f *fixture, order func(int) int) func() {
		f.sendMany(func(i int) time.Duration { return time.Hour + time.Duration(order(i))*time.Minute })
		f.stop()
		time.Sleep(2 * day)
		return func() {
			for f.start(); f.count() > 0; {
				time.Sleep(100 * time.Millisecond)
			}
			recs := readAll(f.t, f.cluster.Broker(1).Client(), topic)
			f.Len(recs, manyJobs)
			for i := range manyJobs {
				f.Equal(fmt.Sprint(i), scheduler.IDOf(recs[order(i)].Headers))
			}
		}
	})
}

// Each round may read the whole table once. The commands therefore fit into one round and share one batch, or
// the number of rounds would depend on a race with the producer.
func TestJobsAreCanceledAsFastInAnyOrder(t *testing.T) {
	const canceled = 1350
	requireOrderIndependent(t, func(f *fixture, order func(int) int) func() {
		f.sendMany(func(int) time.Duration { return day })
		var commands []samsa.Record
		for i := range canceled {
			commands = append(commands, samsa.Record{Topic: commandTopic, Value: jobtable.Command{Op: jobtable.Cancel, ID: fmt.Sprint(order(i))}.Encode()})
		}
		producer, err := f.client.NewProducer(samsa.ProducerConfig{})
		f.NoError(err)
		return func() {
			_, err := producer.SendTogether(f.ctx, commands)
			f.NoError(err)
			f.NoError(producer.Close())
			for f.count() > manyJobs-canceled {
				time.Sleep(100 * time.Millisecond)
			}
		}
	})
}

func TestJobsAreListedAsFastInAnyOrder(t *testing.T) {
	sample.Heavy(t)
	requireOrderIndependent(t, func(f *fixture, order func(int) int) func() {
		f.sendMany(func(i int) time.Duration { return day + time.Duration(order(i))*time.Minute })
		return func() {
			listed := 0
			f.NoError(scheduler.VisitAfter(f.ctx, f.client, topic, scheduler.Order{}, func(scheduler.Job) bool { listed++; return true }))
			f.Equal(manyJobs, listed)
		}
	})
}
