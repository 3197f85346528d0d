package folders

import (
	"archive/tar"
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/warning"
)

// After a git pull on a node, a bind mount has the new code, and the tasks still run the old. A program reads its code
// when it starts, and a mount of a single file even keeps the inode that the path had then. This file restarts such a
// service, by changing a label of its container. The label stays as it is until the next time, so nothing else restarts it.
//
// The label has the version of the code, and the ID of an outdated task. The version is needed because a task may write
// a file again at each start, as npm does with its lock file. Such a file is newer than the task although no code is new.

// restartOutdated makes the deploy replace the tasks that have started before the code in their bind mounts changed.
func (p *Plan) restartOutdated(ctx context.Context, in mounts.Input, onNode describers) {
	for i := range in.Project.Config.Services {
		s := &in.Project.Config.Services[i]
		if strings.HasSuffix(s.Deploy.Mode, "-job") { // see addJobInputs
			continue
		}
		if label := p.codeLabel(ctx, in, s, onNode); label != "" {
			mounts.SetLabel(s, labelspec.JobInputs, label)
		}
	}
}

// codeLabel returns the label that a service is to have, or "".
func (p *Plan) codeLabel(ctx context.Context, in mounts.Input, s *types.ServiceConfig, onNode describers) string {
	var code []boundCode
	for _, m := range p.mounts.Paths {
		if m.Service == s && m.IsOnNodes() && m.Here.Exists {
			code = append(code, codeOf(ctx, in, m, p.mounts.Writes(m.Source)))
		}
	}
	version := sync.OnceValue(func() string { return versionOf(code) })
	mayRestart := !in.Swarm.Restricted
	_, exists := in.Swarm.Services[in.Swarm.NameOf(s)]
	if !exists && mayRestart && slices.ContainsFunc(code, boundCode.mayBeRewritten) {
		return version()
	}
	running := in.Swarm.Container(s).Labels[labelspec.JobInputs]
	// The tasks with another label are being replaced already.
	tasks := slices.DeleteFunc(slices.Clone(in.Swarm.Running[in.Swarm.NameOf(s)]), func(t swarm.Task) bool {
		return t.Spec.ContainerSpec.Labels[labelspec.JobInputs] != running
	})
	label := running
	for _, v := range p.volumes {
		// No version carries these edits, so only the label tells a rollback that it cannot take them back.
		if mayRestart && len(v.firstEdits) > 0 && slices.Contains(v.Services(), s) {
			label = v.Name
		}
	}
	for _, c := range code {
		task, changed := p.findOutdated(ctx, in.Swarm, c, tasks, onNode)
		if len(changed) == 0 {
			continue
		}
		files := nodeFolder{path: c.NodePath}.name(c.Key, changed)
		text := fmt.Sprintf("%s may still have the old %s, which changed on the node after the service's task started", s.Name, files)
		remedy := fmt.Sprintf("Restart it with 'skep service update --force %s'", in.Swarm.NameOf(s))
		// A file with a time in the future is also newer than every task.
		staysNewer := c.mayBeRewritten() || !slices.ContainsFunc(changed, func(e editedFile) bool { return e.theirs.Before(time.Now()) })
		switch {
		case c.isGuess:
			alert(in, warning.TaskMayHaveOldFiles, s.Name+" "+files, "%s. %s", text, remedy)
		case staysNewer && strings.HasPrefix(running, version()) && !p.isRolledBack():
			in.Project.Warnings = append(in.Project.Warnings, warning.Once(warning.TaskMayHaveOldFiles, s.Name+" "+files, "%s. %s", text, remedy))
		case mayRestart:
			p.News = append(p.News, fmt.Sprintf("%s gets new tasks, because its files have changed on the node: %s", s.Name, files))
			label = version() + "-" + task
		case staysNewer && in.Swarm.Restricted:
			p.withhold(text, remedy+". If its tasks write those files, deploy once as an admin")
		default:
			p.withhold(text, remedy)
		}
	}
	return label
}

// mayBeRewritten reports whether a task can make the code look new without changing it.
func (c boundCode) mayBeRewritten() bool {
	return c.isWritten && c.Here.Dir && !c.isGuess && len(c.files) > 0
}

// endsWithRollback reports whether a stack's last release is a rollback. That has restored the label and not the files,
// so the label does not say which code the tasks have.
func endsWithRollback(ctx context.Context, c client.APIClient, stack string) bool {
	var history api.History
	err := apiclient.Get(ctx, c, "/skep/stacks/"+url.PathEscape(stack)+"/releases", &history)
	return err == nil && len(history.Releases) > 0 && history.Releases[len(history.Releases)-1].Origin != 0
}

// findOutdated returns the ID of a task that has started with earlier code than its node has, and the changed files.
func (p *Plan) findOutdated(ctx context.Context, s *mounts.Swarm, c boundCode, tasks []swarm.Task, onNode describers) (task string, changed []editedFile) {
	if len(c.files) == 0 || slices.Contains(p.behind, c.Source) { // a restart would not bring this checkout's code
		return "", nil
	}
	slices.SortFunc(tasks, func(a, b swarm.Task) int { return a.CreatedAt.Compare(b.CreatedAt) })
	seen := map[string]bool{}
	for _, t := range tasks {
		isReady := len(s.Where(func(n *mounts.Node) bool { return n.ID == t.NodeID && n.IsReady() })) > 0
		if !isReady || seen[t.NodeID] {
			continue
		}
		seen[t.NodeID] = c.Here.Dir // all tasks of a node see the same directory, so the oldest stands for them
		since := p.startOf(ctx, t)
		if !c.Here.Dir && !s.Restricted { // an admin can read the task's file, which may be another than the node's
			isOther, written := p.compareFile(ctx, t, c.Target, c.files[0])
			writtenInPlace := !c.isWritten && written.After(since.Add(time.Second)) // a tar rounds the time
			if isOther {
				since = time.Time{}
			} else if !writtenInPlace {
				continue
			}
		}
		// The node is asked last, so that a task which writes the file meanwhile does not look outdated.
		if changed = c.changedSince(since, onNode(t.NodeID)); len(changed) > 0 {
			return t.ID, changed
		}
	}
	return "", nil
}

// startOf returns when a task's container has started, by its node's clock. The time of its status may be later.
func (p *Plan) startOf(ctx context.Context, t swarm.Task) time.Time {
	got, err := p.client.ContainerInspect(ctx, t.Status.ContainerStatus.ContainerID, client.ContainerInspectOptions{})
	if err != nil || got.Container.State == nil {
		return t.Status.Timestamp
	}
	started, _ := time.Parse(time.RFC3339Nano, got.Container.State.StartedAt) // zero after an error
	return cmp.Or(started, t.Status.Timestamp)
}

// compareFile reports whether a task's file is known to have other content than f, and returns its time if that is known.
func (p *Plan) compareFile(ctx context.Context, t swarm.Task, target string, f localFile) (isOther bool, written time.Time) {
	if f.Size > filetree.MaxSize {
		return false, written
	}
	got, err := p.client.CopyFromContainer(ctx, t.Status.ContainerStatus.ContainerID, client.CopyFromContainerOptions{SourcePath: target})
	if err != nil { // the task has ended, or its node lets nobody else read its files
		return false, written
	}
	defer got.Content.Close()
	content := tar.NewReader(got.Content)
	h, err := content.Next()
	if err != nil || h.Typeflag != tar.TypeReg {
		return false, written
	}
	if h.Size != f.Size {
		return true, h.ModTime
	}
	theirs, err := filetree.Sum(0, content)
	return err == nil && f.differs(filetree.File{Size: h.Size, Sum: theirs}), h.ModTime
}
