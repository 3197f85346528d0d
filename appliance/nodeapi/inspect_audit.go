package nodeapi

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"path/filepath"

	"skep/admin"
	"skep/admin/api"
)

// AuditLog is a directory with an audit log, and its keys.
type AuditLog struct {
	Dir  string
	Keys admin.Sealer
}

// Audit writes the records of each log as [api.AuditLine], as far as its chain is whole, and then
// the log's verdict.
func Audit(w io.Writer, logs ...AuditLog) error {
	out := json.NewEncoder(w)
	for _, log := range logs {
		verdict := api.AuditVerdict{Log: filepath.Base(log.Dir)}
		var sendErr error
		err := admin.ReadAudit(log.Dir, log.Keys, func(r admin.Record) error {
			if verdict.Last = r.Sequence; verdict.First == 0 {
				verdict.First = r.Sequence
			}
			sendErr = out.Encode(api.AuditLine{Record: &r})
			return sendErr
		})
		switch {
		case sendErr != nil:
			return sendErr
		case errors.Is(err, fs.ErrNotExist) && verdict.Last == 0:
			continue
		case err != nil:
			verdict.Damage = err.Error()
		}
		if err := out.Encode(api.AuditLine{Verdict: &verdict}); err != nil {
			return err
		}
	}
	return nil
}
