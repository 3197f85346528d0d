package store

import (
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// expectation is a transaction's condition on an object that it may not change.
type expectation struct {
	Kind object.Kind `cbor:"kind"`
	ID   string      `cbor:"id"`
	// Version is the version that the object must have. 0 means that nothing may
	// refer to the object.
	Version uint64 `cbor:"version,omitempty"`
}

// There makes the transaction depend on o: it fails if o has changed or is gone.
// Use it for objects that a changed object refers to.
func (tx *Tx) There(o object.Object) {
	tx.expect(expectation{o.Kind(), o.Key(), o.Metadata().Version.Index})
}

// Unused makes the transaction, which removes o, fail if a service or a
// standalone container refers to o: a network, a secret or a config.
func (tx *Tx) Unused(o object.Object) { tx.expect(expectation{o.Kind(), o.Key(), 0}) }

func (tx *Tx) expect(e expectation) {
	if !slices.Contains(tx.expects, e) {
		tx.expects = append(tx.expects, e)
	}
}

// check returns a [FatalError] for a kind of object that this program does not
// have.
func (e expectation) check() error {
	if kindByName[e.Kind] == nil {
		return &FatalError{fmt.Errorf("unknown kind %q", e.Kind)}
	}
	return nil
}

// expected returns ErrSequence if an expectation does not hold.
func (d *draft) expected(e expectation) error {
	if err := e.check(); err != nil {
		return err
	}
	o := d.Get(e.Kind, e.ID)
	switch {
	case e.Version == 0 && d.Refers(e.Kind, e.ID):
		return ErrSequence
	case e.Version == 0:
		return nil
	case o == nil:
		return &goneError{e.Kind, e.ID}
	case o.Metadata().Version.Index != e.Version:
		return ErrSequence
	}
	return nil
}

// Refers reports whether a service or a standalone container refers to an object.
func (s *Snapshot) Refers(kind object.Kind, id string) bool {
	for o := range s.Services.All() {
		if !o.PendingDelete && s.uses(o.Spec, kind, id) {
			return true
		}
	}
	if kind != object.KindNetwork {
		return false
	}
	for g := range s.StandaloneAttachments.All() {
		if g.Network.ID == id {
			return true
		}
	}
	return false
}

// uses reports whether a service with this spec refers to an object.
func (s *Snapshot) uses(spec swarm.ServiceSpec, kind object.Kind, id string) bool {
	c := spec.TaskTemplate.ContainerSpec
	switch kind {
	case object.KindNetwork:
		if n, ok := s.Networks.Get(id); ok && n.Spec.Ingress && spec.EndpointSpec != nil && slices.ContainsFunc(spec.EndpointSpec.Ports, object.InMesh) {
			return true
		}
		return slices.ContainsFunc(spec.TaskTemplate.Networks, func(t swarm.NetworkAttachmentConfig) bool { return t.Target == id })
	case object.KindSecret:
		return c != nil && slices.ContainsFunc(c.Secrets, func(r *swarm.SecretReference) bool { return r.SecretID == id })
	case object.KindConfig:
		return c != nil && slices.ContainsFunc(c.Configs, func(r *swarm.ConfigReference) bool { return r.ConfigID == id })
	default:
		return false
	}
}
