package proxy

import (
	"context"
	"io"
	"net/http"
	"strings"
)

// maxVerdict is how much of the body of a positive answer is read, so that its connection can be kept.
const maxVerdict = 64 << 10

// authorizer returns the route that is asked about r's requests, and the target there. Else it says why not.
//
// The question is a request that the client could make itself: it goes to a route of the table that is
// open to that client. A label therefore leads neither out of the swarm nor past another route's guard.
func (x *exchange) authorizer(r *route) (to *route, target, cause string) {
	path, query, hasQuery := strings.Cut(r.AuthTarget, "?")
	// A wildcard would stand in for a route that is missing, and any page of its site would admit the client.
	if s := x.state.table.exact[r.AuthHost]; s != nil {
		to, target, _ = s.match(path)
	}
	if hasQuery {
		target += "?" + query
	}
	switch {
	case to == nil:
		return nil, "", "no route has its URL"
	case to.Auth != "" || to.AuthHost != "":
		return nil, "", "its route needs authentication itself"
	case len(to.Allow) > 0 && !contains(to.Allow, x.log.Client):
		return nil, "", "its route does not allow the client"
	}
	return to, target, ""
}

// authorize answers a request unless the route's authorizer accepts it. out has the header for the
// backend, path is the one that was matched, and forProxy is the client's Proxy-Authorization.
func (x *exchange) authorize(r *route, out *UpstreamRequest, path string, forProxy []string) bool {
	to, target, cause := x.authorizer(r)
	if to == nil {
		x.unauthorized(http.StatusServiceUnavailable, cause)
		return false
	}
	question := &UpstreamRequest{Method: http.MethodGet, Host: joinHost(r.AuthHost, ""), Target: target, Header: x.question(out, path)}
	if forProxy != nil {
		question.Header["Proxy-Authorization"] = forProxy
	}
	to.speak(question, r.AuthHost)
	setRequestHeaders(question.Header, to.RequestHeaders)
	ctx, cancel := context.WithTimeout(x.r.Context(), x.server.limits.Authorize)
	defer cancel()
	resp, err := to.pool.Do(ctx, question)
	switch {
	case err == nil:
		defer resp.Close()
		return x.follow(r, resp, out.Header)
	case x.r.Context().Err() != nil:
		x.log.Status = StatusGone
		panic(http.ErrAbortHandler)
	case ctx.Err() != nil:
		x.unauthorized(http.StatusGatewayTimeout, "service "+to.Service+": the task did not answer in time")
	default:
		x.unauthorized(http.StatusBadGateway, "service "+to.Service+": "+Cause(err))
	}
	return false
}

// question returns the header for the authorizer. What describes the request is never taken from a
// trusted proxy, which may pass on its client's claims.
func (x *exchange) question(out *UpstreamRequest, path string) http.Header {
	h := out.Header.Clone()
	for _, name := range []string{"Forwarded", "X-Forwarded-Prefix", "X-Original-Url", "X-Original-Uri", "X-Original-Method", "Te"} {
		removeHeader(h, name)
	}
	// These are about the site's page. An authorizer that applies them to its own would answer 304, 412 or 416.
	for _, name := range []string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since", "If-Range", "Range"} {
		delete(h, name)
	}
	h.Set("X-Forwarded-Method", out.Method)
	h.Set("X-Forwarded-Host", out.Host)
	h.Set("X-Forwarded-Uri", x.withQuery(path))
	h.Set("X-Forwarded-For", h.Get("X-Real-Ip")) // authorizers believe the first address of a list
	h.Set("X-Forwarded-Proto", "http")
	if x.secure() {
		h.Set("X-Forwarded-Proto", "https")
	}
	return h
}

// follow copies the identity from a positive answer, and passes any other on to the client.
func (x *exchange) follow(r *route, resp *UpstreamResponse, h http.Header) bool {
	if resp.StatusCode >= http.StatusMultipleChoices {
		x.log.Cause = "forward-auth: the service did not admit the request"
		x.tried = resp.StatusCode >= http.StatusInternalServerError
		x.discardBody()
		if challenge := resp.Header["Proxy-Authenticate"]; challenge != nil {
			x.w.Header()["Proxy-Authenticate"] = challenge
		}
		if x.respond(resp, nil) != nil {
			panic(http.ErrAbortHandler)
		}
		return false
	}
	_, _ = io.CopyN(io.Discard, resp.Body, maxVerdict) // the status was the answer
	for _, name := range r.AuthHeaders {
		removeHeader(h, name) // not earlier: the authorizer may need the client's value, as of Authorization
	}
	for _, name := range r.AuthHeaders {
		if values := resp.Header[name]; len(values) > 0 {
			h[name] = values
		}
	}
	x.cookies = resp.Header["Set-Cookie"] // a session that was renewed
	return true
}

func (x *exchange) unauthorized(status int, cause string) {
	x.log.Cause = "forward-auth: " + cause
	x.tried = true
	x.explain(status, "This site can't check who you are. Its administrator finds the reason with: skep status")
}
