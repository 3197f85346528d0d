package proxyapi

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/mholt/acmez/v3/acme"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/errkind"
	"skep/store/httproute"
	"skep/store/object"
	"skep/store/plaintext"
)

// The HTTP proxy gets its certificates from an ACME authority, which is named by the URL of its directory. Some
// authorities accept only accounts that are tied to a customer by a key ID and an HMAC key (an external account
// binding, RFC 8555, section 7.3.4). This file handles the options of "skep http enable" that change the authority or
// the binding.

const registerTimeout = 30 * time.Second

// changeAuthority applies the binding of c to p, which already has the rest of c. If c changes the directory, valid
// certificates would be replaced, and changeAuthority refuses that unless the user has confirmed it.
func changeAuthority(s *store.Snapshot, p *object.Proxy, c api.HTTPChange) error {
	if old, ok := s.Proxies.Get(object.ProxyID); ok && old.Directory != p.Directory {
		p.External = nil // the binding belongs to the former authority
		if hosts := httproute.Replaced(s, p.Directory, time.Now()); len(hosts) > 0 && !c.Replace {
			return errkind.Errorf(errdefs.ErrConflict, "the valid certificates of %s would be replaced immediately with certificates from %s, "+
				"which browsers reject if that is a staging or private CA: %s", some(hosts), p.Directory, api.HTTPUnconfirmed)
		}
	}
	if c.Binding == nil {
		return nil
	}
	var err error
	if p.External, err = parseBinding(*c.Binding); err != nil {
		return httpapi.Invalid("%v", err)
	}
	return nil
}

// some lists the first few names, and counts the rest.
func some(names []string) string {
	const most = 5
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

// parseBinding takes a key in either alphabet of base64, with or without padding.
func parseBinding(b api.ACMEBinding) (*object.ExternalAccount, error) {
	if b == (api.ACMEBinding{}) {
		return nil, nil
	}
	if b.KeyID == "" || len(b.KeyID) > maxText {
		return nil, errors.New("eab-kid: expected the key ID that the CA gave you")
	}
	mac, err := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(strings.TrimSpace(b.HMAC)))
	if err != nil || len(mac) == 0 || len(mac) > maxText {
		return nil, errors.New("eab-hmac-file: the file must contain only the HMAC key, in base64")
	}
	return &object.ExternalAccount{KeyID: b.KeyID, MAC: mac}, nil
}

// bind registers an ACME account with the binding in c. It returns nil if c has no binding, or if the swarm already
// has an account with it. Some HMAC keys work only once, so a key cannot be tested without using it: bind first
// checks the change on a copy of the settings, and the caller must store the account.
func (a *API) bind(ctx context.Context, c api.HTTPChange) (*object.ACMEAccount, error) {
	if c.Binding == nil {
		return nil, nil
	}
	s, err := a.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	p, err := changedProxy(s, c)
	if err != nil {
		return nil, err
	}
	old, exists := s.Proxies.Get(object.ProxyID)
	bound := exists && reflect.DeepEqual(old.External, p.External) && old.Account.URL != "" && old.Account.Directory == p.Directory
	if p.External == nil || bound {
		return nil, nil
	}
	// Run the remaining checks now, so that a change that would be refused does not use up the key.
	if err = checkSwarm(s, p, c.Constraints != nil); err != nil {
		return nil, err
	}
	if err = store.Begin(s).Require(object.Needs(p)); err != nil {
		return nil, err
	}
	account, err := register(ctx, p)
	if problem, ok := errors.AsType[acme.Problem](err); ok {
		return nil, httpapi.Invalid("the CA %s refused to create an account with this key: %s", p.Directory, plaintext.Shorten(problem.Detail, 400))
	} else if err != nil {
		return nil, httpapi.Invalid("cannot create an account with the CA %s: %.400v", p.Directory, err)
	}
	return account, nil
}

// register creates an account with a new key at the authority of p, bound by p.External.
func register(ctx context.Context, p *object.Proxy) (*object.ACMEAccount, error) {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	roots.AppendCertsFromPEM(p.Roots)
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: roots}}
	defer transport.CloseIdleConnections()
	client := &acme.Client{Directory: p.Directory, UserAgent: "skep", HTTPClient: &http.Client{Transport: transport}}

	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // neither step can fail for this curve
	der, _ := x509.MarshalPKCS8PrivateKey(key)
	account := acme.Account{PrivateKey: key, TermsOfServiceAgreed: true}
	if p.Email != "" {
		account.Contact = []string{"mailto:" + p.Email}
	}
	binding := acme.EAB{KeyID: p.External.KeyID, MACKey: base64.RawURLEncoding.EncodeToString(p.External.MAC)}
	if err = account.SetExternalAccountBinding(ctx, client, binding); err != nil {
		return nil, err
	}
	if account, err = client.NewAccount(ctx, account); err != nil {
		return nil, err
	}
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	return &object.ACMEAccount{Directory: p.Directory, Email: p.Email, URL: account.Location, Key: keyPEM}, nil
}

// addAuthority adds the binding and the DNS providers to the proxy's status, without their secrets.
func (v *viewer) addAuthority(p *object.Proxy) {
	if p.External != nil {
		v.status.Settings.KeyID = p.External.KeyID
	}
	for _, d := range p.DNS {
		v.status.Settings.DNS = append(v.status.Settings.DNS, api.DNSProvider{Zone: d.Zone, Kind: d.Kind, Options: d.Options})
	}
}
