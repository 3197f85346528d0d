package users

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/config"
	"skep/pki"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// Before a user's certificate is of any use, the nodes must trust the authority that signed it, listen on TCP, and
// have certificates that the user's client trusts. These settings are the swarm's access ([object.Access]). "skep
// credentials" sets them through the routes in this file, and the leader passes them on to the nodes.

// maxAccessList limits each list of the swarm's access.
const maxAccessList = 256

// Routes returns the routes that prepare the nodes for the users whom the swarm signs.
func (a *Access) Routes(s RevokingSwarm) []api.Route {
	return []api.Route{
		{Pattern: "POST " + api.AccessPath, Role: admin.Admin, Audited: true, Callers: api.ClientCallers, Handle: func(w http.ResponseWriter, r *http.Request) error {
			return a.share(w, r, s)
		}},
		{Pattern: "POST " + api.AuthorityPath, Role: admin.Admin, Audited: true, Callers: api.ClientCallers, Handle: func(w http.ResponseWriter, r *http.Request) error {
			return a.showAuthority(w, r, s)
		}},
	}
}

// share stores the swarm's access, and returns when the nodes that answer have it.
func (a *Access) share(w http.ResponseWriter, r *http.Request, s RevokingSwarm) error {
	req, err := api.Decode[api.AccessRequest](r)
	if err != nil {
		return err
	}
	var reply api.AccessReply
	state, err := update(r.Context(), s, func(tx *store.Tx) (err error) {
		reply, err = planAccess(tx, req)
		return err
	})
	if err != nil {
		return err
	}
	if reply.Shared {
		ctx := context.WithoutCancel(r.Context())
		a.await(ctx, time.Now(), patience)
		a.cfg.Revoked.spread(ctx, s, state) // each node asks for its view then
	}
	if a.cfg.Public != nil {
		reply.Public = a.cfg.Public(r.Context())
	}
	return api.Reply(w, reply)
}

// planAccess adds the changes for a request to a transaction, and returns the swarm's access. Without req.Create it
// only reads. reply.Shared is false if the swarm does not pass the access on to its nodes.
func planAccess(tx *store.Tx, req api.AccessRequest) (reply api.AccessReply, err error) {
	s := tx.Base()
	c := object.Copy(s.Cluster())
	secret := authorityIn(s)
	// The swarm has signed users, but the settings that their clients rely on are only in node files.
	reply.Orphaned = secret != nil && c.Access == nil
	isPossible := !s.Rehearsal()
	switch {
	case req.Create && isPossible:
		if secret, err = ensureAuthority(tx); err != nil {
			return reply, err
		}
		if c.Access, err = withRequest(c.Access, secret, req); err != nil {
			return reply, err
		}
		tx.Update(c)
	case !isPossible || reply.Orphaned:
		return reply, nil
	case c.Access == nil: // there are no users yet
		return api.AccessReply{Shared: true}, nil
	default: // the access exists, and is only read
		secret = sharedAuthority(s)
	}
	reply.Shared = true
	reply.Authority, reply.ClientCAs = certificateOf(secret), c.Access.ClientCAs
	reply.ServerCA, reply.Hosts, reply.Port = string(c.Access.ServerCA), c.Access.Hosts, c.Access.Port
	return reply, nil
}

// withRequest merges a request into old, the swarm's stored access, and validates the result. secret has the
// authority that signs users. old may be nil.
func withRequest(old *object.Access, secret *object.Secret, req api.AccessRequest) (*object.Access, error) {
	a := &object.Access{ServerCA: []byte(req.ServerCA), ClientCAs: foreignTo(req.ClientCAs)}
	// The stored settings are kept, unless they belong to another secret. An admin has then removed the
	// authority to start again after keys were lost, so only the request counts.
	wasRemoved := old != nil && old.Authority != "" && old.Authority != secret.ID
	if old != nil && !wasRemoved {
		a = old
	}
	a.Authority = secret.ID
	a.Proofs = req.Proofs
	a.Hosts = config.Union(a.Hosts, req.Hosts...)
	if a.Port == "" {
		a.Port = req.Port
	}
	if _, err := pki.ParseAuthority(a.ServerCA); err != nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "invalid CA for the nodes' certificates: %v", err)
	}
	if port, err := strconv.ParseUint(a.Port, 10, 16); err != nil || port == 0 {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "invalid port %.20q: want 1 to 65535", a.Port)
	}
	if max(len(a.Hosts), len(a.ClientCAs), len(a.Proofs)) > maxAccessList {
		return nil, errkind.Errorf(errdefs.ErrResourceExhausted, "the swarm stores at most %d host names and CAs for user access", maxAccessList)
	}
	// One name that no certificate can have would fail every handshake, on every manager.
	isInvalid := func(host string) bool {
		hasBadLength := host == "" || len(host) > 253
		return hasBadLength || strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' || r > '~' })
	}
	if i := slices.IndexFunc(a.Hosts, isInvalid); i >= 0 {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "invalid host %.100q: expected an IP address or an ASCII host name", a.Hosts[i])
	}
	return a, nil
}

// showAuthority replies with the certificate that a client is about to write into the node files.
func (a *Access) showAuthority(w http.ResponseWriter, r *http.Request, s Swarm) error {
	var secret *object.Secret
	_, err := update(r.Context(), s, func(tx *store.Tx) (err error) {
		file := a.file.Load()
		lacksProof := file == nil || len(file.Proof) == 0
		if tx.Base().Cluster().Access != nil && lacksProof {
			// Only an earlier client asks then. It would give the nodes new certificates, and end every context.
			return errkind.Errorf(errdefs.ErrFailedPrecondition, "this swarm stores its users in its own state, and your skep client is too old to add one: update it, or run the command on a manager")
		}
		secret, err = ensureAuthority(tx)
		return err
	})
	if err != nil {
		return err
	}
	return api.Reply(w, certificateOf(secret))
}
