package folders

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/cli/apiclient"
	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/object"
)

// A user can turn a bind mount into a swarm volume, with x-skep. If the service has been writing to that
// folder on a node, the newest data is there, and not on this machine. The new volume is therefore placed on that
// node, and "takes" its first files from the folder. The node copies them once the old tasks have ended, so that no
// write is missed, and the new tasks wait until then (see fill.go). The folder itself is left as it is.

// patienceForWriters is how long the update may take to reach the services that write to a node's folder, and to stop them.
const patienceForWriters = 30 * time.Minute

// carryFirst gives the services the version with which the copy is recorded, so that a rollback of the next release
// can return to it. It does nothing for a folder that may be a database: a rollback must not bring such files back.
func (v *volume) carryFirst(in mounts.Input, p parts) {
	isOwn := v.From.Path == filepath.ToSlash(v.Source)
	isTracked := func(f localFile) bool { return v.tracked[f.Path] && !filetree.IsPlaceholder(f.Path) }
	if v.isIgnored() || isOwn && !slices.ContainsFunc(v.here.files, isTracked) {
		return
	}
	isState := func(f localFile) bool { return filetree.IsState(f.Path) || filetree.MarksDatabase(f.Path) }
	var data []string
	for _, part := range v.travelling.ignoredParts() {
		if part.isData {
			data = append(data, part.path)
		}
	}
	for _, f := range v.here.files {
		if isState(f) {
			data = append(data, f.Path)
		}
	}
	v.leaveOut(data) // only as far as git ignores it
	if v.here.version != "" && !slices.ContainsFunc(v.here.files, isState) {
		v.comparison = arrives
		_ = v.carry(in, p) // the copy does not need it, and the next edit warns that it is missing
	}
}

// take has the node copy its folder into the volume, and then lets the volume's tasks start.
func (f filler) take(ctx context.Context, v *volume) error {
	fmt.Fprintln(f.out.Out(), apiclient.Printable(fmt.Sprintf("Copying %s on %s to volume %s, once the tasks that write to it have stopped", v.From.Path, v.From.Node.Name, v.Name)))
	if err := f.awaitWriters(ctx, v); err != nil {
		return err
	}
	if _, err := f.awaitHome(ctx, v); err != nil {
		return err
	}
	if err := f.step(ctx, v.Name, labelspec.FillCopying); err != nil {
		return err
	}
	// Take copies nothing if the volume has data, and that needs no warning: the data is from a restore, or from a
	// complete copy whose client ended before the last step.
	isCopied, err := (apiclient.VolumeFiles{APIClient: f.client}).Take(ctx, v.Name, v.From.Path)
	if err != nil {
		return err
	}
	if err = f.applyFirstEdits(ctx, v, isCopied); err != nil {
		return err
	}
	if isCopied && v.here.version != "" {
		// Without a record, the next edit would look like a conflict with a task.
		_ = v.record(ctx, homeAsker(f.client, f.swarm), time.Time{}) // the next deploy without edits tries again
	}
	for _, m := range v.Mounts {
		if m.Folder != v.Folder {
			continue
		}
		if err = createSubpath(ctx, f.client, m); err != nil {
			return err
		}
	}
	return f.step(ctx, v.Name, labelspec.FillDone)
}

// applyFirstEdits writes the checkout's edits over a fresh copy of the node's folder, which itself keeps the former files.
func (f filler) applyFirstEdits(ctx context.Context, v *volume, isCopied bool) error {
	if len(v.firstEdits) > 0 && !isCopied { // the volume has other files than those that were compared
		fmt.Fprintf(f.out.Err(), "Volume %s already had data, so your changes were not applied: deploy again to compare your directory with that data and upload the changed files\n", v.Name)
		return nil
	}
	if len(v.firstEdits) == 0 {
		return nil
	}
	// The tasks are waiting, and vendor may have thousands of edits, so all go in one archive.
	wanted := map[string]bool{}
	for _, e := range v.firstEdits {
		rel := strings.TrimPrefix(strings.TrimPrefix(e.Path, v.From.Path), "/")
		wanted[rel] = true
		for dir := range filetree.Parents(rel) {
			wanted[dir] = true
		}
	}
	content := archive{source: v.Source, top: path.Clean(v.Subpath(v.Source)), skip: func(rel string, _ bool) bool { return !wanted[rel] }}.reader()
	defer content.Close()
	_, err := apiclient.VolumeFiles{APIClient: f.client}.CopyToContainer(ctx, v.Name, client.CopyToContainerOptions{DestinationPath: "/", Content: content})
	if err != nil {
		return fmt.Errorf("copy your changes: %w", err)
	}
	return nil
}

// awaitWriters waits until none of the volume's services writes to the node's folder, or can start a task that does.
func (f filler) awaitWriters(ctx context.Context, v *volume) error {
	tick := time.NewTicker(poll)
	defer tick.Stop()
	for deadline := time.Now().Add(patienceForWriters); ; {
		writer, err := f.writerOf(ctx, v)
		switch {
		case err != nil || writer == "":
			return err
		case time.Now().After(deadline):
			return fmt.Errorf("service %s still writes to the directory after a wait of %v", writer, patienceForWriters)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// writerOf returns the name of a service that still has the volume's origin as a bind mount, in its spec or in a
// task that has not ended. It returns "" if there is none.
func (f filler) writerOf(ctx context.Context, v *volume) (string, error) {
	// The services are read before the tasks. A service that no longer has the bind mount starts no new task with
	// it, so the list of tasks cannot miss a writer.
	services, err := f.client.ServiceList(ctx, client.ServiceListOptions{Filters: ofStack(f.swarm.Stack)})
	if err != nil {
		return "", err
	}
	tasks, err := f.client.TaskList(ctx, client.TaskListOptions{Filters: ofStack(f.swarm.Stack).Add("node", v.From.Node.ID)})
	if err != nil {
		return "", err
	}
	for _, s := range services.Items {
		getsVolume := slices.ContainsFunc(v.Mounts, func(m *mounts.Path) bool { return m.Folder == v.Folder && f.swarm.NameOf(m.Service) == s.Spec.Name })
		taskWrites := slices.ContainsFunc(tasks.Items, func(t swarm.Task) bool {
			return t.ServiceID == s.ID && !object.Ended(t.Status.State) && v.awaits(t.Spec.ContainerSpec)
		})
		if getsVolume && (taskWrites || v.awaits(s.Spec.TaskTemplate.ContainerSpec)) {
			return s.Spec.Name, nil
		}
	}
	return "", nil
}

// awaits reports whether the copy must wait for a container: it writes to the volume's origin, and does not have the
// volume yet.
func (v *volume) awaits(c *swarm.ContainerSpec) bool {
	return v.From.WrittenBy(c) && !slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool { return m.Source == v.Name })
}
