package ca

import (
	"bytes"
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/store/errkind"
	"skep/store/ident"
)

const (
	externalTimeout = 5 * time.Second
	maxAnswer       = 256 << 10 // bytes
	// crossProfile is the profile by which external authorities sign others.
	crossProfile = "CA"
)

// external is an authority outside of the swarm that has the key of a root. Its
// certificates are compared with the requests, so it can refuse to sign but not change what
// it signs.
type external struct {
	root        *x509.Certificate
	urls        []string
	certificate func() (tls.Certificate, error)
}

// external returns the external authority for root in the swarm's spec, nil if there is
// none. Entries without a root belong to current.
func (c *CA) external(cfg *swarm.CAConfig, root *x509.Certificate, current []byte) *external {
	return &external{root: root, urls: urls(cfg, root, current), certificate: c.cfg.Certificate}
}

// Reach checks that one of the external authorities for root can be reached and issues
// what the swarm needs: certificates of both roles and, if follows is set, a cross-signed
// new root. Authorities that cfg names without a root belong to current. which is the word
// for root in Swarm's error text. If it is empty the swarm has the key itself, and an
// authority that cannot be reached is no error.
func Reach(ctx context.Context, cfg *swarm.CAConfig, root, current []byte, which string, follows bool, own func() (tls.Certificate, error)) error {
	certs, err := pki.ParseChain(root)
	if err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
	}
	e := &external{root: certs[0], urls: urls(cfg, certs[0], current), certificate: own}
	conf, err := e.tls()
	if err != nil {
		return err
	}
	var errs []error
	for _, u := range e.urls {
		if dial(ctx, u, conf) != nil {
			continue
		}
		one := &external{root: e.root, urls: []string{u}, certificate: own}
		if err = one.try(ctx, follows); err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	if len(errs) > 0 {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%w", errors.Join(errs...))
	}
	if which == "" {
		return nil
	}
	return errUnreachable(which)
}

// try requests test certificates. Their keys are thrown away, so they cannot be used.
func (e *external) try(ctx context.Context, follows bool) error {
	own, err := e.certificate()
	if err != nil {
		return err
	}
	self, err := pki.Subject(own.Leaf)
	if err != nil {
		return err
	}
	for _, role := range []string{pki.Worker, pki.Manager} {
		if err = e.tryRole(ctx, self.Cluster, role); err != nil {
			return err
		}
	}
	if !follows {
		return nil
	}
	next, err := pki.NewRoot(time.Now())
	if err != nil {
		return err
	}
	_, err = e.crossSign(ctx, next)
	return err
}

func (e *external) tryRole(ctx context.Context, cluster, role string) error {
	csr, _, err := pki.NewRequest()
	if err != nil {
		return err
	}
	r, err := parseRequest(csr)
	if err != nil {
		return err
	}
	_, err = e.sign(ctx, pki.Node{ID: ident.NewID(), Cluster: cluster, Role: role}, r)
	return err
}

// dial tests whether an authority answers at an address.
func dial(ctx context.Context, address string, conf *tls.Config) error {
	u, err := url.Parse(address)
	if err != nil {
		return err
	}
	port := u.Port()
	if port == "" {
		port = "443"
	}
	ctx, cancel := context.WithTimeout(ctx, externalTimeout)
	defer cancel()
	d := tls.Dialer{Config: conf}
	conn, err := d.DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), port))
	if err != nil {
		return err
	}
	return conn.Close()
}

// urls returns the addresses of the external authorities for a root in a spec.
func urls(cfg *swarm.CAConfig, root *x509.Certificate, current []byte) []string {
	var list []string
	for _, e := range cfg.ExternalCAs {
		of := []byte(e.CACert)
		if len(bytes.TrimSpace(of)) == 0 {
			of = current
		}
		certs, err := pki.ParseChain(of)
		if e.Protocol == swarm.ExternalCAProtocolCFSSL && err == nil && len(certs) == 1 && certs[0].Equal(root) {
			list = append(list, e.URL)
		}
	}
	return list
}

// signRequest is CFSSL's request, with the fields that are used here.
type signRequest struct {
	Request string       `json:"certificate_request"`
	Hosts   []string     `json:"hosts,omitempty"`
	Subject *signSubject `json:"subject,omitempty"`
	Profile string       `json:"profile,omitempty"`
}

type signSubject struct {
	CN    string     `json:"CN"`
	Names []signName `json:"names"`
}

type signName struct {
	O  string `json:"O,omitempty"`
	OU string `json:"OU,omitempty"`
}

type signAnswer struct {
	Success bool `json:"success"`
	Result  struct {
		Certificate string `json:"certificate"`
	} `json:"result"`
	Errors []struct {
		Code    int    `json:"code"`
		Message string `json:"message"`
	} `json:"errors"`
}

// sign requests the certificate of a node.
func (e *external) sign(ctx context.Context, who pki.Node, r *request) ([]byte, error) {
	return e.request(ctx, signRequest{
		Request: string(r.csr),
		Hosts:   who.Hosts(),
		Subject: &signSubject{CN: who.ID, Names: []signName{{O: who.Cluster, OU: who.Role}}},
		Profile: who.Role,
	}, func(cert []byte) error { return checkLeaf(cert, e.root, who, r) })
}

// checkLeaf rejects a certificate that does not match the request.
func checkLeaf(cert []byte, root *x509.Certificate, who pki.Node, r *request) error {
	chain, err := pki.ParseChain(cert)
	if err != nil {
		return err
	}
	got, err := pki.Verify(chain, []*x509.Certificate{root}, time.Now())
	if err != nil {
		return err
	}
	if got != who {
		return errors.New("the certificate belongs to another node")
	}
	if key, ok := r.key.(interface{ Equal(crypto.PublicKey) bool }); !ok || !key.Equal(chain[0].PublicKey) {
		return errors.New("the certificate is for a different key")
	}
	return nil
}

// crossSign requests a certificate for the key of next, signed with the authority's root.
func (e *external) crossSign(ctx context.Context, next *pki.Root) ([]byte, error) {
	csr, err := next.Request()
	if err != nil {
		return nil, err
	}
	req := signRequest{Request: string(csr), Profile: crossProfile}
	return e.request(ctx, req, func(cert []byte) error { return pki.CheckCross(cert, next.Cert, e.root) })
}

// wanted describes, for an error text, what each profile of the authority must do.
func wanted(profile string) string {
	switch profile {
	case pki.Worker:
		return `keep the request's subject, host names and URIs, and have the usages "digital signature" and "client auth" only`
	case pki.Manager:
		return `keep the request's subject, host names and URIs, and have the usages "digital signature", "client auth" and "server auth"`
	}
	return `sign the request as a CA certificate, with the usage "cert sign"`
}

// refusal is an error in an authority's answer that a retry would not change.
type refusal struct {
	profile string
	why     error
}

func (r *refusal) Error() string {
	return fmt.Sprintf("signing profile %q is unsuitable (%v): it has to %s", r.profile, r.why, wanted(r.profile))
}

func (r *refusal) Unwrap() error { return r.why }

// request tries the authority's addresses until one returns a certificate that check accepts.
func (e *external) request(ctx context.Context, req signRequest, check func(cert []byte) error) ([]byte, error) {
	if len(e.urls) == 0 {
		return nil, errUnreachable("current")
	}
	client, err := e.client()
	if err != nil {
		return nil, err
	}
	defer client.CloseIdleConnections()
	var errs []error
	var kind error = errdefs.ErrUnavailable
	for _, u := range e.urls {
		cert, err := post(ctx, client, u, req)
		if err == nil {
			if err = check(cert); err == nil {
				return cert, nil
			}
			err = &refusal{req.Profile, err}
		}
		if _, ok := errors.AsType[*refusal](err); ok {
			kind = errdefs.ErrPermissionDenied
		}
		errs = append(errs, fmt.Errorf("external CA %s: %w", u, err))
	}
	return nil, errkind.Errorf(kind, "%w", errors.Join(errs...))
}

// tls returns the configuration with which the authority and this manager authenticate each
// other.
func (e *external) tls() (*tls.Config, error) {
	own, err := e.certificate()
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(e.root)
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots, Certificates: []tls.Certificate{own}}, nil
}

// client returns an HTTP client for the authority. It follows no redirects.
func (e *external) client() (*http.Client, error) {
	conf, err := e.tls()
	if err != nil {
		return nil, err
	}
	return &http.Client{
		Timeout:       externalTimeout,
		Transport:     &http.Transport{TLSClientConfig: conf},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

func post(ctx context.Context, client *http.Client, address string, body signRequest) ([]byte, error) {
	b, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1))
	if err != nil {
		return nil, fmt.Errorf("read response: %w", err)
	}
	cert, err := parseAnswer(resp.StatusCode, answer)
	if err != nil && resp.StatusCode < http.StatusInternalServerError {
		return nil, &refusal{body.Profile, err}
	}
	return cert, err
}

// parseAnswer returns the certificate in an authority's answer.
func parseAnswer(status int, body []byte) ([]byte, error) {
	var a signAnswer
	if len(body) > maxAnswer {
		return nil, errors.New("the response is too long")
	}
	if err := json.Unmarshal(body, &a); err != nil {
		return nil, fmt.Errorf("status %d, with an invalid response: %w", status, err)
	}
	if status != http.StatusOK || !a.Success {
		if len(a.Errors) > 0 {
			return nil, fmt.Errorf("status %d, error %d: %.200q", status, a.Errors[0].Code, a.Errors[0].Message)
		}
		return nil, fmt.Errorf("status %d", status)
	}
	return []byte(a.Result.Certificate), nil
}

func errUnreachable(which string) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, "there must be at least one valid, reachable external CA corresponding to the %s CA certificate", which)
}
