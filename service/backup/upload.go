package backup

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa/service/backup/internal/archive"
)

const (
	fetchBytes  = 1 << 20
	extentBytes = 3 << 20 // an extent ends with the fetch that reaches this size
	objectBytes = 5 << 20 // and so does an object
)

// objectPause spaces out the first uploads for a point of Run. In one burst, they would delay the fsyncs
// of a broker on the same disk.
const objectPause = 50 * time.Millisecond

// An uploader packs the extents for one point into objects, and stores these in the background.
type uploader struct {
	repository
	ctx     context.Context // ends when an upload fails
	uploads *errgroup.Group
	buffers chan []byte // of finished uploads

	object  archive.ObjectID // the object that is being filled
	buf     []byte
	started []archive.ObjectID
}

func newUploader(ctx context.Context, r repository, point uint64, buffers chan []byte) *uploader {
	u := &uploader{repository: r, buffers: buffers, object: archive.ObjectID{Point: point, Nonce: rand.Uint64()}}
	u.uploads, u.ctx = errgroup.WithContext(ctx)
	u.uploads.SetLimit(storeParallelism)
	return u
}

// add appends a batch to the open object.
func (u *uploader) add(batch []byte) {
	if need := len(u.buf) + len(batch); need > cap(u.buf) && need > fetchBytes && cap(u.buf) < objectBytes {
		var large []byte
		select {
		case large = <-u.buffers:
		default:
			large = make([]byte, 0, objectBytes+fetchBytes+fetchBytes/16)
		}
		u.buf = append(large, u.buf...)
	}
	u.buf = append(u.buf, batch...)
}

func (u *uploader) objectIsFull() bool { return len(u.buf) >= objectBytes }

// closeObject starts the upload of the open object. It blocks while too many are in flight.
func (u *uploader) closeObject() {
	if len(u.buf) == 0 {
		return
	}
	id, data := u.object, u.buf
	u.started, u.object.Nonce, u.buf = append(u.started, id), rand.Uint64(), nil
	u.uploads.Go(func() error {
		// The name is random, so only an attempt of this call can have taken it.
		if err := u.create(u.ctx, id.Name(), data); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		if cap(data) >= objectBytes && cap(data) < 2*objectBytes {
			select {
			case u.buffers <- data[:0]:
			default:
			}
		}
		return nil
	})
}

// finish returns once all extents are stored.
func (u *uploader) finish() error {
	u.closeObject()
	return u.uploads.Wait()
}

// discard deletes the uploads, which no point may name. Pruning would do that too, but a store that is
// full gets no further point and would never be pruned up to here.
func (u *uploader) discard(ctx context.Context) {
	_ = u.uploads.Wait() // the caller has an error already
	for _, id := range u.started {
		if ctx.Err() != nil || u.delete(ctx, id.Name()) != nil {
			break
		}
	}
	u.started = nil
}
