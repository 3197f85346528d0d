package folders

import (
	"archive/tar"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/labelspec"
)

// A bind mount of a single file shows the inode that the path had when the task started. git and most editors replace a
// file instead of writing to it, so the node has the edit, and the task does not. This file restarts such a service,
// by changing a label of its container. The label stays as it is until the next time, so nothing else restarts it.

// restartForReplaced makes the deploy replace the tasks that have an earlier content of a bind-mounted file.
func (p *Plan) restartForReplaced(ctx context.Context, in mounts.Input, onNode describers) {
	for i := range in.Project.Config.Services {
		s := &in.Project.Config.Services[i]
		if strings.HasSuffix(s.Deploy.Mode, "-job") { // see addJobInputs
			continue
		}
		label := in.Swarm.Container(s).Labels[labelspec.JobInputs]
		// The tasks with another label are being replaced already.
		tasks := slices.DeleteFunc(slices.Clone(in.Swarm.Running[in.Swarm.NameOf(s)]), func(t swarm.Task) bool {
			return t.Spec.ContainerSpec.Labels[labelspec.JobInputs] != label
		})
		for _, m := range p.mounts.Paths {
			if m.Service != s || !m.IsOnNodes() || filetree.IsState(m.NodePath) {
				continue
			}
			if task := p.findOutdated(ctx, in.Swarm, m, tasks, onNode); task != "" && p.mayRestart(in, m) {
				label = task
			}
		}
		if label != "" {
			mounts.SetLabel(s, labelspec.JobInputs, label)
		}
	}
}

// mayRestart reports whether this deploy can restart the service of a mount, and tells the user either way.
func (p *Plan) mayRestart(in mounts.Input, m *mounts.Path) bool {
	if !in.Swarm.Restricted && in.Swarm.AllHave(mounts.VersionsLevel) {
		p.News = append(p.News, fmt.Sprintf("%s: %s was replaced on its node, so new tasks are started with it", m.Service.Name, m.Key))
		return true
	}
	text := fmt.Sprintf("%s may still have the old %s, because %s has changed since its task started", m.Service.Name, m.Key, m.NodePath)
	remedy := fmt.Sprintf("Restart it with 'skep service update --force %s'", in.Swarm.NameOf(m.Service))
	if p.mounts.Writes(m.Source) { // the task itself may write it at each start
		alert(in, "%s. %s", text, remedy)
	} else {
		p.withhold(text, remedy)
	}
	return false
}

// findOutdated returns the ID of a task that lacks the checkout's content of a file although its node has it, or "".
// An operator may not read a task's files, so then it is enough that the node's file is newer than the task.
func (p *Plan) findOutdated(ctx context.Context, s *mounts.Swarm, m *mounts.Path, tasks []swarm.Task, onNode describers) string {
	info, err := os.Stat(m.Source)
	if err != nil || !info.Mode().IsRegular() || info.Size() > filetree.MaxSize || len(tasks) == 0 {
		return ""
	}
	sum, _ := localFile{mode: info.Mode(), onDisk: m.Source}.sum() // a file that cannot be read is on no node
	for _, t := range tasks {
		isReady := len(s.Where(func(n *mounts.Node) bool { return n.ID == t.NodeID && n.IsReady() })) > 0
		if !isReady || !s.Restricted && !p.hasOtherContent(ctx, t, m.Target, info.Size(), sum) {
			continue
		}
		// The node is asked last, so that a task which writes the file meanwhile does not look outdated.
		theirs, _ := onNode(t.NodeID)([]filetree.File{{Path: m.NodePath, Size: info.Size(), Sum: sum}}) // compareBinds reports an error
		nodeHasIt := len(theirs) == 1 && filetree.SameContent(sum, theirs[0].Sum)
		if nodeHasIt && (!s.Restricted || theirs[0].Changed.After(t.Status.Timestamp)) {
			return t.ID
		}
	}
	return ""
}

// hasOtherContent reports whether a task's file is known to lack a size and a sum.
func (p *Plan) hasOtherContent(ctx context.Context, t swarm.Task, target string, size int64, sum string) bool {
	got, err := p.client.CopyFromContainer(ctx, t.Status.ContainerStatus.ContainerID, client.CopyFromContainerOptions{SourcePath: target})
	if err != nil { // the task has ended, or its node lets nobody else read its files
		return false
	}
	defer got.Content.Close()
	content := tar.NewReader(got.Content)
	h, err := content.Next()
	if err != nil || h.Typeflag != tar.TypeReg {
		return false
	}
	if h.Size != size {
		return true
	}
	theirs, err := filetree.Sum(0, content)
	return err == nil && !filetree.SameContent(sum, theirs)
}
