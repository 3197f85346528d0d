package engine

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"

	"skep/admin"
	"skep/pki/backup"
	"skep/pki/seal"
)

// Backups saves and restores the swarm's state.
type Backups interface {
	// Backup writes nothing to w if it refuses.
	Backup(ctx context.Context, w io.Writer, passphrase seal.Secret) error
	Restore(ctx context.Context, file io.Reader, o backup.RestoreOptions) (backup.Summary, error)
}

func (a *API) backupRoutes() []admin.Route {
	return []admin.Route{
		a.write(admin.Admin, "POST /skep/backup", a.backUpSwarm),
		stream(a.write(admin.Admin, "POST /skep/restore", a.restoreSwarm)),
	}
}

func (a *API) backUpSwarm(w http.ResponseWriter, r *http.Request) error {
	key, err := backupKey(r)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	return a.Backups.Backup(r.Context(), w, key)
}

func (a *API) restoreSwarm(w http.ResponseWriter, r *http.Request) error {
	key, err := backupKey(r)
	if err != nil {
		return err
	}
	summary, err := a.Backups.Restore(r.Context(), r.Body, backup.RestoreOptions{
		Key: key, DryRun: flag(r, "dryRun"),
		ListenAddr: param(r, "listenAddr"), AdvertiseAddr: param(r, "advertiseAddr"), DataPathAddr: param(r, "dataPathAddr"),
	})
	admin.NameObject(r.Context(), summary.Swarm)
	if err != nil {
		_, _ = io.Copy(io.Discard, r.Body) // a client that is still sending would miss the reply
		return err
	}
	return writeJSON(w, http.StatusOK, summary)
}

func backupKey(r *http.Request) (seal.Secret, error) {
	key, err := base64.StdEncoding.DecodeString(r.Header.Get(backup.KeyHeader))
	if err != nil {
		return nil, invalid("header %s: want the passphrase or the unlock key in base64", backup.KeyHeader)
	}
	return key, nil
}
