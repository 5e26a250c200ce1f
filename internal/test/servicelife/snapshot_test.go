package servicelife

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service/handle"
)

// markerPattern matches the header value that carries a record's ID. The marker makes it possible
// to find any record, even a tombstone, in any file.
var markerPattern = regexp.MustCompile(`<record (\d+)>`)

func (r *record) payloadMarker() string { return fmt.Sprintf("<record %d>", r.id) }

// toSamsaRecord returns the record in the form that is sent to the cluster.
func (r *record) toSamsaRecord() samsa.Record {
	marker := samsa.Header{Key: "id", Value: []byte(r.payloadMarker())}
	rec := samsa.Record{Topic: r.topic.Name, Key: []byte(r.key), Headers: []samsa.Header{marker}}
	if !r.notBefore.IsZero() {
		rec.Headers = append(rec.Headers, samsa.NotBefore(r.notBefore))
	}
	if !r.tombstone {
		rec.Value = fmt.Append(nil, "value ", r.id)
	}
	return rec
}

// findMarkers returns the records whose markers occur in data.
func (m *model) findMarkers(data []byte) (found []*record) {
	for _, match := range markerPattern.FindAllSubmatch(data, -1) {
		if id, err := strconv.Atoi(string(match[1])); err == nil && id < len(m.records) {
			found = append(found, m.records[id])
		}
	}
	return found
}

// recordOf returns the model's entry for a received record, and verifies the record's content and
// position.
func (m *model) recordOf(got samsa.Record) *record {
	for _, header := range got.Headers {
		if found := m.findMarkers(header.Value); len(found) == 1 {
			r, want := found[0], found[0].toSamsaRecord()
			moved := r.offset >= 0 && (got.Partition != r.partition || got.Offset != r.offset)
			if moved || r.outcome == sendRejected || got.Topic != want.Topic || !bytes.Equal(got.Key, want.Key) || !bytes.Equal(got.Value, want.Value) {
				m.recordViolation("integrity", "%v was received as %+v", r, got)
			}
			return r
		}
	}
	m.recordViolation("integrity", "received a record that was never sent: %+v", got)
	return &record{topic: &topic{}}
}

// A clusterSnapshot is the state of the cluster as seen through its API and on its disks. It is not
// atomic, because the cluster keeps running while it is taken.
type clusterSnapshot struct {
	startedAt, endedAt time.Time
	cleanupDone        bool // the running brokers have had time to perform overdue deletions
	degraded           bool // a broker is down
	readable           map[*record]bool
	deadLetters        map[*record][]handle.Letter
	lags               []handle.Lag
	files              []diskFile
}

// A diskFile is a file on a broker's fake disk, with the records that were found in it.
type diskFile struct {
	broker  samsa.BrokerID
	dir     string // top-level subdirectory of the data directory; empty for a top-level file
	path    string
	size    int
	records []*record
}

func (sim *simulation) takeSnapshot() *clusterSnapshot {
	s := &clusterSnapshot{startedAt: time.Now(), cleanupDone: time.Since(sim.upSince) > cleanupLimit, readable: make(map[*record]bool)}
	for _, name := range allTopics {
		for p := range samsa.PartitionID(sim.topics[name].Partitions) {
			sim.eventually(func() error { return sim.readPartition(s, sim.client.Topic(name).Partition(p)) })
		}
	}
	sim.readBookmark(s)
	s.deadLetters = sim.readDeadLetters()
	s.lags = append(sim.readLag(handlerGroup), sim.readLag(cacheGroup)...)
	for _, id := range sim.cluster.Brokers() {
		if sim.cluster.Broker(id) == nil {
			s.degraded = true
			continue
		}
		sim.readFiles(s, diskFile{broker: id, path: "samsa"})
	}
	s.endedAt = time.Now()
	return s
}

// readPartition adds a partition's readable records to s. It fails during a leader election, or if
// retention deletes records that it has yet to read.
func (sim *simulation) readPartition(s *clusterSnapshot, p *samsa.Partition) error {
	info, err := p.Info(sim.ctx)
	if err != nil || info.HighWatermark < 0 {
		return errors.Join(err, fmt.Errorf("no high watermark: %+v", info))
	}
	for rec, err := range p.Range(sim.ctx, info.Start, info.HighWatermark) {
		if err != nil {
			return err
		}
		sim.withLock(func() {
			r := sim.recordOf(rec)
			s.readable[r] = true
			if r.offset < 0 {
				r.markStored(rec)
			}
		})
	}
	return nil
}

func (sim *simulation) readBookmark(s *clusterSnapshot) {
	info, err := sim.client.Group(bookmarks).Info(sim.ctx)
	sim.must(err)
	for _, p := range info.Partitions {
		for _, r := range sim.findMarkers([]byte(p.Metadata)) {
			s.readable[r] = true
		}
	}
}

func (sim *simulation) readDeadLetters() map[*record][]handle.Letter {
	letters := make(map[*record][]handle.Letter)
	for letter, err := range handle.Letters(sim.ctx, sim.client, handlerGroup) {
		sim.must(err)
		sim.withLock(func() {
			r := sim.recordOf(letter.Record)
			letters[r] = append(letters[r], letter)
		})
	}
	return letters
}

func (sim *simulation) readLag(group string) []handle.Lag {
	ctx, cancel := context.WithTimeout(sim.ctx, progressLimit)
	defer cancel()
	info, err := sim.client.Group(group).Info(ctx)
	if errors.Is(err, samsa.ErrUnknownGroup) { // the group has neither members nor commits
		return nil
	}
	sim.must(err)
	lags, err := handle.LagOf(ctx, sim.client, info)
	sim.require(err == nil, "lag", "LagOf %s: %v", group, err)
	return lags
}

// readFiles adds the file at f.path to s or, if that is a directory, all files below it.
func (sim *simulation) readFiles(s *clusterSnapshot, f diskFile) {
	disk := sim.cluster.Disk(f.broker)
	if names, err := disk.ReadDir(f.path); err == nil {
		if filepath.Dir(f.path) == "samsa" {
			f.dir = filepath.Base(f.path)
		}
		for _, name := range names {
			sim.readFiles(s, diskFile{broker: f.broker, dir: f.dir, path: filepath.Join(f.path, name)})
		}
		return
	}
	data, err := readFile(disk, f.path)
	if errors.Is(err, fs.ErrNotExist) { // deleted concurrently
		return
	}
	sim.must(err)
	f.size = len(data)
	if f.isInWaitTopic() && filepath.Ext(f.path) == ".log" {
		data = decompressedValues(data)
	}
	sim.withLock(func() { f.records = sim.findMarkers(data) })
	s.files = append(s.files, f)
}

func readFile(disk log.FS, path string) ([]byte, error) {
	f, err := disk.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	data := make([]byte, size)
	n, err := f.ReadAt(data, 0)
	if errors.Is(err, io.EOF) { // truncated concurrently
		err = nil
	}
	return data[:n], err
}

// applySnapshot updates the model with the facts that only a snapshot reveals.
func (m *model) applySnapshot(s *clusterSnapshot) {
	for _, r := range m.records {
		if len(s.deadLetters[r]) > 0 {
			r.hasDeadLetter, r.deadLetterRemovedAt = true, time.Time{}
			r.delivery, r.requeued, r.waitingSince = deadLettered, false, time.Time{}
		}
		if r.outcome == sendAccepted && !s.readable[r] && r.missingSince.IsZero() {
			r.missingSince = s.endedAt
		}
		if s.cleanupDone && !s.degraded && r.compactionDeadline.IsZero() && s.startedAt.Sub(r.arrivalMax) > r.topic.maxCompactionLag() {
			r.compactionDeadline = s.endedAt
		}
	}
	m.applySnapshotToWaiting(s)
}
