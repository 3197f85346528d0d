package exporter

import (
	"fmt"
	"maps"
	"slices"

	"skep/admin/httpview"
)

// proxy adds the counters of this node's proxy.
func (f *families) proxy(t httpview.Traffic) {
	if !t.Running {
		return
	}
	f.gauge("skep_http_connections", "Open connections of clients to the proxy and to the relay for IPv6.", float64(t.Connections), nil)
	for _, service := range slices.Sorted(maps.Keys(t.Total)) {
		for class, n := range t.Total[service] {
			l := labels("service", service, "code", fmt.Sprintf("%dxx", class+1))
			f.counter("skep_http_requests_total", "Requests that the proxy has answered.", float64(n), l)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(t.Refused)) {
		f.counter("skep_http_refused_total", "Connections, requests and datagrams that the proxy has refused.", float64(t.Refused[reason]), labels("reason", reason))
	}
}

// siteCertificates adds the certificates of routes. status may be nil.
func (f *families) siteCertificates(status *httpview.Status) {
	if status == nil {
		return
	}
	for _, c := range status.Certificates {
		expiry := 0.0
		if !c.NotAfter.IsZero() {
			expiry = float64(c.NotAfter.Unix())
		}
		f.gauge("skep_http_certificate_expiry_timestamp_seconds", "When the certificate of a host expires; 0 if it has none.", expiry, labels("host", c.Host))
	}
}
