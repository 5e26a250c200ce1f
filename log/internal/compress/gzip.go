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
	src     bytes.Reader
	z       gzip.Reader
	discard [4 << 10]byte
}

type gzipWriter struct {
	out appender
	z   *gzip.Writer
}

var (
	gzipReaders = sync.Pool{New: func() any { return new(gzipReader) }}
	gzipWriters = sync.Pool{New: func() any {
		w := new(gzipWriter)
		w.z = gzip.NewWriter(&w.out)
		return w
	}}
)

func DecodeGzip(dst, src []byte, limit int) ([]byte, error) {
	r := gzipReaders.Get().(*gzipReader)
	defer func() {
		r.src.Reset(nil)
		gzipReaders.Put(r)
	}()
	dst = grow(dst, GzipSize(src, limit)+1) // one more, for the end to be seen
	size, err := r.read(dst[:cap(dst)], src, limit)
	if err == nil && size > cap(dst) { // the data has several members
		dst = grow(dst, size+1)
		size, err = r.read(dst[:cap(dst)], src, limit)
	}
	if err != nil {
		return nil, err
	}
	return dst[:size], nil
}

// read decompresses src into dst, and returns the size of the whole content. Bytes that do not fit
// are only counted, so that no memory is allocated for data that turns out to be above the limit.
func (r *gzipReader) read(dst, src []byte, limit int) (size int, err error) {
	r.src.Reset(src)
	if err := r.z.Reset(&r.src); err != nil {
		return 0, unexpected(err)
	}
	for {
		into := r.discard[:]
		if size < len(dst) {
			into = dst[size:]
		}
		n, err := r.z.Read(into)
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

// GzipSize is the size that the last four bytes claim, as far as deflate can
// compress: that is 1,032 times at best.
func GzipSize(src []byte, limit int) int {
	if len(src) < 4 {
		return 0
	}
	claim := uint64(binary.LittleEndian.Uint32(src[len(src)-4:]))
	return int(min(claim, uint64(len(src))*1032, uint64(limit)))
}

func EncodeGzip(dst, src []byte) ([]byte, error) {
	w := gzipWriters.Get().(*gzipWriter)
	w.out.b = dst
	w.z.Reset(&w.out)
	_, err := w.z.Write(src)
	err = errors.Join(err, w.z.Close())
	dst, w.out.b = w.out.b, nil
	gzipWriters.Put(w)
	return dst, err
}

// unexpected returns err, but for the end of the data where more must follow.
func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
