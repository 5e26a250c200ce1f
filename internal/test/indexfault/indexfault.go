// Package indexfault damages the files of key indexes for the models of whole systems, and counts how much a run has
// exercised them.
package indexfault

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync/atomic"

	"github.com/samsalog/samsa/log/logtest"
)

// These follow the format in replica/internal/keyindex/run.go.
const (
	indexDir  = "keys"
	runSuffix = ".keys"
	blockSize = 512

	// firstEntriesBytes covers a block's count and its first two entries. The rest of a small run is mostly padding.
	firstEntriesBytes = 4 + 2*24
)

// An Injector damages index files, and counts the effects. Its zero value is ready, and it is safe for concurrent use.
type Injector struct {
	damagedFiles, discards, lookupReads atomic.Int64
}

func (in *Injector) String() string {
	return fmt.Sprintf("%d reads of index files by lookups, %d damaged files, %d discards", in.lookupReads.Load(), in.damagedFiles.Load(), in.discards.Load())
}

// LookupReads returns how often lookups have read an index file on the watched disks.
func (in *Injector) LookupReads() int64 { return in.lookupReads.Load() }

// Watch counts the reads of index files by lookups. It replaces the hook of [logtest.Disk.Before].
func (in *Injector) Watch(disk *logtest.Disk) {
	disk.Before(func(op logtest.Op, name string) {
		// Only the stack distinguishes a lookup from a start, a flush or a merge.
		if op == logtest.Read && IsIndexFile(name) && bytes.Contains(debug.Stack(), []byte("keyindex.(*Index).locate")) {
			in.lookupReads.Add(1)
		}
	})
}

// Logger returns a logger for brokers that counts the discarded indexes, and passes all messages to next.
func (in *Injector) Logger(next slog.Handler) *slog.Logger {
	return slog.New(slog.NewMultiHandler(next, discardCounter{&in.discards}))
}

type discardCounter struct{ count *atomic.Int64 }

func (discardCounter) Enabled(_ context.Context, level slog.Level) bool {
	return level == slog.LevelInfo
}
func (c discardCounter) WithAttrs([]slog.Attr) slog.Handler { return c }
func (c discardCounter) WithGroup(string) slog.Handler      { return c }

func (c discardCounter) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "key index discarded") {
		c.count.Add(1)
	}
	return nil
}

// IsIndexFile reports whether a path names a run of a key index.
func IsIndexFile(path string) bool { return strings.HasSuffix(path, runSuffix) }

// Damage flips a bit in, truncates or deletes a random index file in the directory of a broker, which may be running.
// It returns a description. That is empty if there is no such file, or if the broker has just removed it or crashed.
func (in *Injector) Damage(disk *logtest.Disk, brokerDir string, rng *rand.Rand) string {
	paths := indexFiles(disk, brokerDir)
	if len(paths) == 0 {
		return ""
	}
	description, err := damage(disk, paths[rng.IntN(len(paths))], rng)
	if err != nil {
		return ""
	}
	in.damagedFiles.Add(1)
	return description
}

func indexFiles(disk *logtest.Disk, brokerDir string) (paths []string) {
	partitions, _ := disk.ReadDir(brokerDir)
	for _, partition := range partitions {
		dir := filepath.Join(brokerDir, partition, indexDir)
		names, _ := disk.ReadDir(dir) // most partitions have no index
		for _, name := range names {
			if IsIndexFile(name) {
				paths = append(paths, filepath.Join(dir, name))
			}
		}
	}
	return paths
}

func damage(disk *logtest.Disk, path string, rng *rand.Rand) (description string, _ error) {
	f, err := disk.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return "", err
	}
	if size < 2*blockSize {
		return "", errors.New("the file has no entries")
	}
	at := rng.Int64N(size)
	switch rng.IntN(6) {
	case 0:
		return "delete " + path, disk.Remove(path)
	case 1:
		return fmt.Sprintf("truncate %s to %d bytes", path, at), f.Truncate(at)
	case 2: // anywhere, including the header
	default:
		at = max(at-at%blockSize, blockSize) + rng.Int64N(firstEntriesBytes)
	}
	return fmt.Sprintf("flip a bit of byte %d in %s", at, path), disk.FlipBit(path, at, rng.UintN(8))
}
