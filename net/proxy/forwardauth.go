package proxy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
)

// With forward authentication, the proxy asks another service, the authorizer, about each request before it forwards it.
// The question is a GET with the client's headers. A status below 300 admits the request. Any other answer, such as a
// redirect to a login page, goes to the client instead.

// maxVerdict is how much of the body of a positive answer is read, so that its connection can be kept.
const maxVerdict = 64 << 10

// authorizer returns the route that serves r's authorizer URL, and the path and query to request there. If there is no
// usable route, it returns nil and the cause.
//
// The question must be a request that the client could make itself: it goes to a route of this proxy that is open to
// that client. So a service's label can neither make the proxy connect outside the swarm, nor bypass the access rules of
// another route.
func (x *exchange) authorizer(r *route) (to *route, target, cause string) {
	path, query, hasQuery := strings.Cut(r.AuthTarget, "?")
	// Only an exact host counts. If the authorizer's route were missing, a wildcard site could answer 200 instead.
	if s := x.state.table.exact[r.AuthHost]; s != nil {
		to, target, _ = s.match(path)
	}
	if hasQuery {
		target += "?" + query
	}
	switch {
	case to == nil:
		return nil, "", "no route matches the authentication URL"
	case to.Auth != "" || to.AuthHost != "":
		return nil, "", "the route of the authentication URL requires authentication itself"
	case len(to.Allow) > 0 && !contains(to.Allow, x.log.Client):
		return nil, "", "the route of the authentication URL does not allow the client's address"
	}
	return to, target, ""
}

// authorize asks the route's authorizer, and reports whether the request may be forwarded. If not, it has answered the
// client. out is the request for the backend, path is the one that was matched, and forProxy is the client's
// Proxy-Authorization.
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
	to, resp, err := x.sendAcrossGap(ctx, to, question, func(to *route) (*UpstreamResponse, error) { return r.askAuthorizer(ctx, to, question) })
	switch {
	case errors.Is(err, errChecksNobody):
		x.unauthorized(http.StatusServiceUnavailable, "service "+to.Service+" "+err.Error())
	case err == nil:
		defer resp.Close()
		return x.follow(r, resp, out.Header)
	case x.r.Context().Err() != nil:
		x.log.Status = StatusGone
		panic(http.ErrAbortHandler)
	case ctx.Err() != nil:
		x.unauthorized(http.StatusGatewayTimeout, "service "+to.Service+": the task did not respond in time")
	default:
		x.unauthorized(http.StatusBadGateway, "service "+to.Service+": "+Cause(err))
	}
	return false
}

// question returns the header for the authorizer. The headers that describe the original request are always set by us.
// Even a trusted proxy in front may have passed on values that its client has forged.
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

// follow acts on the authorizer's answer, and reports whether it admits the request. If so, it copies the headers with
// the user's identity to h, the header for the backend. Otherwise it sends the answer to the client.
func (x *exchange) follow(r *route, resp *UpstreamResponse, h http.Header) bool {
	if resp.StatusCode >= http.StatusMultipleChoices {
		x.log.Cause = "forward-auth: the authentication service did not admit the request"
		x.tried = resp.StatusCode >= http.StatusInternalServerError // a mere refusal is no failure of the route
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
		// The client must not forge these. They stayed until now, because the authorizer may need one, such as Authorization.
		removeHeader(h, name)
	}
	for _, name := range r.AuthHeaders {
		if values := resp.Header[name]; len(values) > 0 {
			h[name] = values
		}
	}
	x.cookies = resp.Header["Set-Cookie"] // a session that was renewed
	return true
}

// unauthorized answers a request for which the authorizer could not be asked. That counts as a failure of the route.
func (x *exchange) unauthorized(status int, cause string) {
	x.log.Cause = "forward-auth: " + cause
	x.tried = true
	x.explain(status, "This site can't check who you are. Its administrator can find the reason with: skep status")
}
