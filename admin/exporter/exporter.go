// Package exporter serves GET /metrics in Prometheus' formats.
//
// A scrape takes one [Sample] of the node, and pure functions turn it into metrics. Nothing
// is sampled between scrapes; a [Recorder] only counts what a sample cannot show. A scrape
// waits for no other node, except that a manager asks the leader for the nodes' problems.
//
// Only the leader reports services, tasks and the states of nodes, so a sum over all nodes counts each
// once. No label holds the ID of a task or a container: a task that replaces another
// continues its series.
//
// The tables in docs/metrics.md are generated from a scrape, so a metric's help text is also its
// description in the manual.
package exporter

import (
	"context"
	"crypto/x509"
	"log/slog"
	"net/http"

	"github.com/klauspost/compress/gzhttp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/problems"
	"skep/pki/backup"
	"skep/store/holders"
)

// Sample is the state of a node at a scrape. Parts that are nil have no metrics.
type Sample struct {
	Version, Hostname string
	// Facts are those of skep status.
	Facts problems.Facts
	Disks []problems.Disk
	// Certificate is the node's, and Root the swarm's.
	Certificate, Root *x509.Certificate
	Host              *Host
	Containers        []Container
	Networks          Networks
	Proxy             api.HTTPTraffic
	// StateBackups, Floating and Sites are needed only on the leader.
	StateBackups []backup.TargetStatus
	Floating     []holders.Status
	Sites        *api.HTTPStatus
	// Membership is nil if the node is in no swarm.
	Membership *Membership
}

// Route returns GET /metrics. If take returns an error, the rest of its sample is served.
func Route(take func(context.Context) (Sample, error), rec *Recorder, logger *slog.Logger) admin.Route {
	// gzhttp compresses faster than the standard library, which promhttp would use.
	options := promhttp.HandlerOpts{DisableCompression: true, ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug)}
	return admin.Route{Pattern: "GET /metrics", Role: admin.Viewer, Handler: gzhttp.GzipHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s, err := take(r.Context())
		if err != nil && r.Context().Err() == nil {
			logger.WarnContext(r.Context(), "could not read all metrics", "err", err)
		}
		var f families
		f.gauge("skep_scrape_complete", "0 if the node could not collect some of its metrics. Its log says which.", is(err == nil), nil)
		f.node(s)
		f.host(s.Host)
		f.containers(s.Containers)
		f.networks(s.Networks, s.Facts.Network)
		f.proxy(s.Proxy)
		f.membership(s, rec)
		promhttp.HandlerFor(prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
			recorded, err := rec.registry.Gather()
			return append(f.list, recorded...), err
		}), options).ServeHTTP(w, r)
	}))}
}
