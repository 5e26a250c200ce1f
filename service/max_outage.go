package service

import (
	"time"

	"github.com/samsalog/samsa/service/handle"
)

// MaxOutage sets how long a handler's records wait for an outage or a deploy to end. For that long, a record
// does not become a dead letter while no other record succeeds, or because it is well-formed but does not
// fit the handler's type. See [handle.Config.MaxOutage].
//
// In a [Process], each input and each timer has its own outages, whatever the others return.
func MaxOutage(d time.Duration) HandlerOption {
	return func(c *handle.Config) { c.MaxOutage = d }
}
