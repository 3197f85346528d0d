package swarmapi

import (
	"context"
	"net/url"
	"reflect"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/pki"
	"skep/pki/join"
	"skep/store/object"
)

// changeCA checks the CA settings of a new spec against c, which still has the
// old spec, and copies what the new one leaves out. The leader then carries out
// the change.
func (a *ClusterAPI) changeCA(ctx context.Context, c *object.Cluster, now *swarm.CAConfig) error {
	if err := checkCA(now); err != nil {
		return err
	}
	old := &c.Spec.CAConfig
	if !reflect.DeepEqual(now.ExternalCAs, old.ExternalCAs) {
		if err := checkCAOptions(now); err != nil {
			return err
		}
	}
	if now.SigningCACert == "" {
		// Clients do not see a root that was set and is not in use yet: keep it.
		now.SigningCACert, now.SigningCAKey = old.SigningCACert, old.SigningCAKey
	}
	if now.SigningCACert != old.SigningCACert {
		if err := a.checkRoot(ctx, c, now); err != nil {
			return err
		}
	}
	follows := now.SigningCACert != "" || now.ForceRotate != c.RootCA.Forced
	others := !reflect.DeepEqual(now.ExternalCAs, old.ExternalCAs)
	switch {
	case len(c.RootCA.Key) == 0 && (follows || others):
		return a.Swarm.ReachCA(ctx, *now, c.RootCA.Cert, c.RootCA.Cert, "current", follows)
	case others:
		return a.Swarm.ReachCA(ctx, *now, c.RootCA.Cert, c.RootCA.Cert, "", false)
	}
	return nil
}

// checkRoot refuses a root certificate that the swarm cannot change to.
func (a *ClusterAPI) checkRoot(ctx context.Context, c *object.Cluster, now *swarm.CAConfig) error {
	current, err := pki.ParseRoot(c.RootCA.Cert, nil)
	if err != nil {
		return err
	}
	cert, err := pki.CheckSuccessor([]byte(now.SigningCACert), current.Cert, time.Now())
	if err != nil {
		return httpapi.Invalid("%w", err)
	}
	if now.SigningCAKey != "" {
		root, err := pki.ParseRoot([]byte(now.SigningCACert), []byte(now.SigningCAKey))
		if err == nil {
			err = root.CheckIssuing(time.Now())
		}
		if err != nil {
			return httpapi.Invalid("%w", err)
		}
		return nil
	}
	if len(c.RootCA.Key) == 0 && !cert.Equal(current.Cert) {
		return httpapi.Invalid("rotating from one external CA to a different external CA is not supported")
	}
	return a.Swarm.ReachCA(ctx, *now, []byte(now.SigningCACert), c.RootCA.Cert, "desired", false)
}

// checkCA refuses CA settings that no swarm can have.
func checkCA(now *swarm.CAConfig) error {
	if now.NodeCertExpiry != 0 {
		if err := pki.CheckExpiry(now.NodeCertExpiry); err != nil {
			return httpapi.Invalid("%w", err)
		}
	}
	if now.SigningCAKey != "" && now.SigningCACert == "" {
		return httpapi.Invalid("if a signing CA key is provided, the signing CA cert must also be provided")
	}
	for _, e := range now.ExternalCAs {
		if e == nil || e.Protocol != swarm.ExternalCAProtocolCFSSL {
			return httpapi.Invalid("unrecognized external CA protocol: only %s is supported", swarm.ExternalCAProtocolCFSSL)
		}
		if u, err := url.Parse(e.URL); err != nil || u.Scheme != "https" || u.Host == "" {
			return httpapi.Invalid("external CA URL %q is not a valid HTTPS URL", e.URL)
		}
	}
	return nil
}

// checkFirstCA does the same as checkCA for a new swarm.
func checkFirstCA(now *swarm.CAConfig) error {
	if now.SigningCACert != "" {
		return httpapi.Unbuilt("creating a swarm with your own root certificate is")
	}
	if err := checkCAOptions(now); err != nil {
		return err
	}
	return checkCA(now)
}

func checkCAOptions(now *swarm.CAConfig) error {
	for _, e := range now.ExternalCAs {
		if e != nil && len(e.Options) > 0 {
			return httpapi.Unbuilt("options of an external CA are")
		}
	}
	return nil
}

// rotateTokens replaces join tokens. The old ones become invalid.
func rotateTokens(c *object.Cluster, worker, manager bool) error {
	if !worker && !manager {
		return nil
	}
	roots, err := pki.ParseChain(c.RootCA.Cert)
	if err != nil {
		return err
	}
	w, m := join.Pair(roots[0].Raw)
	if worker {
		c.JoinTokens.Worker = w
	}
	if manager {
		c.JoinTokens.Manager = m
	}
	return nil
}
