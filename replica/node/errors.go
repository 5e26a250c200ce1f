package node

import (
	"errors"
)

// ErrUnreachable is matched by an error from [Peers] if the other broker is certainly down, because
// no process is listening at its address.
var ErrUnreachable = errors.New("broker is unreachable")

// ErrSuperseded means that another process has registered with this broker's ID. Only one can hold
// the ID, so this one stops.
var ErrSuperseded = errors.New("another process registered under this broker's id; give each broker an ID of its own")

var (
	// errNotController means that the quorum has no known leader.
	errNotController    = errors.New("no controller is known")
	errResponseMismatch = errors.New("fetch answer does not fit the request")
)

// ErrUnknownKind is returned by [Node.Handle] for a message kind that it does not serve, such as
// one from a newer release.
var ErrUnknownKind = errors.New("the message has an unknown kind")
