//go:build !linux && !darwin

package tcp

import "net"

// limitUnsent does nothing on this system, where TCP_NOTSENT_LOWAT is not available.
func limitUnsent(net.Conn) {}
