package proxyapi

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin/api"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/errkind"
	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/object"
)

// The leader renews the certificates of the HTTP proxy by itself, and backs off after a failure. With "skep http
// renew" a user who has fixed the cause can ask for an attempt at once. The request only marks the certificates'
// records. It is refused for a certificate if the attempt would break a rate limit of the ACME authority.

const (
	// shortHold is how long the authority's limits may delay an attempt before the request for it is refused.
	shortHold = 30 * time.Second
	// renewBatch is the most records that one transaction writes.
	renewBatch = 64
)

var errDisabled = errkind.Errorf(errdefs.ErrFailedPrecondition, "the proxy is not enabled: run 'skep http enable --email ADDRESS'")

// renew marks the chosen certificates for renewal, and replies without waiting for the leader's attempts.
func (a *API) renew(w http.ResponseWriter, r *http.Request) error {
	req, err := api.Decode[api.Renewal](r)
	if err != nil {
		return err
	}
	snap, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	if httproute.Proxy(snap) == nil {
		return errDisabled
	}
	now := time.Now()
	chosen, err := choose(View(snap, now), req)
	if err != nil {
		return err
	}
	reply := []api.Renewing{}
	for batch := range slices.Chunk(chosen, renewBatch) {
		asked := make([]api.Renewing, len(batch))
		err = a.State.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
			for i, c := range batch {
				asked[i] = api.Renewing{Host: c.Host, Refused: ask(s, tx, c, now)}
			}
			return nil
		})
		if err != nil {
			return err
		}
		reply = append(reply, asked...)
	}
	return api.Reply(w, reply)
}

// choose returns the certificates that a request selects: those of the named hosts and services, with All every one
// that is not from a user's secret, and without names those that have a problem.
func choose(status api.HTTPStatus, req api.Renewal) (chosen []api.HTTPCertificate, _ error) {
	named := map[string]bool{}
	for _, name := range req.Names {
		hosts := hostsOf(status, name)
		if len(hosts) == 0 {
			return nil, errkind.Errorf(errdefs.ErrNotFound, "%.100q is not a host or service that has a certificate: list them with 'skep http ls'", name)
		}
		for _, host := range hosts {
			named[host] = true
		}
	}
	for _, c := range status.Certificates {
		renewable := !strings.HasPrefix(c.Source, string(httpspec.FromSecret))
		hasProblem := c.State != api.CertificateValid || c.Error != ""
		byDefault := len(req.Names) == 0 && hasProblem
		if named[c.Host] || byDefault || req.All && renewable {
			chosen = append(chosen, c)
		}
	}
	return chosen, nil
}

// hostsOf returns the host, possibly a wildcard, whose certificate covers name. If there is none, it returns the
// hosts of the service with that name.
func hostsOf(status api.HTTPStatus, name string) (hosts []string) {
	host, _ := parseName(name) // name may be that of a service, and no valid host
	_, parent, _ := strings.Cut(host, ".")
	for _, serving := range []string{host, "*." + parent} {
		if slices.ContainsFunc(status.Certificates, func(c api.HTTPCertificate) bool { return c.Host == serving }) {
			return []string{serving}
		}
	}
	for _, r := range status.Routes {
		if r.Service == name && r.TLS != string(httpspec.Off) {
			hosts = slices.Concat(hosts, r.Hosts, r.Redirects)
		}
	}
	return hosts
}

// ask marks a certificate for an attempt, or returns why there can be none now.
func ask(s *store.Snapshot, tx *store.Tx, shown api.HTTPCertificate, now time.Time) (refused string) {
	if strings.HasPrefix(shown.Source, string(httpspec.FromSecret)) {
		return "it uses a certificate that you provided (" + shown.Source + "): replace it with 'skep secret update'"
	}
	old, ok := s.Certificates.Get(shown.Source + "/" + shown.Host)
	if !ok {
		return "" // the route is new, and the leader is about to begin
	}
	c := swarmstate.Clone(old)
	if p := httproute.Proxy(s); p != nil && c.Order.Directory == p.Directory {
		if refused = beyondLimits(s, c, now); refused != "" {
			return refused
		}
	}
	// A user may skip our own backoff, but not a wait that the authority or one of its limits imposes.
	if httproute.OrderHeld(c, now).IsZero() {
		c.NotUntil = 0
	}
	c.Asked = now.UnixNano()
	c.RenewAt = min(c.RenewAt, c.NotBefore) // a time in the past, so that it stays due if the attempt fails
	tx.Update(c)
	return ""
}

// beyondLimits returns why the authority's rate limits allow no attempt for c within [shortHold], or "".
func beyondLimits(s *store.Snapshot, c *object.Certificate, now time.Time) string {
	limit := httproute.Limited(s, c, now)
	// The limits on new orders do not apply to an order that is placed already. Then, or if no limit is reached,
	// only a wait that was imposed on the last attempt remains.
	if limit == nil || c.Order.URL != "" {
		limit = &httproute.OrderLimit{Cause: c.Error, Until: httproute.OrderHeld(c, now)}
	}
	if limit.Until.Sub(now) <= shortHold {
		return ""
	}
	return strings.TrimSuffix("the CA's rate limits allow no attempt before "+limit.Until.UTC().Format(time.RFC3339)+": "+limit.Cause, ": ")
}
