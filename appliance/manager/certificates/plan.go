package certificates

import (
	"cmp"
	"slices"
	"time"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/object"
)

// parallel is how many jobs run at a time.
const parallel = httproute.ParallelOrders

const (
	day  = 24 * time.Hour
	week = 7 * day
)

// accountJob is the ID of the job that updates the account. No certificate has it.
const accountJob = "account"

// memory is what a leader knows of a certificate beside its record. A new leader does without it.
type memory struct {
	busy bool
	// retry is the earliest time of the next job, after failures jobs in a row have failed.
	retry    time.Time
	failures int
	// token is the challenge that this leader last sent to the proxies, in that version of the store.
	token   string
	version uint64
	// added is the value that this leader last gave a DNS record, and removals counts its failures to remove it.
	added    string
	removals int
	// asked is the user's request for a renewal that the last job began with.
	asked int64
}

type errand int

const (
	obtain errand = iota
	askRenewal
	updateContact
	// withdraw clears an attempt that is no longer needed, as after a return to the earlier authority.
	withdraw
	// tidy removes the DNS record of an order that has ended, or is no longer needed.
	tidy
)

// work is a job to start.
type work struct {
	id     string
	errand errand
	// retried is zero unless the last job failed. Jobs start in this order, so that names that
	// keep failing hold up no other.
	retried time.Time
}

// plan is what the loop has to do.
type plan struct {
	found  bool // make the swarm's own authority
	create []httproute.Need
	sign   []*object.Certificate
	share  []*object.Certificate // with the certificate of their wildcard
	remove []*object.Certificate
	work   []work
	next   time.Time // zero is never

	now time.Time
}

// decide makes the plan for a swarm whose proxy is enabled. needs are sorted by ID.
func decide(snap *store.Snapshot, needs []httproute.Need, known map[string]*memory, now time.Time) plan {
	settings := httproute.Proxy(snap)
	p := plan{found: len(settings.Authority.Cert) == 0, now: now}
	if a := settings.Account; a.URL != "" && a.Directory == settings.Directory && a.Email != settings.Email {
		p.add(accountJob, updateContact, known)
	}
	for _, n := range needs {
		switch c, ok := snap.Certificates.Get(n.ID); {
		case !ok:
			p.create = append(p.create, n)
		case n.Mode == httpspec.Auto:
			if wildcard := p.wildcardFor(snap, needs, c); wildcard == nil {
				p.public(c, settings.Directory, known)
			} else if m := known[c.ID]; m == nil || !m.busy {
				p.follow(c, wildcard, settings.Directory)
			}
		case !p.found && (c.Asked != 0 || now.UnixNano() < c.NotBefore || p.due(at(c.RenewAt))):
			p.sign = append(p.sign, c)
		}
	}
	for c := range snap.Certificates.All() {
		switch m := known[c.ID]; {
		case c.Order.Record != "":
			over := c.Order.URL == "" || !needed(needs, c.ID)
			if over && !slices.ContainsFunc(p.work, func(w work) bool { return w.id == c.ID }) {
				p.add(c.ID, tidy, known)
			}
		case !needed(needs, c.ID) && (m == nil || !m.busy) && p.due(httproute.KeepUntil(c, now)):
			p.remove = append(p.remove, c)
		}
	}
	p.limit(known)
	return p
}

// public decides on a certificate from an ACME authority.
func (p *plan) public(c *object.Certificate, directory string, known map[string]*memory) {
	current := len(c.Chain) > 0 && c.Directory == directory
	begun := c.Order.URL != "" && c.Order.Directory == directory
	switch {
	case !current || begun || c.Asked != 0 || p.due(at(c.RenewAt)):
		// What one authority has asked for does not hold for another.
		if c.Order.Directory == directory && !p.due(httproute.Plausible(c.NotUntil, p.now)) {
			return
		}
		if m := known[c.ID]; m != nil && !m.busy && c.Asked != 0 && c.Asked != m.asked {
			p.work = append(p.work, work{id: c.ID, errand: obtain}) // a user does not wait for the retry
		} else {
			p.add(c.ID, obtain, known)
		}
	case c.Error != "" || c.Order.Directory != directory:
		p.add(c.ID, withdraw, known)
	case c.AskAt != 0 && p.due(httproute.Plausible(c.AskAt, p.now)):
		p.add(c.ID, askRenewal, known)
	}
}

func (p *plan) add(id string, e errand, known map[string]*memory) {
	if m := cmp.Or(known[id], new(memory)); !m.busy && p.due(m.retry) {
		p.work = append(p.work, work{id: id, errand: e, retried: m.retry})
	}
}

// limit keeps the work that there is room for. The end of a job wakes the loop for the rest.
func (p *plan) limit(known map[string]*memory) {
	room := parallel
	for _, m := range known {
		if m.busy {
			room--
		}
	}
	slices.SortStableFunc(p.work, func(a, b work) int { return a.retried.Compare(b.retried) })
	p.work = p.work[:min(room, len(p.work))]
}

// due reports whether a time has come. If not, the plan is made again then.
func (p *plan) due(t time.Time) bool {
	if t.After(p.now) {
		p.next = loop.Earliest(p.next, t)
		return false
	}
	return true
}

func needed(needs []httproute.Need, id string) bool {
	_, ok := slices.BinarySearchFunc(needs, id, func(n httproute.Need, id string) int { return cmp.Compare(n.ID, id) })
	return ok
}

func at(nanoseconds int64) time.Time { return time.Unix(0, nanoseconds) }
