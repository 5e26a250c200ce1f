package cluster

// Released versions of transport/kafka use these names. See [Of].

// Behind is the former name of [ClientInternals].
//
// Deprecated: Use [ClientInternals].
type Behind = ClientInternals

// NotOwn is the former name of [CheckNotInternal].
//
// Deprecated: Use [CheckNotInternal].
func NotOwn(name string) error { return CheckNotInternal(name) }

// Listens is the former name of [Router.RegisterListener].
//
// Deprecated: Use [Router.RegisterListener].
func (r *Router) Listens() (unregister func()) { return r.RegisterListener() }
