package users

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"skep/admin"
)

// A node that leaves its swarm shuts the swarm's users out, because it would never learn of a revocation. If its node
// file admits nobody, a machine without a shell could then not even be told to join again. The admin who has made it
// leave over the network therefore stays its only user, the caretaker, until it is in a swarm again.

// leaveTime is how long after the request a node's leaving is still attributed to its sender.
const leaveTime = 2 * time.Minute

// caretaker is that admin, with the settings by which the node admits them.
type caretaker struct {
	Name string
	View View
}

// leaver is the admin who has last asked the node to leave, and the name by which they reached it.
type leaver struct {
	Name, Host string
	At         time.Time
}

// noteLeaver saves the leaver before the node leaves, because it may lose power right afterwards.
func (a *Access) noteLeaver(r *http.Request, caller admin.Principal) {
	if routeOf(r) == "POST /swarm/leave" {
		l := &leaver{Name: caller.Name, Host: (&url.URL{Host: r.Host}).Hostname(), At: time.Now()}
		a.change(r.Context(), func(next *record) { next.Leaver = l })
	}
}

// wasRefused reports whether the request to leave is so old that it must have failed, given that the node is still in
// its swarm. l may be nil.
func (l *leaver) wasRefused() bool { return l != nil && time.Since(l.At).Abs() > leaveTime }

// caretakerOf returns the caretaker for a node that has just left the swarm of a view, or nil if it needs none.
func (a *Access) caretakerOf(old View, l *leaver) *caretaker {
	if l == nil || a.fileAdmitsUsers() {
		return nil
	}
	v := View{Authority: old.Authority, ClientCAs: old.ClientCAs, Hosts: old.Hosts, Port: old.Port, Cert: old.Cert, Key: old.Key}
	if old.ServerCA != "" {
		// A former manager must not keep the key with which it could pass for the others.
		v.Names = []string{l.Host}
		if v.certify([]byte(old.ServerCA), time.Now()) != nil {
			return nil
		}
	}
	return &caretaker{Name: l.Name, View: v}
}

func (a *Access) fileAdmitsUsers() bool {
	file := a.file.Load()
	return file != nil && len(file.ClientCAs) > 0
}

// checkCaretaker refuses everybody but the caretaker, if the node has one and no users of its own.
func (a *Access) checkCaretaker(route string, caller admin.Principal) error {
	switch c := a.current().Caretaker; {
	case c == nil || a.fileAdmitsUsers():
		return nil
	case caller.Name != c.Name || caller.Role != admin.Admin:
		return fmt.Errorf("this node has left its swarm, so only user %s has access until it joins a swarm", c.Name)
	case route == "POST /swarm/init":
		return errors.New("a new swarm would have no users, so nobody could reach this node. Give it credentials of its own first: " +
			"pass the output of 'skep credentials SWARM --host ADDRESS' to 'skep node-file apply --patch', and while that command waits for confirmation, run 'skep --context SWARM node-file confirm'")
	}
	return nil
}
