package sasl

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBearerMessageIsParsedOrRejected(t *testing.T) {
	for msg, want := range map[string][2]string{
		"n,,\x01auth=Bearer abc.def-1\x01\x01":                              {"", "abc.def-1"},
		"y,a=shop,\x01host=b.example\x01port=9092\x01auth=bearer x\x01\x01": {"shop", "x"},
		"n,a=a=2Cb=3D,\x01auth=Bearer x==\x01key=value\x01\x01":             {"a,b=", "x=="},
		"": {}, "n,,": {}, "n,,\x01\x01": {}, "n,,\x01auth=Bearer \x01\x01": {}, "n,,\x01auth=Basic x\x01\x01": {}, "n,,\x01auth=Bearer x\x01": {},
		"p=tls-unique,,\x01auth=Bearer x\x01\x01": {}, "n\x01auth=Bearer x\x01\x01": {}, "n,shop,\x01auth=Bearer x\x01\x01": {}, "n,a=,\x01auth=Bearer x\x01\x01": {},
		"n,,\x01auth=Bearer x\x01auth=Bearer y\x01\x01": {},
	} {
		user, token, err := parseBearer(msg)
		require.Equal(t, want, [2]string{user, token}, "%q", msg)
		require.Equal(t, want[1] == "", err != nil, "%q", msg)
	}
}
