package httpapi

// Listed returns list, or an empty list that is [] in JSON.
func Listed[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// OrEmpty returns m, or an empty map that is {} in JSON.
func OrEmpty[M ~map[K]V, K comparable, V any](m M) M {
	if m == nil {
		return M{}
	}
	return m
}
