package certificates

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"skep/store/object"
	"skep/store/plaintext"
)

const (
	requestTimeout = 30 * time.Second
	maxResponse    = 1 << 20
	maxDetail      = 400 // bytes of the authority's text in an error
)

// client speaks to the authority for one job. It keeps the last response, because package acme
// hides its status, its Retry-After header and the fields that it doesn't know.
type client struct {
	acme.Client
	transport *http.Transport

	status     int // 0 if there was no response
	retryAfter time.Time
	header     http.Header
	body       []byte
}

func newClient(settings *object.Proxy) *client {
	c := &client{transport: &http.Transport{Proxy: http.ProxyFromEnvironment}}
	if len(settings.Roots) > 0 {
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool()
		}
		roots.AppendCertsFromPEM(settings.Roots)
		c.transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	c.Directory, c.UserAgent = settings.Directory, "skep"
	c.HTTPClient = &http.Client{Transport: c, Timeout: requestTimeout}
	return c
}

// RoundTrip implements [http.RoundTripper].
func (c *client) RoundTrip(req *http.Request) (*http.Response, error) {
	c.status, c.retryAfter = 0, time.Time{}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if c.body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponse)); err != nil {
		return nil, err
	}
	c.status, c.header = resp.StatusCode, resp.Header
	c.retryAfter = retryAfter(resp.Header.Get("Retry-After"), time.Now())
	resp.Body = io.NopCloser(bytes.NewReader(c.body))
	return resp, nil
}

// retryAfter returns the time that such a header names, at most a week ahead; zero if it names none.
func retryAfter(header string, now time.Time) time.Time {
	if seconds, err := strconv.ParseUint(header, 10, 64); err == nil {
		return now.Add(time.Duration(min(seconds, uint64(week.Seconds()))) * time.Second)
	}
	t, err := http.ParseTime(header)
	if err != nil {
		return time.Time{}
	}
	return now.Add(min(t.Sub(now), week))
}

// refused reports whether err is an answer of the authority that the same request would get again.
func (c *client) refused(err error) bool {
	return err != nil && !errors.Is(err, errStore) && c.status >= 400 && c.status < 500 &&
		c.status != http.StatusTooManyRequests && !is(err, acme.ProblemTypeRateLimited) && !is(err, acme.ProblemTypeBadNonce)
}

// is reports whether err is a problem of that type.
func is(err error, problem string) bool {
	p, ok := errors.AsType[acme.Problem](err)
	return ok && p.Type == problem
}

// detail returns the cause of an error on one line, without what differs from attempt to attempt.
func detail(err error) string {
	text := err.Error()
	if p, ok := errors.AsType[acme.Problem](err); ok {
		text = p.Detail + " (" + strings.TrimPrefix(p.Type, acme.ProblemTypeNamespace) + ")"
	} else if dns, isDNS := errors.AsType[*net.DNSError](err); isDNS {
		text = "look up " + dns.Name + ": " + dns.Err[strings.LastIndex(dns.Err, ": ")+1:]
	} else if op, isOp := errors.AsType[*net.OpError](err); isOp {
		text = op.Err.Error()
	}
	words := strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !strconv.IsPrint(r) })
	return plaintext.Shorten(strings.Join(words, " "), maxDetail)
}

// explain turns the error of an attempt into a failure.
func (j *job) explain(err error) *attemptError {
	if f, ok := errors.AsType[*attemptError](err); ok {
		return f
	}
	if errors.Is(err, errStore) {
		return &attemptError{text: err.Error(), local: true}
	}
	f := new(attemptError)
	if j.client.status >= 400 {
		f.until = j.client.retryAfter
	}
	_, untrusted := errors.AsType[x509.UnknownAuthorityError](err)
	advice := "the request will be retried"
	switch {
	case is(err, acme.ProblemTypeRateLimited) || j.client.status == http.StatusTooManyRequests:
		if f.until.IsZero() {
			f.until = time.Now().Add(time.Hour)
		}
		advice = "the request will be retried at " + f.until.UTC().Format(time.RFC3339)
	case is(err, acme.ProblemTypeRejectedIdentifier):
		advice = "for a private name, set the label skep.http.tls to internal"
	case is(err, acme.ProblemTypeInvalidContact), is(err, acme.ProblemTypeUnsupportedContact):
		advice = "set another email address with 'skep http enable --email'"
	case is(err, acme.ProblemTypeExternalAccountRequired):
		advice = "specify the key of your account at that CA with 'skep http enable --eab-kid ID --eab-hmac-file FILE'"
	case untrusted:
		advice = "specify the root certificate of the CA's server with 'skep http enable --directory-ca'"
	case j.client.status == 0:
		advice = "check the URL, and that the managers can reach it"
	}
	f.text = fmt.Sprintf("the request to the CA %s failed: %s; %s", j.settings.Directory, detail(err), advice)
	return f
}
