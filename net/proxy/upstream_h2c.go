package proxy

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

type patienceKey struct{}

func (r *UpstreamResponse) overH2C(ctx context.Context, b *Backend, patience time.Duration, req *UpstreamRequest) (err error) {
	if b.gone.Load() {
		return unsentError{errGone}
	}
	path, query, hasQuery := strings.Cut(req.Target, "?")
	if req.Header["User-Agent"] == nil {
		req.Header["User-Agent"] = nil // or the transport adds its own
	}
	out := &http.Request{
		Method: req.Method, Host: req.Host, Header: req.Header, ContentLength: req.Length, Body: req.Body,
		URL: &url.URL{Scheme: "http", Host: b.Address.String(), Opaque: path, RawQuery: query, ForceQuery: hasQuery},
	}
	r.Response, err = b.transport().RoundTrip(out.WithContext(context.WithValue(ctx, patienceKey{}, patience))) //nolint:bodyclose // Close does
	return err
}

func (b *Backend) transport() *http.Transport {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.h2c == nil {
		b.h2c = &http.Transport{
			Protocols: new(http.Protocols), DialContext: b.dialH2C,
			DisableCompression: true, IdleConnTimeout: idleTime, MaxResponseHeaderBytes: maxResponseHeader,
			// What a slow client has not taken yet waits in the proxy, up to this much for each stream.
			HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 128 << 10},
		}
		b.h2c.Protocols.SetUnencryptedHTTP2(true)
	}
	return b.h2c
}

func (b *Backend) dialH2C(ctx context.Context, _, _ string) (net.Conn, error) {
	patience, _ := ctx.Value(patienceKey{}).(time.Duration)
	tcp, err := b.dial(ctx, max(patience, quickConnect))
	if err != nil {
		return nil, err
	}
	return watch(tcp, b), nil
}
