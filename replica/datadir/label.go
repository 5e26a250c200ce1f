package datadir

import (
	"path/filepath"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Each partition's directory has a label, in the file
//
//	partition    version 2: topic ID 16 bytes, partition int32, durability uint8,
//	             segment bytes int64, largest batch int32, behind uint8, topic name,
//	             since int32. Version 1 lacks the last field. Written before the log's first
//	             file. Renamed to "partition.removed" when the replica's removal begins.
const (
	partitionLabelFile    = "partition"
	partitionLabelMagic   = 0x53505254 // "SPRT"
	partitionLabelVersion = 2
)

// A Label identifies a replica. It is stored in the file "partition" in the replica's directory.
type Label struct {
	ID     partition.ID
	Topic  partition.TopicConfig // only the fields needed to open the log
	Behind bool                  // the replica is new or was rebuilt, and has not caught up since
	Since  log.Epoch             // the leader epoch that its branch dates from; see replica.Assignment.Outdated
}

// WriteLabel writes the label of the replica in dir.
func WriteLabel(fsys log.FS, dir string, l Label) error {
	return writeSmallFile(fsys, l.encodeFile(dir))
}

// encodeFile returns the label file for the replica in dir.
func (l Label) encodeFile(dir string) log.SmallFile {
	w := wire.NewWriter(nil)
	l.ID.Layout(w.Codec())
	w.Uint8(uint8(l.Topic.Durability))
	w.Int64(l.Topic.SegmentBytes)
	w.Int32(int32(l.Topic.MaxBatchBytes))
	w.Bool(l.Behind)
	w.String(l.Topic.Name)
	w.Int32(int32(l.Since))
	return log.SmallFile{Name: filepath.Join(dir, partitionLabelFile), Magic: partitionLabelMagic, Version: partitionLabelVersion, Payload: w.Bytes()}
}

// ReadLabel reads the label of the replica in dir. The error matches fs.ErrNotExist if dir is not a
// partition's directory.
func ReadLabel(fsys log.FS, dir string) (Label, error) {
	b, err := log.ReadFile(fsys, filepath.Join(dir, partitionLabelFile), partitionLabelMagic, partitionLabelVersion)
	if err != nil {
		return Label{}, err
	}
	r := wire.NewReader(b)
	l := Label{ID: r.Read((*partition.ID).Layout)}
	l.Topic.Durability, l.Topic.SegmentBytes, l.Topic.MaxBatchBytes = partition.Durability(r.Uint8()), r.Int64(), int(r.Int32())
	l.Behind, l.Topic.Name = r.Bool(), r.String(1<<10)
	if r.Left() > 0 {
		l.Since = log.Epoch(r.Int32())
	}
	return l, r.Done()
}
