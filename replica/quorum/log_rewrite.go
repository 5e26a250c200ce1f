package quorum

import (
	"errors"
	"io/fs"
	"math"
	"path/filepath"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A damaged log is rewritten from the entries in memory, including the uncommitted ones, which the
// voter has acknowledged. A log has several files, so that takes three steps:
//
//  1. Write all entries to the file "log-rewrite.snap". From now on, it stands for the log.
//  2. Quarantine the old segments, write a new log, and then delete the old segments.
//  3. Delete the file. The log must not change before that is durable.
//
// After a crash, openStorage repeats steps 2 and 3. An earlier release must not trust the log in
// between, so the file has the suffix and magic number of a snapshot, and version 2, which such a
// release rejects. It is written by [log.WriteFile], with this payload:
//
//	start    int64, the index of the first entry
//	entries  count, then for each: term int64, type 1 byte, data as length + 1 and bytes
const (
	logImageFileName = "log-rewrite" + snapshotSuffix
	logImageVersion  = 2
)

// A logImage is the whole content of a log.
type logImage struct {
	start   uint64
	entries []*pb.Entry
}

func (im logImage) encode() []byte {
	var w wire.Writer
	w.Int64(int64(im.start))
	w.Count(len(im.entries))
	for _, e := range im.entries {
		w.Int64(int64(e.GetTerm()))
		w.Uint8(uint8(e.GetType()))
		w.Blob(e.GetData())
	}
	return w.Bytes()
}

func decodeLogImage(b []byte) (logImage, error) {
	r := wire.NewReader(b)
	im := logImage{start: uint64(r.Int64())}
	for i := range r.Count(math.MaxInt32, 8+1+1) {
		im.entries = append(im.entries, &pb.Entry{
			Index: new(im.start + uint64(i)), Term: new(uint64(r.Int64())), Type: pb.EntryType(r.Uint8()).Enum(), Data: r.Blob(2 * maxEntryBytes),
		})
	}
	if err := r.Done(); err != nil {
		return logImage{}, errors.Join(log.ErrCorrupt, err)
	}
	return im, nil
}

// logImage returns the content that the log must have.
func (s *storage) logImage() logImage {
	im := logImage{uint64(s.log.Start()), s.entries}
	if base := s.lastCompactedEntry; im.start == base.index { // only the term of that entry is ever read
		im.entries = append([]*pb.Entry{{Index: &base.index, Term: &base.term}}, s.entries...)
	}
	return im
}

// rewriteLog replaces the log's files with the entries in memory. If it fails after step 1 may have
// taken effect, s.logRewritePending is set.
func (s *storage) rewriteLog() error {
	im := s.logImage()
	if err := log.WriteFile(s.fs, s.logImagePath(), snapshotMagic, logImageVersion, im.encode()); err != nil {
		if _, err := s.readLogImage(); !errors.Is(err, fs.ErrNotExist) {
			s.logRewritePending = true
		}
		return err
	}
	s.logRewritePending = true
	_ = s.log.Close() // its files are obsolete
	l, err := s.replaceLog(im)
	if err == nil {
		s.log, s.logRewritePending = l, false
	}
	return err
}

// checkWritable returns an error unless the log may be changed. It retries a pending rewrite.
func (s *storage) checkWritable() error {
	if s.err != nil || !s.logRewritePending {
		return s.err
	}
	return s.failUnlessTransient(s.rewriteLog())
}

// resumeLogRewrite performs steps 2 and 3 if an earlier process has not completed them.
func (s *storage) resumeLogRewrite() error {
	im, err := s.readLogImage()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, log.ErrCorrupt):
		return &CorruptError{Reason: logImageFileName, Err: err}
	case err != nil:
		return err
	}
	l, err := s.replaceLog(im)
	if err != nil {
		return err
	}
	return l.Close()
}

// replaceLog performs steps 2 and 3, and returns the new log. The old one must be closed.
func (s *storage) replaceLog(im logImage) (*log.Log, error) {
	if err := log.MakeDir(s.fs, s.logDir()); err != nil {
		return nil, err
	}
	if err := log.SetAside(s.fs, s.logDir()); err != nil {
		return nil, err
	}
	l, _, err := log.Open(s.fs, s.logDir(), s.logConfig)
	if err != nil {
		return nil, err
	}
	if err = s.fillLog(l, im); err == nil {
		_, err = log.DropAside(s.fs, s.logDir())
	}
	if err == nil {
		err = removeFiles(s.fs, s.dir, func(name string) bool { return name == logImageFileName })
	}
	if err != nil {
		_ = l.Close() // report the original error
		return nil, err
	}
	return l, nil
}

// fillLog durably writes im to a new log.
func (s *storage) fillLog(l *log.Log, im logImage) error {
	if err := l.Reset(log.Offset(im.start)); err != nil {
		return err
	}
	for _, e := range im.entries {
		if err := s.writeEntry(l, e); err != nil {
			return err
		}
	}
	if _, err := l.Flush(); err != nil {
		return err
	}
	return l.Checkpoint()
}

func (s *storage) logImagePath() string { return filepath.Join(s.dir, logImageFileName) }

func (s *storage) readLogImage() (logImage, error) {
	b, err := log.ReadFile(s.fs, s.logImagePath(), snapshotMagic, logImageVersion)
	if err != nil {
		return logImage{}, err
	}
	return decodeLogImage(b)
}
