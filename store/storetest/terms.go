package storetest

// risingTerms is a disk that reports a term which is stored over a later one.
type risingTerms struct {
	*Disk
	trace *Trace
	name  string
}

// SetUint64 implements raft.StableStore.
func (d risingTerms) SetUint64(key []byte, value uint64) error {
	if string(key) != "CurrentTerm" {
		return d.Disk.SetUint64(key, value)
	}
	var before uint64
	d.set(func() { before, d.term = d.term, value })
	if value < before {
		d.trace.Violate("%s stores term %d after %d", d.name, value, before)
	}
	return d.Disk.SetUint64(key, value)
}
