package storage

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
)

// These tests use a disk as an application's tests do, without testhook.KeepBuffering.

const segmentFiles = "*.log"

// faults has a way to stop the next send for each kind of fault.
var faults = map[string]func(*logtest.Disk){
	"limit":        func(d *logtest.Disk) { d.Limit(d.Used()) },
	"limit of 0":   func(d *logtest.Disk) { d.Limit(0) },
	"held write":   func(d *logtest.Disk) { d.Hold(logtest.Write, segmentFiles) },
	"held sync":    func(d *logtest.Disk) { d.Hold(logtest.Sync, "") },
	"slow sync":    func(d *logtest.Disk) { d.Delay(time.Second) },
	"failed sync":  func(d *logtest.Disk) { d.FailNth(logtest.Sync, 1, syscall.EIO) },
	"crash":        func(d *logtest.Disk) { d.Crash(1) },
	"removed disk": func(d *logtest.Disk) { d.Fail(syscall.EIO) },
	"failed write": func(d *logtest.Disk) {
		d.Inject(logtest.Fault{Op: logtest.Write, Name: segmentFiles, Err: syscall.EIO})
	},
	"short writes": func(d *logtest.Disk) {
		d.Inject(logtest.Fault{Op: logtest.Write, Name: segmentFiles, Every: 1, Err: syscall.ENOSPC, Short: true})
	},
}

// requireWaveFails requires that no partition acknowledges a record before its late write is due.
func (h *host) requireWaveFails() {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), 100*time.Millisecond)
	defer cancel()
	for p, err := range h.sendWave(ctx, 100) {
		require.Error(h.t, err, "partition %d", p)
	}
}

// requireBuffering requires that the partitions buffer, and leaves records in their buffers.
func (h *host) requireBuffering() {
	h.t.Helper()
	h.segmentWrites.Store(0)
	h.sendWaves(2, 100)
	require.Zero(h.t, h.segmentWrites.Load())
}

func TestFaultAppliesToNextSendOfBusyPartition(t *testing.T) {
	for name, inject := range faults {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Start(t, 1)
				h := &host{t: t, client: c.Client(), disk: c.Disk(1), acked: make(map[position]string)}
				h.disk.Delay(fsync)
				h.disk.Before(h.observe)
				h.startProducer()
				h.createBusyTopic(samsa.TopicConfig{})
				h.requireBuffering()

				inject(h.disk)
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				defer cancel()
				require.Error(t, h.send(ctx, 0, 100))

				h.disk.Limit(-1)
				h.disk.Delay(0)
				require.NoError(t, c.Kill(1))
				require.NoError(t, c.Restart(t.Context(), 1))
				h.client = c.Client()
				h.requireAckedReadable()
			})
		})
	}
}

// A wrappedFileDisk hides the files of its disk.
type wrappedFileDisk struct{ *logtest.Disk }

func (d wrappedFileDisk) Open(name string) (log.File, error) {
	f, err := d.Disk.Open(name)
	return struct{ log.File }{f}, err
}

func (d wrappedFileDisk) Create(name string) (log.File, error) {
	f, err := d.Disk.Create(name)
	return struct{ log.File }{f}, err
}

func TestFaultOfWrappedDiskAppliesToNextSend(t *testing.T) {
	for name, wrap := range map[string]func(*logtest.Disk) log.FS{
		"embeds the interface": func(d *logtest.Disk) log.FS { return struct{ log.FS }{d} },
		"wraps the files":      func(d *logtest.Disk) log.FS { return wrappedFileDisk{d} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHost(t)
				h.cfg.FS = wrap(h.disk)
				h.openBusy(samsa.TopicConfig{})
				h.requireBuffering()
				defer h.disk.Hold(logtest.Write, segmentFiles)()
				h.requireWaveFails()
			})
		})
	}
}

func TestLimitAppliesToNextSendsOfAllPartitionsUntilItIsRaised(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.openBusy(samsa.TopicConfig{})
		h.requireBuffering()
		h.fillDisk()
		h.requireWaveFails()

		h.disk.Limit(hostDiskBytes)
		time.Sleep(time.Minute)
		for range 2 {
			h.sendWaves(8, 100)
			time.Sleep(1200 * time.Millisecond)
		}
		h.requireBuffering()
		h.requireAckedReadable()
	})
}
