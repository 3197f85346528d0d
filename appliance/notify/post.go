package notify

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"skep/admin/api"
	"skep/store/object"
)

const (
	// postTimeout limits one request.
	postTimeout = 10 * time.Second
	// maxAnswer limits what is read of an answer, in bytes. It is longer than maxLine and any
	// secret together, so that a secret that is cut off is not shown.
	maxAnswer = 16 << 10
)

// post sends a message once.
func (s *Service) post(ctx context.Context, n *object.Notifier, m message) (api.NotifierAnswer, error) {
	answer, _, err := s.exchange(ctx, http.MethodPost, n, m)
	return answer, err
}

// exchange makes one request. Neither the answer nor the error has the notifier's secrets. code is
// the answer's status, or 0 if there is none.
func (s *Service) exchange(ctx context.Context, method string, n *object.Notifier, m message) (answer api.NotifierAnswer, code int, err error) {
	ctx, cancel := context.WithTimeout(ctx, postTimeout)
	defer cancel()
	req, err := request(ctx, method, n, m)
	if err != nil {
		return answer, 0, errors.New(line(err.Error()))
	}
	transport := s.Transport
	if transport == nil {
		transport = &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	}
	// Unlike a client, a transport follows no redirects and puts no URL into its errors.
	resp, err := transport.RoundTrip(req)
	if errors.Is(err, context.DeadlineExceeded) {
		return answer, 0, fmt.Errorf("%s did not respond within %s", serverOf(n), postTimeout)
	}
	if err != nil {
		return answer, 0, fmt.Errorf("post to %s: %s", serverOf(n), redacted(err.Error(), req, n))
	}
	defer func() { _ = resp.Body.Close() }()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxAnswer)) // a response that breaks off still has its status
	answer = api.NotifierAnswer{
		Status: strings.TrimSpace(fmt.Sprintf("%d %s", resp.StatusCode, http.StatusText(resp.StatusCode))),
		Body:   strings.TrimSpace(redacted(string(body), req, n)),
	}
	switch resp.StatusCode / 100 {
	case 2:
		return answer, resp.StatusCode, discarded(n, body, answer)
	case 3:
		return answer, resp.StatusCode, fmt.Errorf("%s responded with %s, and redirects are not followed", serverOf(n), answer.Status)
	}
	err = fmt.Errorf("%s responded with %s", serverOf(n), answer.Status)
	return answer, resp.StatusCode, refusalError{error: err, wait: retryAfter(resp.Header, time.Now())}
}

// discarded returns an error if a response with a status of success says in its body that the message had no effect.
func discarded(n *object.Notifier, body []byte, answer api.NotifierAnswer) error {
	// Healthchecks documents this body for an unknown check. Its "OK (rate limited)" is no failure: other pings have
	// just reached the check.
	if string(bytes.TrimSpace(body)) == "OK (not found)" {
		return fmt.Errorf("%s has no check with this URL: remove the notifier, and add it with the check's current URL", serverOf(n))
	}
	// Slack's Web API reports every error in this form.
	var result struct{ OK *bool }
	if json.Unmarshal(body, &result) == nil && result.OK != nil && !*result.OK {
		return fmt.Errorf("%s refused the message: %s", serverOf(n), answer.Body)
	}
	return nil
}

// refusalError is a response with an error status.
type refusalError struct {
	error
	// wait is how long the server asks the sender to wait, or 0.
	wait time.Duration
}

// retryAfter returns the pause that a response asks for, as seconds or as a date (RFC 9110, section 10.2.3).
func retryAfter(h http.Header, now time.Time) time.Duration {
	value := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 64); err == nil {
		return time.Duration(min(seconds, uint64(maxRetryAfter/time.Second))) * time.Second
	}
	if at, err := http.ParseTime(value); err == nil {
		return min(max(at.Sub(now), 0), maxRetryAfter)
	}
	return 0
}

func request(ctx context.Context, method string, n *object.Notifier, m message) (*http.Request, error) {
	header, body, err := render(n, m)
	if err != nil {
		return nil, err
	}
	if method == http.MethodGet {
		header.Del("Content-Type")
		body = nil
	}
	req, err := http.NewRequestWithContext(ctx, method, n.URL, bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("invalid URL")
	}
	req.Header = header
	if user := req.URL.User; user != nil && header.Get("Authorization") == "" {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	return req, nil
}

// serverOf returns the part of a notifier's URL that is not secret.
func serverOf(n *object.Notifier) string {
	u, err := url.Parse(n.URL)
	if err != nil {
		return ""
	}
	return u.Scheme + "://" + u.Host
}

// redacted returns a text from the server as one line, without the parts of the URL and of the
// headers that it repeats. Parts of one or two characters are kept.
func redacted(text string, req *http.Request, n *object.Notifier) string {
	u := req.URL
	password, _ := u.User.Password()
	query, _ := url.QueryUnescape(u.RawQuery) // an invalid one is covered by its raw form
	texts := []string{u.Path, u.EscapedPath(), u.RawQuery, query, u.User.Username(), password, req.Header.Get("Authorization")}
	for _, value := range n.Headers {
		texts = append(texts, value)
	}
	parts := strings.FieldsFunc(strings.Join(texts, " "), func(r rune) bool { return strings.ContainsRune(" /&=", r) })
	slices.SortFunc(parts, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	var pairs []string
	for _, part := range parts {
		if len(part) > 2 {
			pairs = append(pairs, part, "***")
		}
	}
	return line(strings.NewReplacer(pairs...).Replace(text))
}
