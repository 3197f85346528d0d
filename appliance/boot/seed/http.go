package seed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"skep/store/pace"
)

const (
	dialTimeout    = 3 * time.Second
	requestTimeout = 15 * time.Second
	// A request that may succeed later is made this many times. The pause between them
	// begins at firstPause and doubles.
	attempts   = 5
	firstPause = 200 * time.Millisecond
)

// FromURL reads user-data from an http or https URL, in which {mac} stands for mac. The
// Source and errors leave out the URL's password and query.
func FromURL(ctx context.Context, address, mac string) (Seed, error) {
	u, err := url.Parse(strings.ReplaceAll(address, "{mac}", mac))
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" {
		return Seed{}, errors.New("skep.config is not a URL: expected http://HOST/PATH or https://HOST/PATH")
	}
	s := Seed{Source: public(u)}
	text, err := request{method: http.MethodGet, urls: []string{u.String()}, redirects: 5}.do(ctx)
	if err == nil {
		s.addUserData(s.Source, text)
	}
	return s, err
}

func public(u *url.URL) string { return u.Scheme + "://" + u.Host + u.EscapedPath() }

// request is an HTTP request. It never uses a proxy.
type request struct {
	method string
	// urls are tried in turn until one answers.
	urls      []string
	header    map[string]string
	body      string
	redirects int
}

// statusError is an answer other than success.
type statusError int

func (e statusError) Error() string {
	return fmt.Sprintf("the server responded with %d %s", int(e), http.StatusText(int(e)))
}

// do returns the body of the answer.
func (r request) do(ctx context.Context) ([]byte, error) {
	backoff := pace.Backoff{First: firstPause, Max: time.Minute}
	for attempt := 1; ; attempt++ {
		var errs []error
		for _, u := range r.urls {
			body, again, err := r.once(ctx, u)
			if !again {
				return body, err
			}
			errs = append(errs, err)
		}
		if attempt == attempts || pace.Pause(ctx, backoff.Next()) != nil {
			return nil, errors.Join(errs...)
		}
	}
}

// once makes the request to one address. again reports whether another attempt may succeed.
func (r request) once(ctx context.Context, address string) (body []byte, again bool, err error) {
	req, err := http.NewRequestWithContext(ctx, r.method, address, strings.NewReader(r.body))
	if err != nil {
		return nil, false, err
	}
	for name, value := range r.header {
		req.Header.Set(name, value)
	}
	resp, err := r.client().Do(req)
	if err != nil {
		return nil, true, fmt.Errorf("request %s: %w", public(req.URL), errors.Unwrap(err))
	}
	defer func() { _ = resp.Body.Close() }()
	code := resp.StatusCode
	body, err = readAll(resp.Body, maxSize)
	if code/100 != 2 {
		err = statusError(code)
	}
	if err != nil {
		// Azure answers 410 while it updates its service.
		again = code >= 500 || code == http.StatusTooManyRequests || code == http.StatusGone
		return nil, again, fmt.Errorf("request %s: %w", public(req.URL), err)
	}
	return body, false, nil
}

func (r request) client() *http.Client {
	return &http.Client{
		Timeout: requestTimeout,
		Transport: &http.Transport{
			DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext, DisableKeepAlives: true, MaxResponseHeaderBytes: maxSize,
		},
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			// A node file may have a join token and keys, so it is not fetched in the clear after https.
			downgrades := via[len(via)-1].URL.Scheme == "https" && next.URL.Scheme != "https"
			if len(via) > r.redirects || downgrades {
				return http.ErrUseLastResponse
			}
			return nil
		},
	}
}
