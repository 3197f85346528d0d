package certificates

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"skep/store"
	"skep/store/httproute"
	"skep/store/object"
	"skep/store/pace"
)

// jobTimeout bounds a job. The next one continues its order.
const jobTimeout = 3 * time.Minute

// job is one errand for one certificate, in a goroutine of its own. Beside it, only a user's request
// for a renewal writes that record.
type job struct {
	work
	keeper   *keeper
	settings *object.Proxy
	memory   memory

	client  *client
	account acme.Account
	// checked is set once the self-check has passed, and silent has the addresses that did not answer it.
	checked bool
	silent  []string
}

// attemptError is why an attempt ended, in words for the user.
type attemptError struct {
	text string
	// local: the authority was not asked, so the attempt can be repeated soon.
	local bool
	// spent: the order is lost, and counts as a failed validation.
	spent bool
	// until is the earliest time of the next attempt, if a limit sets one.
	until time.Time
}

// Error implements error.
func (f *attemptError) Error() string { return f.text }

func (j *job) run(ctx context.Context) {
	j.client = newClient(j.settings)
	defer j.client.transport.CloseIdleConnections()
	err := j.attempt(ctx)
	if err == nil || ctx.Err() != nil {
		j.memory.retry, j.memory.failures = time.Time{}, 0
		return
	}
	f := j.explain(err)
	wait := j.keeper.recheck
	if !f.local {
		wait = pace.Backoff{First: wait, Max: 15 * time.Minute}.After(j.memory.failures)
		j.memory.failures++
	}
	j.memory.retry = time.Now().Add(wait)
	if j.errand != obtain {
		j.keeper.Logger.WarnContext(ctx, "request to the certificate authority failed", "for", j.id, "error", f.text)
	} else if err = j.report(ctx, f); err != nil && ctx.Err() == nil {
		j.keeper.Logger.WarnContext(ctx, "cannot store certificates", "error", err)
	}
}

func (j *job) attempt(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	switch j.errand {
	case askRenewal:
		return j.askRenewal(ctx)
	case updateContact:
		return j.withAccount(ctx, j.updateContact)
	case tidy:
		return j.removeRecord(ctx)
	case withdraw:
		_, err := j.update(ctx, func(c *object.Certificate) {
			j.leaveOtherAuthority(c)
			c.Error, c.Failing = "", 0
		})
		return err
	default:
		j.memory.asked = j.record().Asked
		return j.obtain(ctx)
	}
}

// report writes a failure into the record.
func (j *job) report(ctx context.Context, f *attemptError) error {
	now := time.Now()
	if j.record().Error != f.text {
		j.keeper.Logger.WarnContext(ctx, "cannot get a certificate", "host", j.record().Host, "error", f.text)
	}
	_, err := j.update(ctx, func(c *object.Certificate) {
		c.Error = f.text
		if c.Failing == 0 {
			c.Failing = now.UnixNano()
		}
		// A request that came during this attempt gets one of its own, unless that would have to wait.
		if c.Asked == j.memory.asked || f.spent || f.until.After(now) {
			c.Asked = 0
		}
		if f.spent {
			endOrder(c, c.Order.Directory)
			c.Failed = append(httproute.RecentOrders(c.Failed, day, now), now.UnixNano())
			c.NotUntil = now.Add(httproute.OrderBackoff(c)).UnixNano()
		}
		if f.until.After(now) {
			c.NotUntil = max(httproute.Plausible(c.NotUntil, now).UnixNano(), f.until.UnixNano())
		}
	})
	return err
}

// record returns the job's record, which the loop does not remove while the job runs.
func (j *job) record() *object.Certificate {
	if c, ok := j.keeper.Store.Snapshot().Certificates.Get(j.id); ok {
		return c
	}
	return &object.Certificate{ID: j.id} // a write to it fails
}

// update changes the record, and returns its new version. It writes nothing if nothing changes.
func (j *job) update(ctx context.Context, change func(*object.Certificate)) (uint64, error) {
	for {
		was := j.record()
		c := was.Clone().(*object.Certificate)
		if change(c); reflect.DeepEqual(was, c) {
			return was.Version.Index, nil
		}
		version, err := j.propose(ctx, c)
		if !errors.Is(err, store.ErrSequence) || j.record().Version == was.Version {
			return version, err
		}
	}
}

// updateAccount stores the account. The rest of the settings belongs to the user.
func (j *job) updateAccount(ctx context.Context, account object.ACMEAccount) error {
	for {
		settings := j.stored().Clone().(*object.Proxy)
		settings.Account = account
		if _, err := j.propose(ctx, settings); !errors.Is(err, store.ErrSequence) || ctx.Err() != nil {
			return err
		}
	}
}

// stored returns the newest settings.
func (j *job) stored() *object.Proxy {
	if p, ok := j.keeper.Store.Snapshot().Proxies.Get(object.ProxyID); ok {
		return p
	}
	return j.settings
}

var errStore = errors.New("the swarm cannot store the certificate order")

func (j *job) propose(ctx context.Context, o object.Object) (uint64, error) {
	tx := store.Begin(j.keeper.Store.Snapshot())
	tx.Update(o)
	version, err := j.keeper.Store.Propose(ctx, tx)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errStore, err)
	}
	return version, nil
}
