package overview

import (
	"time"

	"skep/store"
	"skep/store/object"
)

// Follower keeps the records of nodes, services and tasks that one client has. It makes
// them anew only for the nodes and services that a change concerns.
type Follower struct {
	seen  *store.Snapshot
	parts map[store.Key]part
}

type part struct {
	tables Tables
	until  time.Time // when they change by themselves; zero is never
}

// Index returns the index after which Follow needs the changes.
func (f *Follower) Index() uint64 {
	if f.seen == nil {
		return 0
	}
	return f.seen.Index
}

// Follow adds to out what has changed for the client, and returns the IDs of the services
// that it looked at. s has the snapshot of ch.
func (f *Follower) Follow(out Tables, s Swarm, ch store.Changes, now time.Time) (services []string) {
	if f.parts == nil {
		f.parts = map[store.Key]part{}
	}
	stale := keys{}
	for k, p := range f.parts {
		if ch.All || !p.until.IsZero() && now.After(p.until) {
			stale[k] = true
		}
	}
	stale.addChanges(f.seen, ch)
	for k := range stale {
		next := s.part(k, now)
		out.add(f.parts[k].tables, next.tables)
		if f.parts[k] = next; len(next.tables) == 0 {
			delete(f.parts, k)
		}
		if k.Kind == object.KindService {
			services = append(services, k.ID)
		}
	}
	f.seen = ch.Snapshot
	return services
}

// keys are those of parts.
type keys map[store.Key]bool

func (all keys) addTask(t *object.Task) {
	if t != nil {
		all[store.Key{Kind: object.KindService, ID: t.ServiceID}] = true
		all[store.Key{Kind: object.KindNode, ID: t.NodeID}] = true
	}
}

func (all keys) addChanges(before *store.Snapshot, ch store.Changes) {
	if ch.All {
		all.addEverything(ch.Snapshot)
	}
	for was, is := range ch.Tasks(before) {
		all.addTask(was)
		all.addTask(is)
	}
	for _, k := range ch.Keys {
		switch k.Kind {
		case object.KindService:
			all[k] = true
		case object.KindNode:
			all[k] = true
			for t := range ch.Snapshot.Tasks.By(store.ByNode, k.ID) {
				all.addTask(t)
			}
		default:
		}
	}
}

func (all keys) addEverything(s *store.Snapshot) {
	for n := range s.Nodes.All() {
		all[store.KeyOf(n)] = true
	}
	for o := range s.Services.All() {
		all[store.KeyOf(o)] = true
	}
	for id := range s.Tasks.Groups(store.ByService) {
		all[store.Key{Kind: object.KindService, ID: id}] = true
	}
}
