package service

import (
	"errors"
	"io"
	"net"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestRecordOutlastsAnOutageOfItsDecoder(t *testing.T) {
	for name, tt := range map[string]struct {
		failure error
		handled bool
	}{
		"Later":             {handle.Later(time.Second, errors.New("the registry is down")), true},
		"closed connection": {&url.Error{Op: "Get", Err: io.EOF}, true},
		"failed read":       {&net.OpError{Op: "read", Err: io.ErrUnexpectedEOF}, true},
		"failed lookup":     {&net.DNSError{}, true},
		"truncated record":  {io.ErrUnexpectedEOF, false},
		"malformed URL":     {&url.Error{Op: "parse", Err: io.EOF}, false},
		"malformed address": {&net.ParseError{}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Setup(t)
			f := openFixture(t, Config{Client: c.Client()})
			framed, got, recovery := inbox, new(valueLog[string]), time.Now().Add(30*time.Second)
			framed.Codec.Encode = func(s string) ([]byte, error) { return []byte("\x00" + s), nil }
			framed.Codec.Decode = func(b []byte) (string, error) {
				if time.Now().Before(recovery) {
					return "", tt.failure
				}
				return string(b[1:]), nil
			}
			Handle(f.App, "index", framed, got.add)
			c.Go(t, f.Run)
			require.NoError(t, framed.Send(t.Context(), f.App, "tea"))
			c.Advance(t, 2*time.Minute)
			require.Equal(t, tt.handled, len(got.all()) == 1, name)
		})
	}
}
