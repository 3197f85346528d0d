package migrateapi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"

	"skep/admin/api"
	"skep/admin/dockerraft"
)

// Main runs the process if it is the helper of skep migrate, in a container of Docker.
func Main(ctx context.Context) (code int, taken bool) {
	if len(os.Args) != 2 || os.Args[0] != api.MigrateHelper {
		return 0, false
	}
	var errand api.MigrateErrand
	err := json.Unmarshal([]byte(os.Args[1]), &errand)
	if err == nil {
		err = help(ctx, errand, duplex{os.Stdin, os.Stdout})
	}
	if json.NewEncoder(os.Stderr).Encode(withError(api.MigrateResult{}, err)) != nil || err != nil {
		return 1, true
	}
	return 0, true
}

// help does Docker's half of a step. The helper cannot reach Docker's API, so the command checks that no
// container has the volumes.
func help(ctx context.Context, errand api.MigrateErrand, peer io.ReadWriter) (err error) {
	e := exchange{own: errand.Dir, kept: errand.Kept}
	switch errand.Action {
	case api.MigrateValues:
		return writeValues(errand.Dir, peer)
	case api.MigrateCopyIn:
		_, err = send(ctx, peer, e.own, errand.MigrateStep)
		return err
	case api.MigrateCopyOut:
		if err = e.checkOpen(); err == nil {
			_, err = receive(ctx, peer, e.kept, errand.MigrateStep)
		}
		return err
	case api.MigrateSwap:
		return e.swapOnce(errand.Round, func() error { return nil })
	case api.MigrateDrop:
		return e.checkSwapped() // the node deletes its volume only if this succeeds
	default:
		return fmt.Errorf("unknown action %.30q", errand.Action)
	}
}

// writeValues reads the unlock key from peer, and answers with the secrets and logins in a Raft directory.
func writeValues(dir string, peer io.ReadWriter) error {
	var unlockKey string
	if err := json.NewDecoder(peer).Decode(&unlockKey); err != nil {
		return err
	}
	values, err := dockerraft.Read(os.DirFS(dir), unlockKey)
	if err != nil {
		return err
	}
	return json.NewEncoder(peer).Encode(values)
}
