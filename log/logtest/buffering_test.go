package logtest

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/log"
)

func TestDiskSuspendsBufferingWhileFaulty(t *testing.T) {
	for name, test := range map[string]struct {
		prepare func(*Disk)
		want    bool
	}{
		"healthy":             {func(*Disk) {}, false},
		"slow":                {func(d *Disk) { d.Delay(time.Second) }, false},
		"observed":            {func(d *Disk) { d.Before(func(Op, string) {}) }, false},
		"far below its limit": {func(d *Disk) { d.Limit(nearlyFullBytes) }, false},
		"near its limit":      {func(d *Disk) { d.Limit(nearlyFullBytes - 1) }, true},
		"failing":             {func(d *Disk) { d.FailNth(Write, 3, syscall.EIO) }, true},
		"lying":               {func(d *Disk) { d.Lie("") }, true},
		"held":                {func(d *Disk) { d.Hold(Write, "") }, true},
		"released":            {func(d *Disk) { d.Hold(Write, "")() }, false},
		"about to crash":      {func(d *Disk) { d.Crash(5) }, true},
		"down":                {func(d *Disk) { d.Fail(syscall.EIO) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			d := NewDisk(log.NewMemFS())
			test.prepare(d)
			require.Equal(t, test.want, testhook.SuspendsBuffering(testhook.DiskOf(d)))
			testhook.KeepBuffering(d)
			require.False(t, testhook.SuspendsBuffering(testhook.DiskOf(d)))
		})
	}
}
