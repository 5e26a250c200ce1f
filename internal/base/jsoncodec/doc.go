// Package jsoncodec adds to encoding/json what stored values need: an encoding that matches the
// decoding, an error for a value that would not survive the two, and an update that keeps the
// fields that another build has stored.
package jsoncodec
