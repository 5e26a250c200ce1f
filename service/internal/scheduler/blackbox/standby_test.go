package blackbox

import (
	"log/slog"
	"math/rand"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

// A table of manyJobs takes 7 s at this bandwidth.
const slowLink = 1e6

// addStandby starts another service. handOver stops the fixture's service, and replaces it with the new one.
func (f *fixture) addStandby(client *samsa.Client, maxIDs int) (handOver func()) {
	s, stop := startLimitedService(f.t, client, slog.New(slog.NewTextHandler(f, nil)), maxIDs)
	return func() {
		f.stop()
		f.service, f.stop = s, stop
	}
}

// timeOfRepeat returns how long it takes to drop a repeat of the first of manyJobs.
func (f *fixture) timeOfRepeat() time.Duration {
	began, req := time.Now(), request("0", day)
	req.RejectRepeat = true
	f.ErrorIs(f.service.Send(f.ctx, req), scheduler.ErrRepeatedJob)
	return time.Since(began)
}

func TestStandbyTakesOverWithoutReadingTheTable(t *testing.T) {
	run(t, func(f *fixture) {
		f.send("first", day)
		f.NoError(f.service.Send(f.ctx, scheduler.Request{Record: samsa.Record{Topic: topic}, ID: "delivered"}))
		handOver := f.addStandby(f.client, 0)
		f.advance(time.Hour / 2)
		_, err := f.service.Cancel(f.ctx, topic, "first")
		f.NoError(err)
		f.sendMany(func(int) time.Duration { return day })
		f.cluster.BandwidthAll(slowLink)
		time.Sleep(2 * time.Second)
		f.send("last", time.Minute)
		handOver()
		f.Less(f.timeOfRepeat(), 2*time.Second)
		f.send("delivered", 0)
		f.cluster.Heal()
		f.advance(time.Hour)
		f.requireValues(topic, "", "last")
		f.Equal(manyJobs, f.count())
		f.Empty(f.logged())
	})
}

func TestCandidateJoinsOnlyWithLoadedTable(t *testing.T) {
	run(t, func(f *fixture) {
		f.sendMany(func(int) time.Duration { return day })
		f.client = f.cluster.Broker(1).Client() // which the bandwidth does not limit
		f.restartWithLimit(0)
		f.advance(time.Minute)
		f.cluster.BandwidthAll(4 * slowLink)
		f.addStandby(f.cluster.Client(), 0)
		began := time.Now()
		for members := 1; members == 1; time.Sleep(100 * time.Millisecond) {
			info, err := f.client.Group(group).Info(f.ctx)
			f.NoError(err)
			members = len(info.Members)
		}
		f.Greater(time.Since(began), 1500*time.Millisecond)
		f.Less(time.Since(began), 5*time.Second)
	})
}

func TestStandbyDropsTableAboveItsLimit(t *testing.T) {
	run(t, func(f *fixture) {
		f.sendMany(func(int) time.Duration { return day })
		handOver := f.addStandby(f.client, manyJobs/2)
		f.advance(time.Minute)
		f.cluster.BandwidthAll(4 * slowLink)
		handOver()
		f.Greater(f.timeOfRepeat(), 1500*time.Millisecond)
	})
}

func TestStandbyThatMissedTombstoneIsNotTrusted(t *testing.T) {
	run(t, func(f *fixture) {
		f.client = f.cluster.Broker(1).Client()
		f.restartWithLimit(0)
		f.send("kept", 30*day) // so that the start of the table stays
		req := request("a", 30*day)
		req.Window = time.Minute
		f.NoError(f.service.Send(f.ctx, req))
		f.NoError(f.client.AlterTopic(f.ctx, samsa.TopicConfig{Name: tableTopic, MaxCompactionLag: 10 * time.Minute, TombstoneRetention: time.Minute}))
		handOver := f.addStandby(f.cluster.Client(), 0)
		time.Sleep(10 * time.Second)
		f.cluster.Cut(0, 1)
		_, err := f.service.Cancel(f.ctx, topic, "a")
		f.NoError(err)
		for len(readAll(f.t, f.client, tableTopic)) > 2 { // the other job and the checkpoint
			time.Sleep(10 * time.Minute)
		}
		f.cluster.Heal()
		time.Sleep(time.Minute)
		handOver()
		f.send("a", 0)
		f.requireValues(topic, "a")
	})
}

func TestStandbyForgetsJobsThatTheTableHasLost(t *testing.T) {
	run(t, func(f *fixture) {
		f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: tableTopic, Compact: true, Durability: samsa.Unsynced}))
		f.send("kept", time.Hour)
		f.NoError(f.cluster.Broker(1).Close()) // syncs that job
		f.NoError(f.cluster.Kill(1))
		f.NoError(f.cluster.Restart(f.ctx, 1))
		f.send("rewritten", 2*time.Hour)
		f.send("also", 3*time.Hour)
		handOver := f.addStandby(f.client, 0)
		f.advance(5 * time.Second)
		f.NoError(f.cluster.Kill(1))
		f.NoError(f.cluster.Disk(1).PowerFailKeeping(0, rand.New(rand.NewSource(1))))
		handOver()
		f.NoError(f.cluster.Restart(f.ctx, 1))
		f.advance(4 * time.Hour)
		f.requireValues(topic, "kept", "rewritten", "also") // their commands are applied again
	})
}

func TestStandbyWithSlowClockDoesNotShortenWindows(t *testing.T) {
	run(t, func(f *fixture) {
		f.send("a", 0)
		f.NoError(f.cluster.SetClockOffset(1, -2*time.Hour))
		handOver := f.addStandby(f.cluster.Broker(1).Client(), 0)
		time.Sleep(time.Minute)
		f.NoError(f.cluster.SetClockOffset(1, 0))
		time.Sleep(time.Minute)
		handOver()
		f.send("a", 0)
		f.requireValues(topic, "a")
	})
}
