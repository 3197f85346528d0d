package swarmapi

import (
	"net/http"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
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
		allow:    a.CheckSecret,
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

// checkKeepsAccess refuses to remove the authority that has signed the sender's own certificate. On machines without a
// shell, nobody might be left to add a user.
func checkKeepsAccess(r *http.Request, o object.Object) error {
	secret, isSecret := o.(*object.Secret)
	isAuthority := isSecret && secret.Spec.Name == custody.UsersAuthority
	hasCertificate := r.TLS != nil && len(r.TLS.PeerCertificates) > 0
	if !isAuthority || !hasCertificate || r.TLS.PeerCertificates[0].Issuer.CommonName != api.UsersAuthorityName {
		return nil
	}
	return httpapi.Invalid("secret %s is the CA that signed your certificate, so removing it would revoke your access and that of every other user. "+
		"Remove it as root on a manager. "+
		"If you have no shell there, first apply the output of 'skep credentials SWARM --host ADDRESS' with 'skep node-file apply --patch', "+
		"run 'skep --context SWARM node-file confirm' while that command waits, and continue with that context", custody.UsersAuthority)
}
