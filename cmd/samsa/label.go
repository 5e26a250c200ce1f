package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/transport/wire"
)

// Packages replica/datadir and log define these files. The command may not import the former, so it
// repeats the parts of the formats that a repair needs. Its tests compare them with the originals.
const (
	brokerFile  = "broker"
	flushedFile = "flushed"
	removedFile = "partition.removed"

	labelFile    = "partition"
	labelMagic   = 0x53505254
	labelVersion = 2

	listFile    = "copies"
	listMagic   = 0x53435059
	listVersion = 1

	watermarksFile    = "watermarks"
	watermarksMagic   = 0x5348574D
	watermarksVersion = 1

	lostFile    = "lost"
	lostMagic   = 0x534C5354
	lostVersion = 1
)

type partitionKey struct {
	topic     [16]byte
	partition int32
}

// A label identifies the partition in a directory, and says how the broker opens its log.
type label struct {
	partitionKey
	durability    samsa.Durability
	segmentBytes  int64
	maxBatchBytes int32
	topicName     string
}

func readLabel(dir string) (label, error) {
	payload, err := log.ReadFile(log.OS(), filepath.Join(dir, labelFile), labelMagic, labelVersion)
	if err != nil {
		return label{}, err
	}
	r := wire.NewReader(payload)
	l := label{partitionKey: partitionKey{r.ID(), r.Int32()}, durability: samsa.Durability(r.Uint8()), segmentBytes: r.Int64(), maxBatchBytes: r.Int32()}
	r.Bool() // behind
	l.topicName = r.String(1 << 10)
	if r.Left() > 0 {
		r.Int32() // since
	}
	return l, r.Done()
}

func (l *label) encode() []byte {
	w := wire.NewWriter(nil)
	w.ID(l.topic)
	w.Int32(l.partition)
	w.Uint8(uint8(l.durability))
	w.Int64(l.segmentBytes)
	w.Int32(l.maxBatchBytes)
	w.Bool(false) // A replica that is marked as behind would never be elected.
	w.String(l.topicName)
	w.Int32(0) // The oldest epoch makes the replica count as outdated after any unclean election.
	return w.Bytes()
}

// A brokerDir holds the partitions of a broker's directory. It is zero for any other directory.
type brokerDir struct {
	isBroker bool
	listed   map[string]partitionKey // by directory name; empty if the list is lost
	labelled map[partitionKey]bool   // the partitions that have an intact label
	topics   map[[16]byte]label      // an intact label of each topic
}

// brokerDirs caches directories by absolute path.
type brokerDirs map[string]brokerDir

func (all brokerDirs) open(dir string) (brokerDir, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return brokerDir{}, err
	}
	b, cached := all[dir]
	if !cached && isFile(filepath.Join(dir, brokerFile)) {
		if b, err = readBrokerDir(dir); err == nil {
			all[dir] = b
		}
	}
	return b, err
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func readBrokerDir(dir string) (brokerDir, error) {
	b := brokerDir{true, make(map[string]partitionKey), make(map[partitionKey]bool), make(map[[16]byte]label)}
	payload, err := log.ReadFile(log.OS(), filepath.Join(dir, listFile), listMagic, listVersion)
	if err == nil {
		r := wire.NewReader(payload)
		for range r.Count(1<<20, 16+4+1) {
			key := partitionKey{r.ID(), r.Int32()}
			b.listed[r.String(1<<10)] = key
		}
		err = r.Done()
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !log.Unreadable(err) { // The broker rewrites a lost list.
		return brokerDir{}, fmt.Errorf("read %s: %w", filepath.Join(dir, listFile), err)
	}
	names, err := log.OS().ReadDir(dir)
	for _, name := range names {
		if l, err := readLabel(filepath.Join(dir, name)); err == nil {
			b.labelled[l.partitionKey], b.topics[l.topic] = true, l
		}
	}
	return b, err
}

// labelDamage describes a label that is corrupt or missing, alone or with its directory.
type labelDamage struct {
	cause       *log.CorruptError
	replacement *label // nil if the broker's list does not identify the partition
}

// checkLabel returns the damage of the label in dir. It returns nil if the label is intact, or if no
// broker expects one there.
func (all brokerDirs) checkLabel(dir string) (*labelDamage, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	b, err := all.open(filepath.Dir(dir))
	if err != nil || !b.isBroker {
		return nil, err
	}
	key, listed := b.listed[filepath.Base(dir)]
	listed = listed && !b.labelled[key] // The broker also finds a directory that was renamed.
	_, err = readLabel(dir)
	cause, corrupt := errors.AsType[*log.CorruptError](err)
	switch {
	case corrupt:
	case log.Unreadable(err):
		cause = &log.CorruptError{File: labelFile, Offset: -1, Reason: err.Error()}
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	case !listed || isFile(filepath.Join(dir, removedFile)):
		return nil, nil
	default:
		cause = &log.CorruptError{File: labelFile, Offset: -1, Reason: "missing"}
		if _, err := os.Stat(dir); err != nil {
			cause.Reason = "the whole directory is missing"
		}
	}
	if !listed {
		return &labelDamage{cause: cause}, nil
	}
	l, known := b.topics[key.topic]
	if !known {
		// With the weakest durability, the broker distrusts the end of the log after every crash, which
		// is safe for any topic. Acknowledgements follow the topic's metadata, not the label.
		l.durability = samsa.Unsynced
		l.topicName, _ = partitionOf(dir)
	}
	l.partitionKey = key
	return &labelDamage{cause, &l}, nil
}

// repair writes the replacement label. It first marks the log as having lost records, so that the
// replica leaves the ISR and cannot lead in place of a more complete one.
func (d *labelDamage) repair(dir string) error {
	if err := log.MakeDir(log.OS(), dir); err != nil {
		return err
	}
	if err := log.WriteFile(log.OS(), filepath.Join(dir, lostFile), lostMagic, lostVersion, nil); err != nil {
		return err
	}
	return log.WriteFile(log.OS(), filepath.Join(dir, labelFile), labelMagic, labelVersion, d.replacement.encode())
}

// isReplicated reports whether the broker's checkpoint of high watermarks has the partition in dir,
// which proves that it has had other replicas. The checkpoint may lag or be lost, so false proves nothing.
func (all brokerDirs) isReplicated(dir string) bool {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return false
	}
	b, _ := all.open(filepath.Dir(dir))
	key, listed := b.listed[filepath.Base(dir)]
	payload, err := log.ReadFile(log.OS(), filepath.Join(filepath.Dir(dir), watermarksFile), watermarksMagic, watermarksVersion)
	if !listed || err != nil {
		return false
	}
	r := wire.NewReader(payload)
	for range r.Count(1<<20, 16+4+8+4) {
		if (partitionKey{r.ID(), r.Int32()}) == key {
			return true
		}
		r.Int64() // offset
		r.Int32() // epoch
	}
	return false
}
