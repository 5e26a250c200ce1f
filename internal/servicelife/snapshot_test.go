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

// Each record carries its ID in a header, so that even a tombstone can be found in any file.
var markerPattern = regexp.MustCompile(`<record (\d+)>`)

func (r *record) marker() string { return fmt.Sprintf("<record %d>", r.id) }

// message returns the record as it is sent.
func (r *record) message() samsa.Record {
	marker := samsa.Header{Key: "id", Value: []byte(r.marker())}
	rec := samsa.Record{Topic: r.topic.Name, Key: []byte(r.key), Headers: []samsa.Header{marker}}
	if !r.tombstone {
		rec.Value = fmt.Append(nil, "value ", r.id)
	}
	return rec
}

// marked returns the records whose markers occur in data.
func (m *model) marked(data []byte) (found []*record) {
	for _, match := range markerPattern.FindAllSubmatch(data, -1) {
		if id, err := strconv.Atoi(string(match[1])); err == nil && id < len(m.records) {
			found = append(found, m.records[id])
		}
	}
	return found
}

// identify returns the model of a received record, and verifies its content and position.
func (m *model) identify(got samsa.Record) *record {
	for _, header := range got.Headers {
		if found := m.marked(header.Value); len(found) == 1 {
			r, want := found[0], found[0].message()
			moved := r.offset >= 0 && (got.Partition != r.partition || got.Offset != r.offset)
			if moved || r.outcome == refused || got.Topic != want.Topic || !bytes.Equal(got.Key, want.Key) || !bytes.Equal(got.Value, want.Value) {
				m.violate("integrity", "%v was received as %+v", r, got)
			}
			return r
		}
	}
	m.violate("integrity", "received a record that was never sent: %+v", got)
	return &record{topic: &topic{}}
}

// A snapshot is the state of the cluster as its API and its disks show it. The cluster keeps
// running while it is taken.
type snapshot struct {
	began, ended time.Time
	cleaned      bool // the running brokers have had time for overdue deletions
	degraded     bool // a broker is down
	readable     map[*record]bool
	letters      map[*record][]handle.Letter
	lags         []handle.Lag
	files        []file
}

type file struct {
	broker  samsa.BrokerID
	dir     string // directly below the broker's directory; empty for a file there
	path    string
	size    int
	records []*record
}

func (l *life) snapshot() *snapshot {
	s := &snapshot{began: time.Now(), cleaned: time.Since(l.upSince) > cleanupLimit, readable: make(map[*record]bool)}
	for _, name := range allTopics {
		for p := range samsa.PartitionID(l.topics[name].Partitions) {
			l.eventually(func() error { return l.readPartition(s, l.client.Topic(name).Partition(p)) })
		}
	}
	l.readBookmark(s)
	s.letters = l.readLetters()
	s.lags = append(l.readLag(handlerGroup), l.readLag(cacheGroup)...)
	for _, id := range l.cluster.Brokers() {
		if l.cluster.Broker(id) == nil {
			s.degraded = true
			continue
		}
		l.readFiles(s, file{broker: id, path: "samsa"})
	}
	s.ended = time.Now()
	return s
}

// readPartition fails during an election, and if retention overtakes it.
func (l *life) readPartition(s *snapshot, p *samsa.Partition) error {
	info, err := p.Info(l.ctx)
	if err != nil || info.HighWatermark < 0 {
		return errors.Join(err, fmt.Errorf("no high watermark: %+v", info))
	}
	for rec, err := range p.Range(l.ctx, info.Start, info.HighWatermark) {
		if err != nil {
			return err
		}
		l.update(func() {
			r := l.identify(rec)
			s.readable[r] = true
			if r.offset < 0 {
				r.stored(rec)
			}
		})
	}
	return nil
}

func (l *life) readBookmark(s *snapshot) {
	info, err := l.client.Group(bookmarks).Info(l.ctx)
	l.must(err)
	for _, p := range info.Partitions {
		for _, r := range l.marked([]byte(p.Metadata)) {
			s.readable[r] = true
		}
	}
}

func (l *life) readLetters() map[*record][]handle.Letter {
	letters := make(map[*record][]handle.Letter)
	for letter, err := range handle.Letters(l.ctx, l.client, handlerGroup) {
		l.must(err)
		l.update(func() {
			r := l.identify(letter.Record)
			letters[r] = append(letters[r], letter)
		})
	}
	return letters
}

func (l *life) readLag(group string) []handle.Lag {
	ctx, cancel := context.WithTimeout(l.ctx, progressLimit)
	defer cancel()
	info, err := l.client.Group(group).Info(ctx)
	if errors.Is(err, samsa.ErrUnknownGroup) { // it has neither members nor commits
		return nil
	}
	l.must(err)
	lags, err := handle.LagOf(ctx, l.client, info)
	l.require(err == nil, "lag", "LagOf %s: %v", group, err)
	return lags
}

// readFiles adds the file at f.path, or all files below it.
func (l *life) readFiles(s *snapshot, f file) {
	disk := l.cluster.Disk(f.broker)
	if names, err := disk.ReadDir(f.path); err == nil {
		if filepath.Dir(f.path) == "samsa" {
			f.dir = filepath.Base(f.path)
		}
		for _, name := range names {
			l.readFiles(s, file{broker: f.broker, dir: f.dir, path: filepath.Join(f.path, name)})
		}
		return
	}
	data, err := readFile(disk, f.path)
	if errors.Is(err, fs.ErrNotExist) { // deleted meanwhile
		return
	}
	l.must(err)
	f.size = len(data)
	l.update(func() { f.records = l.marked(data) })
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
	if errors.Is(err, io.EOF) { // truncated meanwhile
		err = nil
	}
	return data[:n], err
}

// learn updates the model with the facts that only a snapshot reveals.
func (m *model) learn(s *snapshot) {
	for _, r := range m.records {
		if len(s.letters[r]) > 0 {
			r.hasLetter, r.letterRemoved = true, time.Time{}
			r.fate, r.sentBack = dead, false
		}
		if r.outcome == accepted && !s.readable[r] && r.missingSince.IsZero() {
			r.missingSince = s.ended
		}
		if s.cleaned && !s.degraded && r.compactedBy.IsZero() && s.began.Sub(r.bornMax) > r.topic.maxLag() {
			r.compactedBy = s.ended
		}
	}
}
