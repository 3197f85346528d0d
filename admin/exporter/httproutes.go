package exporter

import (
	"fmt"
	"maps"
	"slices"

	dto "github.com/prometheus/client_model/go"

	"skep/admin/api"
	"skep/store/latency"
)

// proxy adds the metrics of this node's HTTP proxy, if it runs one.
func (f *families) proxy(t api.HTTPTraffic) {
	if !t.Running {
		return
	}
	f.gauge("skep_http_connections", "Open client connections to the proxy and to the IPv6 relay.", float64(t.Connections), nil)
	for _, service := range slices.Sorted(maps.Keys(t.Total)) {
		for class, n := range t.Total[service] {
			l := labels("service", service, "code", fmt.Sprintf("%dxx", class+1))
			f.counter("skep_http_requests_total", "Requests that this node's proxy has answered, by `code`, from `1xx` to `5xx`. Requests without a route have no `service`.",
				float64(n), l)
		}
	}
	for _, r := range t.Routes {
		f.add("skep_http_response_seconds", "The time until a task started to respond to a proxied request. The route name is empty for the route that the label `skep.http.host` defines.", dto.MetricType_HISTOGRAM,
			&dto.Metric{Label: labels("service", r.Service, "route", r.Name), Histogram: histogramOf(r.Total)})
	}
	f.counter("skep_http_unlogged_total", "Requests that are missing from the access log, because Skep's main process was not running for too long.", float64(t.Unlogged), nil)
	for _, reason := range slices.Sorted(maps.Keys(t.Refused)) {
		f.counter("skep_http_refused_total", "Connections, requests and datagrams that the proxy has refused.", float64(t.Refused[reason]), labels("reason", reason))
	}
}

// histogramOf converts a histogram to Prometheus' form, whose buckets are cumulative. The last bucket has no upper
// bound, and is implied by the total count.
func histogramOf(h latency.Histogram) *dto.Histogram {
	shown := &dto.Histogram{SampleCount: new(h.Count()), SampleSum: new(h.Sum.Seconds())}
	var below uint64
	for i, n := range h.Counts[:latency.Buckets-1] {
		below += n
		shown.Bucket = append(shown.Bucket, &dto.Bucket{UpperBound: new(latency.Bound(i).Seconds()), CumulativeCount: new(below)})
	}
	return shown
}

// siteCertificates adds the expiry time of each certificate of the HTTP proxy. status may be nil.
func (f *families) siteCertificates(status *api.HTTPStatus) {
	if status == nil {
		return
	}
	for _, c := range status.Certificates {
		expiry := 0.0
		if !c.NotAfter.IsZero() {
			expiry = float64(c.NotAfter.Unix())
		}
		f.gauge("skep_http_certificate_expiry_timestamp_seconds", "When the certificate of a `host` expires, or 0 if it has none.", expiry, labels("host", c.Host))
	}
}
