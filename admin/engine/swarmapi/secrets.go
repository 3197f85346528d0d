package swarmapi

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/volumeapi"
	"skep/store"
	"skep/store/custody"
	"skep/store/object"
)

func (a *API) secretRoutes() []admin.Route { return a.secretPayloads().routes() }

func (a *API) secretPayloads() payloads[*object.Secret, swarm.SecretSpec] {
	return payloads[*object.Secret, swarm.SecretSpec]{
		api: a, path: "/secrets", kind: "secret",
		table:  func(s *store.Snapshot) *store.Table[*object.Secret] { return s.Secrets },
		all:    func(s *store.Snapshot) []*object.Secret { return slices.Collect(s.Secrets.All()) },
		find:   func(s *store.Snapshot, ref string) (*object.Secret, error) { return s.Secrets.Find(ref) },
		stored: func(_ *store.Snapshot, o *object.Secret) object.Object { return o },
		spec:   func(o *object.Secret) *swarm.SecretSpec { return &o.Spec },
		common: func(s *swarm.SecretSpec) payloadSpec {
			return payloadSpec{&s.Annotations, s.Data, s.Templating, s.Driver}
		},
		validate: object.ValidateSecret,
		allow:    volumeapi.CheckSecret,
		create: func(id string, spec swarm.SecretSpec) *object.Secret {
			return &object.Secret{Secret: swarm.Secret{ID: id, Spec: spec}}
		},
		show:      func(o *object.Secret) any { return showSecret(o) },
		setData:   func(s *swarm.SecretSpec, data []byte) { s.Data = data },
		checkData: checkSecretData,
		checkNew:  checkNewSecret,
	}
}

// showSecret returns a secret as the API shows it: never with its data.
func showSecret(s *object.Secret) swarm.Secret {
	shown := s.Secret
	shown.Spec.Data = nil
	shown.Spec.Labels = httpapi.OrEmpty(custody.Shown(shown.Spec.Labels))
	return shown
}
