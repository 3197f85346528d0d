package volumeapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/backupspec"
	"skep/store/custody"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/volumes"
)

// targetTimeout limits how long a target takes to list the backups of a volume.
const targetTimeout = time.Minute

// resolve returns the name of the secret that the caller means as a target. Of two, it prefers the
// one that is a target already.
func (d Draft) resolve(ctx context.Context, name, stack string) (string, error) {
	names := []string{name}
	if stack != "" {
		names = append(names, stack+"_"+name)
	}
	names = slices.DeleteFunc(names, func(n string) bool { return d.secret(n) == nil })
	if len(names) == 0 {
		return "", httpapi.Invalid("secret %s, which should describe the backup target, does not exist: create it with 'docker secret create %[1]s FILE'", name)
	}
	i := slices.IndexFunc(names, func(n string) bool { return volumes.IsTarget(d.State, n) })
	name = names[max(i, 0)]
	if err := forAdmins(ctx, "making secret "+name+" a backup target"); i < 0 && err != nil {
		return "", err
	}
	if _, err := backupspec.ParseTarget(d.secret(name)); err != nil {
		return "", httpapi.Invalid("secret %s is not a valid backup target: %v", name, err)
	}
	return name, nil
}

// markTargets keeps the secrets that a volume's backups go to or come from for admins, also when it no
// longer names them. v may be nil.
func markTargets(tx *store.Tx, v *object.Volume) {
	if v == nil {
		return
	}
	custody.MarkTarget(tx, v.Target)
	if v.Move != nil && v.Move.Restore != nil {
		custody.MarkTarget(tx, v.Move.Restore.Target)
	}
}

func (d Draft) secret(name string) []byte {
	if o := volumes.SecretNamed(d.State, name); o != nil {
		return o.Spec.Data
	}
	return d.Secrets[name]
}

func isFolder(secret []byte) bool {
	t, err := backupspec.ParseTarget(secret)
	return err == nil && t.Kind == backupspec.Folder
}

// reader returns the node that reads the backups of v, which may be nil: its home, or else this one.
func (ed *Editor) reader(ctx context.Context, s *store.Snapshot, v *object.Volume) string {
	if v != nil && volumes.Up(s, v.Home) {
		return v.Home
	}
	return ed.State.Swarm.Info(ctx).NodeID
}

// backupsOn has a node list the backups of a volume name on a target. After an error, the list has no backups.
func (ed *Editor) backupsOn(ctx context.Context, s *store.Snapshot, node, target, name string) (backupList, error) {
	backups, err := ed.askTarget(ctx, Draft{State: s}, node, target, name, false)
	return newBackupList(s, name, backups), err
}

// tryTarget refuses a target that a volume cannot be backed up to.
func (ed *Editor) tryTarget(ctx context.Context, d Draft, v *object.Volume) error {
	_, err := ed.askTarget(ctx, d, ed.reader(ctx, d.State, v), v.Target, v.Name, true)
	return err
}

func (ed *Editor) askTarget(ctx context.Context, d Draft, node, target, volume string, isNew bool) ([]object.Backup, error) {
	list, err := ed.listOnTarget(ctx, d, node, target, volume, isNew)
	if errdefs.IsFailedPrecondition(err) {
		return nil, fmt.Errorf("volume %s: %w", volume, err)
	}
	return list, err
}

func (ed *Editor) listOnTarget(ctx context.Context, d Draft, node, target, volume string, isNew bool) ([]object.Backup, error) {
	if ed.Backups == nil {
		return nil, errkind.Errorf(errdefs.ErrNotImplemented, "this server cannot access backup targets")
	}
	ctx, cancel := context.WithTimeout(ctx, targetTimeout)
	defer cancel()
	list, err := ed.Backups(ctx, node, d.secret(target), volume, isNew)
	if err != nil {
		return nil, errkind.Errorf(errdefs.ErrFailedPrecondition, "node %s cannot use the backup target %s: %v", volumes.NodeName(d.State, node), target, err)
	}
	return list, nil
}

// CheckSecret refuses callers below admin to create or remove the secret of a backup target.
func CheckSecret(ctx context.Context, s *store.Snapshot, name string) error {
	if !volumes.IsTarget(s, name) {
		return nil
	}
	return forAdmins(ctx, "secret "+name+" is a backup target, and creating or removing it")
}

func forAdmins(ctx context.Context, what string) error {
	if admin.Caller(ctx).Role >= admin.Admin {
		return nil
	}
	return errkind.Errorf(errdefs.ErrPermissionDenied, "access denied: %s requires the %s role", what, admin.Admin)
}

// checkCommands refuses callers below admin to set an option that runs a command in a container.
func checkCommands(ctx context.Context, e *volumes.Edit) error {
	for _, key := range volumes.CommandKeys() {
		command := e.New.Options[key]
		isUnchanged := e.Old != nil && e.Old.Options[key] == command
		setByCaller := !e.Inherited && !isUnchanged
		if command == "" || !setByCaller {
			continue
		}
		if err := forAdmins(ctx, "the option "+key+" of volume "+e.New.Name+" runs a command in a container, which"); err != nil {
			return err
		}
	}
	return nil
}
