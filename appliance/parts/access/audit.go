package access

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
	"skep/appliance/parts/machine"
	"skep/store/errkind"
)

// AuditLogs has the node's two audit logs.
type AuditLogs struct {
	machine *machine.Machine
	Main    *admin.Audit
	// Locked records requests before the node was unlocked; nil if it was not locked.
	Locked *admin.Audit
}

// NewAuditLogs returns the audit logs, which are not open yet.
func NewAuditLogs(m *machine.Machine) *AuditLogs { return &AuditLogs{machine: m} }

// Close closes the logs that are open.
func (l *AuditLogs) Close() {
	for _, a := range []*admin.Audit{l.Main, l.Locked} {
		if a != nil {
			l.machine.LogClose("audit", a.Close())
		}
	}
}

// Open opens an audit log. A damaged one is renamed and a new one begun: nothing may
// be appended to a log that cannot be verified.
func (l *AuditLogs) Open(name string, seal admin.Sealer) (*admin.Audit, error) {
	dir := l.machine.Dir.Join(name)
	a, err := admin.OpenAudit(dir, seal)
	if !errors.Is(err, admin.ErrDamaged) {
		return a, err
	}
	aside := fmt.Sprintf("%s.damaged-%d", dir, time.Now().Unix())
	if renameErr := os.Rename(dir, aside); renameErr != nil {
		return nil, errors.Join(err, renameErr)
	}
	l.machine.Logger.Warn("the audit log is damaged; renamed it and started a new one", "damaged", dir, "err", err, "kept", aside)
	return admin.OpenAudit(dir, seal)
}

// Size returns the bytes that both logs take.
func (l *AuditLogs) Size() uint64 {
	return admin.AuditSize(l.machine.Dir.Join("audit")) + admin.AuditSize(l.machine.Dir.Join("audit-locked"))
}

// TrimRoute returns the route that trims the node's two audit logs. The main one records both trims.
func (l *AuditLogs) TrimRoute() api.Route {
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
		locked := l.Locked
		if dir := l.machine.Dir.Join("audit-locked"); locked == nil && admin.AuditSize(dir) > 0 {
			if locked, err = admin.OpenAudit(dir, l.machine.PreUnlock.Keyring()); err != nil {
				return err
			}
			defer func() { l.machine.LogClose("audit", locked.Close()) }()
		}
		reply := api.AuditTrimmed{Node: l.machine.Host.Name()}
		var before time.Time // without an age, a record from a clock that was ahead goes too
		if req.OlderThan != 0 {
			before = time.Now().Add(-req.OlderThan)
		}
		trim := func(name string, log *admin.Audit) error {
			deleted, err := log.Trim(before, req.Keep, func(first, last uint64) error {
				return admin.RecordCall(r.Context(), "delete", fmt.Sprintf("records %d to %d of %s", first, last, name))
			})
			if err != nil {
				return fmt.Errorf("trim %s: %w", l.machine.Dir.Join(name), err)
			}
			reply.Records += deleted
			return nil
		}
		if err = trim("audit", l.Main); err == nil && locked != nil {
			err = trim("audit-locked", locked)
		}
		if err != nil {
			return err
		}
		return api.Reply(w, reply)
	}}
}
