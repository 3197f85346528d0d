package dns01

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/libdns/cloudflare"
	"github.com/libdns/libdns"
)

// cloudflareURL is the one that package cloudflare sends its requests to.
const cloudflareURL = "https://api.cloudflare.com/client/v4"

// cloudflareZone is the [Provider] for a zone at Cloudflare.
type cloudflareZone struct {
	zone string
	api  *cloudflare.Provider
}

func newCloudflare(zone, server, token string) Provider {
	return &cloudflareZone{zone: zone, api: &cloudflare.Provider{APIToken: token, HTTPClient: cloudflareClient{server}}}
}

// Add implements [Provider].
func (c *cloudflareZone) Add(ctx context.Context, name, value string) error {
	_, err := c.api.AppendRecords(ctx, c.zone, c.records(name, value))
	// These are the codes for a record that exists already. The library has them only in its text.
	if err != nil && (strings.Contains(err.Error(), "Code:81057") || strings.Contains(err.Error(), "Code:81058")) {
		return nil
	}
	return c.explain(err)
}

// Remove implements [Provider].
func (c *cloudflareZone) Remove(ctx context.Context, name, value string) error {
	_, err := c.api.DeleteRecords(ctx, c.zone, c.records(name, value))
	return c.explain(err)
}

func (c *cloudflareZone) records(name, value string) []libdns.Record {
	return []libdns.Record{libdns.TXT{Name: relative(name, c.zone), TTL: ttl * time.Second, Text: value}}
}

// explain adds the likely remedy to an error, and removes the token from its text.
func (c *cloudflareZone) explain(err error) error {
	if err == nil {
		return nil
	}
	return without(c.api.APIToken, fmt.Errorf("%w (the token needs the permissions Zone Read and DNS Edit for %s)", err, c.zone))
}

// cloudflareClient bounds the library's requests, and sends them to server unless that is empty.
type cloudflareClient struct{ server string }

// Do implements [cloudflare.HTTPClient].
func (c cloudflareClient) Do(req *http.Request) (*http.Response, error) {
	if c.server != "" {
		u, err := url.Parse(c.server + strings.TrimPrefix(req.URL.String(), cloudflareURL))
		if err != nil {
			return nil, err
		}
		req.URL = u
		req.Host = u.Host
	}
	resp, err := (&http.Client{Timeout: requestTimeout}).Do(req)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponse)
	}
	return resp, err
}
