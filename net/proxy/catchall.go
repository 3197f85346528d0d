package proxy

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// Until the route example.com/oauth2 exists, the URL example.com/oauth2/auth belongs to the site at example.com/,
// whose success would admit everybody. The labels cannot tell such a site from a login service that has a whole host.
// So before the proxy believes the first yes, it asks again without credentials. A login service refuses that.
//
// A filter that bans only some clients does not, and has to keep working. It differs from a site in that it is
// apart from what it guards, sends no web page, and has the URL on purpose.

const (
	madeUpSegment = "skep-no-such-path"
	// sniffLength is how much of a body [http.DetectContentType] looks at.
	sniffLength = 512
)

var errChecksNobody = errors.New("responds with success to every request, so it is not an authentication service; deploy the service that the forward-auth URL should point to")

// askAuthorizer sends the question about a request for r to the route to. It returns an error for the yes of a site.
func (r *route) askAuthorizer(ctx context.Context, to *route, question *UpstreamRequest) (*UpstreamResponse, error) {
	resp, err := to.pool.Do(ctx, question)
	// A refusal proves nothing: a site that is still empty answers 404.
	if err != nil || resp.StatusCode >= http.StatusMultipleChoices || r.authorizerChecks.Load() {
		return resp, err
	}
	if err = r.tryAuthorizer(ctx, to, question.Target); err != nil {
		resp.Close()
		return nil, err
	}
	return resp, nil
}

// tryAuthorizer returns errChecksNobody if target is served by a site.
func (r *route) tryAuthorizer(ctx context.Context, to *route, target string) error {
	// Some services want credentials only for certain pages, and others refuse only if they are told of none.
	described := http.Header{"X-Forwarded-Method": {http.MethodGet}, "X-Forwarded-Host": {r.Hosts[0]}, "X-Forwarded-Uri": {strings.TrimSuffix(r.Path, "/") + "/"}}
	var isPage bool
	for _, h := range []http.Header{nil, described} {
		status, start, err := r.askAnonymously(ctx, to, target, h)
		if err != nil || r.noteRefusal(status) {
			return err
		}
		isPage = strings.HasPrefix(http.DetectContentType(start), "text/html")
	}
	if isPage || r.sharesSite(to) {
		return errChecksNobody
	}
	if path, _, _ := strings.Cut(r.AuthTarget, "?"); strings.Trim(path, "/") == strings.Trim(to.Path, "/") {
		r.authorizerChecks.Store(true) // the URL names the route, so no longer one can be missing
		return nil
	}
	path, _, _ := strings.Cut(target, "?")
	status, _, err := r.askAnonymously(ctx, to, path[:strings.LastIndex(strings.TrimSuffix(path, "/"), "/")+1]+madeUpSegment, nil)
	if err != nil || r.noteRefusal(status) {
		return err
	}
	return errChecksNobody
}

// sharesSite reports whether to leads to the program that r guards, or takes all other paths of r's host.
func (r *route) sharesSite(to *route) bool {
	catchesAll := strings.Trim(to.Path, "/") == ""
	return to.Service == r.Service && to.Port == r.Port || catchesAll && slices.Contains(r.Hosts, r.AuthHost)
}

// noteRefusal reports whether status is a refusal. That ends the tries, unless it may come from an overloaded site.
func (r *route) noteRefusal(status int) bool {
	refused := status >= http.StatusMultipleChoices
	if refused && status < http.StatusInternalServerError && status != http.StatusTooManyRequests {
		r.authorizerChecks.Store(true)
	}
	return refused
}

// askAnonymously requests target with nothing of a client's, and returns the start of a positive answer's body.
func (r *route) askAnonymously(ctx context.Context, to *route, target string, h http.Header) (status int, start []byte, err error) {
	bare := &UpstreamRequest{Method: http.MethodGet, Host: joinHost(r.AuthHost, ""), Target: target, Header: http.Header{
		// Without these, some sites redirect to HTTPS, or do not fall back on their front page.
		"X-Forwarded-Proto": {"https"}, "Accept": {"text/html, */*"},
	}}
	maps.Copy(bare.Header, h)
	to.speak(bare, r.AuthHost)
	setRequestHeaders(bare.Header, to.RequestHeaders)
	resp, err := to.pool.Do(ctx, bare)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Close()
	if resp.StatusCode < http.StatusMultipleChoices {
		start, err = io.ReadAll(io.LimitReader(resp.Body, sniffLength))
	}
	return resp.StatusCode, start, err
}
