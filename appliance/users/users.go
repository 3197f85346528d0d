package users

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"skep/admin"
	"skep/admin/api"
	"skep/store/durable"
)

const (
	// saveEvery is how often the file is written if only times of last use have changed.
	saveEvery = 10 * time.Minute
	// keepEnded is how long a certificate is listed after its end.
	keepEnded = 30 * 24 * time.Hour
	// maxListed limits the list. Beyond it, the certificates that expire first are dropped.
	maxListed = 2048
)

// List has the users' certificates that this node has issued or seen in a request, with the time of their last use,
// for "skep credentials ls". It grants no access, so losing it does no harm.
type List struct {
	path   string
	logger *slog.Logger

	mu    sync.Mutex
	all   []api.UserCertificate
	saved time.Time
}

// Open reads the list from a file. If the file cannot be read, the list is empty, and fills again as users connect.
func Open(path string, logger *slog.Logger) *List {
	l := &List{path: path, logger: logger}
	if text, err := os.ReadFile(path); err == nil && json.Unmarshal(text, &l.all) != nil {
		l.all = nil
	}
	return l
}

// Used notes a request with a certificate.
func (l *List) Used(cert *x509.Certificate) {
	c := api.UserCertificateOf(cert)
	c.LastUse = time.Now()
	if err := l.add(c, c.LastUse); err != nil {
		l.logger.Warn("could not save the list of users", "err", err)
	}
}

func (l *List) add(c api.UserCertificate, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.all, c.Same)
	isFirstUse := i < 0 || l.all[i].LastUse.IsZero()
	l.all = api.WithCertificate(l.all, c)
	if !isFirstUse && now.Sub(l.saved).Abs() < saveEvery {
		return nil // not every request is worth a write
	}
	l.all = slices.DeleteFunc(l.all, func(c api.UserCertificate) bool { return now.Sub(c.Expires) > keepEnded })
	slices.SortFunc(l.all, func(a, b api.UserCertificate) int { return b.Expires.Compare(a.Expires) })
	l.all = l.all[:min(len(l.all), maxListed)]
	l.saved = now
	text, _ := json.Marshal(l.all) //nolint:errchkjson // its times were read from certificates or JSON
	return durable.ReplaceFile(l.path, text, 0o600)
}

func (l *List) listed() []api.UserCertificate {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.all)
}

// forget empties the list of a node that has left its swarm. Certificates that it still admits return
// with their next use.
func (l *List) forget(ctx context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = nil
	if err := durable.ReplaceFile(l.path, []byte("[]"), 0o600); err != nil {
		l.logger.WarnContext(ctx, "could not save the list of users", "err", err)
	}
}

// withSwarms returns the node's list. On a manager it is merged with the list in the swarm's state.
func (l *List) withSwarms(r Swarm) []api.UserCertificate {
	all := l.listed()
	if s, err := r.Replica(); err == nil && s.Cluster() != nil {
		for _, u := range s.Cluster().Users {
			all = api.WithCertificate(all, api.StoredCertificate(u))
		}
	}
	return all
}

// Routes returns the routes that show the list and make certificates.
func (l *List) Routes(s Swarm) []api.Route {
	return []api.Route{
		{Pattern: "GET " + api.UsersPath, Role: admin.Admin, Handle: func(w http.ResponseWriter, _ *http.Request) error {
			return api.Reply(w, l.withSwarms(s))
		}},
		{Pattern: "POST " + api.UsersPath, Role: admin.Admin, Audited: true, Callers: api.ClientCallers, Handle: func(w http.ResponseWriter, r *http.Request) error {
			return l.issue(w, r, s)
		}},
	}
}
