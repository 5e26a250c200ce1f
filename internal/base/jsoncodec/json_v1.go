//go:build !goexperiment.jsonv2

package jsoncodec

import "encoding/json"

// isV2 says that encoding/json is built on encoding/json/v2, as it is without GOEXPERIMENT=nojsonv2. It then
// parses tags differently, and calls more methods.
const isV2 = false

// This encoding/json has no other interfaces for JSON.
type (
	streamMarshaler   = json.Marshaler
	streamUnmarshaler = json.Unmarshaler
)
