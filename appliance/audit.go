package appliance

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/store/errkind"
)

// auditLogs has the node's two audit logs.
type auditLogs struct {
	machine *machine
	main    *admin.Audit
	// locked records requests before the node was unlocked; nil if it was not locked.
	locked *admin.Audit
}

// open opens an audit log. A damaged one is renamed and a new one begun: nothing may
// be appended to a log that cannot be verified.
func (l *auditLogs) open(name string, seal admin.Sealer) (*admin.Audit, error) {
	dir := l.machine.dir.Join(name)
	a, err := admin.OpenAudit(dir, seal)
	if !errors.Is(err, admin.ErrDamaged) {
		return a, err
	}
	aside := fmt.Sprintf("%s.damaged-%d", dir, time.Now().Unix())
	if renameErr := os.Rename(dir, aside); renameErr != nil {
		return nil, errors.Join(err, renameErr)
	}
	l.machine.logger.Warn("the audit log is damaged; renamed it and started a new one", "damaged", dir, "err", err, "kept", aside)
	return admin.OpenAudit(dir, seal)
}

// size returns the bytes that both logs take.
func (l *auditLogs) size() uint64 {
	return admin.AuditSize(l.machine.dir.Join("audit")) + admin.AuditSize(l.machine.dir.Join("audit-locked"))
}

// trimRoute returns the route that trims the node's two audit logs. The main one records both trims.
func (l *auditLogs) trimRoute() api.Route {
	var trimming sync.Mutex // the log of the locked node must not be opened twice
	return api.Route{Pattern: "POST /skep/audit/trim", Role: admin.Admin, Audited: true, Callers: api.TrustedCallers, Handle: func(w http.ResponseWriter, r *http.Request) error {
		req, err := api.Decode[api.AuditTrim](r)
		if err != nil {
			return err
		}
		if req.OlderThan < 0 || req == (api.AuditTrim{}) {
			return errkind.Errorf(errdefs.ErrInvalidArgument, "specify a maximum age or a number of records to keep; it must be greater than zero")
		}
		trimming.Lock()
		defer trimming.Unlock()
		locked := l.locked
		if dir := l.machine.dir.Join("audit-locked"); locked == nil && admin.AuditSize(dir) > 0 {
			if locked, err = admin.OpenAudit(dir, l.machine.preUnlock.Keyring()); err != nil {
				return err
			}
			defer func() { l.machine.logClose("audit", locked.Close()) }()
		}
		reply := api.AuditTrimmed{Node: l.machine.host.Name()}
		var before time.Time // without an age, a record from a clock that was ahead goes too
		if req.OlderThan != 0 {
			before = time.Now().Add(-req.OlderThan)
		}
		trim := func(name string, log *admin.Audit) error {
			deleted, err := log.Trim(before, req.Keep, func(first, last uint64) error {
				return admin.RecordCall(r.Context(), "delete", fmt.Sprintf("records %d to %d of %s", first, last, name))
			})
			if err != nil {
				return fmt.Errorf("trim %s: %w", l.machine.dir.Join(name), err)
			}
			reply.Records += deleted
			return nil
		}
		if err = trim("audit", l.main); err == nil && locked != nil {
			err = trim("audit-locked", locked)
		}
		if err != nil {
			return err
		}
		return api.Reply(w, reply)
	}}
}
