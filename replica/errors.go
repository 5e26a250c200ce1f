package replica

import "errors"

// ErrOldDirectory means that a broker's data directory lacks writes that the broker had synced and
// reported to the cluster.
var ErrOldDirectory = errors.New("the directory is an old copy")
