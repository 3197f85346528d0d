package store

import "skep/store/object"

// Grows reports whether a command asks for more than the state s has: a new service,
// secret, config, network or record of the pool, or more replicas. A command that cannot be decoded does not.
func Grows(s *Snapshot, command []byte) bool {
	c, err := parse(command)
	if err != nil {
		return false
	}
	for _, ch := range c.Changes {
		k, known := kindByName[ch.Kind]
		switch {
		case ch.Op == opCreate && known && k.countsAsGrowth():
			return true
		case ch.Op == opUpdate && ch.Kind == object.KindService:
			o, _ := ch.decode() // nil if it cannot be decoded
			if next, ok := o.(*object.Service); ok && scalesUp(s, next) {
				return true
			}
		}
	}
	return false
}

func scalesUp(s *Snapshot, next *object.Service) bool {
	was, ok := s.Services.Get(next.ID)
	return ok && replicasOf(next) > replicasOf(was)
}

func replicasOf(s *object.Service) uint64 {
	if r := s.Spec.Mode.Replicated; r != nil && r.Replicas != nil {
		return *r.Replicas
	}
	return 0
}
