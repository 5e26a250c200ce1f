package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"

	"github.com/minio/minio-go/v7"
)

// isNoSuchKey reports whether the server said that the object does not exist. minio makes up the same
// code for any 404 without an error document, which may come from a proxy that has lost its route.
func isNoSuchKey(err error) bool {
	resp := minio.ToErrorResponse(err)
	return resp.Code == minio.NoSuchKey && resp.XMLName.Local != ""
}

// isWrongRegion recognizes Amazon's responses to a request at the endpoint of another region, or with a signature for
// one. The response to a HEAD request has no code.
func isWrongRegion(resp minio.ErrorResponse) bool {
	codes := []string{"AuthorizationHeaderMalformed", "IllegalLocationConstraintException", "InvalidRegion"}
	return resp.StatusCode == http.StatusMovedPermanently || slices.Contains(codes, resp.Code) && resp.Region != ""
}

func (s *store) pathError(op, name string, err error) error {
	return &fs.PathError{Op: op, Path: "s3://" + s.bucket + "/" + s.prefix + name, Err: err}
}

// requestError describes a failed request. The result matches neither fs.ErrExist nor fs.ErrNotExist.
func (s *store) requestError(op, name string, err error) error {
	switch resp := minio.ToErrorResponse(err); {
	case isWrongRegion(resp) && s.region != "" && resp.Region != s.region:
		err = fmt.Errorf("the bucket is in the region %s, not %s: set region= in the URL or Config.Region, which override $AWS_REGION (%s: %w)",
			cmp.Or(resp.Region, "that its console shows"), s.region, resp.Code, err)
	case resp.StatusCode == http.StatusForbidden || resp.Code == "ExpiredToken" || resp.Code == "InvalidToken":
		s.creds.Expire() // they may have been rotated
		// Without s3:ListBucket, Amazon S3 also responds like this for a missing object.
		err = fmt.Errorf("%w: check the credentials, and that they allow s3:ListBucket, s3:GetObject, s3:PutObject and s3:DeleteObject (%s: %w)",
			fs.ErrPermission, resp.Code, err)
	case resp.StatusCode == http.StatusNotFound && resp.XMLName.Local == "":
		err = fmt.Errorf("%s responded with 404, but not as an S3 server: check the endpoint", s.client.EndpointURL())
	case resp.Code == minio.NoSuchBucket:
		err = fmt.Errorf("create the bucket, or check its name (%s: %w)", resp.Code, err)
	case resp.Code != "":
		err = fmt.Errorf("%s: %w", resp.Code, err)
	case errors.Is(err, http.ErrSchemeMismatch):
		err = fmt.Errorf("%w; for a server without TLS, begin the endpoint with http://", err)
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrExist): // about a file with credentials, not the object
		err = errors.New(err.Error())
	}
	return s.pathError(op, name, err)
}
