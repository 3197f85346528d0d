package users

import (
	"context"
	"crypto/x509"
	"errors"
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/pki"
	"skep/store"
	"skep/store/custody"
	"skep/store/errkind"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/volumes"
)

// Users reach the API with client certificates that the swarm signs. The authority that signs them is created with
// the first user, and is stored as a secret that Skep keeps for itself (package custody). This file creates that
// authority and issues the certificates.

const (
	// authoritySecret is the name of the secret with the authority's certificate and key. As a secret it is encrypted
	// and on every manager, and an admin can issue certificates without holding the key.
	authoritySecret = custody.UsersAuthority
	// maxTries limits the attempts of update.
	maxTries = 20
)

// Swarm is the node's membership.
type Swarm interface {
	Store(ctx context.Context) (store.Proposer, error)
	// Replica may be behind. Only a manager has one.
	Replica() (*store.Snapshot, error)
}

// update applies a plan to the swarm's current state, and returns the state that has it. The plan
// is made again after a conflict.
func update(ctx context.Context, s Swarm, plan func(*store.Tx) error) (*store.Snapshot, error) {
	p, err := s.Store(ctx)
	if err != nil {
		return nil, err
	}
	for range maxTries {
		tx := store.Begin(p.Snapshot())
		if err = plan(tx); err != nil || tx.Empty() {
			return tx.Base(), err
		}
		if _, err = p.Propose(ctx, tx); !errors.Is(err, store.ErrSequence) {
			return p.Snapshot(), err
		}
	}
	return nil, errkind.Errorf(errdefs.ErrUnavailable, "cannot store the swarm's users because of concurrent changes: try again")
}

// authorityIn returns the secret with the swarm's authority, or nil.
func authorityIn(s *store.Snapshot) *object.Secret {
	if o := volumes.SecretNamed(s, authoritySecret); o != nil && custody.IsKept(o) {
		return o
	}
	return nil
}

// sharedAuthority is like [authorityIn], but returns nil unless the swarm tells its nodes to trust that authority.
// Otherwise only those trust it whose node files name it.
func sharedAuthority(s *store.Snapshot) *object.Secret {
	o, access := authorityIn(s), s.Cluster().Access
	isShared := o != nil && access != nil && access.Authority == o.ID
	if isShared {
		return o
	}
	return nil
}

// ensureAuthority returns the secret with the swarm's authority, which it creates if there is none.
func ensureAuthority(tx *store.Tx) (*object.Secret, error) {
	if o := authorityIn(tx.Base()); o != nil {
		return o, nil
	}
	if volumes.SecretNamed(tx.Base(), authoritySecret) != nil {
		return nil, errkind.Errorf(errdefs.ErrConflict, "the secret name %s is reserved for Skep, but a secret with that name already exists: remove that secret", authoritySecret)
	}
	root, err := pki.NewAuthority(api.UsersAuthorityName, x509.ExtKeyUsageClientAuth, time.Now())
	if err != nil {
		return nil, err
	}
	spec := swarm.SecretSpec{Annotations: swarm.Annotations{Name: authoritySecret, Labels: custody.KeptLabels()}}
	spec.Data, err = root.Bundle()
	secret := &object.Secret{Secret: swarm.Secret{ID: ident.NewID(), Spec: spec}}
	tx.Create(secret)
	return secret, err
}

// issue replies with a new certificate and its key.
func (l *List) issue(w http.ResponseWriter, r *http.Request, s Swarm) error {
	req, err := api.Decode[api.NewUser](r)
	if err != nil {
		return err
	}
	admin.NameObject(r.Context(), req.User+" as "+api.UserCertificate{Role: req.Role, Exec: req.Exec}.Rights())
	role, err := admin.ParseRole(req.Role)
	isValidName := req.User != "" && len(req.User) <= 64
	isValidRequest := isValidName && req.Expiry > 0
	if err != nil || !isValidRequest {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "expected a user name of at most 64 characters, a role and an expiry time")
	}
	if req.Exec && role != admin.Operator {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "the exec permission can only be granted to a user with the operator role")
	}
	var made api.IssuedCertificate
	_, err = update(r.Context(), s, func(tx *store.Tx) (err error) {
		made, err = planUser(tx, req, time.Now())
		return err
	})
	if err != nil {
		return err
	}
	if err = l.add(made.Certificate, time.Now()); err != nil {
		l.logger.WarnContext(r.Context(), "could not save the list of users", "err", err)
	}
	return api.Reply(w, made)
}

// planUser signs a certificate, and adds it to the list in the swarm's state.
func planUser(tx *store.Tx, req api.NewUser, now time.Time) (made api.IssuedCertificate, err error) {
	secret, err := ensureAuthority(tx)
	if err != nil {
		return made, err
	}
	root, err := pki.ParseAuthority(secret.Spec.Data)
	if err != nil {
		return made, err
	}
	var grants []string
	if req.Exec {
		grants = []string{admin.ExecUnit}
	}
	issued := nextDate(tx.Base().Cluster(), req.User, now)
	if made.Cert, made.Key, err = root.Operator(req.User, req.Role, issued, req.Expiry-issued.Sub(now), grants...); err != nil {
		return made, err
	}
	if made.Certificate, err = api.ParseUserCertificate(made.Cert); err != nil {
		return made, err
	}
	if c := takeOver(tx.Base(), holdings{listed: []api.UserCertificate{made.Certificate}}, now); c != nil {
		tx.Update(c)
	}
	return made, nil
}
