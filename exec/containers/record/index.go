package record

// Live is a container of a running node. Each call returns a copy of its current values.
type Live interface {
	Record() Container
	Status() Status
}

// Index finds the node's containers, for settings that refer to another container.
type Index interface {
	// Find resolves an ID, a name or a unique prefix of an ID.
	Find(ref string) (Live, error)
	// All returns every container, the oldest first.
	All() []Live
}
