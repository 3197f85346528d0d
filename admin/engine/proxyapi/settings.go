package proxyapi

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/mail"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/errkind"
	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/object"
)

const (
	letsEncrypt    = "https://acme-v02.api.letsencrypt.org/directory"
	maxText        = 1024
	maxRoots       = 64 << 10
	maxConstraints = 32
)

// enable replies with the status that results.
func (a *API) enable(w http.ResponseWriter, r *http.Request) error {
	change, err := api.Decode[api.HTTPChange](r)
	if err != nil {
		return err
	}
	account, err := a.bind(r.Context(), change)
	if err != nil {
		return err
	}
	err = a.State.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		p, err := changedProxy(s, change)
		if err != nil {
			return err
		}
		if account != nil {
			p.Account = *account
		}
		p.Enabled = true
		if _, exists := s.Proxies.Get(object.ProxyID); exists {
			tx.Update(p)
		} else {
			tx.Create(p)
		}
		return checkSwarm(s, p, change.Constraints != nil)
	})
	if err != nil {
		return err
	}
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	status := View(s, time.Now())
	a.awaitPorts(r.Context(), status.Nodes)
	return api.Reply(w, status)
}

// changedProxy returns a copy of the swarm's settings, or of the defaults if it has none, with c applied.
func changedProxy(s *store.Snapshot, c api.HTTPChange) (*object.Proxy, error) {
	p := &object.Proxy{ID: object.ProxyID, Directory: letsEncrypt}
	if old, exists := s.Proxies.Get(object.ProxyID); exists {
		p = swarmstate.Clone(old)
	}
	if err := apply(p, c); err != nil {
		return nil, httpapi.Invalid("%v", err)
	}
	return p, changeAuthority(s, p, c)
}

func (a *API) disable(w http.ResponseWriter, r *http.Request) error {
	err := a.State.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		if p := httproute.Proxy(s); p != nil {
			p = swarmstate.Clone(p)
			p.Enabled = false
			tx.Update(p)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return api.Reply(w, struct{}{})
}

// checkSwarm refuses settings with which the proxy could not run. Constraints that are not new may
// wait for a node.
func checkSwarm(s *store.Snapshot, p *object.Proxy, newConstraints bool) error {
	for svc := range s.Services.All() {
		if port := httproute.TakenPort(p, svc.Spec); port != 0 && !svc.PendingDelete {
			return errkind.Errorf(errdefs.ErrConflict, "the proxy needs port %d, which service %s publishes: "+
				"remove that service, or unpublish the port with 'docker service update --publish-rm'", port, svc.Spec.Name)
		}
	}
	constraints, err := object.ParseConstraints(p.Constraints)
	if err != nil {
		return httpapi.Invalid("constraint: %v", err)
	}
	for n := range s.Nodes.All() {
		if !newConstraints || object.Match(constraints, n) {
			return nil
		}
	}
	return httpapi.Invalid("constraint: no node meets %s", strings.Join(p.Constraints, " and "))
}

// apply changes settings. It refuses a value that is not valid.
func apply(p *object.Proxy, c api.HTTPChange) error {
	var errs [5]error
	if c.Email != nil {
		p.Email, errs[0] = *c.Email, checkEmail(*c.Email)
	}
	if c.Directory != nil {
		p.Directory, errs[1] = *c.Directory, checkDirectory(*c.Directory)
	}
	if c.Roots != nil {
		p.Roots, errs[2] = parseRoots(*c.Roots)
	}
	if c.Trusted != nil {
		p.Trusted, errs[3] = parseRanges("trusted-proxies", *c.Trusted)
	}
	if c.Constraints != nil {
		p.Constraints = *c.Constraints
		if len(p.Constraints) > maxConstraints || slices.ContainsFunc(p.Constraints, func(c string) bool { return len(c) > maxText }) {
			errs[4] = fmt.Errorf("constraint: at most %d constraints of up to %d characters each are allowed", maxConstraints, maxText)
		}
	}
	if c.SelfCheck != nil {
		p.NoSelfCheck = !*c.SelfCheck
	}
	return errors.Join(errors.Join(errs[:]...), applyOptions(p, c))
}

func checkEmail(text string) error {
	if text == "" {
		return nil
	}
	a, err := mail.ParseAddress(text)
	if err != nil || a.Address != text || len(text) > maxText || !strings.Contains(text[strings.LastIndex(text, "@"):], ".") {
		return fmt.Errorf("email: %.100q is not a single email address such as ops@example.com", text)
	}
	return nil
}

func checkDirectory(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || u.User != nil || len(text) > maxText {
		return errors.New("directory: want the https URL of an ACME directory, without a password, such as " + letsEncrypt)
	}
	return nil
}

// parseRoots keeps the certificates of a text. An empty text gives none.
func parseRoots(text string) (roots []byte, err error) {
	if len(text) > maxRoots {
		return nil, fmt.Errorf("directory-ca: the limit is %d KiB", maxRoots>>10)
	}
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return nil, fmt.Errorf("directory-ca: %w", err)
		}
		roots = append(roots, pem.EncodeToMemory(block)...)
	}
	if len(roots) == 0 && text != "" {
		return nil, errors.New("directory-ca: want certificates in PEM, which begin with -----BEGIN CERTIFICATE-----")
	}
	return roots, nil
}

func parseRanges(option string, texts []string) (trusted []string, err error) {
	if len(texts) == 0 {
		return nil, nil
	}
	ranges, err := httpspec.ParseRanges(texts)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", option, err)
	}
	for _, r := range ranges {
		trusted = append(trusted, r.String())
	}
	return trusted, nil
}
