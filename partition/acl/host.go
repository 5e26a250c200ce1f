package acl

import "net/netip"

// parseHost returns the addresses that the host of an entry stands for. The result is not valid if host is
// neither an address nor a network. Hosts are compared as addresses, because Java and Go spell IPv6 differently.
func parseHost(host string) netip.Prefix {
	if addr, ok := parseAddr(host); ok {
		return netip.PrefixFrom(addr, addr.BitLen())
	}
	network, _ := netip.ParsePrefix(host) // zero after an error
	return network
}

func parseAddr(s string) (netip.Addr, bool) {
	addr, err := netip.ParseAddr(s)
	return addr.Unmap().WithZone(""), err == nil
}

// coversHost reports whether r applies to a caller's host. An unknown host could be any, so it is covered by
// every entry that denies.
func (r *rule) coversHost(host string) bool {
	switch {
	case r.Host == Wildcard:
		return true
	case host == "":
		return r.Deny
	case !r.network.IsValid():
		return r.Host == host
	}
	addr, ok := parseAddr(host)
	if !ok {
		return r.Deny
	}
	return r.network.Contains(addr)
}
