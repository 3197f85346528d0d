package skepapi

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"

	"skep/admin"
	"skep/admin/engine/httpapi"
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
	restore := httpapi.Stream(a.Router.Write(admin.Admin, "POST /skep/restore", a.restoreSwarm))
	restore.DryRun = admin.DryRunParam
	return []admin.Route{a.Router.Write(admin.Admin, "POST /skep/backup", a.backUpSwarm), restore}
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
	o := restoreOptions(r)
	o.Key = key
	summary, err := a.Backups.Restore(r.Context(), r.Body, o)
	admin.NameObject(r.Context(), summary.Swarm)
	if err != nil {
		_, _ = io.Copy(io.Discard, r.Body) // a client that is still sending would miss the reply
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, summary)
}

func restoreOptions(r *http.Request) backup.RestoreOptions {
	return backup.RestoreOptions{
		DryRun:     httpapi.Flag(r, "dryRun"),
		ListenAddr: httpapi.Param(r, "listenAddr"), AdvertiseAddr: httpapi.Param(r, "advertiseAddr"), DataPathAddr: httpapi.Param(r, "dataPathAddr"),
	}
}

func backupKey(r *http.Request) (seal.Secret, error) {
	key, err := base64.StdEncoding.DecodeString(r.Header.Get(backup.KeyHeader))
	if err != nil {
		return nil, httpapi.Invalid("header %s: want the passphrase or the unlock key in base64", backup.KeyHeader)
	}
	return key, nil
}
