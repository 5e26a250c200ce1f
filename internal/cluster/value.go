package cluster

// Value returns the client's only value of type T, which starts as the zero value and lasts as long as the client.
// It lets a package keep state for each client without a global map. T should be unexported, and must be safe for
// concurrent use.
func (r *Router) Value[T any]() *T {
	key := (*T)(nil)
	v, ok := r.values.Load(key)
	if !ok {
		v, _ = r.values.LoadOrStore(key, new(T))
	}
	return v.(*T)
}
