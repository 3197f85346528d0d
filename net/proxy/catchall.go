package proxy

import (
	"context"
	"errors"
	"net/http"
	"strings"
)

// Until the route example.com/oauth2 exists, the URL example.com/oauth2/auth belongs to the site at example.com/.
// Many sites answer every path with their front page, which would admit everybody. The labels cannot tell such a
// site from a login service that has a whole host, so the proxy asks: a service that says yes to a request without any
// credentials, both at the URL and at a made-up path, checks nobody.

const madeUpSegment = "skep-no-such-path"

var errChecksNobody = errors.New("answers every path with success, so it is no login service: deploy the one that the URL means")

// askAuthorizer sends the question about a request for r to the route to, unless that is a catch-all site.
func (r *route) askAuthorizer(ctx context.Context, to *route, question *UpstreamRequest) (*UpstreamResponse, error) {
	path, _, _ := strings.Cut(r.AuthTarget, "?")
	namesRoute := strings.Trim(path, "/") == strings.Trim(to.Path, "/") // then no longer route can be missing
	if !namesRoute && !r.authorizerChecks.Load() {
		if err := r.tryAuthorizer(ctx, to, question); err != nil {
			return nil, err
		}
	}
	return to.pool.Do(ctx, question)
}

func (r *route) tryAuthorizer(ctx context.Context, to *route, question *UpstreamRequest) error {
	path, _, _ := strings.Cut(question.Target, "?")
	sibling := path[:strings.LastIndex(strings.TrimSuffix(path, "/"), "/")+1] + madeUpSegment
	for _, target := range []string{sibling, question.Target} {
		bare := &UpstreamRequest{Method: http.MethodGet, Host: question.Host, Target: target, Header: http.Header{
			// Without these, some sites redirect to HTTPS, or do not fall back on their front page.
			"X-Forwarded-Proto": {"https"}, "Accept": {"text/html, */*"},
		}}
		to.speak(bare, r.AuthHost)
		setRequestHeaders(bare.Header, to.RequestHeaders)
		resp, err := to.pool.Do(ctx, bare)
		if err != nil {
			return err
		}
		status := resp.StatusCode
		resp.Close()
		if status >= http.StatusMultipleChoices {
			// A site that is starting or overloaded may say yes later, so it is tried again.
			r.authorizerChecks.Store(status < http.StatusInternalServerError && status != http.StatusTooManyRequests)
			return nil
		}
	}
	return errChecksNobody
}
