package main

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica/datadir"
)

// A partition's directory without segments is recognized by one of these files.
const (
	labelFile   = "partition"
	flushedFile = "flushed"
)

// brokerDirs caches the data directories of stopped brokers by absolute path. The entry is nil if
// the path is not a broker's directory.
type brokerDirs map[string]*datadir.Stopped

func (all brokerDirs) open(dir string) (*datadir.Stopped, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	broker, cached := all[dir]
	if !cached {
		if broker, err = datadir.ReadStopped(log.OS(), dir); err == nil {
			all[dir] = broker
		}
	}
	return broker, err
}

// A labelCheck is the result of checking a partition directory's label, the file that identifies
// the partition. It is zero for a directory that is not inside a broker's directory.
type labelCheck struct {
	damage   *log.CorruptError
	repair   func() error // nil if the broker's replica list does not identify the partition
	removing bool         // the broker had begun to delete the directory
}

func (all brokerDirs) checkLabel(dir string) (labelCheck, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return labelCheck{}, err
	}
	broker, err := all.open(filepath.Dir(dir))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // The log itself may still be readable.
		err = nil
	}
	if broker == nil {
		return labelCheck{}, err
	}
	name := filepath.Base(dir)
	damage, repairable, err := broker.CheckLabel(name)
	check := labelCheck{damage: damage, removing: broker.Removing(name)}
	if repairable {
		check.repair = func() error { return broker.RepairLabel(name) }
	}
	return check, err
}
