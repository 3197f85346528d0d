package users

import (
	"errors"
	"fmt"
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
	name, host string
	at         time.Time
}

func (a *Access) noteLeaver(route string, caller admin.Principal, host string) {
	if route == "POST /swarm/leave" {
		a.set(func(s *accessState) {
			s.leaver = leaver{name: caller.Name, host: (&url.URL{Host: host}).Hostname(), at: time.Now()}
		})
	}
}

// caretakerOf returns the caretaker for a node that has just left the swarm of a view, or nil if it needs none.
func (a *Access) caretakerOf(old View) *caretaker {
	l := a.current().leaver
	if time.Since(l.at) > leaveTime || a.fileAdmitsUsers() {
		return nil
	}
	v := View{Authority: old.Authority, ClientCAs: old.ClientCAs, Hosts: old.Hosts, Port: old.Port, Cert: old.Cert, Key: old.Key}
	if old.ServerCA != "" {
		// A former manager must not keep the key with which it could pass for the others.
		v.Names = []string{l.host}
		if v.certify([]byte(old.ServerCA), time.Now()) != nil {
			return nil
		}
	}
	return &caretaker{Name: l.name, View: v}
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
		return fmt.Errorf("this node has left its swarm, and admits only %s until it joins one", c.Name)
	case route == "POST /swarm/init":
		return errors.New("a new swarm would have no users, so nobody could reach this node. Give it credentials of its own first: " +
			"send the output of skep credentials SWARM --host ADDRESS with skep node-file apply --patch, and meanwhile run skep --context SWARM node-file confirm")
	}
	return nil
}
