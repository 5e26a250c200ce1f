package s3_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/s3"
)

// The tests in this file script responses that SeaweedFS never gives.

func scriptedStore(t *testing.T, h http.HandlerFunc) backup.Store {
	return open(t, s3.Config{Endpoint: serve(t, h), Bucket: "bucket", Region: "us-east-1", AccessKey: "key", SecretKey: "secret"})
}

func writeError(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>scripted</Message></Error>", code)
}

func TestCreateRepeatsAfterConflict(t *testing.T) {
	for status, want := range map[int]error{http.StatusOK: nil, http.StatusPreconditionFailed: fs.ErrExist, http.StatusNotImplemented: errors.ErrUnsupported} {
		var requests atomic.Int32
		store := scriptedStore(t, func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); string(body) != "data" || r.Header.Get("If-None-Match") != "*" || r.Header.Get("Content-Md5") != "jXd/OF09/siBXSD3SWAm3A==" {
				t.Errorf("request with the body %q and the header %v", body, r.Header)
			}
			if requests.Add(1) == 1 {
				writeError(w, http.StatusConflict, "ConditionalRequestConflict")
				return
			}
			w.WriteHeader(status)
		})
		require.ErrorIs(t, store.Create(t.Context(), "points/1", []byte("data")), want)
	}
}

func TestCreateGivesUpAfterManyConflicts(t *testing.T) {
	store := scriptedStore(t, func(w http.ResponseWriter, _ *http.Request) {
		writeError(w, http.StatusConflict, "ConditionalRequestConflict")
	})
	err := store.Create(t.Context(), "points/1", nil)
	require.ErrorContains(t, err, "ConditionalRequestConflict")
	require.NotErrorIs(t, err, fs.ErrExist)
}

func TestErrorNamesTheRegionOfTheBucket(t *testing.T) {
	for status, code := range map[int]string{http.StatusMovedPermanently: "PermanentRedirect", http.StatusBadRequest: "AuthorizationHeaderMalformed"} {
		requireAllCallsFail(t, scriptedStore(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Amz-Bucket-Region", "eu-north-1")
			writeError(w, status, code)
		}), "the bucket is in the region eu-north-1, not us-east-1: set region=")
	}
}

func TestOtherWebServerDoesNotLookEmpty(t *testing.T) {
	requireAllCallsFail(t, scriptedStore(t, http.NotFound), "check the endpoint")
	requireAllCallsFail(t, scriptedStore(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<html><body>Sign in</body></html>")
	}), "check the endpoint")
}

func TestReadRejectsTruncatedOrWrongRange(t *testing.T) {
	store := scriptedStore(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
		w.Header().Set("Content-Length", "10")
		fmt.Fprint(w, "01234")
	})
	_, err := store.Read(t.Context(), "data/1", 0, make([]byte, 10))
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	_, err = store.Read(t.Context(), "data/1", 2, make([]byte, 2))
	require.ErrorContains(t, err, "ignored the requested range")
}

func TestListRejectsUnorderedKeys(t *testing.T) {
	store := scriptedStore(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<ListBucketResult><Contents><Key>points/2</Key></Contents><Contents><Key>points/1</Key></Contents></ListBucketResult>")
	})
	_, err := list(t, store, "points")
	require.ErrorIs(t, err, errors.ErrUnsupported)
}

func TestCheckDeletionRequiresLifecycleRuleInVersionedBucket(t *testing.T) {
	const days = "<NoncurrentDays>7</NoncurrentDays>"
	rule := func(status, filter, expiration string) string {
		return fmt.Sprintf("<LifecycleConfiguration><Rule><Status>%s</Status><Filter>%s</Filter>"+
			"<NoncurrentVersionExpiration>%s</NoncurrentVersionExpiration></Rule></LifecycleConfiguration>", status, filter, expiration)
	}
	for name, tc := range map[string]struct {
		version    string
		status     int
		body, want string
	}{
		"unversioned":     {"", http.StatusForbidden, "AccessDenied", ""},
		"suspended":       {"null", http.StatusForbidden, "AccessDenied", ""},
		"no permission":   {"v1", http.StatusForbidden, "AccessDenied", "allow s3:GetLifecycleConfiguration"},
		"no rules":        {"v1", http.StatusNotFound, "NoSuchLifecycleConfiguration", "add one"},
		"rule":            {"v1", http.StatusOK, rule("Enabled", "", days), ""},
		"disabled":        {"v1", http.StatusOK, rule("Disabled", "", days), "add one"},
		"other prefix":    {"v1", http.StatusOK, rule("Enabled", "<Prefix>logs/</Prefix>", days), "add one"},
		"keeps a version": {"v1", http.StatusOK, rule("Enabled", "", days+"<NewerNoncurrentVersions>1</NewerNoncurrentVersions>"), "add one"},
	} {
		store := scriptedStore(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodPut:
				w.Header().Set("X-Amz-Version-Id", tc.version)
			case tc.status == http.StatusOK:
				fmt.Fprint(w, tc.body)
			default:
				writeError(w, tc.status, tc.body)
			}
		})
		require.NoError(t, store.Create(t.Context(), "data/a", []byte("data")))
		err := store.(backup.DeletionChecker).CheckDeletion(t.Context())
		if tc.want == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, tc.want, name)
		}
	}
}

func TestCreateRecognizesNotImplementedByItsCode(t *testing.T) {
	store := scriptedStore(t, func(w http.ResponseWriter, _ *http.Request) { writeError(w, http.StatusBadRequest, "NotImplemented") })
	require.ErrorIs(t, store.Create(t.Context(), "data/a", nil), errors.ErrUnsupported)
}
