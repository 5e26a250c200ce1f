//go:build !unix

package busy

import "runtime"

// awaitNetworkPoll only yields, because pipes do not go through the network poller on these systems.
func awaitNetworkPoll() { runtime.Gosched() }
