package httproute

import (
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/httpspec"
	"skep/store/object"
)

// Routes take certificates and passwords from secrets, and new data in such a secret applies at once. Invalid data would
// break a site without any change to its service, so this file checks the data before it is stored. It also finds the
// certificates that a change of the ACME authority would replace.

// CheckSecret returns an error if a route uses the named secret, and could not use the new data. deploy is the name of
// the stack whose deploy brings the data, or "". The hosts of that stack's routes are not compared with a new
// certificate, because the same deploy may change them.
func CheckSecret(s *store.Snapshot, name string, data []byte, deploy string, now time.Time) error {
	d := Draft{State: s, Secrets: map[string][]byte{name: data}}
	for svc := range s.Services.All() {
		routes := Routes(s, svc)
		if deploy != "" && svc.Spec.Labels[stackLabel] == deploy {
			for i := range routes {
				routes[i].Hosts, routes[i].Redirects = nil, nil
			}
		}
		if err := d.checkDrafted(svc.Spec.Annotations, routes, now); err != nil {
			return err
		}
	}
	return nil
}

// CheckSecrets refuses a whole deploy if a route could not use one of the secrets that it changes.
func (d Draft) CheckSecrets(now time.Time) error {
	for svc := range d.State.Services.All() {
		service, routes := svc.Spec.Annotations, Routes(d.State, svc)
		next, drafted := d.Services[svc.Spec.Name]
		if drafted && next == nil {
			continue // the deploy removes the service
		}
		if drafted {
			service = next.Spec.Annotations
			routes, _ = httpspec.Parse(service.Labels) // Draft.Check reports wrong labels
		}
		if err := d.checkDrafted(service, routes, now); err != nil {
			return err
		}
	}
	return nil
}

// checkDrafted validates each secret of a service's routes whose data the draft changes: the list of users for basic
// authentication, and the certificate with its key.
func (d Draft) checkDrafted(service swarm.Annotations, routes []httpspec.Route, now time.Time) (err error) {
	changes := func(name string) bool {
		_, before, _ := Draft{State: d.State}.secret(service, name)
		_, after, _ := d.secret(service, name)
		return name != "" && !slices.Equal(before, after)
	}
	for i := range routes {
		r := &routes[i]
		if changes(r.Auth) {
			_, err = d.Users(service, r)
		}
		if err == nil && changes(r.Secret) {
			err = d.checkPair(service, r, now)
		}
		if err != nil {
			return fmt.Errorf("service %s: %w", service.Name, err)
		}
	}
	return nil
}

// Replaced returns the hosts whose valid certificates the leader would replace if the swarm changed to the ACME
// authority with a directory URL.
func Replaced(s *store.Snapshot, directory string, now time.Time) (hosts []string) {
	live := func(c *object.Certificate) bool { return len(c.Chain) > 0 && c.NotAfter > now.UnixNano() }
	for _, n := range Wanted(s) {
		if c, ok := s.Certificates.Get(n.ID); ok && n.Mode == httpspec.Auto && live(c) && c.Directory != directory {
			hosts = append(hosts, n.Host)
		}
	}
	return hosts
}
