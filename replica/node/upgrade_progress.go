package node

import (
	"path/filepath"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// upgradeSaveInterval bounds the running time that a crash takes from the progress of an upgrade.
const upgradeSaveInterval = 10 * time.Minute

// An upgradeTimer measures, across restarts, how long this broker has supported its release's metadata level.
type upgradeTimer struct {
	path     string
	atStart  upgrade.Progress
	openedAt time.Time
}

func newUpgradeTimer(cfg *Config, startCount uint64) *upgradeTimer {
	path := filepath.Join(cfg.Dir, upgrade.FileName)
	payload, _ := log.ReadFile(cfg.FS, path, upgrade.FileMagic, upgrade.FileVersion) // without the file, the time begins again
	return &upgradeTimer{path, upgrade.DecodeProgress(payload).Resume(partition.NewestLevel, startCount), time.Now()}
}

func (t *upgradeTimer) progress() upgrade.Progress {
	p := t.atStart
	p.Age += time.Since(t.openedAt)
	return p
}

// runUpgradeProgressLoop saves the progress at the start, periodically and at the stop, until the
// cluster has reached the level.
func (n *Node) runUpgradeProgressLoop() {
	timer := n.upgradeTimer
	for running := true; n.MetadataLevel() < partition.NewestLevel && !n.failed.Load(); {
		progress := timer.progress()
		if err := log.WriteFile(n.cfg.FS, timer.path, upgrade.FileMagic, upgrade.FileVersion, progress.Encode()); err != nil {
			n.logger.Warn("upgrade progress not saved; a restart may delay the metadata level", "broker", n.self, "error", err)
		}
		if !running {
			return
		}
		wait := upgradeSaveInterval
		if progress.Age >= upgrade.Delay { // only other brokers hold the level back
			wait = upgrade.Delay
		}
		running = sleep.For(n.ctx, wait)
	}
}
