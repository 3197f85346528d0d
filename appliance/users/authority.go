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

const (
	// authoritySecret has the certificate and the key of the swarm's authority for users. In the swarm it
	// is sealed and on every manager, and nobody who has signed with it takes it along when they leave.
	authoritySecret = custody.UsersAuthority
	// custodyLevel is that of the first version that keeps such a secret from operators.
	custodyLevel = 4
	maxTries     = 20
)

// Swarm is the node's membership.
type Swarm interface {
	Store(ctx context.Context) (store.Proposer, error)
}

// authority returns the swarm's authority, which it creates if there is none.
func authority(ctx context.Context, s Swarm) (*pki.Root, error) {
	p, err := s.Store(ctx)
	if err != nil {
		return nil, err
	}
	for range maxTries {
		state := p.Snapshot()
		if o := volumes.SecretNamed(state, authoritySecret); o != nil {
			if !custody.IsKept(o) {
				return nil, errkind.Errorf(errdefs.ErrConflict, "Skep needs the name of secret %s, which somebody else has made: remove it", authoritySecret)
			}
			return pki.ParseAuthority(o.Spec.Data)
		}
		tx := store.Begin(state)
		if err = createAuthority(tx); err != nil {
			return nil, err
		}
		if _, err = p.Propose(ctx, tx); err != nil && !errors.Is(err, store.ErrSequence) {
			return nil, err
		}
	}
	return nil, errkind.Errorf(errdefs.ErrUnavailable, "the swarm changes too fast to store its authority: try again")
}

func createAuthority(tx *store.Tx) error {
	for n := range tx.Base().Nodes.All() {
		if n.Spec.Role == swarm.NodeRoleManager && object.FormatOf(&n.Description) < custodyLevel {
			return errkind.Errorf(errdefs.ErrFailedPrecondition, "manager %s runs an earlier version: update it first", n.Description.Hostname)
		}
	}
	root, err := pki.NewAuthority(api.UsersAuthorityName, x509.ExtKeyUsageClientAuth, time.Now())
	if err != nil {
		return err
	}
	spec := swarm.SecretSpec{Annotations: swarm.Annotations{Name: authoritySecret, Labels: custody.KeptLabels()}}
	spec.Data, err = root.Bundle()
	tx.Create(&object.Secret{Secret: swarm.Secret{ID: ident.NewID(), Spec: spec}})
	return err
}

// showAuthority replies with the certificate that nodes have to trust.
func showAuthority(w http.ResponseWriter, r *http.Request, s Swarm) error {
	root, err := authority(r.Context(), s)
	if err != nil {
		return err
	}
	return api.Reply(w, string(root.PEM()))
}

// issue replies with a new certificate and its key.
func (l *List) issue(w http.ResponseWriter, r *http.Request, s Swarm) error {
	req, err := api.Decode[api.NewUser](r)
	if err != nil {
		return err
	}
	admin.NameObject(r.Context(), req.User+" as "+req.Role)
	if _, err = admin.ParseRole(req.Role); err != nil || req.User == "" || len(req.User) > 64 || req.Expiry <= 0 {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "want a user of at most 64 characters, a role and an expiry")
	}
	root, err := authority(r.Context(), s)
	if err != nil {
		return err
	}
	var made api.IssuedCertificate
	if made.Cert, made.Key, err = root.Operator(req.User, req.Role, time.Now(), req.Expiry); err != nil {
		return err
	}
	if made.Certificate, err = api.ParseUserCertificate(made.Cert); err != nil {
		return err
	}
	if err = l.add(made.Certificate, time.Now()); err != nil {
		l.logger.WarnContext(r.Context(), "could not save the list of users", "err", err)
	}
	return api.Reply(w, made)
}
