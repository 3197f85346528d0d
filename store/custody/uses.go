package custody

import (
	"slices"

	"skep/store"
	"skep/store/httproute"
	"skep/store/httproute/dnsjob"
	"skep/store/object"
	"skep/store/volumes"
)

// How is the way in which a secret or a config is used.
type How string

// The ways.
const (
	Mount       How = "mount"   // a service's containers mount it
	Route       How = "route"   // a service's HTTP route has its certificate or its passwords from it
	Backups     How = "backups" // it describes a backup target
	Credentials How = "dns"     // it has the credentials for a job that changes DNS records
	Users       How = "users"   // it is [UsersAuthority]
)

// UsersAuthority is the name of the secret with which the swarm signs the certificates of users.
const UsersAuthority = "skep-users-authority"

// Use is one use of a secret or config.
type Use struct {
	How How
	// Service is nil if the swarm itself is the user.
	Service *object.Service
}

// Uses maps the ID of a secret or a config to its uses. One map serves both kinds, because IDs are unique across them.
type Uses map[string][]Use

// UsesIn returns all uses in a snapshot.
func UsesIn(s *store.Snapshot) Uses {
	all := Uses{}
	add := func(id string, u Use) {
		if !slices.Contains(all[id], u) {
			all[id] = append(all[id], u)
		}
	}
	for svc := range s.Services.All() {
		if c := svc.Spec.TaskTemplate.ContainerSpec; c != nil {
			for _, ref := range c.Secrets {
				add(ref.SecretID, Use{Mount, svc})
			}
			for _, ref := range c.Configs {
				add(ref.ConfigID, Use{Mount, svc})
			}
		}
		for _, id := range httproute.SecretsOf(s, svc) {
			add(id, Use{Route, svc})
		}
	}
	for o := range s.Secrets.All() {
		if volumes.IsTarget(s, o.Spec.Name) {
			add(o.ID, Use{How: Backups})
		}
		if o.Spec.Name == UsersAuthority && IsKept(o) {
			add(o.ID, Use{How: Users})
		}
		if dnsjob.Owns(o.Spec.Annotations) {
			add(o.ID, Use{How: Credentials})
		}
	}
	return all
}

// Services returns the services that use the object with an ID in any of the given ways, each once.
func (all Uses) Services(id string, ways ...How) (list []*object.Service) {
	for _, u := range all[id] {
		isAskedFor := u.Service != nil && slices.Contains(ways, u.How)
		if isAskedFor && !slices.Contains(list, u.Service) {
			list = append(list, u.Service)
		}
	}
	return list
}
