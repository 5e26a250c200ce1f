package s3

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/internal/objectname"
)

// New returns a store for the archive that cfg describes. It validates cfg and loads the credentials,
// but does not contact the server. The store needs no closing: idle connections expire.
//
// If the server refuses the credentials or lacks a permission, the store's errors match
// [fs.ErrPermission].
func New(cfg Config) (backup.Store, error) {
	if err := s3utils.CheckValidBucketName(cfg.Bucket); err != nil {
		return nil, fmt.Errorf("s3: invalid bucket %q: %w", cfg.Bucket, err)
	}
	prefix, prefixErr := cfg.keyPrefix()
	endpoint, endpointErr := cfg.endpointURL()
	if err := cmp.Or(prefixErr, endpointErr); err != nil {
		return nil, err
	}
	creds, err := cfg.credentials()
	if err != nil {
		return nil, err
	}
	region := cmp.Or(cfg.Region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	client, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds:      creds,
		Secure:     endpoint.Scheme == "https",
		Region:     region,
		Transport:  newTransport(cfg.TLS),
		MaxRetries: 2, // the second attempt follows a redirection to the bucket's region; callers retry the rest
	})
	if err != nil {
		return nil, fmt.Errorf("s3: %w", err)
	}
	name := url.URL{Scheme: "s3", Host: cfg.Bucket, Path: strings.TrimSuffix("/"+prefix, "/")}
	if endpoint.Host != amazonHost {
		name.RawQuery = "endpoint=" + strings.TrimPrefix(endpoint.String(), "https://")
	}
	return &store{client: client, creds: creds, bucket: cfg.Bucket, region: region, prefix: prefix, name: name.String()}, nil
}

type store struct {
	client *minio.Core
	creds  *credentials.Credentials
	bucket string
	region string // empty if the client asks the server
	prefix string // empty, or ends with a slash
	name   string

	versioned atomic.Bool // an object has had a version ID
}

func (s *store) String() string { return s.name }

// Amazon S3 responds with 409 Conflict if a conditional write overlaps another change of its key. That
// says nothing about whether the key exists, so the write is repeated.
const (
	conflictAttempts = 5
	conflictBackoff  = 20 * time.Millisecond
)

func (s *store) Create(ctx context.Context, name string, data []byte) error {
	if err := cmp.Or(objectname.Check(name), ctx.Err()); err != nil {
		return err
	}
	// Every server verifies Content-MD5, and buckets with Object Lock require a checksum. Signing the
	// payload too would hash it a second time.
	sum := md5.Sum(data)
	opts := minio.PutObjectOptions{DisableContentSha256: true}
	opts.SetMatchETagExcept("*")
	for attempt := 1; ; attempt++ {
		body := &uploadBody{data: data}
		info, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, body, int64(len(data)), base64.StdEncoding.EncodeToString(sum[:]), "", opts)
		body.release()
		switch status := minio.ToErrorResponse(err).StatusCode; {
		case err == nil:
			s.recordVersion(info.VersionID)
			return nil
		case status == http.StatusPreconditionFailed:
			return s.pathError("create", name, fs.ErrExist)
		case status == http.StatusNotImplemented, minio.ToErrorResponse(err).Code == "NotImplemented":
			return s.pathError("create", name, fmt.Errorf("the server does not implement conditional writes (%w: %w)", errors.ErrUnsupported, err))
		case status != http.StatusConflict || attempt == conflictAttempts:
			return s.requestError("create", name, err)
		}
		if !sleep.For(ctx, conflictBackoff<<attempt) {
			return ctx.Err()
		}
	}
}

func (s *store) Read(ctx context.Context, name string, offset int64, buf []byte) (int, error) {
	if err := cmp.Or(objectname.Check(name), ctx.Err()); err != nil {
		return 0, err
	}
	var opts minio.GetObjectOptions
	if offset < 0 || opts.SetRange(offset, offset+int64(max(len(buf), 1))-1) != nil { // a range cannot be empty
		return 0, s.pathError("read", name, fs.ErrInvalid)
	}
	body, info, header, err := s.client.GetObject(ctx, s.bucket, s.prefix+name, opts)
	switch {
	case isNoSuchKey(err):
		return 0, s.pathError("read", name, fs.ErrNotExist)
	case minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return 0, nil // the object ends at or before offset
	case err != nil:
		return 0, s.requestError("read", name, err)
	}
	defer body.Close()
	s.recordVersion(info.VersionID)
	if offset > 0 && !strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", offset)) {
		return 0, s.pathError("read", name, errors.New("the server ignored the requested range"))
	}
	// io.ReadFull would return the same error for a short object as for a broken connection.
	n := 0
	for n < len(buf) && err == nil {
		var more int
		more, err = body.Read(buf[n:])
		n += more
	}
	if err != nil && err != io.EOF {
		return n, s.requestError("read", name, err)
	}
	return n, nil
}

func (s *store) List(ctx context.Context, dir, after string) iter.Seq2[backup.Object, error] {
	return func(yield func(backup.Object, error) bool) {
		if err := objectname.CheckDir(dir); err != nil {
			yield(backup.Object{}, err)
			return
		}
		opts := minio.ListObjectsOptions{Prefix: s.prefix + dir + "/", FetchOwner: new(false)}
		// Servers disagree about a start outside the prefix.
		if strings.HasPrefix(after, dir+"/") && objectname.Check(after) == nil {
			opts.StartAfter = s.prefix + after
		}
		previous := ""
		for info := range s.client.ListObjectsIter(ctx, s.bucket, opts) {
			name := strings.TrimPrefix(info.Key, s.prefix)
			switch {
			case info.Err != nil:
				yield(backup.Object{}, s.requestError("list", dir, info.Err))
				return
			case objectname.Check(name) != nil || name <= after:
				continue
			case name <= previous:
				yield(backup.Object{}, s.pathError("list", dir, fmt.Errorf("the server does not list keys in order: %w", errors.ErrUnsupported)))
				return
			case !yield(backup.Object{Name: name, Size: info.Size}, nil):
				return
			}
			previous = name
		}
		if err := ctx.Err(); err != nil { // minio ends a canceled listing as if it were complete
			yield(backup.Object{}, err)
		}
	}
}

func (s *store) Delete(ctx context.Context, name string) error {
	if err := cmp.Or(objectname.Check(name), ctx.Err()); err != nil {
		return err
	}
	if err := s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}); err != nil && !isNoSuchKey(err) {
		return s.requestError("delete", name, err)
	}
	return nil
}
