package compress

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
)

type gzipReader struct {
	src          bytes.Reader
	decompressor gzip.Reader
	discardBuf   [4 << 10]byte
}

type gzipWriter struct {
	out        appendWriter
	compressor *gzip.Writer
}

var (
	gzipReaders = sync.Pool{New: func() any { return new(gzipReader) }}
	gzipWriters = sync.Pool{New: func() any {
		w := new(gzipWriter)
		w.compressor = gzip.NewWriter(&w.out)
		return w
	}}
)

// DecodeGzip decompresses gzip data, which may have several members.
func DecodeGzip(dst, src []byte, limit int) ([]byte, error) {
	r := gzipReaders.Get().(*gzipReader)
	defer func() {
		r.src.Reset(nil)
		gzipReaders.Put(r)
	}()
	dst = ensureCap(dst, GzipSize(src, limit)+1) // the extra byte leaves space for the read that returns EOF
	size, err := r.decompressInto(dst[:cap(dst)], src, limit)
	if err == nil && size > cap(dst) { // the trailer understates the size of multi-member data
		dst = ensureCap(dst, size+1)
		size, err = r.decompressInto(dst[:cap(dst)], src, limit)
	}
	if err != nil {
		return nil, err
	}
	return dst[:size], nil
}

// decompressInto decompresses src into dst, and returns the size of the whole content. Bytes that
// do not fit are only counted, so that no memory is allocated for data that turns out to be above
// the limit.
func (r *gzipReader) decompressInto(dst, src []byte, limit int) (size int, err error) {
	r.src.Reset(src)
	if err := r.decompressor.Reset(&r.src); err != nil {
		return 0, eofAsUnexpected(err)
	}
	for {
		into := r.discardBuf[:]
		if size < len(dst) {
			into = dst[size:]
		}
		n, err := r.decompressor.Read(into)
		switch size += n; {
		case size > limit:
			return 0, ErrLimitExceeded
		case errors.Is(err, io.EOF):
			return size, nil
		case err != nil:
			return 0, err
		}
	}
}

// GzipSize returns the size declared in the trailer of src, capped at limit and at deflate's
// maximum ratio of 1,032 to 1. For multi-member data, it is the size of the last member only.
func GzipSize(src []byte, limit int) int {
	if len(src) < 4 {
		return 0
	}
	declared := uint64(binary.LittleEndian.Uint32(src[len(src)-4:]))
	return int(min(declared, uint64(len(src))*1032, uint64(limit)))
}

// EncodeGzip appends src to dst as one gzip member.
func EncodeGzip(dst, src []byte) ([]byte, error) {
	w := gzipWriters.Get().(*gzipWriter)
	w.out.b = dst
	w.compressor.Reset(&w.out)
	_, err := w.compressor.Write(src)
	err = errors.Join(err, w.compressor.Close())
	dst, w.out.b = w.out.b, nil
	gzipWriters.Put(w)
	return dst, err
}

// eofAsUnexpected converts io.EOF to io.ErrUnexpectedEOF.
func eofAsUnexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
