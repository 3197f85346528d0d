package mounts

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/compose"
	"skep/store/object"
	"skep/store/warning"
)

// Lines describes the plan. all has a line for each mount, and news only those that are newly decided or edited.
func (p Plan) Lines(in Input) (all, news []string) {
	s := in.Swarm
	add := func(line string, isNews bool) {
		all = append(all, line)
		if isNews {
			news = append(news, line)
		}
	}
	for _, m := range p.Paths {
		add(fmt.Sprintf("%s: %s at %s %s", m.Service.Name, m.Key, plain(m.Target), m.outcome()), m.isNews(s))
	}
	isNewBind := func(m *Path) bool { return m.IsOnNodes() && m.chosen == "" && m.Here.HasFiles() && m.isNews(s) }
	if i := slices.IndexFunc(p.Paths, isNewBind); i >= 0 && in.Project.Specification {
		news = append(news, "A bind mount is not updated when you deploy from another computer. "+p.Remedy(in, p.Paths[i])+".")
	}
	for _, h := range p.HostPaths {
		if _, runs := s.Services[s.NameOf(h.service)]; h.outcome != "" {
			isNewMount := !h.leftOut && !s.RunsWith(h.service, h.Source)
			isNews := !runs || h.Create || isNewMount
			add(fmt.Sprintf("%s: the host path to mount at %s %s", h.service.Name, plain(h.target), h.outcome), isNews)
		}
	}
	for _, v := range p.Named {
		var users []string
		for _, user := range v.users {
			users = append(users, user.Name)
		}
		add(fmt.Sprintf("%s: %s %s", strings.Join(users, ", "), v.Name, v.outcome()), v.isNews(s))
	}
	if o := p.OneNode; o.node != nil {
		add(o.cause()+", so the project runs on "+o.node.Name, o.isNew)
	}
	return append(all, in.Project.Notes...), append(news, in.Project.News...)
}

func (m *Path) isNews(s *Swarm) bool {
	d := m.decision(s)
	if m.As == object.MountFiles {
		return !slices.Equal(m.Parts, s.Parts(d.Service, m.Target))
	}
	hasEdits := m.Folder != nil && m.Folder.Edits != ""
	return m.running.Source != d.Data || hasEdits
}

// outcome returns the end of a mount's line.
func (m *Path) outcome() string {
	switch {
	case m.Kept:
		return "keeps its current read-only files"
	case m.As == object.MountFiles:
		return "is uploaded with the stack, read-only (" + m.Size + ")"
	case m.As == object.MountBind && len(m.Nodes) == 0:
		return "is a bind mount of " + m.NodePath + ", which no node has"
	case m.As == object.MountBind && len(m.knownNodes()) == 0:
		return "is a bind mount of " + m.NodePath
	case m.As == object.MountBind:
		return "is a bind mount of " + m.NodePath + " on " + names(m.knownNodes())
	case m.Source != m.Folder.Source:
		return "is in " + m.Folder.outcome()
	}
	return "is " + m.Folder.outcome()
}

func (v *Folder) outcome() string {
	switch {
	case v.Local:
		return "the local volume " + v.Name + " on each node"
	case v.From != nil:
		return "the new volume " + v.Name + ", which gets the files of " + v.From.Path + " on " + v.From.Node.Name
	case v.Edits != "":
		return "the volume " + v.Name + ", which gets " + v.Edits
	case v.Filled:
		return "the volume " + v.Name
	case v.Size == "":
		return "the new, empty volume " + v.Name
	case len(v.Carried) > 0:
		return "the new volume " + v.Name + ", which each deploy updates with your changes (" + v.Size + ")"
	}
	return "the new volume " + v.Name + ", which gets a one-time copy of your files (" + v.Size + ")"
}

// isNews reports whether a service begins to mount the volume, or to have several replicas on it.
func (v *Named) isNews(s *Swarm) bool {
	return slices.ContainsFunc(v.users, func(user *types.ServiceConfig) bool {
		mode := s.Services[s.NameOf(user)].Mode.Replicated
		hadOneTask := mode != nil && (mode.Replicas == nil || *mode.Replicas <= 1)
		getsMoreTasks := hadOneTask && !compose.HasOneTask(user)
		return !s.RunsWith(user, v.Name) || getsMoreTasks
	})
}

func (v *Named) outcome() string {
	switch ofSwarm := v.As == object.MountVolume; {
	case ofSwarm && slices.ContainsFunc(v.users, func(s *types.ServiceConfig) bool { return !compose.HasOneTask(s) }):
		return "is a swarm volume, so all replicas run on its node and share its files"
	case ofSwarm && v.Exists:
		return "is a swarm volume"
	case ofSwarm:
		return "is a new swarm volume"
	case len(v.holders) == 1:
		return fmt.Sprintf("is a local volume on %s; to let it move with its tasks, run 'skep volume adopt %s --node %[1]s'", v.holders[0].Name, v.Name)
	}
	return "is a local volume on each node that runs its tasks"
}

func (in Input) warn(code warning.Code, subject, format string, args ...any) {
	in.Project.Warnings = append(in.Project.Warnings, warning.Once(code, subject, format, args...))
}

// rewriteWarnings warns where the plan may be a surprise. It also removes the warnings that package compose gave
// about relative paths, for the mounts that the plan has taken care of.
func rewriteWarnings(in Input, p Plan) {
	for _, m := range p.Paths {
		if m.As != object.MountBind || len(m.Nodes) > 0 {
			obsolete := in.Project.Relative[m.Source].Warnings
			in.Project.Warnings = slices.DeleteFunc(in.Project.Warnings, func(w warning.Warning) bool { return slices.Contains(obsolete, w) })
		}
		if expectsContent := m.As == object.MountFiles || m.looksLikeFile(); expectsContent && !m.Here.Exists && m.isCreated() {
			in.warn(warning.MountSourceMissing, m.Service.Name+" "+m.Key, "%s does not exist, so %s gets an empty directory at %s", m.Key, m.Service.Name, plain(m.Target))
		}
	}
	for _, source := range slices.Sorted(maps.Keys(in.Project.Folders)) {
		if in.Checkout.Dir != "" && !slices.ContainsFunc(p.Paths, func(m *Path) bool { return m.Source == source }) {
			relative, _ := filepath.Rel(in.Checkout.Dir, source) // the same in every checkout
			in.warn(warning.FolderNotMounted, cmp.Or(relative, source), "%s: it has no effect: no service mounts that path", in.Project.Folders[source].Place)
		}
	}
	// A path may have become a new volume only because the node with its data did not answer.
	silent := in.Swarm.Where(func(n *Node) bool { return !n.Answered })
	i := slices.IndexFunc(p.Folders, func(v *Folder) bool { return !v.Exists && v.From == nil })
	lacksAnswers := len(silent) > 0 && !in.Swarm.Restricted
	if i >= 0 && lacksAnswers {
		in.warn(warning.PathsUnchecked, p.Folders[i].Key+" "+names(silent), "cannot check which paths exist on %s. If the data of %s is there, add this to the Compose file: x-skep: {%[2]s: {as: bind}}", names(silent), p.Folders[i].Key)
	}
	warnOfProtection(in)
}

// looksLikeFile reports whether a mount's source and target have the same file extension. Names such as conf.d are
// directories.
func (m *Path) looksLikeFile() bool {
	ext := path.Ext(m.Target)
	return ext != "" && ext != ".d" && ext == path.Ext(m.Key)
}

// warnOfProtection warns of a volume that lacks the option backup or copies, although both the file and the deployed
// service have it. Either a user has turned the option off, or an update did so and was then rolled back by the
// swarm.
func warnOfProtection(in Input) {
	for _, key := range slices.Sorted(maps.Keys(in.Project.Config.Volumes)) {
		config := in.Project.Config.Volumes[key]
		name := cmp.Or(config.Name, in.Project.Name+"_"+key)
		record := in.Swarm.Volumes[name]
		for _, option := range []string{"backup", "copies"} {
			value := config.DriverOpts[option]
			runsWithIt := slices.ContainsFunc(services(in.Project), func(s *types.ServiceConfig) bool { return in.Swarm.runningOption(s, name, option) == value })
			lacksOption := record.Exists && value != "" && record.Options[option] == ""
			if lacksOption && runsWithIt {
				in.warn(warning.VolumeOptionOff, name+" "+option, "volume %s does not have the option %s, although the Compose file sets it: to turn it on again, run 'skep volume update %[1]s -o %[2]s=%[3]s'", name, option, value)
			}
		}
	}
}
